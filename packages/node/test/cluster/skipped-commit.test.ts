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

it("a command that stops a quorum can be skipped", async () => {
  const run = (): never => {
    throw new InvariantError("broken");
  };
  const commits = new Set<number>();
  const error = (facts: object): void => {
    if ("commit" in facts) commits.add(facts.commit as number);
  };
  const cluster = await startCluster({
    replicas: 3,
    modules: [defineModule({ name: "bad", commands: { run } })],
    log: { ...SILENT, error },
  });
  expect(await write(cluster.replica(0), "SET a 1")).toMatchObject({ kind: "reply" });
  let failed = 0;
  for (const replica of cluster.replicas) void replica!.stopped.then(({ failure }) => (failed += failure ? 1 : 0));
  void write(cluster.replica(1), "BAD.RUN");
  // The third one has no quorum any more, and may not learn that the command was committed.
  await waitUntil(() => failed >= 2);
  expect(commits.size).toBe(1);

  for (const index of cluster.replicas.keys()) await cluster.stop(index);
  await Promise.all([0, 1, 2].map((index) => cluster.start(index, { skip: [...commits] })));
  await cluster.ready();
  expect(await write(cluster.replica(2), "INCR a")).toMatchObject({ reply: { value: 2 } });
});
