// The interface of the supervisor, which runs one epoch after the other. `createSupervisor` implements it.
//
// Outside of the engine, members have their permanent numbers. Only the graph and the members of the status are in the order of
// the current epoch.
import type {
  Chain,
  Change,
  CommitIndex,
  Epoch,
  EpochMember,
  Level,
  LevelSupport,
  MemberNumber,
  Membership,
  Millis,
  Proof,
  Round,
  Skip,
  Skips,
} from "@quorate/core";
import type { Rules, Tuning } from "./options.ts";
import type {
  BlockLog,
  Channel,
  Commit,
  Links,
  LogRecord,
  Loop,
  StateMachine,
  StateRestore,
  StateSnapshot,
  Ticket,
} from "./ports.ts";
import type { Runtime, RuntimeStatus } from "./runtime-interface.ts";
import type { WorkMark } from "./skips/work-mark.ts";
import type { Tracer } from "./trace-events.ts";

export interface SupervisorOptions {
  /** The hash of the genesis, in hex. */
  readonly cluster: string;
  readonly first: Epoch;
  /**
   * The id of this replica's block log. It is empty if the replica is a member in the genesis and still has its original block
   * log. Every other block log has a random id.
   */
  readonly directory: string;
  readonly rules: Rules;
  readonly tuning: Tuning;
}

/**
 * The replica's functions for hashing, and for making and verifying Ed25519 signatures. Signing takes a public key that selects
 * the private key, because a replica has two private keys while its key is rotated.
 */
export interface Keys {
  /** Returns a collision-resistant hash of 32 bytes, whose input includes the hash of the genesis. */
  hash(bytes: Uint8Array): Uint8Array;
  /** Whether this replica has the private key for this public key. */
  owns(publicKey: Uint8Array): boolean;
  sign(publicKey: Uint8Array, bytes: Uint8Array): Uint8Array;
  verify(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean;
}

export interface SupervisedMachine<T extends Ticket = Ticket> extends StateMachine<T> {
  /** The membership after the last commit. It is the same object until the membership changes. */
  readonly membership: Membership;
  /** Log time of the last commit. */
  readonly time: Millis;
  /** The last commit that has turned the counters off in this process; 0 if there is none. */
  readonly upgradeBeganAt: CommitIndex;
  /** Whether this build no longer runs the feature level of the state. Only an empty state can be that old. */
  readonly isLevelTooOld: boolean;
  /** Returns the report of its build that this member or observer should submit, or undefined if the state has it. */
  levelToReport(replica: MemberNumber): LevelSupport | undefined;
  /**
   * Returns the feature level with which an epoch began. `epoch` is the current epoch, or the epoch that the last commit has
   * ended.
   */
  levelOfEpoch(epoch: number): Level;
  /** Returns the work that an applied commit has left out. */
  skipsOf(index: CommitIndex): Skips;
  readonly chain: Chain;
  /**
   * Begins to make the state durable now. The implementation calls `stateDurable` when it is done.
   *
   * The implementation must sync the block log before every flush, including those that it starts by itself. The engine syncs the
   * log only for its own blocks, so the other members' votes that have decided the last commits may be only in memory. A replica
   * that restarts with the flushed state but without these votes cannot derive the commit point of that state. It then cannot
   * supply the state to a member that is behind.
   */
  flush(): void;
  snapshot(): StateSnapshot;
  /**
   * Whether the file that stores the state threatens to fill the disk. That is the case if the file has grown since the last
   * call, and the unused space inside it is now larger than the free space on the disk.
   */
  outgrowsDisk(): boolean;
  restore(): StateRestore;
  /**
   * Returns the store entries that an unfinished restore of a snapshot had written when the previous process exited. Closing the
   * result deletes them. Called once.
   */
  leftover(): StateSnapshot | undefined;
}

/**
 * The result of a command that an observer has forwarded to another replica. The engine passes `reply` on as opaque bytes; the
 * code that calls the engine on the two replicas encodes and decodes them.
 */
export type Forwarded =
  | { readonly kind: "done"; readonly index: CommitIndex; readonly reply: Uint8Array }
  /**
   * The outcome of a command that has got no reply from the state machine. `refused` and `overloaded` mean that the command was
   * certainly not applied. With `unknown`, it may have been applied.
   */
  | { readonly kind: "refused" | "overloaded" | "unknown" };

/** What the supervisor needs to survive work that ends the process (`skips/agreement.ts`). */
export interface SkipPorts {
  /** The mark that the state machine's adapter keeps up to date. */
  readonly mark: WorkMark;
  /** All records that were stored with `keep`, in order. */
  readonly records: readonly Uint8Array[];
  /** Appends a promise or a decision to a list that is never deleted. It is durable when this returns. */
  keep(record: Uint8Array): void;
  /** Called once for a commit that the replica may not apply. `place` is the unit of work that has ended it, or 0. */
  held(commit: Commit, place: number): void;
  /**
   * Called if the state includes the commit `index` with work that an operator has skipped. The implementation must stop the
   * supervisor, and start again with the block log and without the state.
   */
  discardState(index: CommitIndex): void;
}

/** A commit that this replica may not apply, because its work ends replicas, or because no member can count it. */
export interface FatalWork {
  readonly index: CommitIndex;
  /** The name of the skip that an operator would force. */
  readonly name: string;
  /** Whether an honest member has finished the commit, so that this replica copies a later state. */
  readonly isCopying: boolean;
  /** Whether this member has signed a forced skip. */
  readonly isForced: boolean;
  /** The members that have neither promised nor finished, for example because they are down. */
  readonly silent: readonly MemberNumber[];
  /** The members that have promised, but do not know whether they had finished the commit before. */
  readonly unsure: readonly MemberNumber[];
  readonly finished: readonly MemberNumber[];
}

/**
 * Why a member does not sign a forced skip:
 * - `not-held`: it is no member, or no work of that commit has ended it.
 * - `finished`: enough members have finished the commit for a snapshot, or this member is copying one.
 * - `no-quorum`: the linked members that have promised are no quorum.
 * - `signed-other`: it has signed a skip that the new one may not replace.
 */
export type ForceRefusal = "not-held" | "finished" | "no-quorum" | "signed-other";

export interface SupervisorPorts<T extends Ticket = Ticket> {
  readonly loop: Loop;
  /**
   * The block log, which all epochs share. Rounds start again in each epoch, so a record is stored under the round number `epoch
   * * 2 ** 31 + round`.
   */
  readonly blockLog: BlockLog;
  /** The links to the other replicas, addressed by member number instead of author index. */
  readonly links: Links;
  readonly machine: SupervisedMachine<T>;
  readonly keys: Keys;
  /** Appends the certificate that ends an epoch to a list that is never deleted. It is durable when this returns. */
  keepCertificate(certificate: Uint8Array): void;
  /** Without these ports, work that ends the process ends it again after each start. */
  readonly skips?: SkipPorts | undefined;
  /**
   * Executes a command that an observer has forwarded, like a command of a local client. `answer` may be called before this
   * method returns.
   */
  execute(command: Uint8Array, answer: (result: Forwarded) => void, from: MemberNumber): void;
  /** Called with the payload of each accepted block that has commands. See `Ports.accepted`. */
  readonly accepted?: (payload: Uint8Array) => void;
  /** See `Ports.wantsRider`. */
  readonly wantsRider?: (() => boolean) | undefined;
  /** See `Ports.sparesMember`. */
  readonly sparesMember?: (() => boolean) | undefined;
  /** Called when `epoch`, `self`, `role` or `peers` may have changed. */
  changed?(): void;
  readonly trace?: Tracer;
}

export interface SupervisorStart {
  /** The records of the block log, in order. Those of its `LogOutline` suffice. */
  readonly records: Iterable<LogRecord>;
  /** All epoch certificates that were stored with `keepCertificate`, in order. */
  readonly certificates: readonly Uint8Array[];
}

/**
 * The role of a replica in the cluster:
 * - `member`: the newest known epoch names a key of this replica.
 * - `learner`: no known epoch has named the replica, or it has lost its seat to a spare. The replica follows the log.
 * - `observer`: the state names the replica as an observer. The replica follows the log, and forwards commands and read barriers.
 * - `leaving`: an epoch has removed the replica. The new members may still need its state.
 * - `retired`: the new members run without the replica. The process can exit.
 */
export type Role = "member" | "learner" | "observer" | "leaving" | "retired";

export interface Peer extends EpochMember {
  /**
   * The peer's role, as seen from this replica. An `observer` may get its commits from this replica. A `feeder` is an observer
   * from which this replica gets its commits.
   */
  readonly role: Exclude<Role, "retired"> | "feeder";
}

/** The progress of a snapshot transfer, in which a replica copies the state of other members. */
export interface TransferStatus {
  /** The last commit in the state that is being copied. */
  readonly commitIndex: CommitIndex;
  /** The total size of the state; undefined until the sources have listed all chunks. */
  readonly bytes: number | undefined;
  readonly doneBytes: number;
  /** The number of bytes that were fetched from the sources. The rest of `doneBytes` came from the local disk. */
  readonly fetchedBytes: number;
  readonly bytesPerSecond: number;
  readonly sources: readonly { readonly member: MemberNumber; readonly bytes: number }[];
}

/** Why a replica that needs a snapshot has found none for some seconds. */
export interface SnapshotProblem {
  /**
   * The reason why no snapshot was found:
   * - `no-offer`: no member offers a snapshot. The members lack the commit `indexMin`, or are not sure that their own states are
   *   correct.
   * - `unfit`: each offered snapshot is older than that commit, or comes without its commit point.
   * - `too-few`: so few members offer a snapshot that all of them may be Byzantine.
   * - `different`: enough members offer snapshots, but not the same one.
   */
  readonly why: "no-offer" | "unfit" | "too-few" | "different";
  readonly indexMin: CommitIndex;
}

export interface Supervisor<T extends Ticket = Ticket>
  extends Omit<
    Runtime<T>,
    | "start"
    | "receive"
    | "witnesses"
    | "handOver"
    | "statePoint"
    | "isDoubtful"
    | "lacksAnswers"
    | "needsState"
    | "wake"
    | "stateIndexMin"
    | "setCopy"
    | "restored"
  > {
  /** The newest epoch that a certificate proves. */
  readonly epoch: Epoch;
  readonly role: Role;
  /**
   * This replica's own entry as a member, learner or observer. Undefined until an epoch or the state names a key of this replica.
   */
  readonly self: EpochMember | undefined;
  /** The replicas that may have a link with this one: members, learners, observers, and the members that the last change removed. */
  readonly peers: readonly Peer[];
  /** The time since this observer's state was last known to be up to date. Undefined if the replica is not an observer. */
  readonly ageMs: Millis | undefined;
  /**
   * Whether the state must not be read, because it may be wrong. That is the case if the replica has discarded the state. It is
   * also the case if the state was proven only in an epoch that tolerates less Byzantine stake than the replica now requires.
   */
  readonly isStateSuspect: boolean;
  /** The progress of the snapshot that this replica is copying; undefined if it is copying none. */
  readonly transfer: TransferStatus | undefined;

  readonly snapshotProblem: SnapshotProblem | undefined;

  readonly fatalWork: FatalWork | undefined;

  /** Whether the newest known epoch tolerates less Byzantine stake than `Tuning.byzantineMin`. */
  readonly isTooWeak: boolean;

  /**
   * Returns the progress of a snapshot transfer that the peer has reported in the last few seconds. The figures are not verified.
   */
  transferOf(peer: MemberNumber): TransferStatus | undefined;
  /**
   * Starts the supervisor. The state must be durable. It may be older than the block log, or empty; the replica then fetches a
   * snapshot if it has to. Links may come up at any time afterwards.
   */
  start(start: SupervisorStart): void;
  /**
   * Forwards a command to a member, directly or through another observer. An observer uses this method instead of `submit`. The
   * reply arrives once this replica's own state includes the command.
   */
  forward(command: Uint8Array, answer: (result: Forwarded) => void): void;
  /**
   * Signs a skip at the request of an operator, although not all members have promised. That can undo results that a missing member
   * has released. Returns the reason if this member does not sign.
   */
  forceSkip(index: CommitIndex, skip: Skip): ForceRefusal | undefined;
  receive(from: MemberNumber, frame: Uint8Array, channel: Channel): void;
  /**
   * Returns the certificates that end this epoch and later ones. They can be verified without trusting the sender, so any process
   * may get them.
   */
  certificatesFrom(epoch: number): readonly Uint8Array[];
  /** Adds an epoch certificate from any source. Returns whether it is valid and ends the newest known epoch. */
  takeCertificate(certificate: Uint8Array): boolean;
  /**
   * Gets the proof for a receipt: asks the members to sign the hash chain of receipts up to this entry or a later one. The proof
   * includes the epoch certificates of `fromEpoch` and later epochs. `answer` is called once, with undefined if no quorum has
   * signed in time.
   */
  prove(entry: number, fromEpoch: number, answer: (proof: Proof | undefined) => void): void;
  /** Returns the members whose backlog would pause writes for long if these changes began a new epoch now. */
  laggingMembers(changes: readonly Change[]): readonly EpochMember[];
  /** Returns the status of the replica. Its `members` are those of `epoch`. */
  status(): RuntimeStatus;
  /**
   * Returns the number of other members that have the block that this replica made in `round`. `index` is the commit that
   * contains that block.
   */
  witnesses(index: CommitIndex, round: Round): number;
}
