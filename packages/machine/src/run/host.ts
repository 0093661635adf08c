// The host: all that the module of a service can read and change. `npm run docs` writes docs/reference/modules.md from this file.
//
// Each function charges the meter for its own work, or does a small, fixed amount of work. None gives access to savepoints, tenants or
// rate limits. The built-in features also get `KernelContext`.

import type { CommitIndex, EpochMember, FaultBounds, Level, MemberNumber, Millis } from "@quorate/core";
import type { Owner } from "../access/owners.ts";
import type { Permissions } from "../access/permissions.ts";
import type { StoredUser } from "../access/users.ts";
import type { Meter } from "../accounts/budget.ts";
import type { Records, RecordsName } from "../accounts/records.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, KeyAccess, KnownCommand, Message } from "../base/command.ts";
import type { MachineConfig } from "../base/config.ts";
import type { Random } from "../base/random.ts";
import type { Reply } from "../base/reply.ts";
import type { Roster } from "../cluster/members.ts";
import type { Databases } from "../keys/databases.ts";
import type { DerivedIndexes } from "../keys/derived-indexes.ts";
import type { Keyspace } from "../keys/keyspace.ts";
import type { Scripts } from "./scripts.ts";

/** The first argument of each command and hook. */
export interface CommandContext {
  /** The hash of the cluster's first genesis, in hexadecimal. */
  readonly cluster: string;
  /** The current commit; in a query, the last one. */
  readonly index: CommitIndex;
  /** The feature level. A raise counts from the next commit on. */
  readonly level: Level;
  /** Log time. Deadlines up to this time have passed. */
  readonly time: Millis;
  /** The start of new deadlines: the later of log time and the timestamp of the command's block. */
  readonly start: Millis;
  /** The best estimate of the current time. Use it only for information such as TTL. */
  readonly now: Millis;
  /** Log time minus Unix time: 0, except after a jump of log time. Add it to Unix times of arguments, and subtract it in replies. */
  readonly aheadMs: Millis;
  /** The member whose block contains the command; `NO_MEMBER` in a query or a hook. */
  readonly author: MemberNumber;
  /** The name of the user. Hooks, and commands without a user, run as the principal `SYSTEM`, which has all permissions. */
  readonly user: string;
  /** Random numbers that are equal on all replicas. */
  readonly random: Random;
  /** The size limits of the cluster. */
  readonly config: Pick<MachineConfig, "commandBytesMax" | "keyBytesMax" | "replyBytesMax" | "valueBytesMax">;
  readonly meter: Meter;
  readonly keys: HostKeys;
  readonly databases: HostDatabases;
  readonly derivedIndexes: HostDerivedIndexes;
  readonly scripts: Scripts;
  readonly access: Access;
  readonly membership: Membership;
  /** Returns the records of a kind. A module is also the kind of its own records without owners. */
  records(kind: RecordsName): HostRecords;
  /** Returns the command with this name, in any case. */
  find(name: ByteString): KnownCommand | undefined;
  /** Throws if the command is unknown, has the wrong number of arguments, or the user may not run it. */
  check(words: Arguments): void;
  /**
   * Runs a nested command. If it fails, its changes are undone and the error is returned. If the replies together are
   * too large, the outermost command fails.
   */
  call(words: Arguments): Reply;
  /** Runs a stored command from a deadline, with the present permissions and limits of its owner. */
  callAs(owner: Owner, words: Arguments): Reply;
  /** Runs work of a hook that no command has paid for. */
  runUnpaid(run: (work: UnpaidWork) => void): void;
  /** Sends a message to the subscribers, unless the command fails. */
  publish(message: Message): void;
}

/** The keys of the selected database. An `event` is the name of a change in the change log, such as `set`. */
export type HostKeys = Pick<
  Keyspace,
  | "count"
  | "isFull"
  | "useOrder"
  | "read"
  | "peek"
  | "readAs"
  | "readString"
  | "bodyOf"
  | "write"
  | "writeString"
  | "expire"
  | "remove"
  | "rename"
  | "detach"
  | "duplicate"
  | "flush"
  | "readCollection"
  | "editCollection"
  | "newCollection"
  | "open"
  | "withExpiries"
  | "saveCollection"
  | "discard"
  | "walk"
  | "scan"
  | "checkDeadline"
>;

/** Each database has its own keys and derived indexes. `databaseAt` converts the number that a client has given. */
export type HostDatabases = Pick<
  Databases,
  "selected" | "spareBytes" | "select" | "visit" | "swap" | "flushAll" | "derivedIndexesWhere"
>;

/** The records of one kind, ordered by their keys, and the deadlines of its module. */
export type HostRecords = Pick<
  Records,
  "get" | "range" | "put" | "delete" | "drop" | "ownerOf" | "usageOf" | "setDeadline" | "clearDeadline"
>;

/** The derived indexes and change captures of the selected database. */
export type HostDerivedIndexes = Pick<
  DerivedIndexes,
  | "all"
  | "stepsPerCommit"
  | "create"
  | "open"
  | "wake"
  | "drop"
  | "addChangeRecord"
  | "changeRecordsOf"
  | "keep"
  | "exempt"
  | "outputBytesMax"
>;

/** The permissions of the running command, and the users. */
export interface Access {
  /** The owner of work that the user stores now. A later user of the same name has another id. */
  readonly owner: Owner;
  /** Whether the command has the category `admin`, from its user or the operators. A user's scripts, timers and votes never have it. */
  readonly isAdministrator: boolean;
  /** Tests whether the user may learn that a key exists. Undefined if the user may read all keys. */
  readonly keyFilter: ((key: ByteString) => boolean) | undefined;
  /** The number of changes of users so far. */
  readonly usersRevision: number;
  /** Whether the user may run a command; with `words`, on their keys and channels. `call` and `check` enforce it. */
  permits(command: KnownCommand, words?: Arguments): boolean;
  /** Whether the key patterns of the user give a command this access. Use it if the module keeps keys of clients in records. */
  permitsKey(command: KnownCommand, key: ByteString, access: KeyAccess): boolean;
  /** Gives a change of such a key to the audit log. `user` is that of an earlier command whose work the change completes. */
  audit(event: string, key: ByteString, user?: string): void;
  /** Whether the command was attached to a vote that this panel has approved, with its least threshold or more. */
  isApprovedBy(panel: ByteString): boolean;
  /** Returns the permissions that the stored work of an owner has now; undefined if it has all. */
  permissionsOf(owner: Owner): Pick<Permissions, "denialOf"> | undefined;
  /** Whether the stored work of an owner still has a user. */
  exists(owner: Owner): boolean;
  readUser(name: ByteString): StoredUser | undefined;
}

/**
 * The members and the observers. Only a module with `selectsMembers` changes them. Its candidates follow the log as observers, and
 * keep their numbers when they become members.
 */
export interface Membership {
  readonly roster: Roster;
  /** The Unix time at which the first members were given the content of a backup; 0 if they began without one. */
  readonly restoredAt: Millis;
  /** The fault model of the epoch. */
  readonly isByzantine: boolean;
  /** Whether the users allow Byzantine mode: each has a key or a member, and one with a key can administer. */
  readonly mayEnterByzantineMode: boolean;
  /** Whether this commit has raised the feature level. */
  readonly isLevelRaised: boolean;
  /** Checks the Ed25519 signature of a replica. */
  verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean;
  /** Adds an observer, or changes the one with this number. Returns its number. */
  putObserver(replica: Pick<EpochMember, "address" | "name" | "publicKey">, number?: MemberNumber): MemberNumber;
  /** Returns false if there is no such observer. */
  removeObserver(name: ByteString): boolean;
  /** Binds the users of a replica to its successor. */
  passSeat(from: MemberNumber, to: MemberNumber): void;
  /** Ends the epoch. Each of the `next` members is a member or an observer now. Another member stays as an observer if `stays` says so. */
  seatMembers(next: readonly EpochMember[], fault: FaultBounds, stays: (member: EpochMember) => boolean): void;
  /** Begins the change to a cryptographic digest if the users allow Byzantine mode. Returns whether that mode can begin now. */
  prepareByzantineMode(): boolean;
  /** Raises the feature level. If a member lacks it, opens the upgrade instead, as `LEVEL.OPEN` does. */
  raiseLevel(level: Level): void;
}

/** The work of a hook that no command has paid for. The shared rate limit pays for it when the work ends. */
export interface UnpaidWork {
  /** Whether the shared rate limit had steps when the work began. If not, skip all that is optional. */
  readonly hasSteps: boolean;
  /** Counts steps. They do not count for the limit of the hook. */
  step(count: number): void;
  /** As `CommandContext.call`. */
  call(words: Arguments): Reply;
}
