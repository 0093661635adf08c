// The events that a soak counts, so that it cannot pass if a load or a fault has had no effect.
import type { Mode } from "./replicas.ts";

const CONTINUAL = ["writes through the proxy", "slow syncs", "riders", "disconnects by the gate"] as const;
const OF_FAULTS = [
  "switches of the proxy",
  "faults during the patch",
  "finished patches",
  "changes of the window",
  "frames that a lane delivered first",
] as const;
/** A shorter run may end before its patch. */
const MINUTES_MIN = 16;

export type Counted = (typeof CONTINUAL | typeof OF_FAULTS)[number];
type Counts = ReadonlyMap<Counted, number>;

/** Byzantine mode has neither riders nor a window. */
const occursIn = (mode: Mode) => (name: Counted) =>
  mode === "crash" || (name !== "riders" && name !== "changes of the window");

/** Returns the events that occur all the time, while one round is open. */
export const continualIn = (mode: Mode): readonly Counted[] => CONTINUAL.filter(occursIn(mode));

/** Returns the events that a run of this length must have, but did not have. */
export const missingIn = (counts: Counts, minutes: number, mode: Mode): readonly Counted[] =>
  minutes < MINUTES_MIN ? [] : [...CONTINUAL, ...OF_FAULTS].filter(occursIn(mode)).filter((name) => !counts.get(name));

export const describeCounts = (counts: Counts): string =>
  [...CONTINUAL, ...OF_FAULTS].map((name) => `${name}: ${counts.get(name) ?? 0}`).join(", ");
