// Replicas in this process, with a command that breaks an invariant.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { InvariantError } from "@quorate/core";
import { bytesOf, defineModule, printReply } from "@quorate/machine";
import { requestSkip } from "@quorate/replica";
import { call, type Outcome, type RunningReplica, type Submission } from "@quorate/server";
import { waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";

const broken = (): never => {
  throw new InvariantError("broken");
};
const modules = [defineModule({ name: "bad", commands: { run: broken } })];

const write = (replica: RunningReplica, line: string, session?: NonNullable<Submission["session"]>): Promise<string> =>
  new Promise((resolve) => {
    const answer = (outcome: Outcome): void =>
      resolve(outcome.kind === "reply" ? printReply(outcome.reply) : outcome.kind);
    replica.submit(
      { words: line.split(" ").map(bytesOf), notAfter: replica.now() + 600_000, user: "", ...(session && { session }) },
      answer,
    );
  });

const kindsAt = (replica: RunningReplica): readonly string[] => replica.explain().diagnostics.map(({ kind }) => kind);

it("a retry of a skipped command gets an error with and without its session, and ends no replica again", async () => {
  const cluster = await startCluster({ replicas: 3, modules });
  let restarts = 0;
  for (const [index, replica] of cluster.replicas.entries())
    void replica!.stopped.then(async ({ failure }) => {
      if (failure === undefined) return;
      await cluster.stop(index);
      await cluster.start(index);
      restarts++;
    });
  const session = { id: await call<string>(cluster.replica(0), "SESSION.OPEN"), sequence: 1, acknowledgedUpTo: 0 };
  expect(await write(cluster.replica(1), "BAD.RUN", session)).toBe("indeterminate");
  await waitUntil(() => restarts === 3, "the restarts");
  await cluster.ready();
  expect(await write(cluster.replica(2), "BAD.RUN", session)).toMatch(/the cluster has skipped this work/);
  expect(await write(cluster.replica(0), "BAD.RUN")).toMatch(/the cluster has skipped this work before/);
  expect(kindsAt(cluster.replica(2))).toEqual(expect.arrayContaining(["work-skipped", "work-suspended"]));
});

it("a replica does not skip by itself after a loss of power, and refuses a corrupt file of promises", async () => {
  const cluster = await startCluster({ replicas: 1, modules });
  const fail = async (start: () => Promise<RunningReplica>): Promise<void> => {
    await start().then(
      ({ stopped }) => stopped,
      () => undefined,
    );
    await cluster.stop(0);
  };
  const first = cluster.replica(0);
  const markPath = join(cluster.directoryOf(0), "applying");
  const mark = readFileSync(markPath);
  void write(first, "BAD.RUN");
  await fail(async () => first);
  // The replica has sealed its mark at its exit. A loss of power during the work would have left the mark from before.
  writeFileSync(markPath, mark);
  await fail(() => cluster.start(0, { bootId: "second" }));
  const replica = await cluster.start(0, { bootId: "second" });
  expect(replica.explain().diagnostics[0]).toMatchObject({
    kind: "work-fatal",
    what: expect.stringContaining("r1 cannot know"),
  });
  expect(await write(replica, "SET a 1")).toBe("refused");
  expect(await requestSkip(cluster.directoryOf(0), String(replica.appliedIndex + 1))).toBe("signed");
  await cluster.stop(0);

  const path = join(cluster.directoryOf(0), "skips");
  writeFileSync(path, readFileSync(path, "latin1").replace("01", "02"));
  await expect(cluster.start(0)).rejects.toThrow(/skips is corrupt; start with --rebuild/);
});
