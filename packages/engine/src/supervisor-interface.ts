// The interface of the supervisor, which runs one epoch after the other. `createSupervisor` implements it.
//
// Outside of the engine, members have their permanent numbers. Only the graph and the members of the status are in the order of
// the present epoch.
import type {
  Chain,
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
} from "@quorate/core";
import type { Rules, Tuning } from "./options.ts";
import type {
  BlockLog,
  Channel,
  Links,
  LogRecord,
  Loop,
  StateMachine,
  StateRestore,
  StateSnapshot,
  Ticket,
} from "./ports.ts";
import type { Runtime, RuntimeStatus } from "./runtime-interface.ts";
import type { Tracer } from "./trace-events.ts";

export interface SupervisorOptions {
  /** The hash of the genesis, in hex. */
  readonly cluster: string;
  readonly first: Epoch;
  /** The id of the block log: empty for the first block log of a member of the genesis, and random for each other block log. */
  readonly directory: string;
  readonly rules: Rules;
  readonly tuning: Tuning;
}

/** Hashes and Ed25519 signatures. A replica has two private keys while its key is rotated. */
export interface Keys {
  /** A collision-resistant hash of 32 bytes that includes the hash of the genesis. */
  hash(bytes: Uint8Array): Uint8Array;
  /** Whether this replica has the private key. */
  owns(publicKey: Uint8Array): boolean;
  sign(publicKey: Uint8Array, bytes: Uint8Array): Uint8Array;
  verify(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean;
}

export interface SupervisedMachine<T extends Ticket = Ticket> extends StateMachine<T> {
  /** After the last commit. The same object until it changes. */
  readonly membership: Membership;
  /** Log time of the last commit. */
  readonly time: Millis;
  /** The report of this build's feature level, if the state has another level for the member or observer. */
  levelToReport(replica: MemberNumber): LevelSupport | undefined;
  /** The feature level with which the present epoch began, or the epoch that the last commit has ended. */
  levelOfEpoch(epoch: number): Level;
  readonly chain: Chain;
  /**
   * Begins to make the state durable now. The owner calls `stateDurable` afterwards.
   *
   * Before this flush and any other one, the owner must sync the block log. The engine syncs only for its own blocks, so the votes that
   * have decided the last commits may be in memory. Without them, a restart cannot derive the commit point of the state, and cannot
   * supply that state to a member that is behind.
   */
  flush(): void;
  snapshot(): StateSnapshot;
  /** Whether the file of the state has grown since the last call, and has more unused space than the disk has left. */
  outgrowsDisk(): boolean;
  restore(): StateRestore;
  /** The entries that a restore had written when the last process ended. To close them deletes them. Called once. */
  leftover(): StateSnapshot | undefined;
}

/** The result of a command that an observer has forwarded. The owners of the two supervisors agree on the bytes of the reply. */
export type Forwarded =
  | { readonly kind: "done"; readonly index: CommitIndex; readonly reply: Uint8Array }
  /** `refused` and `overloaded`: certainly not applied. */
  | { readonly kind: "refused" | "overloaded" | "unknown" };

export interface SupervisorPorts<T extends Ticket = Ticket> {
  readonly loop: Loop;
  /** One block log for all epochs. The round of a record is `epoch * 2 ** 31 + round`. */
  readonly blockLog: BlockLog;
  /** By member number. */
  readonly links: Links;
  readonly machine: SupervisedMachine<T>;
  readonly keys: Keys;
  /** Appends the certificate that ends an epoch to a list that is never deleted. It is durable when this returns. */
  keepCertificate(certificate: Uint8Array): void;
  /** Runs a command that an observer has forwarded, like that of an own client. `answer` may be called before this returns. */
  execute(command: Uint8Array, answer: (result: Forwarded) => void, from: MemberNumber): void;
  /** See `Ports.accepted`. */
  readonly accepted?: (payload: Uint8Array) => void;
  /** Called when `epoch`, `self`, `role` or `peers` may have changed. */
  changed?(): void;
  readonly trace?: Tracer;
}

export interface SupervisorStart {
  /** All records of the block log, in order. */
  readonly records: Iterable<LogRecord>;
  /** All arguments of `keepCertificate`, in order. */
  readonly certificates: readonly Uint8Array[];
}

/**
 * - `member`: the newest known epoch names a key of this replica.
 * - `learner`: no known epoch has named it, or it has lost its seat to a spare. The replica follows the log.
 * - `observer`: the state names it as one. The replica follows the log, and forwards commands and read barriers.
 * - `leaving`: an epoch has removed it. The new members may still need its state.
 * - `retired`: the new members run without it. The process can end.
 */
export type Role = "member" | "learner" | "observer" | "leaving" | "retired";

export interface Peer extends EpochMember {
  /** An `observer` may follow this replica. This replica follows a `feeder`. */
  readonly role: Exclude<Role, "retired"> | "feeder";
}

/** The copy of another member's state. */
export interface TransferStatus {
  /** The last commit in that state. */
  readonly commitIndex: CommitIndex;
  /** Its size; undefined until the sources have listed all chunks. */
  readonly bytes: number | undefined;
  readonly doneBytes: number;
  /** Bytes from the sources. The other ones came from the own disk. */
  readonly fetchedBytes: number;
  readonly bytesPerSecond: number;
  readonly sources: readonly { readonly member: MemberNumber; readonly bytes: number }[];
}

/** Why a replica that needs a snapshot has found none for some seconds. */
export interface SnapshotProblem {
  /**
   * - `no-offer`: no member offers a state. The members lack the commit `indexMin`, or cannot vouch for their states.
   * - `unfit`: each offered state lacks that commit, or its commit point.
   * - `too-few`: the members that offer a state may all be Byzantine.
   * - `different`: enough members offer states, but not the same one.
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
    | "needsState"
    | "stateIndexMin"
    | "setCopying"
    | "restored"
  > {
  /** The newest epoch that a certificate proves. */
  readonly epoch: Epoch;
  readonly role: Role;
  /** Undefined until an epoch or the state names a key of this replica. */
  readonly self: EpochMember | undefined;
  /** The replicas that may have a link with this one: members, learners, observers, and the members that the last change removed. */
  readonly peers: readonly Peer[];
  /** On an observer: the time since its state was last known to be up to date. */
  readonly ageMs: Millis | undefined;
  /** The state is discarded, or proven only under a fault model that is too weak. Do not read it. */
  readonly isStateSuspect: boolean;
  /** Defined while this replica copies a state. */
  readonly transfer: TransferStatus | undefined;

  readonly snapshotProblem: SnapshotProblem | undefined;

  /** The newest known epoch tolerates less Byzantine stake than `Tuning.byzantineMin`. */
  readonly isTooWeak: boolean;

  /** What a peer has reported about its copy of a state in the last seconds. Nothing proves the figures. */
  transferOf(peer: MemberNumber): TransferStatus | undefined;
  /**
   * The state must be durable. It may be older than the block log, or empty; the replica then takes a snapshot if it has to. Links may come
   * up at any time afterwards.
   */
  start(start: SupervisorStart): void;
  /** Replaces `submit` on an observer. A reply arrives when the own state includes the command. */
  forward(command: Uint8Array, answer: (result: Forwarded) => void): void;
  receive(from: MemberNumber, frame: Uint8Array, channel: Channel): void;
  /** The certificates that end this epoch and later ones. They prove themselves, so any process may get them. */
  certificatesFrom(epoch: number): readonly Uint8Array[];
  /** Takes a certificate from any source. Returns whether it is valid and ends the newest known epoch. */
  takeCertificate(certificate: Uint8Array): boolean;
  /**
   * Asks the members for a certificate that covers this entry of the own chain. The proof has the epoch certificates of `fromEpoch` and
   * later epochs. `answer` is called once, with undefined if no quorum has signed in time.
   */
  prove(entry: number, fromEpoch: number, answer: (proof: Proof | undefined) => void): void;
  /** `members` are those of `epoch`. */
  status(): RuntimeStatus;
  /** Number of other members that have an own block, which the commit `index` has ordered. */
  witnesses(index: CommitIndex, round: Round): number;
}
