// Measures the round trips to the replicas, and notices when a near replica is ready again after a failure. `Replicas` prefers the near
// ones. Both happen beside the application's requests, so that none of those waits for a distant or a frozen replica.
import { monotonic } from "../base/clock.ts";
import type { Http } from "./http.ts";
import { NEAR_MS, type Replica } from "./replicas.ts";

/** A client that lives for less than this gains nothing from a measurement. */
const AGE_MS_MIN = 1000;
/** The shortest of this many round trips counts. The first one also opens the connection. */
const SAMPLES = 5;
/** The time after a failure until the client asks a near replica again. It doubles with each failure, so that the client never flaps. */
const RETURN_MS_MIN = 1000;
const RETURN_MS_MAX = 60_000;

/** Returns the function to call after each answer of a replica. */
export function findNearReplicas(http: Http, closed: AbortSignal): (current: Replica) => void {
  const { replicas } = http;
  const startsAt = monotonic() + AGE_MS_MIN;
  /** The number of questions that each replica has failed in a row, and the time before which it gets no further one. */
  const questions = new WeakMap<Replica, { failures: number; notBefore: number }>();

  const ask = async (replica: Replica): Promise<void> => {
    const state = questions.get(replica) ?? { failures: 0, notBefore: 0 };
    questions.set(replica, state);
    const { failedAt, failures } = replica;
    if (monotonic() < Math.max(state.notBefore, failures > 0 ? failedAt + returnMs(failures) : 0)) return;
    state.notBefore = Number.POSITIVE_INFINITY;
    let isReady = true;
    for (let count = 0; isReady && count < SAMPLES; count++) {
      const sentAt = monotonic();
      isReady = await http.isReady(replica, closed);
      if (isReady) replica.tripMs = Math.min(replica.tripMs, monotonic() - sentAt);
    }
    state.failures = isReady ? 0 : state.failures + 1;
    state.notBefore = monotonic() + returnMs(state.failures);
    replica.isMeasured ||= isReady;
    if (isReady && replica.failedAt === failedAt) replica.isHealthy = true;
  };

  return (current) => {
    // No replica can be much nearer than one that has answered so quickly.
    if (current.tripMs <= NEAR_MS || replicas.all.length === 1 || monotonic() < startsAt || closed.aborted) return;
    for (const replica of replicas.all)
      if (!replica.isMeasured || (!replica.isHealthy && replica.tripMs + NEAR_MS < current.tripMs)) void ask(replica);
  };
}

const returnMs = (failures: number): number => Math.min(RETURN_MS_MAX, RETURN_MS_MIN * 2 ** (failures - 1));
