// Clients that write one after the other. A client that gets no answer turns to the next member, as real clients do.
import type { Events, Rng } from "@quorate/sim/world";
import type { WriteResult } from "./scene.ts";

export interface ClientOptions {
  readonly events: Events;
  readonly rng: Rng;
  readonly members: number;
  /** Time between an answer and the next write, on average. */
  readonly pauseMs: number;
  /** Sends a write to a member, and calls `done` with whether it was acknowledged. */
  readonly write: (member: number, done: (isAcknowledged: boolean) => void) => void;
}

const TIMEOUT_MS = 400;
/** The maximum number of write results that are recorded. */
const RESULTS_MAX = 20_000;

export function startClients(
  count: number,
  { events, members, pauseMs, rng, write }: ClientOptions,
): readonly WriteResult[] {
  const results: WriteResult[] = [];
  const start = (client: number): void => {
    let member = client % members;
    const next = (): void => {
      const sentAt = events.now;
      const to = member;
      let isDone = false;
      const finish = (isAcknowledged: boolean): void => {
        if (isDone) return;
        isDone = true;
        if (results.length < RESULTS_MAX) results.push({ member: to, sentAt, doneAt: events.now, isAcknowledged });
        if (!isAcknowledged) member = (to + 1) % members;
        events.after(pauseMs * (0.5 + rng.next()), next);
      };
      events.after(TIMEOUT_MS, () => finish(false));
      write(to, (isAcknowledged) => events.after(0, () => finish(isAcknowledged)));
    };
    events.after(pauseMs * rng.next() + 50, next);
  };
  for (let client = 0; client < count; client++) start(client);
  return results;
}
