// Helpers that the faults share: the choice of their replicas, and their duration.
import { pause } from "@quorate/test-kit";
import { LASTING } from "../replicas.ts";
import type { Soak } from "../soak.ts";

/** The maximum duration of a fault. It is longer than the ten seconds after which a server gives up on a command. */
const FAULT_MS_MAX = 14_000;

export const disposable = ({ replicas }: Soak): readonly number[] =>
  replicas.members.filter((index) => index !== LASTING);

/** Chooses the replicas that a fault hits: usually one, and sometimes several, which leaves the cluster without a quorum. */
export function victimsOf({ rng }: Soak, candidates: readonly number[]): readonly number[] {
  return rng.shuffle(candidates).slice(0, rng.chance(0.6) ? 1 : 2 + rng.integer(candidates.length - 1));
}

/**
 * Lets an injected fault last for a random time. If the fault hits only one replica, it then also waits until the other replicas
 * have committed a write, which shows that the cluster stays available.
 */
export async function endure({ replicas, rng }: Soak, victims: readonly number[]): Promise<void> {
  await pause(rng.integer(FAULT_MS_MAX));
  if (victims.length === 1) await replicas.run("INCR", "faults");
}
