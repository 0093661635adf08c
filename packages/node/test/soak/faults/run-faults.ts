// Causes one fault after the other. Each round has each fault once, in a random order.
import { pause } from "@quorate/test-kit";
import type { Fault, Soak } from "../soak.ts";
import { equivocate } from "./equivocate.ts";
import { freeze } from "./freeze.ts";
import { kill } from "./kill.ts";
import { partition } from "./partition.ts";
import { replace } from "./replace.ts";
import { upgrade } from "./upgrade.ts";
import { wipe } from "./wipe.ts";

const CALM_MS_MAX = 8000;

/**
 * Injects one fault after another into the soak's cluster for this many minutes. Between faults it awaits `recovery`, which
 * resolves when all clients get answers again.
 */
export async function runFaults(soak: Soak, minutes: number, recovery: () => Promise<void>): Promise<void> {
  const { journal, replicas, rng } = soak;
  const faults = [kill, freeze, partition, wipe, replace, ...(replicas.mode === "byzantine" ? [equivocate] : [])];
  // The upgrade restarts the lasting replica, so it comes early.
  let round: Fault[] = rng.shuffle(faults).toSpliced(rng.integer(3), 0, upgrade);
  for (;;) {
    await recovery();
    await pause(rng.integer(CALM_MS_MAX));
    if (journal.isOver || journal.minute >= minutes) return;
    await round.shift()!(soak);
    if (round.length === 0) round = rng.shuffle(faults);
  }
}
