// The state remembers that the cluster has scheduled backups. The schedule itself is a setting of single replicas, which a restore or
// an edit of a file can remove. The state is in every backup, so any replica can report the loss, also in a restored cluster.
import type { Millis } from "@quorate/core";
import { SYSTEM } from "../../access/principals.ts";
import { rangedInteger } from "../../base/arguments.ts";
import { NO_KEYS } from "../../base/command.ts";
import { errors } from "../../base/errors.ts";
import { OK } from "../../base/reply.ts";
import type { BuiltInCommand, KernelContext } from "../../run/kernel-context.ts";

/** The record has the id of the cluster that has written it, a space, and the due time. It is missing if no backups are expected. */
const KIND = { name: "settings" } as const;
const KEY = "backups";

/**
 * Returns the Unix time at which the next scheduled backup is due, or undefined if the cluster expects none. The result is 0 if no
 * replica of this cluster has reported a backup, as after a restore.
 */
export function backupDueAt(context: KernelContext): Millis | undefined {
  const record = context.records(KIND).peek(KEY);
  if (record === undefined) return undefined;
  const [cluster, dueAt] = record.split(" ");
  return cluster === context.members.cluster.id ? Number(dueAt) : 0;
}

function setDueAt(context: KernelContext, dueAt: Millis): void {
  context.records(KIND).put(KEY, `${context.members.cluster.id} ${dueAt}`);
}

export function expectBackups(context: KernelContext, isExpected: boolean): void {
  if (!isExpected) context.records(KIND).delete(KEY);
  else if (backupDueAt(context) === undefined) setDueAt(context, 0);
}

export const backupDue: BuiltInCommand = {
  name: "BACKUP.DUE",
  arity: 2,
  flags: ["write", "admin", "changes-no-keys", "no-multi"],
  keys: NO_KEYS,
  summary:
    "Records the Unix time in milliseconds at which the next scheduled backup is due, and turns the setting `expect-backups` on. A replica sends it before the first scheduled backup of the cluster, and after each one.",
  isInternal: true,
  syntax: "BACKUP.DUE time",
  examples: [
    { run: "BACKUP.DUE 1800000000000", reply: "OK" },
    { run: "SETTING.GET expect-backups", reply: '"yes"' },
  ],
  run(context, [time]) {
    // The audit log omits this command, so a user could end the warning without a trace.
    if (context.user !== SYSTEM) throw errors.noPermission("backup.due");
    setDueAt(context, rangedInteger(time!, 1, Number.MAX_SAFE_INTEGER));
    return OK;
  },
};
