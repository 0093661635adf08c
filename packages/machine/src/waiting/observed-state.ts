// The state of a running replica, as servers see it.
import type { CommitIndex } from "@quorate/core";
import type { Reply } from "../reply/reply.ts";

export interface ObservedState {
  /** Runs a read-only command on the own state of the replica, which may be out of date. */
  readStale(
    words: readonly Uint8Array[],
  ): { readonly kind: "reply"; readonly reply: Reply } | { readonly kind: "refused" | "indeterminate" };
  /**
   * Called after each applied commit, and after the replies to its commands. Returns a function that removes the listener.
   * `commandCount` is the number of commands in the commit that may have changed keys.
   */
  onCommit(listener: (index: CommitIndex, commandCount: number) => void): () => void;
}

/** The reply to a read-only command; undefined if the state cannot be read. */
export function queryState(state: ObservedState, words: readonly Uint8Array[]): Reply | undefined {
  const outcome = state.readStale(words);
  return outcome.kind === "reply" ? outcome.reply : undefined;
}
