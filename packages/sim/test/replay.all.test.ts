// The replay of a stopped replica's log, which `quorate recover` relies on, after a crash at any action.
import { encodeCommand } from "@quorate/core";
import { DEFAULT_RULES, replayLog } from "@quorate/engine";
import { createMachine, MemoryStore } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { listOf, wordsOf } from "../src/machine/words.ts";
import { committeeOf, equalStakes } from "../src/scenario/scenario.ts";
import { FAST_DISK } from "../src/world/disk.ts";
import { adaptMachine } from "../src/world/state.ts";
import { CLUSTER, toyKeys } from "../src/world/toy-crypto.ts";
import { World } from "../src/world/world.ts";

const RULES = { ...DEFAULT_RULES, epochRounds: 12 };
const SEEDS = scaled({ small: 20, all: 20, long: 2_000 });

/**
 * Simulates clients that append to a list through all members, until member 0 crashes at a random moment. Then rebuilds the state
 * from the disk of member 0 by replaying its block log. Returns the result of that replay, together with the writes that member 0
 * had acknowledged.
 */
function crashAndReplay(seed: number, members: number, byzantine: number, window: number) {
  const digests = new Map<number, string>();
  const world = new World({
    seed,
    committee: committeeOf({ stakes: equalStakes(members), fault: { crash: 1 - byzantine, byzantine }, window }),
    rules: RULES,
    disk: { ...FAST_DISK, flushEveryMs: 60_000 },
    observer: { committed: ({ machine }, { index }) => digests.set(index, machine.digest) },
  });
  const survivor = world.replicas[0]!;
  const acknowledged: string[] = [];
  let count = 0;
  const write = (replica = survivor): void => {
    const words = wordsOf(["RPUSH", "list", `n${count++}`]);
    const command = { words, notAfter: 2 ** 47, session: undefined, user: "", clientSignature: undefined };
    const element = `n${count - 1}`;
    replica.submit(encodeCommand(command), ({ kind }) => {
      if (kind === "reply" && replica === survivor) acknowledged.push(element);
      if (survivor.isUp) world.events.after(world.rng.next(), () => write(replica));
    });
  };
  for (const replica of world.replicas) write(replica);
  world.events.runUntil(60_000, () => acknowledged.length > 0);
  survivor.crashAtAction(1 + world.rng.integer(400));
  world.events.runUntil(60_000, () => !survivor.isUp);
  // The log may decide a commit that the other members have not applied yet.
  world.events.runUntil(world.now + 1_000);

  const { certificates, records, state } = survivor.disk;
  const { hash, verify } = toyKeys([]);
  const cluster = { id: CLUSTER, first: world.first, verify };
  const machine = createMachine({ cluster, modules: [redisModule], store: new MemoryStore() });
  if (state !== undefined) machine.restore(state.pieces, state);
  const replayedDigests = new Map<number, string>();
  const adapter = adaptMachine(machine, { committed: ({ index }) => replayedDigests.set(index, machine.digest) });
  const replayed = replayLog({
    skipsOf: () => [],
    first: world.first,
    rules: RULES,
    hash,
    machine: adapter,
    records,
    certificates,
  });
  const answer = machine.query(wordsOf(["LRANGE", "list", 0, -1]), 0);
  const list = "reply" in answer ? listOf(answer.reply) : [];
  const differs = [...replayedDigests].some(
    ([index, digest]) => index <= replayed.decided && digests.get(index) !== digest,
  );
  return { ...replayed, acknowledged, list, differs, epoch: machine.membership.epoch };
}

it.each([
  ["in crash mode", 3, 0, 1],
  ["with a window", 3, 0, 3],
  ["in Byzantine mode", 4, 1, 1],
])("a replay %s has each write once that the replica has acknowledged", (_, members, byzantine, window) => {
  const runs = Array.from({ length: SEEDS }, (_, seed) => ({
    seed,
    ...crashAndReplay(seed, members, byzantine, window),
  }));
  for (const { acknowledged, differs, hasUnread, list, seed } of runs) {
    const missing = acknowledged.filter((one) => !list.includes(one));
    const twice = list.length - new Set(list).size;
    expect({ seed, missing, twice, differs, hasUnread }).toEqual({
      seed,
      missing: [],
      twice: 0,
      differs: false,
      hasUnread: false,
    });
  }
  expect(runs.some(({ undecided }) => undecided > 0)).toBe(true);
  expect(runs.some(({ epoch }) => epoch > 0)).toBe(true);
});
