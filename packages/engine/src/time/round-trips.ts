// Measures how long messages take, from the echoes in keep-alives.
import type { AuthorIndex, Committee, Millis } from "@quorate/core";

interface Times {
  readonly sentAt: Millis;
  readonly echo: Millis;
  readonly heldMs: Millis;
}

/** How long the answer to a message took. */
export interface RoundTrip {
  readonly ms: Millis;
  /** The round trip took no longer than the moving average. */
  readonly isUsual: boolean;
}

/**
 * Timers for repeated requests are multiples of the usual time of a message. After a pause of the process, keep-alives seem to have
 * taken as long as the pause, and the timers would run for minutes.
 */
const MESSAGE_MS_MAX = 250;

export class RoundTrips {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #last: ({ readonly sentAt: Millis; readonly receivedAt: Millis } | undefined)[];
  readonly #roundTripMs: (Millis | undefined)[];
  /** Usual time of a message to enough members for a quorum. */
  messageMs: Millis = 1;

  constructor(committee: Committee, self: AuthorIndex) {
    this.#committee = committee;
    this.#self = self;
    this.#last = committee.members.map(() => undefined);
    this.#roundTripMs = committee.members.map(() => undefined);
  }

  /** The times to include in a `HEADS` for this member. */
  stamp(to: AuthorIndex, now: Millis): Times {
    const last = this.#last[to];
    return { sentAt: now, echo: last?.sentAt ?? 0, heldMs: last === undefined ? 0 : now - last.receivedAt };
  }

  /** Returns the round trip that the message ends, if any. */
  received(from: AuthorIndex, { echo, heldMs, sentAt }: Times, now: Millis): RoundTrip | undefined {
    this.#last[from] = { sentAt, receivedAt: now };
    if (echo === 0) return undefined;
    const ms = Math.max(0, now - echo - heldMs);
    const usual = this.#roundTripMs[from] ?? ms;
    this.#roundTripMs[from] = usual + (ms - usual) / 4;
    this.#update();
    return { ms, isUsual: ms <= usual };
  }

  /** Undefined until it is measured. */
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
