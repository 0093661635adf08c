// A Byzantine member that runs the unchanged protocol, and only chooses when its frames arrive.
//
// If the quorum needs this member, it decides when each honest member commits. It sees all frames in the network. When an honest
// member sends a request, the racer lets its waiting frames arrive just before that request at some members, and just after it at
// the others. So the answers of honest members describe different moments of the log.
import type { AuthorIndex, Millis } from "@quorate/core";
import {
  ATTEST,
  END_SIGNATURE,
  FOLLOW,
  FRONTIER_REQUEST,
  HEADS,
  isProposal,
  RECOVERY_REQUEST,
  TARGET_REQUEST,
  WANT,
} from "@quorate/engine/internals";
import type { Rng } from "../rng.ts";
import type { Events } from "../world/events.ts";
import type { Gate } from "../world/network.ts";

export interface RacePlan {
  /** The kinds of frames that start a race. */
  readonly triggers: readonly number[];
  /** The members that get the waiting frames before the request. */
  readonly early: readonly AuthorIndex[];
  /** Whether keep-alives and proposals pass at once. Only the signatures and the certified blocks then wait. */
  readonly passesProposals: boolean;
  /** A frame waits at most this long. */
  readonly waitMsMax: Millis;
}

/** No frame ever arrives. */
export const SILENCE: RacePlan = {
  triggers: [],
  early: [],
  passesProposals: false,
  waitMsMax: Number.POSITIVE_INFINITY,
};

const REQUESTS = [TARGET_REQUEST, FRONTIER_REQUEST, RECOVERY_REQUEST, WANT, FOLLOW, ATTEST, END_SIGNATURE];
/** A member has worked on a request after this time. */
const AFTER_MS = 1;

export function randomRace(replicas: number, rng: Rng): RacePlan {
  return {
    triggers: rng.shuffle(REQUESTS).slice(0, rng.pick([1, 1, 2, 4])),
    early: Array.from({ length: replicas }, (_, member) => member).filter(() => rng.chance(0.5)),
    passesProposals: rng.chance(0.7),
    waitMsMax: rng.pick([300, 4_000, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]),
  };
}

export class Racer implements Gate {
  readonly #events: Events;
  readonly #plan: RacePlan;
  /** By receiver: the deliveries that wait. */
  readonly #waiting = new Map<AuthorIndex, (() => void)[]>();

  constructor(events: Events, plan: RacePlan) {
    this.#events = events;
    this.#plan = plan;
  }

  pass(to: AuthorIndex, frame: Uint8Array, deliver: () => void): void {
    const { passesProposals, waitMsMax } = this.#plan;
    if (passesProposals && (frame[0] === HEADS || isProposal(frame))) this.#events.after(0, deliver);
    else if (this.#waiting.has(to)) this.#waiting.get(to)!.push(deliver);
    else {
      this.#waiting.set(to, [deliver]);
      if (Number.isFinite(waitMsMax)) this.#events.after(waitMsMax, () => this.#release(to));
    }
  }

  sent(to: AuthorIndex, frame: Uint8Array, arrival: Millis): void {
    const { early, triggers } = this.#plan;
    if (triggers.includes(frame[0]!))
      this.#events.at(early.includes(to) ? this.#events.now : arrival + AFTER_MS, () => this.#release(to));
  }

  #release(to: AuthorIndex): void {
    const waiting = this.#waiting.get(to) ?? [];
    this.#waiting.delete(to);
    for (const deliver of waiting) deliver();
  }
}
