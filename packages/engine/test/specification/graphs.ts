// Graphs as bytes, with the commits that the engine derives from these bytes. docs/reference/specification.md describes the result.
import { type Committee, encodeCommand, encodeEpochCertificate, encodeUtf8, toHex } from "@quorate/core";
import { type BlockSpec, createRng, type Rng } from "@quorate/sim";
import { riderOf } from "../../src/dag/riders.ts";
import { stretchOf } from "../../src/window/window.ts";
import { randomDag } from "../random-dag.ts";
import { randomWindowDag } from "../random-window-dag.ts";
import { BlockWriter, type Credits, type Draft, Receiver } from "./blocks.ts";
import { FIRST_TIME, genesisFile, Signers } from "./signers.ts";

/**
 * The number of extra rounds at the end of a generated DAG. In these rounds, every block references all blocks of the round
 * before, so that every earlier slot gets decided.
 */
const CLOSING_ROUNDS = 3;

export class Graph {
  readonly name: string;
  readonly signers: Signers;
  readonly #blocks: readonly Uint8Array[];
  readonly #credits: Credits;

  constructor(name: string, signers: Signers, blocks: readonly Uint8Array[] = [], credits: Credits = {}) {
    this.name = name;
    this.signers = signers;
    this.#blocks = blocks;
    this.#credits = credits;
  }

  /** Returns an engine that has received all blocks. */
  received(): Receiver {
    const receiver = new Receiver(this.signers, this.#credits);
    const refused = this.#blocks.findIndex((bytes) => !receiver.accepts(bytes));
    if (refused >= 0) throw new Error(`the engine refuses block ${refused} of the graph ${this.name}`);
    return receiver;
  }

  vector() {
    return {
      name: this.name,
      genesis: genesisFile(this.signers.genesis),
      epochs: this.signers.epochs.map((end) => toHex(encodeEpochCertificate(end))),
      ...this.#credits,
      blocks: this.#blocks.map(toHex),
      commits: this.received().commits.map(({ blocks, digest, point: { author, credits, index, round, time } }) => ({
        ...{ index, time, anchor: [round, author] },
        blocks: blocks.map((block) => [block.round, block.author]),
        ...{ credits, digest },
      })),
    };
  }
}

export interface RandomGraphOptions {
  readonly seed: number;
  readonly rounds: number;
  readonly isByzantine?: boolean;
  readonly window?: number;
  /** The number of blocks after which the graph is cut. Only undecided slots show whether a rule decides a slot early enough. */
  readonly length?: number;
}

export function randomGraph({ isByzantine = false, length, rounds, seed, window = 1 }: RandomGraphOptions): Graph {
  const rng = createRng(seed);
  const signers = Signers.random(rng, isByzantine, window);
  const { committee, genesis } = signers;
  const credits = { slotDrop: 1 + rng.integer(3), slotRegain: 1 + rng.integer(4) };
  const options = { rounds, weakDepth: stretchOf(committee) * genesis.limits.weakDepth };
  const specs =
    window === 1 ? close(randomDag(rng, committee, options), committee) : randomWindowDag(rng, committee, options);
  const writer = new BlockWriter(signers);
  const blocks = specs.slice(0, length).map((spec) => {
    // One signature can cover several blocks.
    const recent = [...writer.digests.values()].slice(-2);
    const listOf = (digest: Uint8Array) => rng.shuffle([digest, ...recent.filter(() => rng.chance(0.1))]);
    return writer.certify(writer.add(draftOf(rng, spec, committee)), signers.quorum(rng), listOf);
  });
  const mode = isByzantine ? "Byzantine mode" : window > 1 ? `a window of ${window}` : "crash mode";
  return new Graph(`${mode} with the seed ${seed}`, signers, blocks, credits);
}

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

function draftOf(rng: Rng, { hasCommands, isTick: _, time = 0, ...spec }: BlockSpec, { members }: Committee): Draft {
  const count = spec.author >= members.length ? 1 : spec.restarted ? 0 : rng.pick([0, 1, 1, 2]);
  const payload = Array.from({ length: hasCommands ? count : 0 }, () => commandOf("GET", "k".repeat(rng.integer(9))));
  return {
    ...spec,
    sameRoundVotes: [spec.author, ...spec.sameRoundVotes],
    time: FIRST_TIME + 1_000_003 * time,
    aheadMs: rng.pick([0, 0, 2 ** 40 + spec.round]),
    tick: hasCommands && payload.length === 0,
    payload,
  };
}

export const commandOf = (...words: readonly string[]): Uint8Array =>
  encodeCommand({
    words: words.map(encodeUtf8),
    notAfter: 0,
    session: undefined,
    user: "",
    clientSignature: undefined,
  });
