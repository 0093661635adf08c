// The state of a running replica, as servers see it.
import type { CommitIndex } from "@quorate/core";
import type { Reply } from "../base/reply.ts";

export type ReadOutcome =
  | { readonly kind: "reply"; readonly reply: Reply }
  | { readonly kind: "refused"; readonly reason: string }
  | { readonly kind: "indeterminate"; readonly why: string };

export interface ObservedState {
  /** Whether the reply to a command may arrive after the replica has already applied later commits. That happens on an observer. */
  readonly repliesLate?: boolean;
  /** Runs a read-only command on the replica's local state, which may be out of date. Without `user`, it has all permissions. */
  readStale(words: readonly Uint8Array[], user?: string): ReadOutcome;
  /**
   * Adds a listener that is called after each applied commit, and after the replies to its commands. Returns a function that
   * removes the listener. `commandCount` is the number of commands in the commit that may have changed keys.
   */
  onCommit(listener: (index: CommitIndex, commandCount: number) => void): () => void;
}
