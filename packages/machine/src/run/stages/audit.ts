// Tells the audit log of a command that has failed. A command that succeeds writes its entry itself, so both are undone together.
import type { Runner } from "../runner.ts";
import type { Stage } from "../work.ts";

export const audit: Stage<Runner> = (work, { state }, next) => {
  const outcome = next(work);
  const { command, database, grant } = work;
  if (outcome.kind === "failed" && command !== undefined && grant !== "query")
    state.audit.noteFailure(command.entry, command.words, database, outcome.reply);
  return outcome;
};
