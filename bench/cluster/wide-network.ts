// Network namespaces whose members reach each other through `delay-line.ts`. Their clients reach them directly.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { delaysBetween, type RegionName } from "@quorate/core";
import { endProcess, startProcess } from "@quorate/test-kit";
import { inNamespaces, ip, type Network, namespaceOf, namespacesProblem } from "./network.ts";

/** One direction between two members. `loss` is the share of the packets that it drops. */
export interface Path {
  readonly delayMs: number;
  readonly loss: number;
}

export interface WideNetwork extends Network {
  /** Sets the share of the packets that are lost between each two members. At first, none is lost. */
  setLoss(lossOf: (from: number, to: number) => number): void;
  /** Returns the bytes of all IP packets that the members have sent to each other. */
  sentBytes(): number;
  close(): Promise<void>;
}

const SUBNET = "10.213.78";

export function wideNetworkProblem(): string | undefined {
  return namespacesProblem() ?? (existsSync("/dev/net/tun") ? undefined : "this machine has no /dev/net/tun");
}

export function openWideNetwork(regions: readonly RegionName[]): WideNetwork {
  const network = inNamespaces(regions.length);
  const all = [...network.members.keys()];
  const host = (index: number): string => `${SUBNET}.${index + 1}`;
  for (const index of all) {
    const inside = (command: string) => ip("-n", namespaceOf(index), ...command.split(" "));
    inside("tuntap add dev wan mode tun");
    inside(`addr add ${host(index)}/32 dev wan`);
    inside("link set wan txqueuelen 10000 up");
    // The default of most distributions, whatever this machine uses.
    inside(`route add ${SUBNET}.0/24 dev wan congctl cubic`);
  }
  const program = join(import.meta.dirname, "delay-line.ts");
  const line = startProcess(
    [process.execPath, "--disable-warning=ExperimentalWarning", program, ...all.map(namespaceOf)],
    {
      stdio: ["pipe", "ignore", "inherit"],
    },
  );
  const sentBy = (index: number): number =>
    JSON.parse(ip("-n", namespaceOf(index), "-json", "-stats", "link", "show", "wan"))[0].stats64.tx.bytes;
  const delay = delaysBetween(regions);
  const setLoss: WideNetwork["setLoss"] = (lossOf) => {
    const paths = all.map((from) => all.map((to): Path => ({ delayMs: delay(from, to), loss: lossOf(from, to) })));
    line.stdin!.write(`${JSON.stringify(paths)}\n`);
  };
  setLoss(() => 0);
  return {
    ...network,
    regions,
    members: network.members.map((member, index) => ({ ...member, peer: { ...member.peer, host: host(index) } })),
    setLoss,
    sentBytes: () => all.reduce((sum, index) => sum + sentBy(index), 0),
    async close() {
      await endProcess(line);
      network.remove();
    },
  };
}
