import { InvariantError } from "@quorate/core";
import { bytesOf, defineModule } from "@quorate/machine";
import { type Outcome, type RunningReplica, SILENT } from "@quorate/server";
import { waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";

const write = (replica: RunningReplica, line: string): Promise<Outcome> =>
  new Promise((resolve) => {
    const words = line.split(" ").map(bytesOf);
    replica.submit({ words, notAfter: replica.now() + 60_000, user: "" }, resolve);
  });

const broken = (): never => {
  throw new InvariantError("broken");
};
const modules = [defineModule({ name: "bad", commands: { run: broken } })];

/**
 * Runs the command `line`, which crashes a quorum of replicas. Then restarts all replicas with the option that skips the commit
 * or the unit of work that caused the crash. `nameOf` derives the value of that option from the logged error. Returns a restarted
 * replica.
 */
async function skipAfter(
  line: string,
  nameOf: (facts: { commit: number; work: string }) => string,
): Promise<RunningReplica> {
  const names = new Set<string>();
  const error = (facts: object): void => {
    if ("commit" in facts && "work" in facts) names.add(nameOf(facts as Parameters<typeof nameOf>[0]));
  };
  const cluster = await startCluster({ replicas: 3, modules, logger: { ...SILENT, error } });
  expect(await write(cluster.replica(0), "SET a 1")).toMatchObject({ kind: "reply" });
  let failed = 0;
  for (const replica of cluster.replicas) void replica!.stopped.then(({ failure }) => (failed += failure ? 1 : 0));
  void write(cluster.replica(1), line);
  // The third one has no quorum any more, and may not learn that the command was committed.
  await waitUntil(() => failed >= 2);
  expect(names.size).toBe(1);

  for (const index of cluster.replicas.keys()) await cluster.stop(index);
  await Promise.all([0, 1, 2].map((index) => cluster.start(index, { skip: [...names] })));
  await cluster.ready();
  expect(await write(cluster.replica(2), "INCR a")).toMatchObject({ reply: { value: 2 } });
  return cluster.replica(2);
}

it("a command that stops a quorum can be skipped with its commit", async () => {
  await skipAfter("BAD.RUN", ({ commit }) => String(commit));
});

it("a timer that stops a quorum can be skipped by the name in the log, and is suspended", async () => {
  const replica = await skipAfter("TIMER.SET job 1 BAD.RUN", ({ work }) => work);
  expect(replica.explain().diagnostics.map(({ kind }) => kind)).toContain("work-suspended");
  expect(await write(replica, "WORK.DROP 1")).toMatchObject({ reply: { value: 1 } });
  expect(await write(replica, "TIMER.GET job")).toMatchObject({ reply: { kind: "null" } });
});
