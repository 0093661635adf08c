// The interface between the client and the two ways to send commands: through one replica, or confirmed by f + 1.
import type { JsonReply } from "../base/api.ts";
import type { Deadline } from "../base/clock.ts";
import type { Command } from "../base/command.ts";
import type { Outcome } from "../base/errors.ts";

/** The options of one call. */
export interface Call {
  readonly deadline: Deadline;
  /** Whether reads are answered from the local state of one replica, which may lag. */
  readonly stale: boolean;
  /**
   * Whether the client makes the outcome of a write final if it is still unknown at the deadline. A write that is not applied by
   * then is rejected, and can no longer be applied later.
   */
  readonly certain: boolean;
  /** How long a blocking command may wait at the replica before the replica answers. */
  readonly waitMs: number;
}

export interface RequestSender {
  /** The number of replicas that may be Byzantine. */
  readonly byzantine: number;
  /** Runs the commands in order, and returns their outcomes in the same order. Never throws. */
  send(commands: readonly Command[], call: Call): Promise<readonly Outcome<JsonReply>[]>;
  /** Closes the session. */
  close(deadline: Deadline): Promise<void>;
}
