// What the faults share: the choice of their replicas, and their duration.
import { pause } from "@quorate/test-kit";
import { LASTING } from "../replicas.ts";
import type { Soak } from "../soak.ts";

/** Longer than the ten seconds after which a server gives a command up. */
const FAULT_MS_MAX = 14_000;

export const disposable = ({ replicas }: Soak): readonly number[] =>
  replicas.members.filter((index) => index !== LASTING);

/** Mostly one replica. More than one leave the cluster without a quorum. */
export function victimsOf({ rng }: Soak, candidates: readonly number[]): readonly number[] {
  return rng.shuffle(candidates).slice(0, rng.chance(0.6) ? 1 : 2 + rng.integer(candidates.length - 1));
}

/** Lets a fault last. If it concerns one replica, the others must commit a write before it ends. */
export async function endure({ replicas, rng }: Soak, victims: readonly number[]): Promise<void> {
  await pause(rng.integer(FAULT_MS_MAX));
  if (victims.length === 1) await replicas.run("INCR", "faults");
}
