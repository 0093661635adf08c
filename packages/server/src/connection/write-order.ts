// Finds out whether a failed write has broken the order of its connection's commands. That is the case if a later write may still
// be applied, because the client would then see the later effect without the earlier one.
import type { Entry } from "./entry.ts";
import type { EntryQueue } from "./queue.ts";

/**
 * Sets `entry.order` of a failed write to `kept` or `broken`, and returns true. If the result is not known until the next turn of
 * the event loop, it returns false, and calls `checkAgain` in that turn.
 */
export function checkOrder(queue: EntryQueue, entry: Entry, checkAgain: () => void): boolean {
  if (entry.order === "checking") return false;
  if (!mayLaterWriteApply(queue, entry)) entry.order = "kept";
  else if (entry.order === "suspect") {
    // Later commands were usually refused in the same turn. Then the order was kept.
    entry.order = "checking";
    setImmediate(() => {
      entry.order = "broken";
      checkAgain();
    });
    return false;
  }
  return true;
}

/** Whether a write that follows the given command was submitted to the log, and has not been refused. */
function mayLaterWriteApply(queue: EntryQueue, { next }: Entry): boolean {
  if (next === undefined) return false;
  for (const later of queue.started(next)) {
    const isRefused = later.reply !== undefined && later.ending === "refused";
    if (later.way === "log" && later.writes && !isRefused) return true;
  }
  return false;
}
