// Tests which certificates a member accepts.
import { concatBytes } from "@quorate/core";
import { createToyCrypto, World } from "@quorate/sim";
import { expect, it, onTestFinished, vi } from "vitest";
import { Block, headerBytesMax, isProposal, NO_DIGEST, withSignatures, writeHeader } from "../src/dag/block.ts";
import { BlockManager } from "../src/dag/block-manager.ts";
import { encodeSignatures } from "../src/dag/certificate.ts";
import { addMember, makeMask } from "../src/dag/mask.ts";
import { BLOCK_KIND, SIGNATURE } from "../src/frame-kinds.ts";
import { encodeMessage } from "../src/messages.ts";
import { committeeOf } from "./committee.ts";

/** Encodes a block of round 1 without signatures. */
function firstBlock(time: number, commands = 0, author = 3): Uint8Array {
  const sameRoundVotes = makeMask(4);
  addMember(sameRoundVotes, author);
  const bytes = new Uint8Array(headerBytesMax(4));
  const header = { author, epoch: 0, round: 1, previous: 0, time, commands, recovered: false, tick: true };
  const masks = { strongParents: makeMask(4), sameRoundVotes, weakParents: [] };
  const start = writeHeader(bytes, bytes.length, { ...header, ...masks, previousDigest: NO_DIGEST }, 4);
  // Each command is empty.
  return concatBytes([bytes.subarray(start), new Uint8Array(4 * commands)]);
}

/**
 * Starts a simulated cluster in Byzantine mode, and delivers the block `sent` of member 3 to member 0. The block comes with
 * signatures that the members in `signers` have made for the block `signed`, which may be a different block. Returns the newest
 * round for which member 0 has then accepted a block of member 3, and whether it now ignores member 3.
 */
function receive(signers: readonly number[], signed = firstBlock(1), sent = signed) {
  const world = new World({ seed: 1, committee: committeeOf(4, 0, 1) });
  world.events.runUntil(50);
  const signatures = signers.map((member) => {
    const crypto = createToyCrypto({ self: member, seed: 1 });
    const digests = concatBytes([crypto.hash(signed), crypto.hash(Uint8Array.of(member))]);
    return encodeSignatures(new Map([[member, { digests, signature: crypto.sign(crypto.hash(digests)) }]]));
  });
  const replica = world.replicas[0]!;
  replica.receive(3, withSignatures(sent, concatBytes(signatures)));
  const { isIgnored, round } = replica.runtime!.status().members[3]!;
  return { isIgnored, round };
}

it("a block that a quorum signed is accepted from any member", () => {
  expect(receive([1, 2, 3])).toEqual({ isIgnored: false, round: 1 });
});

it("a block with too many commands is accepted if members of an earlier version have signed it", () => {
  expect(receive([1, 2, 3], firstBlock(1, 1501))).toEqual({ isIgnored: false, round: 1 });
});

it.each([
  ["too few signatures", () => receive([2, 3])],
  ["signatures for another block", () => receive([1, 2, 3], firstBlock(1), firstBlock(2))],
])("a member that sends a block with %s is ignored", (_, result) => {
  expect(result()).toEqual({ isIgnored: true, round: 0 });
});

it("a block with one signature several times is malformed, and does not count", () => {
  expect(receive([2, 3, 3])).toEqual({ isIgnored: false, round: 0 });
});

it("a block without signatures is a proposal, and does not count", () => {
  expect(receive([])).toEqual({ isIgnored: false, round: 0 });
});

it.each([
  [1500, true],
  [1501, false],
])("a proposal with %i commands gets signatures: %s", (commands, isSigned) => {
  const world = new World({ seed: 1, committee: committeeOf(4, 0, 1) });
  world.events.runUntil(50);
  world.replicas[3]!.crash();
  const honest = world.replicas.slice(0, 3);
  for (const replica of honest) replica.receive(3, withSignatures(firstBlock(1, commands), new Uint8Array(0)));
  world.events.runUntil(100);
  expect(honest[0]!.runtime!.status().members[3]!.round).toBe(isSigned ? 1 : 0);
});

it("a member with false signatures is ignored, and the others certify their blocks", () => {
  const world = new World({ seed: 1, committee: committeeOf(4, 0, 1) });
  const { replicas } = world;
  for (const replica of replicas) {
    const receive = replica.receive.bind(replica);
    replica.receive = (from, frame) => {
      if (from === 3 && frame[0] === SIGNATURE) frame = frame.with(-1, frame.at(-1)! ^ 1);
      receive(from, frame);
    };
  }
  world.events.runUntil(50);
  const outcomes: unknown[] = [];
  replicas[0]!.submit(new Uint8Array(8), (outcome) => outcomes.push(outcome));
  world.events.runUntil(200);
  expect(outcomes).toHaveLength(1);
  expect(replicas.slice(0, 3).some((replica) => replica.runtime!.status().members[3]!.isIgnored)).toBe(true);
});

it("a member that was away gets most blocks without signatures", () => {
  const world = new World({ seed: 1, committee: committeeOf(4, 0, 1) });
  const away = world.replicas[0]!;
  const present = world.replicas[1]!;
  world.events.runUntil(50);
  away.crash();
  const write = () => present.submit(new Uint8Array(8), write);
  write();
  world.events.runUntil(600);
  const blocks = { signed: 0, stripped: 0 };
  const receive = away.receive.bind(away);
  away.receive = (from, frame) => {
    if (frame[0] === BLOCK_KIND && !isProposal(frame))
      blocks[new Block(frame, 4).isStripped ? "stripped" : "signed"] += 1;
    receive(from, frame);
  };
  away.start();
  world.events.runUntil(700);
  expect(away.runtime!.status().round).toBeGreaterThan(present.runtime!.status().round - 5);
  expect(blocks.stripped).toBeGreaterThan(10 * blocks.signed);
});

it("a full block manager gets each block once when one signature completes the certificates of a round", () => {
  const world = new World({ seed: 1, committee: committeeOf(4, 0, 1) });
  world.events.runUntil(50);
  const offer = vi.spyOn(BlockManager.prototype, "offer").mockImplementation(() => undefined);
  onTestFinished(() => offer.mockRestore());
  const others = [1, 2, 3];
  const contents = others.map((author) => firstBlock(1, 0, author));
  for (const [at, member] of others.entries()) {
    const crypto = createToyCrypto({ self: member, seed: 1 });
    const digests = concatBytes(contents.map((content) => crypto.hash(content)));
    world.replicas[member]!.pause();
    world.replicas[0]!.receive(member, withSignatures(contents[at]!, new Uint8Array(0)));
    const signature = crypto.sign(crypto.hash(digests));
    world.replicas[0]!.receive(member, encodeMessage({ kind: SIGNATURE, digests, signature }));
  }
  world.events.runUntil(51, () => offer.mock.calls.length > 0);
  expect(offer.mock.calls.map(([{ author }]) => author)).toEqual(others);
});

// Found by seed 1997.
it("a proposal that waited for many rounds is certified when the quorum needs its author's signature", () => {
  const world = new World({ seed: 1, committee: committeeOf(4, 0, 1) });
  let isCut = true;
  for (const replica of world.replicas) {
    const receive = replica.receive.bind(replica);
    replica.receive = (from, frame) => {
      if (!isCut || from !== 3 || frame[0] !== BLOCK_KIND) receive(from, frame);
    };
  }
  world.events.runUntil(50);
  let writes = 0;
  const write = (): void => {
    if (++writes === 20) {
      world.replicas[2]!.crash();
      isCut = false;
    }
    if (writes < 30) world.replicas[0]!.submit(new Uint8Array(8), write);
  };
  write();
  world.events.runUntil(5000);
  expect(writes).toBe(30);
});
