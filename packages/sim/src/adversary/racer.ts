// A Byzantine member that runs the unchanged protocol, and only chooses when its frames arrive.
//
// If the quorum needs this member, it decides when each honest member commits. It sees all frames in the network. When an honest
// member sends a request, the racer lets its waiting frames arrive just before that request at some members, and just after it at
// the others. So the answers of honest members describe different moments of the log.
import type { AuthorIndex, Millis } from "@quorate/core";
import {
  ATTEST,
  EPOCH_SIGNATURE,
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
  /**
   * The kinds of requests against which the Byzantine member races its own frames. The simulator holds these frames back. When an
   * honest member sends a request of such a kind, they are delivered just before or just after that request.
   */
  readonly triggers: readonly number[];
  /**
   * The members that get the Byzantine member's held-back frames just before an honest member's request of a kind in `triggers`.
   * The other members get these frames just after that request.
   */
  readonly early: readonly AuthorIndex[];
  /**
   * Whether the Byzantine member's keep-alives and proposals are delivered immediately. If so, only its signatures and certified
   * blocks are held back.
   */
  readonly passesProposals: boolean;
  /**
   * The longest time for which a frame of the Byzantine member is held back. The first value applies until an honest member first
   * sends a request of a kind in `triggers`, and the second value afterwards.
   */
  readonly waitMsMax: readonly [Millis, Millis];
}

export const FOR_EVER: Millis = Number.POSITIVE_INFINITY;

/** The plan for a Byzantine member that stays silent: all its frames are held back forever. */
export const SILENCE: RacePlan = {
  triggers: [],
  early: [],
  passesProposals: false,
  waitMsMax: [FOR_EVER, FOR_EVER],
};

const REQUESTS = [TARGET_REQUEST, FRONTIER_REQUEST, RECOVERY_REQUEST, WANT, FOLLOW, ATTEST, EPOCH_SIGNATURE];
/**
 * The time that an honest member is given to process a request. Held-back frames that must arrive just after the request are
 * delivered this much later.
 */
const AFTER_MS = 1;

export function randomRace(replicas: number, rng: Rng): RacePlan {
  return {
    triggers: rng.shuffle(REQUESTS).slice(0, rng.pick([1, 1, 2, 4])),
    early: Array.from({ length: replicas }, (_, member) => member).filter(() => rng.chance(0.5)),
    passesProposals: rng.chance(0.7),
    waitMsMax: [rng.pick([30, 300, 300, FOR_EVER]), rng.pick([300, 4_000, FOR_EVER, FOR_EVER])],
  };
}

export class Racer implements Gate {
  readonly #events: Events;
  readonly #plan: RacePlan;
  readonly #write: () => void;
  /** The deliveries that are held back, by receiver. */
  readonly #waiting = new Map<AuthorIndex, (() => void)[]>();
  #hasRaced = false;

  /**
   * Creates a gate that holds back a Byzantine member's frames, and releases them according to `plan`. `write` must submit a
   * command at that member. The gate calls it after each release, so that the rounds that the released frames make possible have
   * a command to commit.
   */
  constructor(events: Events, plan: RacePlan, write: () => void) {
    this.#write = write;
    this.#events = events;
    this.#plan = plan;
  }

  pass(to: AuthorIndex, frame: Uint8Array, deliver: () => void): void {
    const { passesProposals, waitMsMax } = this.#plan;
    const waitMs = waitMsMax[this.#hasRaced ? 1 : 0];
    if (passesProposals && (frame[0] === HEADS || isProposal(frame))) this.#events.after(0, deliver);
    else if (this.#waiting.has(to)) this.#waiting.get(to)!.push(deliver);
    else {
      const waiting = [deliver];
      const hadRaced = this.#hasRaced;
      const isStillDue = (): boolean => this.#waiting.get(to) === waiting && this.#hasRaced === hadRaced;
      this.#waiting.set(to, waiting);
      if (waitMs !== FOR_EVER) this.#events.after(waitMs, () => isStillDue() && this.#release(to));
    }
  }

  sent(to: AuthorIndex, frame: Uint8Array, arrival: Millis): void {
    const { early, triggers } = this.#plan;
    if (!triggers.includes(frame[0]!)) return;
    this.#hasRaced = true;
    this.#events.at(early.includes(to) ? this.#events.now : arrival + AFTER_MS, () => this.#release(to));
  }

  #release(to: AuthorIndex): void {
    const waiting = this.#waiting.get(to) ?? [];
    this.#waiting.delete(to);
    for (const deliver of waiting) deliver();
    if (waiting.length > 0) this.#write();
  }
}
