// Gives `Resubmissions` the timers and the memory limit of a real replica.
import { type ResubmissionOptions, Resubmissions } from "@quorate/machine";
import { HELD_BYTES_MAX } from "./client-memory.ts";

/**
 * The maximum total size of the commands that the server holds until it can submit them to the replica. A separate limit is
 * needed because such a command can keep waiting after its connection has closed, and the servers' memory limits for clients then
 * no longer cover it.
 */
const WAITING_BYTES_MAX = HELD_BYTES_MAX / 4;
/** A batch of this many small commands passes through the log in about the time of a full commit. */
const BATCH_SIZE = 1024;

export function createResubmissions(
  options: Omit<ResubmissionOptions, "after" | "batchSize" | "bytesMax">,
): Resubmissions {
  return new Resubmissions({
    ...options,
    after: (delay, run) => setTimeout(run, delay).unref(),
    batchSize: BATCH_SIZE,
    bytesMax: WAITING_BYTES_MAX,
  });
}
