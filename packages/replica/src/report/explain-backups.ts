// The diagnostic about scheduled backups that have ended.

import type { Diagnostic } from "@quorate/client/api";
import { areBackupsMissing } from "../backup/due-reports.ts";
import type { ExplainInput } from "./explain-input.ts";
import { printDuration } from "./print-duration.ts";

export function findInBackups({ backupDueAt, unixTime = 0 }: ExplainInput): readonly Diagnostic[] {
  if (!areBackupsMissing(backupDueAt, unixTime)) return [];
  return [
    {
      kind: "backups-missing",
      severity: "warning",
      what:
        backupDueAt === 0
          ? "the cluster expects scheduled backups, but no replica of it has made one"
          : `the cluster expects scheduled backups, but the next one has been due for ${printDuration(unixTime - backupDueAt)}`,
      rule: "the data remember that they had scheduled backups, also after a restore; the schedule is a setting of each replica",
      todo: "give a member the setting backup, or check its log; to go without backups, run SETTING.SET expect-backups no as an administrator",
    },
  ];
}
