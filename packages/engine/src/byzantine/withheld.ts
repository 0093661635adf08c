// Byzantine mode: asks in advance for the blocks of authors that withhold them.
//
// An author can get a certificate without this member, and keep the proposal or its signature from it. This member then cannot sign
// the blocks that reference that block, and a fetch in each round would take longer than the round. So it asks all other members for
// a detour of the author's next blocks. Such a block arrives with the proposals that reference it.
import type { AuthorIndex, Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import type { Detours } from "../sync/detours.ts";

/**
 * The number of rounds for which this member asks the others to forward an author's blocks, the first time that this author
 * withholds a block from it. The number is small because an honest author's block can also be late, and the request makes every
 * member send a copy of each block.
 */
const ROUNDS_MIN = 8;
const ROUNDS_MAX = 256;
/**
 * The number of rounds after which an author's earlier withholding of blocks is forgotten. While an author keeps withholding
 * blocks, this member asks the others to forward them for longer and longer periods. If the author withholds a block at least
 * this many rounds after the last period has ended, the next period is the shortest again (`ROUNDS_MIN`).
 */
const SERIES_GAP = 64;

/**
 * A period in which one author keeps withholding its blocks from this member. Its start and end are given as rounds of this
 * member's own blocks.
 */
interface Series {
  readonly since: Round;
  /** The last round for which this member has asked the other members to forward the blocks that the author withholds from it. */
  readonly upTo: Round;
}

export class WithheldBlocks {
  readonly #core: EpochCore;
  readonly #detours: Detours;
  readonly #series = new Map<AuthorIndex, Series>();
  readonly #missed = new Set<AuthorIndex>();
  /**
   * For each author, when it last seemed to withhold a block from this member: the block arrived with a certificate, but the
   * author had not sent its proposal or its own signature. The time is given as the round that this member's newest block had at
   * that moment.
   */
  readonly #unsentIn = new Map<AuthorIndex, Round>();

  constructor(core: EpochCore, detours: Detours) {
    this.#core = core;
    this.#detours = detours;
  }

  /**
   * Records a sign that the author withholds its blocks from this member: this member has accepted one of these blocks with a
   * certificate that it received from another member, and did not assemble itself. `isUnsent` is true if the author has not sent
   * this member the proposal of that block, or the author's own signature for it.
   */
  missed(author: AuthorIndex, isUnsent: boolean): void {
    if (author === this.#core.self || this.#detours.has(author)) return;
    this.#missed.add(author);
    if (isUnsent) this.#unsentIn.set(author, this.#core.own.round);
  }

  /**
   * Asks the other members to forward the next blocks of the suspects, which are the authors that seem to withhold their blocks
   * from this member.
   *
   * If the suspects together have more stake than may fail, some of them are suspected wrongly. The method then drops those whose
   * proposals and signatures did arrive, because a Byzantine member can make their blocks seem late by sending the certificates
   * early. If the remaining suspects still have too much stake, this member itself is behind or overloaded. It then sends no
   * request, because forwarded copies would only add to its load.
   */
  run(): void {
    if (this.#missed.size === 0) return;
    if (this.#isAboveFaults()) this.#dropUnless((author) => this.hasWithheld(author));
    if (this.#isAboveFaults()) this.#dropUnless(() => false);
    for (const author of this.#missed) this.#request(author, this.#core.own.round);
    this.#missed.clear();
  }

  /** Whether a recent proposal or signature of the author has not arrived. */
  hasWithheld(author: AuthorIndex): boolean {
    return this.#core.own.round < (this.#unsentIn.get(author) ?? Number.NEGATIVE_INFINITY) + ROUNDS_MIN;
  }

  #isAboveFaults(): boolean {
    const { committee, own } = this.#core;
    let stake = 0;
    for (const [author, each] of committee.stakes.entries())
      if (this.#missed.has(author) || own.round < (this.#series.get(author)?.upTo ?? 0)) stake += each;
    return stake > committee.fault.byzantine + committee.fault.crash;
  }

  #dropUnless(isKept: (author: AuthorIndex) => boolean): void {
    for (const authors of [this.#missed, this.#series])
      for (const author of authors.keys()) if (!isKept(author)) authors.delete(author);
  }

  /**
   * Asks the other members to forward the author's next blocks. The longer the author has been withholding blocks, the more
   * rounds the request covers.
   */
  #request(author: AuthorIndex, round: Round): void {
    const { trace, pacemaker } = this.#core;
    const last = this.#series.get(author);
    if (last !== undefined && round + ROUNDS_MIN / 2 < last.upTo) return;
    const since = last !== undefined && round < last.upTo + SERIES_GAP ? last.since : round;
    const upTo = round + Math.min(ROUNDS_MAX, ROUNDS_MIN + 2 * (round - since));
    this.#series.set(author, { since, upTo });
    // The author could otherwise deliver each block at the end of the wait, and keep its slots.
    pacemaker.pass(author, upTo);
    trace("blocks-withheld", { member: author, round });
    this.#detours.askAll(author, upTo);
  }
}
