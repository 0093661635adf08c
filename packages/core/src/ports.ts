// What packages agree on: cryptography, commands, and how the state machine gets them.
import type { AuthorIndex, CommitIndex, Digest, MemberNumber, Millis } from "./ids.ts";
import type { Level } from "./level.ts";

export interface Crypto {
  /** A collision-resistant 32-byte hash. */
  hash(bytes: Uint8Array): Uint8Array;
  /** Signs with this replica's own key. Used under Byzantine faults only. */
  sign(bytes: Uint8Array): Uint8Array;
  /** Whether `signature` over `bytes` is by this member. Used under Byzantine faults only. */
  verify(author: AuthorIndex, bytes: Uint8Array, signature: Uint8Array): boolean;
}

export const SIGNATURE_BYTES = 64;

/** When a server has let a client in. Its replica may have been behind, so the machine checks that the sign-in still holds. */
export interface SignInStamp {
  /** The number of changes of users in the state that the server has read. */
  readonly usersRevision: number;
  /** That state was up to date. The sign-in then outlasts the removal of its secret. */
  readonly isConfirmed: boolean;
}

/** A command as the machine applies it. `codec/command.ts` defines its encoding. */
export interface Command<Word = Uint8Array> {
  /** The command's name, then its arguments. */
  readonly words: readonly Word[];
  /** If log time is later than this, the command is rejected instead of applied. */
  readonly notAfter: Millis;
  /** Numbers the commands of a session, so that each is applied once. Absent for commands without a session. */
  readonly session: { readonly id: string; readonly sequence: number; readonly acknowledgedUpTo: number } | undefined;
  /** The authenticated user, or empty. */
  readonly user: string;
  /** The client's signature over the command, if its session is bound to a client key. `apply` verifies it. */
  readonly clientSignature: Uint8Array | undefined;
  /** Absent for the commands that replicas write for themselves. The client's signature does not cover it. */
  readonly stamp?: SignInStamp | undefined;
}

export interface ApplyContext {
  readonly index: CommitIndex;
  /** Log time of the commit. */
  readonly time: Millis;
  /** Seeds every random choice of the commit. */
  readonly chainDigest: Digest;
  /** The epoch has used its rounds, so this commit ends it, also without a change of the members. */
  readonly endsEpoch?: boolean;
}

/** Log time between two comparisons of the replicas' states under load. */
const DIGEST_INTERVAL_MS = 2000;

/** Whether replicas compare their digests after a commit that moves log time like this. */
export function isDigestDue(before: Millis, time: Millis): boolean {
  return Math.floor(time / DIGEST_INTERVAL_MS) > Math.floor(before / DIGEST_INTERVAL_MS);
}

/** The commands of one block. Deadlines that they start count from `max(log time, timestamp)`. */
export interface CommandGroup {
  readonly author: MemberNumber;
  readonly timestamp: Millis;
  /** How far log time was ahead of the wall clocks after a jump. Converts the Unix times of commands. Default: 0. */
  readonly aheadMs?: Millis;
  /** Encoded commands. One that does not decode gets the same error reply on every replica. */
  readonly payload: readonly Uint8Array[];
}

export interface AppliedCommit<Reply> {
  /** By group, then by command. */
  readonly replies: readonly (readonly Reply[])[];
  /** The earliest deadline in the state, in log time. */
  readonly nextDeadline: Millis | undefined;
}

export interface MachineSnapshot {
  /** The feature level of the state. */
  readonly level: Level;
  readonly index: CommitIndex;
  readonly digest: Digest;
  readonly pieces: Iterable<Uint8Array>;
  /** As `pieces`, from the first entry whose key is not before this one. */
  piecesFrom(key: Uint8Array): Iterable<Uint8Array>;
  close(): void;
}
