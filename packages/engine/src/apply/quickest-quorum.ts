// Chooses the members that a read barrier asks first, so that the other members need not wake up for each read.
//
// The choice affects only the time of a read. A barrier passes with the answers of any read quorum (`reads.ts`), and asks the
// spared members too if it is late.
import type { AuthorIndex, Millis, Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import type { Ports } from "../ports.ts";

/** The time for which a choice holds. Barriers then ask all members again, because other members may have become quicker. */
const CHOICE_MS = 100;
/** A barrier is late after this time and this many message delays. Its round trip takes two of them. */
const PATIENCE = { ms: 4, messages: 3 };

export const NO_MEMBERS: readonly AuthorIndex[] = [];

export class QuickestQuorum {
  readonly #core: EpochCore;
  readonly #sparesMember: Ports["sparesMember"];
  readonly #others: readonly AuthorIndex[];
  /** The other members in the read quorum that has answered first. `#spared` has the rest. */
  #chosen = NO_MEMBERS;
  #spared = NO_MEMBERS;
  #expiresAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(core: EpochCore, sparesMember: Ports["sparesMember"]) {
    this.#core = core;
    this.#sparesMember = sparesMember;
    this.#others = [...core.committee.members.keys()].filter((member) => member !== core.self);
  }

  /** The time after which a barrier that has not passed asks the spared members. */
  get patienceMs(): Millis {
    return PATIENCE.ms + PATIENCE.messages * this.#core.pacemaker.messageMs;
  }

  /** Returns the members that a new barrier does not ask at first. */
  spared(now: Millis): readonly AuthorIndex[] {
    if (this.#sparesMember !== undefined) return this.#others.filter(this.#sparesMember);
    const { linked } = this.#core.pacemaker;
    return now < this.#expiresAt && this.#chosen.every((member) => linked[member]) ? this.#spared : NO_MEMBERS;
  }

  /** Call this after each answer to a barrier that has spared no member. `rounds` has its answers so far, by member. */
  answered(rounds: readonly (Round | undefined)[], now: Millis): void {
    const { fault, stakes, thresholds } = this.#core.committee;
    // A Byzantine member could answer first in order to be chosen, and then delay the following reads.
    if (now < this.#expiresAt || fault.byzantine > 0) return;
    const stake = stakes.reduce((sum, each, member) => sum + (rounds[member] === undefined ? 0 : each), 0);
    if (stake < thresholds.readQuorum) return;
    this.#chosen = this.#others.filter((member) => rounds[member] !== undefined);
    this.#spared = this.#others.filter((member) => rounds[member] === undefined);
    this.#expiresAt = now + CHOICE_MS;
  }

  /** Ends the choice, because a barrier is late. */
  forget(): void {
    this.#expiresAt = Number.NEGATIVE_INFINITY;
  }
}
