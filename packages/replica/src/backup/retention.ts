// Selects the backups and archive folders that a replica deletes.
//
// A gap in the archive starts a backup outside of the schedule. If such backups counted like the others, a few crashes would delete
// the history of a week. So up to twice `keep` backups stay, as long as they are needed to reach as far back as `keep` scheduled ones.
import type { Millis } from "@quorate/core";
import { archivesOf, isArchiveName, isScheduledName, timeOfName } from "./names.ts";

interface RetentionRules {
  readonly keep: number;
  readonly everyMs: Millis;
  readonly now: Millis;
  readonly hasArchive: boolean;
}

/** Returns the expired ones of these names of backups and archive folders, oldest first. */
export function expiredNames(names: readonly string[], rules: RetentionRules): readonly string[] {
  const { everyMs, hasArchive, keep, now } = rules;
  const kept = [...new Set(names)].filter(isScheduledName).sort();
  const reach = now - (keep - 1) * everyMs;
  while (kept.length > keep && (!hasArchive || timeOfName(kept[1]!) <= reach)) kept.shift();
  while (kept.length > 2 * keep) {
    // The backup that the next one follows most closely has the shortest archive. The oldest backup stays for its reach.
    const spans = kept.slice(1, -1).map((name, at) => timeOfName(kept[at + 2]!) - timeOfName(name));
    kept.splice(1 + spans.indexOf(Math.min(...spans)), 1);
  }
  const staying = new Set(kept.flatMap((backup) => [backup, ...archivesOf(backup, names)]));
  return [...new Set(names)]
    .filter((name) => (isScheduledName(name) || isArchiveName(name)) && !staying.has(name))
    .sort();
}
