// Byzantine mode: asks in advance for the blocks of authors that withhold them.
//
// An author can get a certificate without this member, and keep the proposal or its signature from it. This member then cannot sign
// the blocks that reference that block, and a fetch in each round would take longer than the round. So it asks all other members to
// pass on the author's next blocks as soon as they accept them. Such a block arrives with the proposals that reference it.
import type { AuthorIndex, Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { FETCH, type Message } from "../messages.ts";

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

  constructor(core: EpochCore, send: (to: AuthorIndex, message: Message) => void) {
    this.#core = core;
    this.#send = send;
  }

  /** Call it when a block was accepted with the certificate of another member. */
  missed(author: AuthorIndex): void {
    if (author !== this.#core.self) this.#missed.add(author);
  }

  /**
   * Sends the requests, unless they would concern more stake than may fail. Then this member is behind or overloaded, and copies would
   * only add to its load.
   */
  run(): void {
    if (this.#missed.size === 0) return;
    const { committee, own } = this.#core;
    let stake = 0;
    for (const [author, each] of committee.stakes.entries())
      if (this.#missed.has(author) || own.round < (this.#series.get(author)?.upTo ?? 0)) stake += each;
    if (stake > committee.fault.byzantine + committee.fault.crash) this.#series.clear();
    else for (const author of this.#missed) this.#request(author, own.round);
    this.#missed.clear();
  }

  /** The longer a series lasts, the further the request reaches. */
  #request(author: AuthorIndex, round: Round): void {
    const { mark, pace } = this.#core;
    const last = this.#series.get(author);
    if (last !== undefined && round + ROUNDS_MIN / 2 < last.upTo) return;
    const since = last !== undefined && round < last.upTo + SERIES_GAP ? last.since : round;
    const upTo = round + Math.min(ROUNDS_MAX, ROUNDS_MIN + 2 * (round - since));
    this.#series.set(author, { since, upTo });
    // The author could otherwise deliver each block at the end of the wait, and keep its slots.
    pace.pass(author, upTo);
    mark("blocks-withheld", { member: author, round });
    for (const [member, isLinked] of pace.linked.entries())
      if (isLinked && member !== author) this.#send(member, { kind: FETCH, blocks: [{ author, round: upTo }] });
  }
}
