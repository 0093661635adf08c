// Causes one fault after the other. Each round has each fault once, in a random order.
import { pause } from "@quorate/test-kit";
import type { Fault, Soak } from "../soak.ts";
import { equivocate } from "./equivocate.ts";
import { freeze } from "./freeze.ts";
import { kill } from "./kill.ts";
import { outage, partition } from "./partition.ts";
import { beginPatch, continuePatch } from "./patch.ts";
import { replace } from "./replace.ts";
import { upgrade } from "./upgrade.ts";
import { toggleWindow } from "./window.ts";
import { wipe } from "./wipe.ts";

const CALM_MS_MAX = 8000;

/**
 * Injects one fault after another into the soak's cluster for this many minutes. Between faults it awaits `recovery`, which
 * resolves when all clients get answers again.
 */
export async function runFaults(soak: Soak, minutes: number, recovery: () => Promise<void>): Promise<void> {
  const { journal, replicas, rng } = soak;
  const faults = [kill, freeze, partition, wipe, replace, replicas.mode === "byzantine" ? equivocate : toggleWindow];
  // The upgrade and the patch restart the lasting replica, so they come early.
  let round: Fault[] = [...rng.shuffle(faults).toSpliced(rng.integer(3), 0, upgrade, beginPatch), outage];
  for (;;) {
    await recovery();
    await pause(rng.integer(CALM_MS_MAX));
    if (journal.isOver || journal.minute >= minutes) return;
    const fault = round.shift()!;
    const isPatching = replicas.outdated.length > 0;
    await fault(soak);
    if (isPatching && fault !== continuePatch) {
      journal.count("faults during the patch");
      round.unshift(continuePatch);
    }
    if (round.length === 0) round = rng.shuffle(faults);
  }
}
