// Writes blocks as bytes, and gives such bytes to the engine.
import { concatBytes } from "@quorate/core";
import { Certifier } from "../../src/byzantine/certifier.ts";
import { Signatures } from "../../src/byzantine/signatures.ts";
import {
  type Block,
  type BlockHeader,
  headerBytesMax,
  NO_DIGEST,
  withSignatures,
  writeHeader,
} from "../../src/dag/block.ts";
import { BlockManager } from "../../src/dag/block-manager.ts";
import { type BlockSignature, CertificateForm, encodeSignatures } from "../../src/dag/certificate.ts";
import { Dag } from "../../src/dag/dag.ts";
import { decodeBlock } from "../../src/dag/decode-block.ts";
import { addMember, type Mask, makeMask } from "../../src/dag/mask.ts";
import { DEFAULT_RULES, type Rules } from "../../src/options.ts";
import type { EngineCommit } from "../../src/order/commit.ts";
import { Committer } from "../../src/order/committer.ts";
import { rulesOfEpoch, stretchOf, votingOf } from "../../src/window/window.ts";
import { FIRST_TIME, isValidSignature, type Signers, signAs } from "./signers.ts";

/** The fields of a block. By default, it directly follows a block of its author, votes only for itself, and is empty. */
export interface Draft extends Partial<Omit<BlockHeader, "strongParents" | "sameRoundVotes">> {
  readonly author: number;
  readonly round: number;
  readonly strongParents: readonly number[];
  readonly sameRoundVotes?: readonly number[];
  readonly payload?: readonly Uint8Array[];
}

export class BlockWriter {
  readonly signers: Signers;
  /** The digests of the blocks that were added, by round and author. */
  readonly digests: Map<string, Uint8Array> = new Map();

  constructor(signers: Signers) {
    this.signers = signers;
  }

  /** Returns the content of a block, and remembers its digest for the next block of its author. */
  add(draft: Draft): Uint8Array {
    const content = this.content(draft);
    this.digests.set(`${draft.round} ${draft.author}`, this.signers.hash(content));
    return content;
  }

  content({ payload = [], strongParents, ...draft }: Draft): Uint8Array {
    const { epoch, fault, members } = this.signers.epoch;
    const { author, round, previous = round - 1, sameRoundVotes = [author] } = draft;
    const maskOf = (authors: readonly number[]): Mask => {
      const mask = makeMask(2 * members.length);
      for (const other of authors) addMember(mask, other);
      return mask;
    };
    const header = {
      ...{ epoch, previous, time: FIRST_TIME + round, commands: payload.length },
      ...{ recovered: false, tick: false, weakParents: [] },
      ...(fault.byzantine > 0 && { previousDigest: this.digests.get(`${previous} ${author}`) ?? NO_DIGEST }),
      ...draft,
      ...{ strongParents: maskOf(strongParents), sameRoundVotes: maskOf(sameRoundVotes) },
    };
    const bytes = new Uint8Array(headerBytesMax(members.length));
    const start = writeHeader(bytes, bytes.length, header, members.length);
    const commands = payload.flatMap((command) => [Uint8Array.of(command.length, command.length >>> 8, 0, 0), command]);
    return concatBytes([bytes.subarray(start), ...commands]);
  }

  sign(author: number, list: readonly Uint8Array[]): BlockSignature {
    const digests = concatBytes(list);
    return {
      digests,
      signature: signAs(this.signers.epoch.members[author]?.number ?? author, this.signers.hash(digests)),
    };
  }

  /** In Byzantine mode, appends a certificate of these authors. Each of them signs the list that `listOf` makes from the digest. */
  certify(content: Uint8Array, authors: readonly number[], listOf = (digest: Uint8Array) => [digest]): Uint8Array {
    if (this.signers.epoch.fault.byzantine === 0) return content;
    const digest = this.signers.hash(content);
    return withSignatures(
      content,
      encodeSignatures(new Map(authors.map((author) => [author, this.sign(author, listOf(digest))]))),
    );
  }
}

export type Credits = Partial<Pick<Rules, "slotDrop" | "slotRegain">>;

/** The parts of the engine through which a received block passes on its way into a commit. */
export class Receiver {
  readonly commits: EngineCommit[] = [];
  readonly #signers: Signers;
  readonly #rules: Rules;
  readonly #dag: Dag;
  readonly #form: CertificateForm;
  readonly #committer: Committer;
  readonly #blockManager: BlockManager;

  constructor(signers: Signers, credits: Credits = {}) {
    const { committee, epochs, genesis } = signers;
    const end = epochs.at(-1);
    this.#signers = signers;
    this.#rules = rulesOfEpoch({ ...DEFAULT_RULES, ...genesis.limits, ...credits }, committee);
    this.#dag = new Dag(committee);
    this.#form = new CertificateForm(committee.members.length);
    this.#committer = new Committer(committee, this.#rules, this.#dag, end && { ...end, index: end.next.start });
    this.#blockManager = new BlockManager(committee, this.#dag, {
      isWithinRound: votingOf(committee).isWithinRound,
      stretch: stretchOf(committee),
      horizon: () => 0,
      accepted: (block) => this.#committer.accepted(block),
    });
  }

  /** Returns undefined unless the block is well-formed. */
  decode(bytes: Uint8Array): Block | undefined {
    return decodeBlock(bytes, this.#signers.committee, this.#rules, this.#form);
  }

  /** Returns whether the block has entered the graph. */
  accepts(bytes: Uint8Array): boolean {
    const block = this.#signers.epoch.fault.byzantine > 0 ? this.proved([bytes])[0] : this.decode(bytes);
    if (block === undefined) return false;
    this.#blockManager.offer(block, block.member);
    this.#committer.advance(this.commits);
    return this.#dag.get(block.round, block.author) === block;
  }

  /** Returns the blocks that have a valid certificate or are proved, when one member sends them in this order. */
  proved(blocks: readonly Uint8Array[]): Block[] {
    const { committee } = this.#signers;
    const proved: Block[] = [];
    const nothing = (): void => {};
    const crypto = {
      hash: (bytes: Uint8Array) => this.#signers.hash(bytes),
      verify: (author: number, bytes: Uint8Array, signature: Uint8Array) =>
        isValidSignature(committee.members[author]!.publicKey, bytes, signature),
    };
    const blockManager = { admits: () => true, isNew: () => true, offer: (block: Block) => proved.push(block) };
    const core = {
      committee,
      blockManager,
      dag: new Dag(committee),
      form: this.#form,
      committer: { horizon: 0 },
      trace: nothing,
    };
    const signatures = new Signatures(committee.members.length, 0, crypto as never, { checks: 0 } as never);
    const ports = { crypto, signatures, budgets: { allows: () => true, charge: nothing } };
    const certifier = new Certifier(core as never, { proposed: nothing } as never, ports as never);
    for (const block of blocks.flatMap((bytes) => this.decode(bytes) ?? [])) certifier.receive(block, 0, 0);
    return proved;
  }
}
