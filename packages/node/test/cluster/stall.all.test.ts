// A cluster whose links stay up while it commits nothing. The simulator's scenarios `no-stall-*` cover overloads and Byzantine members.
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { STALL_MS } from "@quorate/engine";
import { BLOCK_KIND } from "@quorate/engine/internals";
import { type Module, NO_KEYS, OK } from "@quorate/machine";
import { NO_OBSERVER } from "@quorate/replica/internals";
import type { RunningReplica } from "@quorate/server";
import { advance, useTestClock } from "@quorate/test-kit/clock";
import { expect, it, onTestFinished, vi } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { openServers } from "../../src/run/create-replica.ts";
import { createLocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";
import { read, write } from "../power/requests.ts";

const LONGER_MS = STALL_MS + 5_000;

async function startCluster(options: LocalClusterOptions = {}) {
  useTestClock();
  let isHeld = (_from: number, _frame: Uint8Array): boolean => false;
  const held: (() => void)[] = [];
  const cluster = await createLocalCluster({
    // A disk does not keep up with the test clock.
    durability: "memory",
    wrapTransport: (transport, member) =>
      overridden(transport, {
        send(to, channel, frame) {
          const send = (): void => transport.send(to, channel, frame);
          if (isHeld(member, frame)) held.push(send);
          else send();
        },
      }),
    ...options,
  });
  onTestFinished(() => cluster.close());
  const hold = (test: typeof isHeld): void => {
    isHeld = test;
    for (const send of held.splice(0)) send();
  };
  return { cluster, hold, release: () => hold(() => false) };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await advance(50);
}

/** Polls a replica for `ms` on whether it is ready, and returns the distinct answers. */
async function readinessFor(ms: number, replica: RunningReplica): Promise<readonly boolean[]> {
  const seen = new Set<boolean>();
  for (let waited = 0; waited < ms; waited += 250) {
    await advance(250);
    seen.add(replica.ready().ready);
  }
  return [...seen];
}

function request(replica: RunningReplica, path: string): Promise<string> {
  const url = `http://${replica.status().servers[0]!.address}${path}`;
  return new Promise((resolve, reject) =>
    get(url, { agent: false }, (response) =>
      resolve(text(response).then((body) => `${response.statusCode} ${body}`)),
    ).on("error", reject),
  );
}

const blocksOfOthers = (from: number, frame: Uint8Array): boolean => from > 0 && frame[0] === BLOCK_KIND;

it("a replica is not ready while its commands wait without a commit, and is ready again without a client", async () => {
  const stalled = vi.spyOn(NO_OBSERVER, "stalled");
  onTestFinished(() => stalled.mockRestore());
  const listen = { host: "127.0.0.1", port: 0 };
  const { cluster, hold, release } = await startCluster({
    openServers: (replica) => openServers(replica, { http: { listen } }),
  });
  const replica = cluster.replica(0);
  await write(replica, "SET a 0");
  await advance(2_000);
  hold(blocksOfOthers);
  expect(await readinessFor(LONGER_MS, replica), "an idle cluster").toEqual([true]);

  // The client gives up after 20 s.
  expect(await write(replica, "SET a 1")).toMatchObject({ why: "timeout" });
  expect(replica.ready().ready).toBe(true);
  void write(replica, "SET a 2");
  await until(() => !replica.ready().ready);
  expect(await readinessFor(LONGER_MS, replica), "after the last client has given up").toEqual([false]);
  expect(await request(replica, "/readyz")).toMatch(/^503 .*commands wait, and nothing was committed for \d+ s/);
  expect(await request(replica, "/livez")).toMatch(/^200 /);
  expect(Math.max(...stalled.mock.calls.flat())).toBeGreaterThan(2 * STALL_MS);
  const [diagnostic] = replica.explain().diagnostics;
  expect(diagnostic).toMatchObject({ kind: "undecided", severity: "critical", members: ["r2", "r3"] });
  expect(diagnostic!.what).toContain("r2 is connected, but has sent no block since round");

  release();
  await until(() => replica.ready().ready);
  expect(await request(replica, "/readyz")).toMatch(/^200 /);
});

it("a replica is not ready while its reads wait without a commit, and a tick makes it ready again", async () => {
  const { cluster, hold, release } = await startCluster();
  const replica = cluster.replica(0);
  await write(replica, "SET a 0");
  await advance(2_000);
  const { appliedIndex } = replica.status();
  hold((from) => from > 0);
  void read(replica, "GET a");
  await until(() => !replica.ready().ready);
  expect(replica.explain().diagnostics[0]).toMatchObject({ kind: "undecided" });
  release();
  await until(() => replica.ready().ready);
  expect(replica.status().appliedIndex).toBeGreaterThan(appliedIndex);
});

it("an observer is not ready while its commands wait, although it is up to date", async () => {
  const { cluster, hold, release } = await startCluster();
  const observer = cluster.replica(await cluster.addObserver());
  await advance(2_000);
  hold((_, frame) => frame[0] === BLOCK_KIND);
  void write(observer, "SET a 1");
  await until(() => observer.ready().why.startsWith("commands wait"));
  expect(observer.explain().diagnostics[0]).toMatchObject({
    what: expect.stringContaining("gets no commit from its sources"),
  });
  release();
  await until(() => observer.ready().ready);
});

it("a replica stays ready during a long command, even while slower members still run it", async () => {
  let blockedMs = 0;
  const slow: Module = {
    name: "slow",
    families: [
      {
        name: "slow",
        title: "Slow",
        commands: [
          {
            name: "SLOW",
            arity: 1,
            flags: ["write"],
            keys: NO_KEYS,
            summary: "Blocks the event loop.",
            syntax: "SLOW",
            examples: [],
            run({ meter }) {
              meter.step(200_000);
              // The three replicas share the event loop, so together they block it for longer than a stall.
              blockedMs += LONGER_MS / 3;
              return OK;
            },
          },
        ],
      },
    ],
  };
  const clock = { monotonic: () => performance.now() + blockedMs, wall: () => Date.now() + blockedMs };
  const { cluster, hold, release } = await startCluster({ clock, modules: [slow], guard: false });
  const replica = cluster.replica(0);
  // The first command waits, so that the watch already counts when the long command begins.
  hold(blocksOfOthers);
  void write(replica, "SLOW");
  await advance(2_000);
  release();
  await until(() => cluster.replicas.every((each) => each!.status().appliedIndex > 0));
  expect(blockedMs).toBeGreaterThan(STALL_MS);
  hold((from) => from > 0);
  void write(replica, "SET a 1");
  expect(await readinessFor(LONGER_MS, replica)).toEqual([true]);
  release();
  expect(await write(replica, "SET a 2")).toMatchObject({ kind: "reply" });
});

it("a replica is not ready while a sync of its block log hangs", async () => {
  const cluster = await createLocalCluster({ replicas: 1, durability: "memory" });
  onTestFinished(() => cluster.close());
  const syncing = vi.spyOn(cluster.replica(0), "syncingMs", "get").mockReturnValue(STALL_MS);
  const { why } = cluster.replica(0).ready();
  syncing.mockRestore();
  expect([why, cluster.replica(0).ready().ready]).toEqual([expect.stringContaining("check its disk"), true]);
});
