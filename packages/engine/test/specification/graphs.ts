// Random graphs as bytes, with the commits that the engine derives from these bytes. docs/reference/specification.md describes the result.
import {
  type Committee,
  concatBytes,
  decodeCommand,
  type EpochCertificate,
  encodeCommand,
  encodeEpochCertificate,
  encodeGenesis,
  encodeUtf8,
  isRejection,
  toHex,
} from "@quorate/core";
import { type BlockSpec, createRng, type Rng } from "@quorate/sim";
import { type Block, headerBytesMax, NO_DIGEST, withSignatures, writeHeader } from "../../src/dag/block.ts";
import { BlockManager } from "../../src/dag/block-manager.ts";
import { CertificateForm, encodeSignatures } from "../../src/dag/certificate.ts";
import { Dag } from "../../src/dag/dag.ts";
import { decodeBlock } from "../../src/dag/decode-block.ts";
import { addMember, makeMask } from "../../src/dag/mask.ts";
import { commandsOf } from "../../src/dag/payload.ts";
import { riderOf } from "../../src/dag/riders.ts";
import { DEFAULT_RULES, type Rules } from "../../src/options.ts";
import type { EngineCommit } from "../../src/order/commit.ts";
import { Committer } from "../../src/order/committer.ts";
import { rulesOfEpoch, stretchOf, votingOf } from "../../src/window/window.ts";
import { randomDag } from "../random-dag.ts";
import { randomWindowDag } from "../random-window-dag.ts";
import { FIRST_TIME, Signers, signAs } from "./signers.ts";

/**
 * The number of extra rounds at the end of a generated DAG. In these rounds, every block references all blocks of the round
 * before, so that every earlier slot gets decided.
 */
const CLOSING_ROUNDS = 3;

/** The bytes of invalid blocks, keyed by the reason why each block is invalid. */
type Cases = Readonly<Record<string, Uint8Array>>;

export function makeGraph(seed: number, isByzantine: boolean, rounds: number, window = 1) {
  const rng = createRng(seed);
  const signers = new Signers(rng, isByzantine, window);
  const { committee, epochs, genesis } = signers;
  const slotDrop = 1 + rng.integer(3);
  const slotRegain = 1 + rng.integer(4);
  const rules = rulesOfEpoch({ ...DEFAULT_RULES, ...genesis.limits, slotDrop, slotRegain }, committee);
  const options = { rounds, weakDepth: rules.weakDepth };
  const specs =
    window === 1 ? close(randomDag(rng, committee, options), committee) : randomWindowDag(rng, committee, options);
  const writer = new BlockWriter(rng, signers);
  const blocks = (window === 1 ? specs : specs.slice(0, -1)).map((spec) => writer.add(spec));
  const { forged, malformed } =
    window === 1 ? writer.invalidAfter(specs.at(-1)!) : writer.invalidInWindow(specs.at(-1)!);
  return {
    genesis: toHex(encodeGenesis(genesis)),
    epochs: epochs.map((end) => toHex(encodeEpochCertificate(end))),
    slotDrop,
    slotRegain,
    blocks: blocks.map(toHex),
    commits: commitsOf(blocks, Object.values(malformed), signers, rules).map(describe),
    invalidBlocks: named({ ...malformed, ...forged }),
    invalidEpochs: named(epochs.length === 0 ? {} : invalidEpochs(signers, epochs[0]!)),
  };
}

const named = (cases: Cases) => Object.entries(cases).map(([reason, bytes]) => ({ reason, bytes: toHex(bytes) }));

function close(specs: BlockSpec[], { stakes }: Committee): BlockSpec[] {
  const top = specs.at(-1)!.round;
  const all = [...stakes.keys()];
  for (let round = top + 1; round <= top + CLOSING_ROUNDS; round++) {
    const strongParents = specs.filter((spec) => spec.round === round - 1).map(({ author }) => author);
    for (const author of all) {
      const previous = specs.findLast((spec) => spec.author === author)?.round ?? 0;
      const restarted = specs.some((spec) => spec.author === riderOf(author, all.length) && spec.round > previous);
      specs.push({ author, round, previous, restarted, strongParents, sameRoundVotes: all, hasCommands: false });
    }
  }
  return specs;
}

class BlockWriter {
  readonly #rng: Rng;
  readonly #signers: Signers;
  readonly #committee: Committee;
  readonly #digests = new Map<string, Uint8Array>();

  constructor(rng: Rng, signers: Signers) {
    this.#rng = rng;
    this.#signers = signers;
    this.#committee = signers.committee;
  }

  add(spec: BlockSpec): Uint8Array {
    const content = this.#content(spec);
    const block = this.#certify(content);
    this.#digests.set(`${spec.round} ${spec.author}`, this.#signers.hash(content));
    return block;
  }

  /**
   * Returns invalid variants of the block that the same author could make in the next round. Each variant breaks one rule. Those
   * in `malformed` have an invalid content, and those in `forged` an invalid certificate.
   */
  invalidAfter({ author, round, sameRoundVotes }: BlockSpec): Record<"malformed" | "forged", Cases> {
    const next = {
      author,
      round: round + 1,
      previous: round,
      strongParents: sameRoundVotes,
      sameRoundVotes: [],
      hasCommands: true,
    };
    const other = sameRoundVotes.find((member) => member !== author)!;
    const withoutVote = { ...next, strongParents: sameRoundVotes.filter((member) => member !== other) };
    const changed = (at: number, bits: number): Uint8Array => {
      const content = this.#content(next);
      content[at]! ^= bits;
      return content;
    };
    const malformed = {
      "another epoch": this.#certify(changed(4, 1)),
      "an unknown flag": this.#certify(changed(1, 32)),
      "a wrong number of commands": this.#certify(changed(24, 4)),
      "no quorum of parents": this.#certify(
        this.#content({ ...next, previous: 0, recovered: true, strongParents: [] }),
      ),
      "a vote that is not kept": this.#certify(this.#content(withoutVote)),
      "a vote that a recovered block does not keep": this.#certify(this.#content({ ...withoutVote, recovered: true })),
      "two parents of one author": this.#certify(
        this.#content({ ...next, weakParents: [{ author: other, round: round - 1 }] }),
      ),
    };
    if (this.#committee.fault.byzantine === 0) {
      const rider = { ...next, author: riderOf(author, this.#committee.members.length) };
      const riders = {
        "a rider without commands": this.#content({ ...rider, hasCommands: false }),
        "a rider with a flag": this.#content({ ...rider, restarted: true }),
      };
      return { malformed: { ...malformed, ...riders }, forged: {} };
    }
    const content = this.#content(next);
    const flipped = this.#certify(content);
    flipped[flipped.length - 3]! ^= 1;
    const forged = {
      "signers without a quorum": this.#certify(content, this.#signers.quorum(this.#rng).slice(0, -1)),
      "a false signature": flipped,
      "the certificate of another block": withSignatures(
        content,
        this.#certificate(changed(16, 1), this.#signers.quorum(this.#rng)),
      ),
    };
    return { malformed, forged };
  }

  /** Like `invalidAfter`, for an epoch with a window. It returns variants of a valid block that the graph does not have. */
  invalidInWindow(valid: BlockSpec): Record<"malformed" | "forged", Cases> {
    const other = (valid.author + 1) % this.#committee.members.length;
    const alone = { previous: 0, recovered: true, strongParents: [], weakParents: [] };
    const malformed = {
      "a vote within the round": this.#content({ ...valid, sameRoundVotes: [other] }),
      "no parent in the round before": this.#content({ ...valid, ...alone }),
    };
    return { malformed, forged: {} };
  }

  #content({
    author,
    hasCommands,
    weakParents = [],
    previous,
    recovered = false,
    restarted = false,
    round,
    ...spec
  }: BlockSpec): Uint8Array {
    const rng = this.#rng;
    const { epoch, fault, members } = this.#committee;
    const strongParents = makeMask(members.length);
    const sameRoundVotes = makeMask(members.length);
    for (const other of spec.strongParents) addMember(strongParents, other);
    for (const other of [author, ...spec.sameRoundVotes]) addMember(sameRoundVotes, other);
    const count = author >= members.length ? 1 + rng.integer(2) : restarted ? 0 : rng.integer(3);
    const commands = Array.from({ length: hasCommands ? count : 0 }, () => randomCommand(rng));
    const header = {
      ...{ author, epoch, weakParents, previous, recovered, restarted, round, sameRoundVotes, strongParents },
      time: FIRST_TIME + 1_000_003 * (spec.time ?? 0),
      aheadMs: rng.pick([0, 0, 2 ** 40 + round]),
      commands: commands.length,
      tick: hasCommands && commands.length === 0,
      ...(fault.byzantine > 0 && { previousDigest: this.#digests.get(`${previous} ${author}`) ?? NO_DIGEST }),
    };
    const bytes = new Uint8Array(headerBytesMax(members.length));
    const start = writeHeader(bytes, bytes.length, header, members.length);
    const payload = commands.flatMap((command) => [Uint8Array.of(command.length, 0, 0, 0), command]);
    return concatBytes([bytes.subarray(start), ...payload]);
  }

  #certify(content: Uint8Array, authors = this.#signers.quorum(this.#rng)): Uint8Array {
    return this.#committee.fault.byzantine === 0
      ? content
      : withSignatures(content, this.#certificate(content, authors));
  }

  /**
   * Returns the encoded certificate in which the members `authors` sign the block `content`. One signature can cover several
   * blocks, so each signature here also covers a random choice of recent blocks.
   */
  #certificate(content: Uint8Array, authors: readonly number[]): Uint8Array {
    const rng = this.#rng;
    const signers = this.#signers;
    const recent = [...this.#digests.values()].slice(-2);
    const signatures = authors.map((author) => {
      const digests = concatBytes(rng.shuffle([signers.hash(content), ...recent.filter(() => rng.chance(0.3))]));
      const signature = signAs(signers.epoch.members[author]!.number, signers.hash(digests));
      return [author, { digests, signature }] as const;
    });
    return encodeSignatures(new Map(signatures));
  }
}

const randomCommand = (rng: Rng): Uint8Array =>
  encodeCommand({
    words: ["SET", `k${rng.integer(100)}`, "v".repeat(rng.integer(20))].map(encodeUtf8),
    notAfter: 2 * FIRST_TIME,
    session: rng.chance(0.3) ? { id: "s", sequence: 200, acknowledgedUpTo: 199 } : undefined,
    user: rng.pick(["", "ann"]),
    clientSignature: undefined,
  });

function invalidEpochs(signers: Signers, end: EpochCertificate): Cases {
  const numbers = [...end.signatures.keys()];
  const signed = (signing: readonly number[], header = end, cluster?: Uint8Array) =>
    encodeEpochCertificate(signers.signEnd(header, signing, cluster));
  return {
    "signers without a quorum": signed(numbers.slice(0, -1)),
    "a signer that is no member": signed([...numbers, signers.genesis.members.length]),
    "another cluster": signed(numbers, end, new Uint8Array(32)),
    "an epoch that is not the next one": signed(numbers, { ...end, next: { ...end.next, epoch: 2 } }),
    "an altered time": encodeEpochCertificate({ ...end, time: end.time + 1 }),
  };
}

/**
 * Returns the commits that the engine derives from the encoded `blocks`. The engine processes the blocks as if it had received
 * them, except that it does not check their signatures. Throws if the engine rejects one of `blocks` or accepts one of
 * `malformed`.
 */
function commitsOf(
  blocks: readonly Uint8Array[],
  malformed: readonly Uint8Array[],
  { committee, epochs }: Signers,
  rules: Rules,
): EngineCommit[] {
  const end = epochs.at(-1);
  const dag = new Dag(committee);
  const committer = new Committer(committee, rules, dag, end && { ...end, index: end.next.start });
  const blockManager = new BlockManager(committee, dag, {
    isWithinRound: votingOf(committee).isWithinRound,
    stretch: stretchOf(committee),
    horizon: () => 0,
    accepted: (block) => committer.accepted(block),
  });
  const form = new CertificateForm(dag.members);
  const commits: EngineCommit[] = [];
  const accepts = (bytes: Uint8Array): boolean => {
    const block = decodeBlock(bytes, committee, rules, form);
    if (block !== undefined) blockManager.offer(block, block.author);
    committer.advance(commits);
    return block !== undefined && !blockManager.isNew(block);
  };
  if (!blocks.every(accepts) || malformed.some(accepts)) throw new Error("the engine has other rules for blocks");
  return commits;
}

function describe({ blocks, digest, point }: EngineCommit) {
  const { author, credits, index, round, time } = point;
  const wordsOf = (block: Block) =>
    commandsOf(block.payload)
      .map(decodeCommand)
      .map((command) => (isRejection(command) ? [] : command.words.map(toHex)));
  return {
    ...{ index, time, anchor: [round, author] },
    blocks: blocks.map((block) => [block.round, block.author]),
    ...{ credits, digest, commands: blocks.flatMap(wordsOf) },
  };
}
