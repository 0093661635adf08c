// Notifies the watchers, such as the audit log, of a command that has failed. The records that they write about it are not
// undone.
import type { Runner } from "../runner.ts";
import type { Stage } from "../work.ts";

export const watch: Stage<Runner> = (work, { watchers }, next) => {
  const outcome = next(work);
  const { command, database } = work;
  if (outcome.kind === "failed" && command !== undefined)
    for (const watcher of watchers.values()) watcher.failed(command.entry, command.words, database, outcome.reply);
  return outcome;
};
