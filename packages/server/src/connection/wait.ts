// Waits until enough other members have a block. It sends no requests: it checks what the members report anyway, after each
// commit and at intervals.
import type { BlockRef, CommitIndex } from "@quorate/core";
import type { RunningReplica } from "../running-replica.ts";

const LOOK_EVERY_MS = 20;
/** The longest delay that `setTimeout` accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface WaitOptions {
  readonly replica: RunningReplica;
  /**
   * The block that contains the connection's last write, which WAIT expects other members to have. With `none`, the connection
   * has written nothing, so all connected members count as having the write. With `unknown`, the outcome of the write is not
   * known, so no member counts.
   */
  readonly block: BlockRef | "none" | "unknown";
  /** The commit that contains the block with the connection's last write. */
  readonly index: CommitIndex;
  readonly members: number;
  /** The longest time to wait; 0 means no time-out. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/**
 * Waits until `members` other members have `block`, the block that contains the connection's last write. The wait also ends if
 * the time-out passes or the signal is aborted. Resolves with the number of other members that have the block.
 */
export function waitForWitnesses({ replica, block, index, members, timeoutMs, signal }: WaitOptions): Promise<number> {
  const count = (): number => {
    if (block === "unknown") return 0;
    if (block === "none") return replica.status().members.filter(({ self, up }) => up && !self).length;
    return replica.witnesses(block, index);
  };
  return new Promise((resolve) => {
    if (count() >= members || signal.aborted) {
      resolve(count());
      return;
    }
    const end = (): void => {
      forget();
      clearInterval(every);
      clearTimeout(timeout);
      signal.removeEventListener("abort", end);
      resolve(count());
    };
    const look = (): void => {
      if (count() >= members) end();
    };
    const forget = replica.onCommit(look);
    const every = setInterval(look, LOOK_EVERY_MS);
    const timeout = timeoutMs === 0 ? undefined : setTimeout(end, Math.min(timeoutMs, TIMER_MS_MAX));
    signal.addEventListener("abort", end);
  });
}
