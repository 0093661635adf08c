// The interface between the client and the two ways to send commands: through one replica, or confirmed by f + 1.
import type { JsonReply } from "../base/api.ts";
import type { Deadline } from "../base/clock.ts";
import type { Command } from "../base/command.ts";
import type { Outcome } from "../base/errors.ts";

/** The options of one call. */
export interface Call {
  readonly deadline: Deadline;
  /** Reads: answer from the local state of one replica. */
  readonly stale: boolean;
  /** Writes: at the deadline, make an unknown outcome final. The command may then be rejected instead of applied later. */
  readonly certain: boolean;
  /** The replica may wait so long before it answers. */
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
