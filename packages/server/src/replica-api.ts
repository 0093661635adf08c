// The interface of a running replica for servers, the command and embedding applications. Every `answer` is called
// exactly once, also if the replica stops.

import type { ExplainReport, GraphRound, StatusReport } from "@quorate/client/api";
import type {
  BlockRef,
  CommitIndex,
  Epoch,
  EpochMember,
  Genesis,
  MemberNumber,
  Millis,
  Proof,
  SignInStamp,
} from "@quorate/core";
import type {
  ByteString,
  ChangeReader,
  CommandTable,
  MachineConfig,
  Message,
  Reply,
  ScriptRun,
  Stats,
} from "@quorate/machine";
import type { Address } from "./address.ts";

export type Words = readonly Uint8Array[];

/** A command for the log. */
export interface Submission {
  readonly words: Words;
  /** Log time after which the command must not be applied. */
  readonly notAfter: Millis;
  /** By how much the replica may extend `notAfter` while the command waits for large commands. Default: 0. */
  readonly pauseMsMax?: Millis;
  /** Usually the connection. Commands of different origins may overtake each other after one was postponed. */
  readonly origin?: object | undefined;
  readonly user: string;
  readonly session?: { readonly id: string; readonly sequence: number; readonly acknowledgedUpTo: number };
  readonly clientSignature?: Uint8Array;
  /** Each command of a client needs it. */
  readonly stamp?: SignInStamp | undefined;
}

/** Time-outs do not count the time that a replica spends on large commands, up to this much. */
export const PAUSE_MS_MAX: Millis = 60_000;

/** Why a command or read was not executed. */
export type RefusalReason =
  | "no-quorum"
  | "recovering"
  | "diverged"
  | "too-large"
  | "overloaded"
  | "stopping"
  | "removed"
  | "bad-command";

export type Outcome =
  /**
   * `index` is the commit of the state that the reply reflects; `block` is the own block with the command, if there is
   * one.
   */
  | {
      readonly kind: "reply";
      readonly reply: Reply;
      readonly index: CommitIndex;
      readonly block: BlockRef | undefined;
    }
  /** Not applied. */
  | { readonly kind: "refused"; readonly reason: RefusalReason }
  /** The outcome is not known. */
  | { readonly kind: "indeterminate"; readonly why: string };

/** `commandCount` is the number of commands in the commit that may have changed keys. */
export type CommitListener = (index: CommitIndex, commandCount: number) => void;

/** A larger request or answer arrives as undefined. */
export const PEER_BYTES_MAX: number = 256 * 1024;

/** Requests to the servers of the other members. Requests and answers are JSON values, which the receiver must validate. */
export interface Peers {
  /** The members whose link is up. */
  readonly linked: readonly MemberNumber[];
  /** Sets the server that answers the requests for a service. Returns a function that removes it. */
  serve(service: string, server: PeerServer): () => void;
  /** Resolves with undefined if the member has no link or no server. Without `waitsIfSlow`, also if it is silent for a second. */
  request(
    service: string,
    member: MemberNumber,
    body: unknown,
    options?: { readonly waitsIfSlow?: boolean },
  ): Promise<unknown>;
}

export interface PeerServer {
  up(member: MemberNumber): void;
  down(member: MemberNumber): void;
  answer(member: MemberNumber, request: unknown): unknown;
}

/**
 * `soft`: only the reserved segments are left, or little free space. `hard`: no segment is left, and the replica
 * stops.
 */
export type SpacePressure = "none" | "soft" | "hard";

export interface OpenBackup {
  /** The last commit that the state reflects. */
  readonly index: CommitIndex;
  /** The content of a backup file, which is read from the state piece by piece. */
  readonly bytes: Iterable<Uint8Array>;
  close(): void;
}

export type Role = StatusReport["role"];

/** With it, a service speaks for its replica. */
export interface Identity {
  /** The id of the block log. */
  readonly directory: string;
  /** 32 bytes that follow from the private key, and do not reveal it. The same object until the key changes. */
  readonly secret: Uint8Array;
  /** Signs `memberStatement` of these words. Returns hex. */
  sign(words: readonly string[]): string;
}

export interface ReplicaApi {
  readonly name: string;
  /** Its members and fault bounds are those of epoch 0. */
  readonly genesis: Genesis;
  readonly genesisHash: Uint8Array;
  /** The newest epoch that the replica knows. */
  readonly epoch: Epoch;
  /** Identifies this replica in all epochs. Undefined until a new replica has learned it. */
  readonly number: MemberNumber | undefined;
  readonly role: Role;
  /** A module selects the members, so no command changes them. */
  readonly areMembersSelected?: boolean;
  /** Undefined until the replica has read its data and knows its number. */
  readonly identity?: Identity | undefined;
  /** On an observer: the time since its state was last known to be up to date. */
  readonly ageMs?: Millis | undefined;
  readonly machineConfig: MachineConfig;
  /** Built-in commands and those of modules, by lower-case name. A raise of the feature level replaces the table. */
  readonly commands: CommandTable;
  readonly peers: Peers;
  readonly changes: ChangeReader;

  submit(submission: Submission, answer: (outcome: Outcome) => void): void;
  /**
   * Runs a read-only command on a state that includes every write acknowledged before this call. Reads for
   * a client need its `user`; without one, the command has all permissions. Origins with slow reads take turns.
   */
  read(words: Words, answer: (outcome: Outcome) => void, user?: string, origin?: ReadOrigin): void;
  /** Runs a read-only command on the own state of the replica, which may be out of date. */
  readStale(words: Words, user?: string): Outcome;

  /** The log time that a commit would have now. Deadlines of clients start here. */
  now(): Millis;
  /** The time of the members' clocks. It differs from `now` after a jump of log time. */
  unixTime(): Millis;
  /** Call it before work that takes as long as a large command. Links and time-outs then allow for it. */
  beginPause?(): void;
  /** How much of the last `withinMs` the replica has spent on large commands. */
  pausedMs(withinMs: Millis): Millis;
  /** The data have been read. */
  readonly isStarted: boolean;
  readonly appliedIndex: CommitIndex;
  /** The time that the last read has run. In the answer to a read, it is that of this read. */
  readonly lastReadMs: number;
  /** Number of changes of users in the state; undefined while the users are not known. */
  readonly usersRevision: number | undefined;
  /** The revision of the users just before this one was created; undefined if it is not known. */
  userId(name: string): number | undefined;
  /** Whether the machine refuses this user the category `admin`, also if its rules permit it. True while the users are not known. */
  isBarredFromAdministration(user: string): boolean;
  /** False if the state shows that the sign-in with this stamp has ended. */
  holdsSignIn(user: string, stamp: SignInStamp): boolean;
  /** Number of other members whose newest block has this own block in its history. The commit `index` has ordered the block. */
  witnesses(block: BlockRef, index: CommitIndex): number;
  /** The address of a member for its peers: that of the epoch, or else the configured one. */
  addressOf(member: EpochMember): Address | undefined;
  /** Called soon after the epoch, the role or the learners may have changed. Returns a function that removes the listener. */
  onMembers(listener: () => void): () => void;
  /** Called after each applied commit. Listeners must be fast. Returns a function that removes the listener. */
  onCommit(listener: CommitListener): () => void;
  /**
   * Called on a member with the name and the first argument of each command of a block, before a commit orders them. The commands
   * are unchecked, and may never run. Listeners must be fast. Returns a function that removes the listener.
   */
  onBlock?(listener: (commands: readonly Words[]) => void): () => void;
  /** Called with the messages of PUBLISH of each applied commit. Returns a function that removes the listener. */
  onMessages(listener: (messages: readonly Message[]) => void): () => void;
  /**
   * Called with each command of the scripts that this replica runs, whichever member has taken them. The script of an observer's
   * client has the member that forwarded it as its author. Returns a function that removes the listener.
   */
  onScriptCall(listener: (words: readonly ByteString[], run: ScriptRun) => void): () => void;
  /** At `soft`, servers refuse commands that grow the state. */
  readonly pressure: SpacePressure;
  /** The data of the cluster exceed `maxmemory`, and nothing can be evicted. */
  readonly isFull: boolean;
  /** Sizes of the state; undefined while there is none. */
  stats(): Stats | undefined;

  /** The End certificates of this epoch and later ones. They prove themselves, so any client may get them. */
  certificatesFrom(epoch: number): readonly Uint8Array[];
  /** Asks a quorum to certify an entry of the chain of receipts. Resolves with undefined if that fails, or takes seconds. */
  prove(entry: number, fromEpoch: number): Promise<Proof | undefined>;

  /** The last rounds of the block graph. */
  graph(): readonly GraphRound[];
  /**
   * A consistent copy of the own state, which may be old: see `currentBackup`. Undefined while the state is empty, recovers or
   * differs from others, or eight are open. Close it.
   */
  backup(): OpenBackup | undefined;

  status(): StatusReport;
  explain(): ExplainReport;
  /** Whether the disk accepts writes. Independent of a quorum. */
  alive(): Promise<boolean>;
  /** Whether the replica serves linearizable operations, and if not, why. All interfaces report this value. */
  ready(): { readonly ready: boolean; readonly why: string };

  /** Resolves when the replica has stopped. `failure` is set if it stopped because of an error. A retired replica stops by itself. */
  readonly stopped: Promise<{ readonly failure: Error | undefined }>;
  /** Refuses new commands, answers pending ones, and closes everything. May be called twice. */
  close(): Promise<void>;
}

/** The source of a series of reads, usually a connection. Once it is closed, its waiting reads are refused. */
export interface ReadOrigin {
  readonly isClosed: boolean;
}
