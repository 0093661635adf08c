// The interfaces that the packages share: cryptography, commands, and how the state machine receives commands.
import type { AuthorIndex, CommitIndex, Digest, MemberNumber, Millis } from "./ids.ts";
import type { Level } from "./level.ts";
import type { Skips } from "./skips.ts";

export interface Crypto {
  /** Returns a collision-resistant 32-byte hash. */
  hash(bytes: Uint8Array): Uint8Array;
  /** Signs with this replica's own key. Used only in Byzantine mode. */
  sign(bytes: Uint8Array): Uint8Array;
  /** Whether `signature` is a valid signature of `bytes` by the member `author`. Used only in Byzantine mode. */
  verify(author: AuthorIndex, bytes: Uint8Array, signature: Uint8Array): boolean;
}

export const SIGNATURE_BYTES = 64;

/**
 * A stamp on a command that says which version of the user database the server used to authenticate the client. The server's
 * replica may have been behind, so the state machine uses the stamp to check that the sign-in is still valid.
 */
export interface SignInStamp {
  /**
   * The version of the user database with which the server has authenticated the client, given as the number of changes to users
   * up to that version.
   */
  readonly usersRevision: number;
  /**
   * Whether the server's copy of the user database was known to be up to date when the client signed in. If so, the sign-in stays
   * valid even if the secret that the client used is removed later.
   */
  readonly isConfirmed: boolean;
}

/** The place of a command in its session. */
export interface Numbering {
  readonly id: string;
  readonly sequence: number;
  readonly acknowledgedUpTo: number;
  /**
   * Set for an ordered command. Such a command is applied only while its session has this `generation`, only after the command
   * with the number `after`, and never after an ordered command with a higher number.
   */
  readonly order?: { readonly generation: number; readonly after: number };
}

/** A command as the machine applies it. `codec/command.ts` defines its encoding. */
export interface Command<Word = Uint8Array> {
  /** The command's name, then its arguments. */
  readonly words: readonly Word[];
  /** The command's deadline. If log time is later than this, the command is rejected instead of applied. */
  readonly notAfter: Millis;
  /**
   * The command's session and its sequence number in that session, which ensure that it is applied only once. Undefined for a
   * command without a session.
   */
  readonly session: Numbering | undefined;
  /** The name of the authenticated user that sent the command, or an empty string if there is none. */
  readonly user: string;
  /** The client's signature over the command, if its session is bound to a client key. `apply` verifies it. */
  readonly clientSignature: Uint8Array | undefined;
  /**
   * The version of the user database against which the server authenticated the client. The server adds this stamp, so the
   * client's signature does not cover it. Absent for the commands that replicas submit for themselves.
   */
  readonly stamp?: SignInStamp | undefined;
}

export interface ApplyContext {
  readonly index: CommitIndex;
  /** Log time of the commit. */
  readonly time: Millis;
  /** A digest of the log, used as the seed for every random choice that the commit's commands make. */
  readonly chainDigest: Digest;
  /** Whether this commit ends the epoch because the epoch has reached its round limit, even if the members do not change. */
  readonly endsEpoch?: boolean;
  /** The work or the counters that the members have agreed to leave out of this commit. Default: none. */
  readonly skips?: Skips | undefined;
}

/** The interval, in log time, at which replicas under load compare the digests of their states. */
const DIGEST_INTERVAL_MS = 2000;

/** Whether replicas compare their state digests after a commit that advances log time from `before` to `time`. */
export function isDigestDue(before: Millis, time: Millis): boolean {
  return Math.floor(time / DIGEST_INTERVAL_MS) > Math.floor(before / DIGEST_INTERVAL_MS);
}

/**
 * The commands of one block. If one of these commands sets a duration, such as the time to live of a key, the duration is counted
 * from the commit's log time or from the block's `timestamp`, whichever is later.
 */
export interface CommandGroup {
  readonly author: MemberNumber;
  readonly timestamp: Millis;
  /**
   * How far log time was ahead of the wall clocks after a clock jump. Used to convert the Unix times in commands to log time.
   * Default: 0.
   */
  readonly aheadMs?: Millis;
  /** The encoded commands. A command that cannot be decoded gets the same error reply on every replica. */
  readonly payload: readonly Uint8Array[];
}

/** A unit of work with the time that it took on one replica. The time differs between replicas, so it is only for reports. */
export interface TimedWork {
  /** The name of the command, or the kind of the background work. It is never text that a client has chosen. */
  readonly kind: string;
  /** The user that the work ran as; empty if there is none. */
  readonly user: string;
  /** The member whose block contains the command; `read` for a query, and `background` for work that no command has started. */
  readonly origin: MemberNumber | "read" | "background";
  readonly microseconds: number;
  /**
   * For a command from a block: the largest part that it has used of any limit of the commit budget, or of what its member's rate
   * limits can save for a burst. It exceeds 1 for a very large command.
   */
  readonly load?: number | undefined;
  /** For a command from a block: the seconds in which its member's rate limit for bytes regains what the command has used. */
  readonly byteSeconds?: number | undefined;
}

export interface AppliedCommit<Reply> {
  /** The replies to the commit's commands, indexed by command group and then by command. */
  readonly replies: readonly (readonly Reply[])[];
  /** The work of each command, indexed like `replies`. An entry is undefined if the machine has no clock, or has run nothing. */
  readonly work: readonly (readonly (TimedWork | undefined)[])[];
  /** The earliest deadline in the state, in log time. */
  readonly nextDeadline: Millis | undefined;
}

export interface MachineSnapshot {
  /** The feature level of the state. */
  readonly level: Level;
  readonly index: CommitIndex;
  readonly digest: Digest;
  readonly pieces: Iterable<Uint8Array>;
  /**
   * Iterates over the snapshot's data like `pieces`, but starts at the first entry of the store whose key is `key` or sorts after
   * it.
   */
  piecesFrom(key: Uint8Array): Iterable<Uint8Array>;
  close(): void;
}
