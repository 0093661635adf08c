// Members of etcd, for comparison. They run with the defaults of etcd, except that TLS is enabled between members, because
// Quorate has it too.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import type { Address } from "@quorate/server";
import { Members, nameOf } from "./members.ts";
import type { Network } from "./network.ts";

/** The installed version; undefined if etcd is not installed. */
export function etcdVersion(): string | undefined {
  const { status, stdout } = spawnSync("etcd", ["--version"], { encoding: "utf8" });
  return status === 0 ? /etcd Version: (\S+)/.exec(stdout)?.[1] : undefined;
}

/** Starts the members of etcd, and resolves when all of them serve. Clients use the `http` address for gRPC. */
export async function startEtcd(
  network: Network,
  program = "etcd",
  flagsOf: (index: number) => readonly string[] = () => [],
): Promise<Members> {
  const cluster = network.members.map(({ peer }, index) => `${nameOf(index)}=https://${print(peer)}`).join(",");
  const members = new Members(network, {
    name: "etcd",
    command(index, folder) {
      const { http, peer } = network.members[index]!;
      return [
        ...[program, "--name", nameOf(index), "--data-dir", join(folder, "data")],
        ...["--listen-client-urls", `http://${print(http)}`, "--advertise-client-urls", `http://${print(http)}`],
        ...["--listen-peer-urls", `https://${print(peer)}`, "--initial-advertise-peer-urls", `https://${print(peer)}`],
        ...["--initial-cluster", cluster, "--initial-cluster-state", "new", "--peer-auto-tls"],
        ...["--logger", "zap", "--log-outputs", "stderr"],
        ...flagsOf(index),
      ];
    },
    // etcd also reads its flags from ETCD_ variables.
    env: { PATH: process.env["PATH"] },
    ready: /serving client traffic/,
  });
  await members.startAll();
  return members;
}

const print = ({ host, port }: Address): string => `${host}:${port}`;
