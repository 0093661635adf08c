// The random scenario of a seed, in which an operator also changes the members and the observers, and epochs run out of rounds.
import type { TraceEvent } from "@quorate/engine";
import { CHANGES, type Fault, OBSERVER_CHANGES, type TimedFault } from "../fault/fault.ts";
import { createRng, type Rng } from "../rng.ts";
import { inOrder } from "./random-faults.ts";
import { type RandomOptions, randomScenario, randomWorkerScenario } from "./random-scenario.ts";
import type { Scenario } from "./scenario.ts";

const SPARES = 4;
/**
 * The minimum length of an epoch, in rounds, for which a run checks progress by sending test writes and reads to each replica.
 * Simulated epochs can be very short, whereas real ones have 2^30 rounds.
 *
 * With shorter epochs, the check itself would make the run fail. A member that recovers from a lost disk skips four rounds, and
 * must then get a command committed in the same epoch before it serves. The test writes would end each epoch before the member
 * got that far.
 */
const PROBED_ROUNDS_MIN = 12;
const MARKS: readonly TraceEvent[] = ["end-signed", "epoch-ended", "epoch-started", "follower-snapshot-restored"];

export function randomMemberScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("members");
  const cluster = (rng.chance(0.2) ? randomWorkerScenario : randomScenario)(seed, options);
  const { chaosMs, delays, rounds, stakes } = cluster;
  const replicas = stakes.length + SPARES;
  const changes = Array.from({ length: 1 + rng.integer(6) }, (): TimedFault => {
    const fault = { verb: "change", change: rng.pick(CHANGES), member: rng.integer(replicas) } as const;
    return { at: Math.round(rng.next() * chaosMs[0] * 0.8), fault };
  });
  const aims = Array.from({ length: rng.integer(4) }, (): TimedFault => {
    const faults = [{ at: rng.pick([0, 0, 1, 10]), fault: blow(replicas, chaosMs[0] / 4, rng) }];
    return { at: 0, fault: { verb: "aim", event: rng.pick(MARKS), times: 1 + rng.integer(4), faults } };
  });
  // The operator changes nothing after it has added spares, because it could not foresee the committee.
  const sparesAt = rng.fork("spares").chance(0.3) ? chaosMs[0] * 0.2 : Number.POSITIVE_INFINITY;
  const planned = changes.map(
    ({ at, fault }): TimedFault =>
      at < sparesAt
        ? { at, fault }
        : { at: Math.ceil(sparesAt), fault: { verb: "change", change: "spare", member: 0 } },
  );
  // Later faults also hit the new members.
  const moved = cluster.faults.map(({ at, fault }) => {
    const isMoved = "restartMs" in fault && "member" in fault && rng.chance(0.3);
    return { at, fault: isMoved ? { ...fault, member: rng.integer(replicas) } : fault };
  });
  const observing = createRng(seed).fork("observers");
  const observed = Array.from({ length: observing.pick([0, 0, 2, 4]) }, (_, at): TimedFault => {
    const fault = {
      verb: "change",
      change: at === 0 ? "observe" : observing.pick(OBSERVER_CHANGES),
      member: at,
    } as const;
    return { at: Math.round(at * observing.next() * chaosMs[0] * 0.2), fault };
  });
  const epochRounds = rng.chance(0.5) ? {} : { epochRounds: Math.ceil(rounds / rng.pick([2, 5, 20])) };
  const isEpochLong = (epochRounds.epochRounds ?? PROBED_ROUNDS_MIN) >= PROBED_ROUNDS_MIN;
  // With a slow state disk, commits wait across the end of an epoch.
  const flushing = rng.fork("flushes");
  const slow = flushing.chance(0.25) && { unflushedMax: flushing.pick([2, 8]), flushMs: flushing.pick([20, 100]) };
  const shift = rng.fork("ending").pick([0, 1, SPARES]);
  return {
    ...cluster,
    name: "members",
    about: "everything is drawn from the seed, and the members change",
    spares: SPARES,
    disk: { ...cluster.disk, ...slow },
    delays: delays.kind === "places" ? { ...delays, places: placesOf(delays.places, replicas) } : delays,
    rules: { ...cluster.rules, ...epochRounds },
    tuning: {
      ...cluster.tuning,
      followedBytesMax: rng.pick([20_000, 1024 ** 3]),
      feederCheckMs: observing.pick([1_000, 300_000]),
    },
    // Any replica may stay faulty, even one that has joined during the run.
    ending: {
      ...cluster.ending,
      progressMs: isEpochLong ? cluster.ending.progressMs : undefined,
      fates: cluster.ending.fates.map((one) => ({ ...one, member: (one.member + shift) % replicas })),
    },
    faults: inOrder([...aims, ...moved, ...planned, ...observed]),
  };
}

/**
 * Returns a random crash, or a loss of power, a state or a disk, to be injected when a replica reaches a trace event. The member numbers of such a fault
 * are counted from that replica. The fault usually names member 0, and so hits that replica itself.
 */
function blow(replicas: number, restartMsMax: number, rng: Rng): Fault {
  const member = rng.chance(0.7) ? 0 : rng.integer(replicas);
  const restartMs = Math.round(rng.next() * restartMsMax);
  const draw = rng.next();
  if (draw < 0.3) return { verb: "wipe", member, restartMs };
  if (draw < 0.4) return { verb: "corrupt", member, restartMs };
  if (draw < 0.55) return { verb: "blackout", restartMs };
  return { verb: "crash-at", member, action: 1 + rng.integer(12), restartMs };
}

function placesOf(places: readonly number[], replicas: number): readonly number[] {
  return Array.from({ length: replicas }, (_, member) => places[member % places.length]!);
}
