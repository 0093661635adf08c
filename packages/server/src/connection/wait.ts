// Waits until enough other members have a block. It sends no requests: it checks what the members report anyway, after each
// commit and at intervals.
import type { BlockRef, CommitIndex } from "@quorate/core";
import type { RunningReplica } from "../running-replica.ts";
import { type ClientAtGate, ConnectionTurns } from "./connection-turns.ts";

const CHECK_EVERY_MS = 20;
/** The longest delay that `setTimeout` accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface WaitOptions {
  readonly replica: RunningReplica;
  readonly client: ClientAtGate | undefined;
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
export function waitForWitnesses(options: WaitOptions): Promise<number> {
  const { replica, client, block, index, members, timeoutMs, signal } = options;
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
    let isOver = false;
    // One commit makes all waiting connections count again, so each count takes a turn.
    const check = (): void => {
      if (!turns.mayProceed(client)) return;
      const found = count();
      if (found < members && !isOver) return;
      forget();
      clearInterval(every);
      clearTimeout(timeout);
      signal.removeEventListener("abort", end);
      resolve(found);
    };
    const end = (): void => {
      isOver = true;
      check();
    };
    const turns = new ConnectionTurns(check);
    const forget = replica.onCommit(check);
    const every = setInterval(check, CHECK_EVERY_MS);
    const timeout = timeoutMs === 0 ? undefined : setTimeout(end, Math.min(timeoutMs, TIMER_MS_MAX));
    signal.addEventListener("abort", end);
  });
}
