// A killed process closes its connections; a stopped one (SIGSTOP) is noticed by its silence.

import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LOADER, waitUntil } from "@quorate/test-kit";
import { afterEach, expect, it } from "vitest";
import { TlsCluster } from "./tls-cluster.ts";

const children = new Set<ChildProcess>();
afterEach(() => {
  for (const child of children) child.kill("SIGKILL");
  children.clear();
});

/** Starts member `self` as a process. */
function start(cluster: TlsCluster, self: number, boot: number): { child: ChildProcess; output: string[] } {
  const program = join(import.meta.dirname, "speak-until-killed.ts");
  const options = {
    self,
    boot,
    address: cluster.address(1 - self),
    clusterId: cluster.genesis.clusterId,
    keys: cluster.keys.map(({ privateKey }) => privateKey.export({ format: "pem", type: "pkcs8" })),
  };
  const child = spawn(
    process.execPath,
    ["--conditions=@quorate/source", "--import", LOADER, program, JSON.stringify(options)],
    { stdio: ["ignore", "pipe", "inherit"] },
  );
  children.add(child);
  const output: string[] = [];
  let rest = "";
  child.stdout!.on("data", (chunk) => {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    output.push(...lines);
  });
  return { child, output };
}

it.each([
  ["connects", 0],
  ["is connected to", 1],
])("the link to a peer that %s ends when its process stops or dies, and returns afterwards", async (_, self) => {
  const cluster = new TlsCluster(2);
  const here = 1 - self;
  const transport = cluster.transport(here);
  const events: string[] = [];
  const frames: string[] = [];
  let port: number | undefined;
  const address = cluster.address.bind(cluster);
  cluster.address = (peer) =>
    peer === here ? address(peer) : port === undefined ? undefined : { host: "127.0.0.1", port };
  await transport.open({
    up: (peer) => events.push(`up ${peer}`),
    down: (peer) => events.push(`down ${peer}`),
    frame: (_from, bytes) => frames.push(Buffer.from(bytes).toString()),
  });
  let { child, output } = start(cluster, self, 1_000);
  const portOf = (lines: readonly string[]): number | undefined => {
    const line = lines.find((text) => text.startsWith("port "));
    return line === undefined ? undefined : Number(line.slice(5));
  };
  await waitUntil(() => (port = portOf(output)) !== undefined, "it listens");
  const echo = async (text: string): Promise<void> => {
    await waitUntil(() => {
      transport.send(self, "bulk", Buffer.from(text));
      return frames.includes(text);
    }, `an echo of ${text}`);
  };
  await waitUntil(() => events.length === 1, "up");
  await echo("before");

  child.kill("SIGSTOP");
  await waitUntil(() => events.length === 2, "down");
  // Its kernel still accepts connections.
  await sleep(2_000);
  expect(events).toEqual([`up ${self}`, `down ${self}`]);
  child.kill("SIGCONT");
  await waitUntil(() => events.length === 3, "up again");
  await echo("awake");
  expect(output.filter((text) => !text.startsWith("port"))).toEqual([`up ${here}`, `down ${here}`, `up ${here}`]);

  child.kill("SIGKILL");
  await waitUntil(() => events.length === 4, "down at once");
  ({ child, output } = start(cluster, self, 1_001));
  await waitUntil(() => (port = portOf(output)) !== undefined, "it listens again");
  await echo("reborn");
  expect(events).toEqual([`up ${self}`, `down ${self}`, `up ${self}`, `down ${self}`, `up ${self}`]);
  const ended = transport.facts().peers[0]?.ended;
  expect(ended?.silent).toBe(1);
  await transport.close();
});
