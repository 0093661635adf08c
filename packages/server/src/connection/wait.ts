// Counts the other members that have a block. It checks what they report by themselves, after each commit and at
// intervals.
import type { BlockRef, CommitIndex } from "@quorate/core";
import type { RunningReplica } from "../running-replica.ts";

const LOOK_EVERY_MS = 20;
/** The longest time that a timer can take. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export interface WaitOptions {
  readonly replica: RunningReplica;
  /** The last write. `none`: nothing was written, so all connected members count. `unknown`: no member counts. */
  readonly block: BlockRef | "none" | "unknown";
  /** The commit that has ordered that block. */
  readonly index: CommitIndex;
  readonly members: number;
  /** 0: no time-out. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Resolves with the number of members when it is large enough, after the time-out, or when the signal is aborted. */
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
