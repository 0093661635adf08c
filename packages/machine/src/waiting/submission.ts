// What a server submits to its replica, and what it gets back. Real replicas and the simulator use the same types.
import type { BlockRef, CommitIndex, Millis, Numbering, SignInStamp, TimedWork } from "@quorate/core";
import type { Reply } from "../base/reply.ts";

/** A command that a server submits to its replica to be ordered in the log, together with its options. */
export interface Submission {
  readonly words: readonly Uint8Array[];
  /** Log time after which the command must not be applied. */
  readonly notAfter: Millis;
  /**
   * The most by which the replica may extend the command's expiry time, `notAfter`, to make up for time in which the replica was
   * busy with large commands or a backlog. Default: 0.
   */
  readonly pauseMsMax?: Millis;
  /**
   * The client's request. Once it has a reply, such as the error of a time-out, the replica no longer extends `notAfter`. If `writes`
   * is false, the replica then also does not submit the command again.
   */
  readonly request?: { readonly reply: Reply | undefined; readonly writes?: boolean } | undefined;
  /**
   * An object that identifies the sender of the command, usually its connection. If the state machine postpones commands, those
   * of the same origin keep their order, but those of different origins may overtake each other. Only the replica's own
   * commands have no origin.
   */
  readonly origin?: object | undefined;
  /**
   * The network connection that the command came from, if it can have several origins. The connections of a user take turns while
   * commands wait. The unanswered commands of an origin must have the same connection. Default: the origin.
   */
  readonly connection?: object | undefined;
  /**
   * The longest time that the command waits for its turn before it is refused, not counting large commands and backlogs. It should
   * be half of the client's time-out, so that a refusal comes before the time-out would report an unknown outcome. Default: 5 s.
   */
  readonly waitMsMax?: Millis | undefined;
  /** Whether this is the whole command of a client, which may therefore leave in a rider (docs/safety.md). Default: false. */
  readonly mayRide?: boolean;
  readonly user: string;
  /** The user in whose turns the command enters the log. Default: `user`. */
  readonly turnUser?: string;
  readonly session?: Numbering;
  readonly clientSignature?: Uint8Array;
  /**
   * The stamp that says against which version of the user database the server has authenticated the client, so that the state
   * machine can check that the sign-in is still valid. Each command of a client needs a stamp.
   */
  readonly stamp?: SignInStamp | undefined;
}

/** Why a command or read was not executed. */
export type RefusalReason =
  "no-quorum" | "recovering" | "diverged" | "too-large" | "overloaded" | "stopping" | "removed" | "bad-command";

export type Outcome =
  /**
   * The outcome of a command that has a reply. `index` is the last commit of the state that the reply reflects. `block` is this
   * replica's block that contains the command, if there is one. `work` is missing if the reply comes from another replica.
   */
  | {
      readonly kind: "reply";
      readonly reply: Reply;
      readonly index: CommitIndex;
      readonly block: BlockRef | undefined;
      readonly work?: TimedWork | undefined;
    }
  /** The replica has refused the command for `reason`, so the command was not applied. */
  | { readonly kind: "refused"; readonly reason: RefusalReason }
  /** It is not known whether the command was applied. `why` gives the reason. */
  | { readonly kind: "indeterminate"; readonly why: string };
