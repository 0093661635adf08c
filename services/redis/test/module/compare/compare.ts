// Sends the same random commands to the machine and to a real Redis and compares all replies. On a difference, it searches
// for a short sequence of commands that still shows it, and reports that sequence with the seed.

import type { Reply } from "@quorate/machine";
import { RespClient } from "@quorate/test-kit";
import { type DriveOptions, Driver } from "@quorate/test-kit/driver";
import { agree } from "./agreement.ts";
import { Chance } from "./chance.ts";
import { type Protocol, printWire, toWire, type Wire } from "./wire.ts";

export type Words = readonly string[];

/** A function that generates one random command of a family, or a few commands that belong together. */
export type Generator = (chance: Chance) => readonly Words[];

interface Comparison {
  readonly port: number;
  readonly protocol: Protocol;
  readonly generators: readonly Generator[];
  readonly seed: number;
  readonly commands: number;
  /** Options for Quorate's state machine. A test uses them to make its replies differ from those of Redis on purpose. */
  readonly machine?: DriveOptions;
}

interface Sides {
  readonly client: RespClient;
  readonly protocol: Protocol;
  readonly machine: DriveOptions;
}

interface Difference {
  readonly at: number;
  readonly words: Words;
  readonly ours: Wire;
  readonly theirs: Wire;
}

/**
 * The number of random commands after which Quorate and Redis both start again with an empty database. If their replies differ,
 * the test searches for a short sequence that reproduces the difference, and this limits the length of the sequence with which
 * that search starts.
 */
const BATCH = 1000;
/**
 * The number of random commands that the test puts into one commit. It does not divide `BATCH`, the number of commands in one
 * sequence, so that each sequence ends with a shorter commit.
 */
const COMMIT = 97;

/**
 * Sends the same random commands to the machine and to Redis, and throws if a reply differs. Returns the number of compared
 * commands.
 */
export async function compare({
  port,
  protocol,
  generators,
  seed,
  commands,
  machine = {},
}: Comparison): Promise<number> {
  const client = await RespClient.connect(port);
  if (protocol === 3) await client.run("HELLO", "3");
  const chance = new Chance(seed);
  let compared = 0;
  try {
    while (compared < commands) {
      const batch: Words[] = [];
      while (batch.length < BATCH) batch.push(...chance.pick(generators)(chance));
      const difference = await firstDifference({ client, protocol, machine }, batch);
      if (difference !== undefined) {
        const small = await shrink({ client, protocol, machine }, batch.slice(0, difference.at + 1));
        throw new Error(await describe({ client, protocol, machine }, small, seed));
      }
      compared += batch.length;
    }
  } finally {
    client.close();
  }
  return compared;
}

/** Sends commands in one pipeline and reads their replies. */
export async function exchange(client: RespClient, commands: readonly Words[]): Promise<Wire[]> {
  client.send(...commands);
  const replies: Wire[] = [];
  while (replies.length < commands.length) replies.push(await client.wire());
  return replies;
}

async function firstDifference(
  { client, protocol, machine }: Sides,
  batch: readonly Words[],
): Promise<Difference | undefined> {
  // The previous batch may end inside a transaction.
  await exchange(client, [["DISCARD"], ["UNWATCH"], ["FLUSHALL"], ["SCRIPT", "FLUSH"], ["FUNCTION", "FLUSH"]]);
  // Redis answers the batch within moments. The time of the machine stands still, because a busy computer may need seconds.
  const driver = new Driver({ ...machine, time: Date.now() });
  const theirs = await exchange(client, batch);
  const ours = answer(driver, batch).map((reply) => toWire(reply, protocol));
  let queued: Words[] = [];
  for (const [at, words] of batch.entries()) {
    const left = ours[at]!;
    const right = theirs[at]!;
    if (!agreeOnOne(words, queued, left, right)) return { at, words, ours: left, theirs: right };
    if (right.value === "QUEUED") queued.push(words);
    else if (["exec", "discard"].includes(words[0]!.toLowerCase())) queued = [];
  }
  return undefined;
}

/** The transaction commands that a connection answers, instead of the state machine. */
const OF_CONNECTIONS: ReadonlySet<string> = new Set(["MULTI", "EXEC", "DISCARD", "WATCH", "UNWATCH"]);

/**
 * Runs the commands on Quorate's state machine, and returns their replies. It groups them into a few commits. If they include
 * transaction commands such as MULTI, it runs them one at a time instead, as a client connection does.
 */
function answer(driver: Driver, batch: readonly Words[]): Reply[] {
  const replies: Reply[] = [];
  const connected = batch.some(([name]) => name !== undefined && OF_CONNECTIONS.has(name));
  const step = connected ? 1 : COMMIT;
  for (let start = 0; start < batch.length; start += step) {
    if (connected) replies.push(driver.connection(batch[start]!));
    else replies.push(...driver.commit(batch.slice(start, start + step)));
  }
  return replies;
}

function agreeOnOne(words: Words, queued: readonly Words[], ours: Wire, theirs: Wire): boolean {
  if (theirs.value === "QUEUED") return ours.value === "QUEUED";
  const executed = words[0]?.toLowerCase() === "exec" && Array.isArray(theirs.value);
  return executed ? agreeOnAll(queued, ours, theirs) : agree(words, ours, theirs);
}

/**
 * Whether Quorate's and Redis's replies to EXEC agree. Each item is compared by the rules for the command in `queued` that it
 * answers.
 */
function agreeOnAll(queued: readonly Words[], ours: Wire, theirs: Wire): boolean {
  if (!Array.isArray(ours.value) || !Array.isArray(theirs.value) || ours.type !== theirs.type) return false;
  const left: readonly Wire[] = ours.value;
  const right: readonly Wire[] = theirs.value;
  return left!.length === right!.length && queued.every((words, at) => agree(words, left![at]!, right![at]!));
}

/**
 * Shortens a sequence of commands that makes Quorate and Redis give different replies. It tries to remove parts of the sequence,
 * first large and then smaller ones, and keeps each removal after which the replies still differ.
 */
async function shrink(sides: Sides, batch: readonly Words[]): Promise<readonly Words[]> {
  let best = batch;
  for (let size = Math.ceil(best.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let start = 0; start < best.length - 1;) {
      const shorter = best.filter((_, at) => at < start || at >= Math.min(start + size, best.length - 1));
      const difference = await firstDifference(sides, shorter);
      if (difference === undefined) start += size;
      else best = shorter.slice(0, difference.at + 1);
    }
  }
  return best;
}

async function describe(sides: Sides, batch: readonly Words[], seed: number): Promise<string> {
  const difference = await firstDifference(sides, batch);
  const lines = batch.map((words) => `  ${words.map((word) => JSON.stringify(word)).join(" ")}`);
  return [
    `the machine and Redis differ under RESP${sides.protocol} (seed ${seed}):`,
    ...lines,
    `machine: ${difference === undefined ? "(no longer)" : printWire(difference.ours)}`,
    `Redis:   ${difference === undefined ? "(no longer)" : printWire(difference.theirs)}`,
  ].join("\n");
}
