// Byzantine mode: asks in advance for the blocks of authors that withhold them.
//
// An author can get a certificate without this member, and keep the proposal or its signature from it. This member then cannot sign
// the blocks that reference that block, and a fetch in each round would take longer than the round. So it asks all other members to
// pass on the author's next blocks as soon as they accept them. Such a block arrives with the proposals that reference it.
import type { AuthorIndex, Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { FETCH } from "../frame-kinds.ts";
import type { Message } from "../messages.ts";

/** A block of an honest author can be late too, and each member sends a copy. So the first request covers few rounds. */
const ROUNDS_MIN = 8;
const ROUNDS_MAX = 256;
/** A series of withheld blocks ends this many rounds after its last request. */
const SERIES_GAP = 64;

/** Rounds of this member. */
interface Series {
  readonly since: Round;
  /** The end of the last request. */
  readonly upTo: Round;
}

export class WithheldBlocks {
  readonly #core: EpochCore;
  readonly #send: (to: AuthorIndex, message: Message) => void;
  readonly #series = new Map<AuthorIndex, Series>();
  readonly #missed = new Set<AuthorIndex>();
  /** By author: the last own round in which its block arrived without its proposal or its signature. */
  readonly #unsentIn = new Map<AuthorIndex, Round>();

  constructor(core: EpochCore, send: (to: AuthorIndex, message: Message) => void) {
    this.#core = core;
    this.#send = send;
  }

  /**
   * Call it when a block was accepted with the certificate of another member. `isUnsent`: the author has not sent the proposal, or
   * not its own signature.
   */
  missed(author: AuthorIndex, isUnsent: boolean): void {
    if (author === this.#core.self) return;
    this.#missed.add(author);
    if (isUnsent) this.#unsentIn.set(author, this.#core.own.round);
  }

  /**
   * Sends the requests, unless they would concern more stake than may fail. A Byzantine member can send the certificates of honest
   * authors early, so the authors that have sent all their frames are dropped first. If too many remain, this member is behind or
   * overloaded, and copies would only add to its load.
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

  /** The longer a series lasts, the further the request reaches. */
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
    for (const [member, isLinked] of pacemaker.linked.entries())
      if (isLinked && member !== author) this.#send(member, { kind: FETCH, blocks: [{ author, round: upTo }] });
  }
}
