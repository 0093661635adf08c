// Blocks that only the block log has: they give the same commits, survive a snapshot, and keep the memory within its limit.
import { describe, expect, it } from "vitest";
import { FoundBlocks } from "../../src/apply/found-blocks.ts";
import { READ_BYTES } from "../../src/apply/stored-blocks.ts";
import { Block } from "../../src/dag/block.ts";
import { Dag } from "../../src/dag/dag.ts";
import { BLOCK_KIND, SYNC_DONE, WANT } from "../../src/frame-kinds.ts";
import { LogOutline, spanOf } from "../../src/log-outline.ts";
import { MORE } from "../../src/messages.ts";
import { CHECKPOINT_RECORD } from "../../src/record-kinds.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const BLOCK_BYTES = 40_000;
const LARGE = { commands: 1, commandBytes: BLOCK_BYTES } as const;
const LIMIT = 5 * BLOCK_BYTES;
const ROUNDS = 40;

const digestsOf = ({ machine }: ScriptedCluster): readonly string[] => machine.commits.map(({ digest }) => digest);
const memoryOf = ({ runtime }: ScriptedCluster): number => runtime.status().blockBytes;

/** Restarts member 0 with an empty state, so that it applies its whole block log again. */
function restartWithoutState(cluster: ScriptedCluster): void {
  cluster.machine.index = cluster.machine.commits.length = 0;
  cluster.restart("kill");
  cluster.run(1000);
}

describe.each([{ byzantine: false }, { byzantine: true }])("a member with byzantine $byzantine", ({ byzantine }) => {
  function afterWrites(blockBytesMax: number): ScriptedCluster {
    const cluster = new ScriptedCluster({ byzantine, tuning: { blockBytesMax } });
    cluster.sendRounds(1, ROUNDS, LARGE);
    return cluster;
  }
  const expected = (): readonly string[] => digestsOf(afterWrites(Number.POSITIVE_INFINITY));

  it.each([0, LIMIT])("makes the same commits with %i bytes for blocks, also after a restart", (limit) => {
    const cluster = afterWrites(limit);
    const digests = digestsOf(cluster);
    expect(digests.length).toBeGreaterThan(ROUNDS);
    expect(digests).toEqual(expected());
    const { round } = cluster.runtime.status();
    restartWithoutState(cluster);
    expect(digestsOf(cluster)).toEqual(digests);
    expect(cluster.runtime.status().round).toBeGreaterThanOrEqual(round);
    expect(memoryOf(cluster)).toBeLessThanOrEqual(limit + BLOCK_BYTES);
  });

  it("reads no more blocks at a start while the waiting commits fill the memory", () => {
    const cluster = afterWrites(LIMIT);
    const sizes = cluster.machine.payloads.splice(0).map(({ length }) => length);
    cluster.machine.progress = "waiting";
    restartWithoutState(cluster);
    expect([cluster.head(1), cluster.runtime.status().wait]).toEqual([ROUNDS, "state-flush"]);
    // The last read may exceed the limit by its own size.
    expect(memoryOf(cluster)).toBeLessThan(2 * LIMIT + 2 ** 20);
    cluster.machine.progress = "done";
    cluster.runtime.stateDurable(0);
    cluster.run(1000);
    expect(digestsOf(cluster)).toEqual(expected());
    expect(cluster.machine.payloads.map(({ length }) => length)).toEqual(sizes);
  });
});

describe("a member", () => {
  it("keeps only the headers of the blocks that a snapshot includes", () => {
    const source = new ScriptedCluster();
    source.sendRounds(1, ROUNDS, LARGE);
    const point = source.runtime.statePoint!;
    const cluster = new ScriptedCluster({ tuning: { appliedBytesMax: LIMIT } });
    cluster.machine.index = point.index;
    cluster.runtime.restored(point, [], 0);
    cluster.sendRounds(1, point.round - 1, LARGE);
    expect(cluster.runtime.status().isRestoring).toBe(true);
    expect(memoryOf(cluster)).toBeLessThanOrEqual(LIMIT);
    expect(cluster.records.filter(({ bytes }) => bytes.length > BLOCK_BYTES)).toHaveLength(2 * (point.round - 1));
    cluster.sendRounds(point.round, ROUNDS + 5, LARGE);
    source.sendRounds(ROUNDS + 1, ROUNDS + 5, LARGE);
    expect(cluster.machine.commits.at(-1)!.digest).toBe(source.machine.commits.at(-1)!.digest);
  });

  it("keeps a released block for which it has voted when a snapshot replaces its state", () => {
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1, 1], tuning: { blockBytesMax: 0 } });
    cluster.sendBlock(4, 1, LARGE);
    expect(memoryOf(cluster)).toBeLessThan(BLOCK_BYTES);
    cluster.runtime.restored(cluster.runtime.statePoint!, [], 0);
    expect(cluster.head(4)).toBe(1);
    cluster.sendRounds(1, 6);
    expect(cluster.machine.commits[0]!.blocks).toMatchObject([{ author: 4, commands: 1 }]);
  });

  it("stays within its limit behind an old block that no commit orders", () => {
    const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1, 1], tuning: { blockBytesMax: LIMIT } });
    const parents = [1, 2, 3];
    cluster.sendBlock(4, 1, LARGE);
    for (let round = 1; round <= ROUNDS; round++)
      for (const author of parents) cluster.sendBlock(author, round, round === 1 ? LARGE : { ...LARGE, parents });
    expect(cluster.machine.index).toBeGreaterThan(ROUNDS);
    expect(memoryOf(cluster)).toBeLessThanOrEqual(LIMIT);
  });

  it("takes no further blocks while its committer is far behind with reading them back", () => {
    const cluster = new ScriptedCluster({ tuning: { blockBytesMax: 0 } });
    cluster.holdsReads = true;
    cluster.sendRounds(1, ROUNDS, LARGE);
    const taken = cluster.records.filter(({ bytes }) => bytes.length > BLOCK_BYTES);
    expect(taken.length * BLOCK_BYTES).toBeLessThanOrEqual(READ_BYTES + BLOCK_BYTES);
  });

  it("deletes no record while its start still reads the block log", () => {
    const cluster = new ScriptedCluster({ rules: { gcDepth: 8, weakDepth: 4, checkpointCommits: 8 } });
    cluster.sendRounds(1, ROUNDS, LARGE);
    const { length } = cluster.records;
    cluster.holdsSyncs = true;
    cluster.restart("kill");
    cluster.finishSync();
    cluster.run(2);
    cluster.runtime.stateDurable(cluster.machine.index);
    expect([cluster.runtime.status().wait, cluster.records.length]).toEqual(["log-replay", length]);
    cluster.run();
    cluster.runtime.stateDurable(cluster.machine.index);
    expect(cluster.records.length).toBeLessThan(length);
  });

  it("asks for no further rounds while their blocks wait for its disk", () => {
    const cluster = new ScriptedCluster({ tuning: { bulkBytesMax: BLOCK_BYTES } });
    cluster.sendBlock(1, 1000);
    cluster.holdsSyncs = true;
    for (let round = 1; round <= 10; round++)
      for (const author of cluster.others) cluster.post(author, cluster.proposal(author, round, LARGE));
    cluster.run();
    cluster.send(1, { kind: SYNC_DONE, outcome: MORE, position: 7 });
    cluster.run(1000);
    expect(cluster.messages(WANT)).toHaveLength(1);
    cluster.holdsSyncs = false;
    cluster.run();
    expect(cluster.messages(WANT).map(({ position }) => position)).toEqual([0, 7]);
  });

  it("commits a certified block after a restart, and not another proposal of its round", () => {
    const cluster = new ScriptedCluster({ byzantine: true, tuning: { blockBytesMax: 0 } });
    cluster.sendRounds(1, 6, LARGE);
    const digests = digestsOf(cluster);
    const at = cluster.records.findIndex(({ bytes }) => bytes[0] === BLOCK_KIND && bytes[2] === 2);
    const twin = { position: 0, round: 1, bytes: cluster.proposal(2, 1, { ...LARGE, commandBytes: 5 }) };
    const { records } = cluster;
    cluster.records = records.toSpliced(at, 0, { ...twin, position: records[at]!.position - 0.5 });
    restartWithoutState(cluster);
    expect(digestsOf(cluster)).toEqual(digests);
  });
});

describe("the bytes of a block", () => {
  const cluster = new ScriptedCluster();
  const blockOf = (round: number): Block => new Block(cluster.proposal(1, round, LARGE), 3);

  it("stay in memory until the block log has them, and while their clients wait", () => {
    const dag = new Dag(cluster.committee);
    const blocks = [1, 2, 3].map(blockOf);
    for (const block of blocks) dag.add(block, []);
    blocks[1]!.position = blocks[2]!.position = 1;
    blocks[1]!.tickets = [];
    dag.releaseAll(() => true);
    expect(blocks.map(({ bytes }) => bytes !== undefined)).toEqual([true, true, false]);
    expect(dag.bytes).toBe(2 * blocks[0]!.size);
  });

  it("stay in memory at a start only if the block is among the newest", () => {
    const { size } = blockOf(1);
    const found = new FoundBlocks(5, 3 * size);
    for (let round = 1; round <= 10; round++) found.add(blockOf(round));
    found.continueAfter({ ...cluster.runtime.statePoint!, round: 11 });
    found.add(blockOf(11));
    expect(found.take(10).map(({ sizeInMemory }) => sizeInMemory)).toEqual([0, 0, size, size, size]);
  });
});

it("the outline of a block log has no block, but its checkpoints and the span of each epoch", () => {
  const outline = new LogOutline();
  const shared = new Uint8Array(1);
  const epochOf = (round: number): number => Math.floor(round / 2 ** 31);
  for (let position = 1; position <= 300; position++) {
    const round = Math.floor((position - 1) / 100) * 2 ** 31 + position;
    shared[0] = position === 250 ? CHECKPOINT_RECORD : BLOCK_KIND;
    outline.add({ position, round, bytes: shared });
  }
  const { records } = outline;
  expect(records).toHaveLength(9);
  expect(records.filter(({ bytes }) => bytes.length > 0)).toMatchObject([
    { position: 250, bytes: Uint8Array.of(CHECKPOINT_RECORD) },
  ]);
  expect([0, 1, 2].map((epoch) => spanOf(records.filter(({ round }) => epochOf(round) === epoch)))).toEqual([
    { first: 1, last: 100 },
    { first: 101, last: 200 },
    { first: 201, last: 300 },
  ]);
});
