// Commands that fail in scripts and modules, also with the errors of servers: each reported outcome agrees with the state.
import { failingCommands } from "@quorate/sim";
import { SEED, scaled } from "@quorate/test-kit";
import { afterEach, describe, expect, it } from "vitest";
import { type Client, CommittedError, cmd, connect, type Outcome, type PipelineError } from "../src/index.ts";
import { FakeCluster, seeded } from "./fake-cluster.ts";

let cluster: FakeCluster;
afterEach(() => cluster.stop());

const KEY = "effects";
const RESOLVES_MAX = 20;

type Send = (client: Client, words: readonly string[], id: string) => Promise<Outcome<unknown>>;

const commandOf = ([name, ...args]: readonly string[]) => cmd.command(name!, ...args);

const WAYS: readonly Send[] = [
  (client, words) => client.try(commandOf(words)),
  (client, words, id) => client.try(cmd.command("ONCE", id, ...words)),
  async (client, words) => (await client.tryPipeline([cmd.incr("n"), commandOf(words), cmd.incr("n")]))[1],
];

/** Returns the commands whose outcome differs from the state. */
async function untrueOutcomes(byzantine: number, count: number, lossShare: number): Promise<readonly string[]> {
  const random = seeded(SEED);
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!;
  const client = connect(cluster.urls, { timeoutMs: 10_000, attemptMs: 1_000, byzantine });
  for (const replica of cluster.replicas) {
    replica.dropsRequest = () => random() < lossShare;
    replica.dropsResponse = () => random() < lossShare;
  }
  const reported: { readonly id: string; readonly kind: string; readonly words: readonly string[] }[] = [];
  for (let at = 0; at < count; at++) {
    const id = `id${at}`;
    const { words } = pick(failingCommands(KEY, id));
    let outcome = await pick(WAYS)(client, words, id);
    for (let tries = 0; outcome.kind === "indeterminate" && tries < RESOLVES_MAX; tries++)
      outcome = await outcome.error.resolve();
    if (outcome.kind === "committed") expect(outcome.error).toBeInstanceOf(CommittedError);
    reported.push({ id, kind: outcome.kind, words });
  }
  const state = cluster.state.query(["LRANGE", KEY, "0", "-1"].map((word) => Buffer.from(word)));
  const ids = state.kind === "array" ? state.items.map((item) => (item.kind === "bulk" ? item.value : "")) : [];
  expect(ids.length).toBeGreaterThan(0);
  return reported.flatMap(({ id, kind, words }) => {
    const times = ids.filter((each) => each === id).length;
    return kind === ["rejected", "committed"][times] ? [] : `${words.join(" ")}: ${kind}, applied ${times} times`;
  });
}

describe("a command that fails", () => {
  it.each([0, 1])("has the outcome that the state shows when messages are lost (byzantine: %i)", async (byzantine) => {
    cluster = await FakeCluster.start(4);
    expect(await untrueOutcomes(byzantine, scaled({ small: 40, all: 150, long: 1500 }), 0.1)).toEqual([]);
  });

  it("has an untrue outcome if replicas derive it from the error's text (canary)", async () => {
    cluster = await FakeCluster.start(1);
    cluster.replicas[0]!.forgeAnswer = (_, answer) => {
      const { error } = (answer as { readonly reply?: { readonly error?: string } }).reply ?? {};
      return error === undefined ? answer : { outcome: "rejected", code: "ERR", message: error };
    };
    expect((await untrueOutcomes(0, 20, 0)).join("\n")).toContain("rejected, applied 1 times");
  });

  it.each([0, 1])("causes no retry, no new session and no switch with any code (byzantine: %i)", async (byzantine) => {
    cluster = await FakeCluster.start(byzantine === 0 ? 2 : 4);
    const events: string[] = [];
    const options = { timeoutMs: 60_000, attemptMs: 60_000, byzantine };
    const client = connect(cluster.urls, { ...options, log: ({ kind }) => events.push(kind) });
    for (const { hasEffect, words } of failingCommands(KEY, "id")) {
      const { kind } = await client.try(commandOf(words));
      expect([words, kind, cluster.countApplied(...words)]).toEqual([words, hasEffect ? "committed" : "rejected", 1]);
    }
    await expect(client.command("SESSION.KEEP", "none")).rejects.toMatchObject({ code: "NOSESSION" });
    expect(events).toEqual(["session-opened"]);
  });

  it("has its own outcome inside `update`, and inside the reply of TXN.EXEC", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    const [late, early] = failingCommands(KEY, "id").map(({ words }) => words);
    const error = await client.update([], () => [commandOf(late!), commandOf(early!)]).catch((thrown) => thrown);
    expect((error as PipelineError).outcomes).toMatchObject([
      { kind: "committed", error: { name: "CommittedError" } },
      { kind: "rejected", error: { name: "RejectedError" } },
    ]);
    const replies = await client.command("TXN.EXEC", 0, late!.length, ...late!, early!.length, ...early!);
    expect(replies).toMatchObject([{ name: "CommittedError" }, { name: "Error" }]);
  });
});
