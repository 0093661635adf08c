// Measures how long messages take, from the echoes in keep-alives.
import type { AuthorIndex, Committee, Millis } from "@quorate/core";

interface Times {
  readonly sentAt: Millis;
  readonly echo: Millis;
  readonly heldMs: Millis;
}

/** One measured round trip to another member. */
export interface RoundTrip {
  readonly ms: Millis;
  /** Whether this round trip took no longer than the moving average of the round trips to the same member. */
  readonly isUsual: boolean;
}

/**
 * The upper limit for the estimated delay of a message (`messageMs`). The timers for repeated requests are multiples of that
 * estimate. After a pause of the process, keep-alives seem to have taken as long as the pause, so without the limit the timers
 * would run for minutes.
 */
const MESSAGE_MS_MAX = 250;

export class RoundTrips {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #last: ({ readonly sentAt: Millis; readonly receivedAt: Millis } | undefined)[];
  readonly #roundTripMs: (Millis | undefined)[];
  /** The typical one-way delay for a message to reach enough members for a quorum. */
  messageMs: Millis = 1;

  constructor(committee: Committee, self: AuthorIndex) {
    this.#committee = committee;
    this.#self = self;
    this.#last = committee.members.map(() => undefined);
    this.#roundTripMs = committee.members.map(() => undefined);
  }

  /**
   * Returns the timestamps to include in a keep-alive (`HEADS`) for this member, from which the member computes the round-trip
   * time.
   */
  stamp(to: AuthorIndex, now: Millis): Times {
    const last = this.#last[to];
    return { sentAt: now, echo: last?.sentAt ?? 0, heldMs: last === undefined ? 0 : now - last.receivedAt };
  }

  /**
   * Processes the timestamps of a received keep-alive (`HEADS`). Returns the measured round trip if the keep-alive echoes one of
   * this replica's timestamps.
   */
  received(from: AuthorIndex, { echo, heldMs, sentAt }: Times, now: Millis): RoundTrip | undefined {
    this.#last[from] = { sentAt, receivedAt: now };
    if (echo === 0) return undefined;
    const ms = Math.max(0, now - echo - heldMs);
    const usual = this.#roundTripMs[from] ?? ms;
    this.#roundTripMs[from] = usual + (ms - usual) / 4;
    this.#update();
    return { ms, isUsual: ms <= usual };
  }

  /** Returns the average round-trip time to a member, or undefined until it has been measured. */
  of(member: AuthorIndex): Millis | undefined {
    return this.#roundTripMs[member];
  }

  #update(): void {
    const { stakes, thresholds } = this.#committee;
    const measured = this.#roundTripMs.flatMap((trip, member) =>
      trip === undefined ? [] : { trip, stake: stakes[member]! },
    );
    let stake = stakes[this.#self]!;
    for (const peer of measured.toSorted((a, b) => a.trip - b.trip)) {
      this.messageMs = Math.min(MESSAGE_MS_MAX, peer.trip / 2);
      stake += peer.stake;
      if (stake >= thresholds.quorum) return;
    }
  }
}
