// The JSON types of the HTTP and WebSocket API, exported as `./api.ts`. Types only: the module has no code.

// Commands and replies. Keys, values and replies are bytes. A string stands for its UTF-8 encoding; other bytes are base64.

/** An argument of a command, or the bytes of a key. A number stands for its decimal digits. */
export type JsonWord = string | number | { readonly base64: string };

/** The body of `POST /v1/commands` with one command. */
export interface CommandRequest {
  /** The command's name and arguments: `["SET", "a", "1"]`. */
  readonly words: readonly JsonWord[];
  /**
   * The session for exactly-once execution, as `SESSION.OPEN` returned it. `seq` is the command's number in that session. Give
   * both fields or neither.
   */
  readonly session?: string;
  readonly seq?: number;
  /**
   * The highest sequence number up to which the client has received all replies of this session. The cluster may delete those
   * replies.
   */
  readonly ack?: number;
  /** The time limit for applying the command, in milliseconds of log time. After it, the command expires and is never applied. */
  readonly withinMs?: number;
  /**
   * Whether a read is answered from the local state of this replica, which may lag. `index` in the answer names the commit of
   * that state.
   */
  readonly stale?: boolean;
  /** The signature of the encoded command, in base64. It is needed if the session is bound to a client's key. */
  readonly signature?: string;
  /** The log time after which the command is not applied. It is part of what `signature` signs. */
  readonly notAfter?: number;
}

/** The body of `POST /v1/commands` with several commands. They run in order, but not atomically: use `TXN` for that. */
export interface CommandsRequest {
  readonly commands: readonly CommandRequest[];
}

/** A reply. Values that JSON cannot represent exactly are objects whose first field names the type. */
export type JsonReply =
  | string
  | number
  | boolean
  | null
  | readonly JsonReply[]
  | { readonly base64: string }
  /** A 64-bit integer outside the safe range of a JSON number, in decimal. */
  | { readonly integer: string }
  /** A floating-point value that a JSON number cannot represent: `inf`, `-inf`, `nan` or `-0`. */
  | { readonly double: string }
  | { readonly map: readonly (readonly [JsonReply, JsonReply])[] }
  /** The error of a command. It has `committed` if the command has left an effect, as a script can that fails after a write. */
  | { readonly error: string; readonly committed?: true };

/**
 * The code of an error, which is its first word: a Redis code (`ERR`, `WRONGTYPE`, …), a code of Quorate's state machine
 * (`FENCED`, …), or one of the codes that this type lists.
 */
export type AnswerCode = "NOQUORUM" | "INDETERMINATE" | "OVERLOADED" | "REJECTED" | "FENCED" | (string & {});

/** The reason why a command is not applied. */
export interface Rejection {
  readonly code: AnswerCode;
  readonly message: string;
  /**
   * Set if the command has run, and has failed without an effect. The error is then its own, and is final with any code. Otherwise
   * the replica has refused the command, and a code such as `NOQUORUM` means that a retry can succeed.
   */
  readonly ran?: true;
}

/** The result of one command. */
export type Answer =
  /**
   * The command is applied. `index` is the commit whose state the reply reflects. The reply is `{ error }` if the command has failed
   * after an effect.
   */
  | { readonly outcome: "committed"; readonly reply: JsonReply; readonly index: number }
  /** The command is not applied and never will be. */
  | ({ readonly outcome: "rejected" } & Rejection)
  /** The command may be applied now or later. It is safe to send it again with the same session and number. */
  | { readonly outcome: "indeterminate"; readonly code: "INDETERMINATE"; readonly message: string };

/**
 * The response to a request with several commands (`CommandsRequest`): one answer for each command, in the same order.
 *
 * A request with a single command gets a different response. That is the command's `Answer` if the command is committed, and
 * otherwise a `Problem` with the command's outcome and error code.
 */
export interface CommandsResponse {
  readonly answers: readonly Answer[];
}

/** An HTTP error: problem details (RFC 9457) with the outcome of the command. */
export interface Problem {
  /** The URN of the problem's type, for example `urn:quorate:problem:no-quorum`. */
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly outcome: "rejected" | "indeterminate";
  readonly code: string;
  /** See `Rejection`. */
  readonly ran?: true;
}

/**
 * The state of a command that a client has sent with a session and a sequence number. `GET /v1/ops/{session}/{seq}` reads the
 * state. `POST /v1/ops/{session}/{seq}/resolve` makes it final: a command that is not applied by then never will be. If the
 * session is unknown or has ended, the response is a `Problem` with the code `NOSESSION`.
 */
export type Operation =
  /** The command is applied. The reply is `{ error }` if the command has failed after an effect. */
  | { readonly state: "applied"; readonly reply: JsonReply }
  /** The command is not applied and never will be. */
  | ({ readonly state: "rejected" } & Rejection)
  /** The command is not applied yet. It may still be applied, unless a `resolve` request makes its state final first. */
  | { readonly state: "pending" }
  /**
   * The command's reply is no longer available. The client has acknowledged that it received the reply, so the cluster has
   * deleted it.
   */
  | { readonly state: "forgotten" };

// Watches. `GET /v1/watch` streams the change log as server-sent events, from a revision on. The data of each event is a
// `ChangeStreamEvent` or the `ChangeStreamEnd` as JSON; its id is `next`. Revisions are contiguous: if a change is missing,
// the stream ends with a code. An idle stream carries a comment at least every 15 s.

/** One change of a key in the stream of a watch. */
export interface Change {
  readonly revision: number;
  /** The name of the Redis keyspace event: `set`, `del`, `expired`, … */
  readonly event: string;
  /** The key that changed. Empty for `flushall`. */
  readonly key: JsonWord;
  /** The index of the commit that made the change. `time` is the log time of that commit, in Unix milliseconds. */
  readonly index: number;
  readonly time: number;
  /** The type of the key at this revision. This field and `value` are present only if the watch requested values. */
  readonly type?: ChangedValue["type"];
  readonly value?: ChangedValue["value"];
}

/** The type and the value of a key after a change. */
export interface ChangedValue {
  /** The type of the key, as the command TYPE reports it, or `none` if the change removed the key. */
  readonly type: string;
  /** The value of the key. Null for a removed key, for streams and locks, and for values above 1 MiB or 10,000 elements. */
  readonly value: JsonReply;
}

/** An event of a watch. `next` is the revision from which any replica can resume the stream. */
export type ChangeStreamEvent =
  | { readonly kind: "changes"; readonly changes: readonly Change[]; readonly next: number }
  /**
   * A report that the watch has delivered all matching changes before the revision `next`. It is sent periodically, so that a
   * client that reconnects can resume from a recent revision even if its keys seldom change.
   */
  | { readonly kind: "progress"; readonly next: number };

/**
 * The last message of a watch, with the reason for its end. The code `compacted` means that the revision at which the watch would
 * continue is no longer kept. `gap` means that this revision does not exist yet.
 */
export interface ChangeStreamEnd {
  readonly kind: "end";
  readonly code: "compacted" | "gap" | "unavailable" | "not-allowed" | "slow";
  readonly message: string;
}

// WebSocket: `/v1/ws`. A socket answers its commands in order and supports MULTI, EXEC and WATCH. The client chooses the id
// of each request; the responses repeat it.

/** A message from the client to `/v1/ws`. The client chooses `id`, and the responses repeat it. */
export type SocketRequest =
  | ({ readonly id: number; readonly kind: "command" } & CommandRequest)
  /**
   * A WebSocket request that starts a watch of one key (`key`), of all keys with a prefix (`prefix`), or otherwise of all keys.
   * `from` is the first revision to report; by default, the watch starts with the next change.
   */
  | {
      readonly id: number;
      readonly kind: "watch";
      readonly from?: number;
      readonly key?: string;
      readonly prefix?: string;
      readonly values?: boolean;
    }
  /** Cancels the watch with this id. */
  | { readonly id: number; readonly kind: "unwatch" }
  /** Authenticates the socket. This request exists because browsers cannot send headers with a WebSocket. */
  | { readonly id: number; readonly kind: "auth"; readonly user?: string; readonly secret: string };

/** A message from `/v1/ws`: the answer to a request, or an event of a watch. `id` is that of the request. */
export type SocketResponse =
  | ({ readonly id: number; readonly kind: "answer" } & Answer)
  | { readonly id: number; readonly kind: "watch"; readonly event: ChangeStreamEvent | ChangeStreamEnd };

/** One member in the status of a replica, as that replica sees it. */
export interface MemberReport {
  /** The progress that the member reports while it copies a snapshot. Set only for members other than the reporting replica. */
  readonly transfer?: TransferReport | undefined;
  readonly name: string;
  /** The member's position in the committee of this epoch. The block graph names members by this index. */
  readonly index: number;
  /** The member's permanent number, which identifies it in all epochs. */
  readonly number: number;
  readonly stake: number;
  /** Whether this member is the reporting replica. */
  readonly self: boolean;
  /** Whether the reporting replica has a working link to the member. */
  readonly up: boolean;
  /** Whether the member is recovering from a lost disk, and so cannot vote yet. */
  readonly recovers: boolean;
  /** Whether the member could vote now. One that is up cannot while it recovers, lacks recent blocks, or has a full backlog. */
  readonly canVote: boolean;
  /** The log time that the member's unapplied commits span, or the time that it needs to apply them, if that is longer. */
  readonly backlogMs: number;
  /** The member's newest known round. */
  readonly round: number;
  /** Time since the last message from the member; 0 for the replica itself. */
  readonly silentMs: number;
  /** The round-trip time to the member, or null if it was not measured. */
  readonly rttMs: number | null;
  /** The member's clock minus the clock of the reporting replica; null if not measured. */
  readonly clockOffsetMs: number | null;
  /**
   * Whether this member owns slots, which means that commits wait for its blocks. A member loses its slots after many late
   * blocks, and gets them back when its blocks arrive in time again.
   */
  readonly ownsSlots: boolean;
  /**
   * Whether the member has sent an invalid signature. If so, the reporting replica ignores the member's messages until it
   * restarts.
   */
  readonly isIgnored: boolean;
  /** Whether the last comparison of digests showed that the member's log or state differs from that of the reporting replica. */
  readonly hasOtherState: boolean;
  /**
   * The number of equivocations by this member that the reporting replica has seen: proposals that differ from the block that the
   * replica had already signed for the same author and round.
   */
  readonly equivocations: number;
  /** The names of the members that run, but have had no link to this member for some seconds. */
  readonly deadLinks: readonly string[];
  /** The number of this member's blocks that first reached the reporting replica on a detour, in this epoch. */
  readonly detourBlocks: number;
  /** The size of the blocks of other members that the reporting replica has forwarded to this member, in this epoch. */
  readonly forwardedBytes: number;
}

/** The status of a replica that is not a member, such as a learner, a spare or a removed member. */
export type PeerReport = Pick<MemberReport, "name" | "number" | "self" | "transfer" | "up">;

/**
 * The feature level of the cluster and the levels that its replicas support, as far as the reporting replica has applied the log.
 */
export interface LevelReport {
  readonly current: number;
  /** The highest feature level that all members have reported to support. */
  readonly possible: number;
  /** The highest feature level that the software version of the reporting replica supports. */
  readonly build: number;
  /** The highest feature level that each member has reported to support. */
  readonly members: readonly { readonly name: string; readonly level: number }[];
  /**
   * The highest feature level that each observer has reported to support. An observer stops if the cluster raises its level above
   * that.
   */
  readonly observers: LevelReport["members"];
}

/** The response of `GET /v1/status`, and the output of `quorate status --json`. */
export interface StatusReport {
  readonly version: string;
  readonly cluster: {
    readonly id: string;
    readonly fault: { readonly crash: number; readonly byzantine: number };
    /** The number of open rounds. It is above 1 only for members in distant regions. */
    readonly window: number;
    readonly stake: number;
    /** The stake that a quorum needs. */
    readonly quorum: number;
    /** The services that the genesis turns on, such as `ledger`. */
    readonly services: readonly string[];
  };
  readonly replica: {
    readonly name: string;
    /** The replica's permanent number. Null until a new replica has learned its number. */
    readonly number: number | null;
    readonly uptimeSeconds: number;
    /** Number of data directories that this member has had. Above 1 after it lost its disk. */
    readonly incarnation: number;
    readonly durability: "fsync" | "os" | "memory";
  };
  readonly level: LevelReport;
  /** The number of the newest epoch that the replica knows. Each change of the members begins a new epoch. */
  readonly epoch: number;
  /**
   * The replica's role in the cluster:
   * - `member`: it counts for the quorum.
   * - `learner`: it is catching up to become a member.
   * - `spare`: it waits for the seat of a dead member.
   * - `observer`: it never votes.
   * - `leaving`: it was removed.
   * - `retired`: it is no longer needed, and stops.
   */
  readonly role: "member" | "learner" | "spare" | "observer" | "leaving" | "retired";
  /**
   * The replica's operating mode. The modes other than `normal` are:
   * - `recovering`: it has lost its disk.
   * - `restoring`: it is fetching a snapshot.
   * - `suspicious`: its state differs from that of other members.
   * - `halted`: it has stopped.
   */
  readonly mode: "normal" | "recovering" | "restoring" | "suspicious" | "halted";
  /** The progress of copying a snapshot. Missing unless the replica is copying one. */
  readonly transfer?: TransferReport | undefined;
  /** Whether the replica serves linearizable operations. */
  readonly ready: boolean;
  /** `reachable` is the stake of the members that are up, and `voting` that of those that could vote now. */
  readonly quorum: {
    readonly reachable: number;
    readonly voting: number;
    readonly needed: number;
    readonly reached: boolean;
  };
  /** The commits that this replica has not applied yet. If they have reached their limit, the replica does not vote. */
  readonly backlog: { readonly bytes: number; readonly isFull: boolean };
  readonly round: number;
  readonly ownRound: number;
  readonly undecidedRound: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The log time, which is the clock of the cluster, in Unix milliseconds. */
  readonly logTime: number;
  readonly storage: {
    readonly logBytes: number;
    readonly flushedIndex: number;
    readonly pressure: "none" | "soft" | "hard";
    /** The state of encryption at rest. Missing if the data directory is not encrypted. */
    readonly encryption?:
      | {
          /** The id of the encryption key that is needed to decrypt the data directory. */
          readonly key: string;
          /** The files and folders that may still hold unencrypted data, or that are still encrypted with an earlier key. */
          readonly remaining: readonly string[];
        }
      | undefined;
  };
  readonly servers: readonly { readonly name: string; readonly address: string; readonly connections: number }[];
  readonly members: readonly MemberReport[];
  readonly learners: readonly PeerReport[];
  readonly spares: readonly PeerReport[];
  /** The observers that currently get their commits from this replica. */
  readonly observers: readonly PeerReport[];
  /**
   * If this replica is an observer, the other observers from which it gets its commits. The separate field `ageMs` is the time
   * since this observer's state was last known to be up to date.
   */
  readonly feeders: readonly PeerReport[];
  readonly ageMs: number | null;
  /** The members that the last membership change removed, as long as this replica has a link to them. */
  readonly leaving: readonly PeerReport[];
}

/** The progress of a replica that copies a snapshot. */
export interface TransferReport {
  /** The last commit in the snapshot. */
  readonly commitIndex: number;
  /** The size of the snapshot. Null until the sources have listed all of it. */
  readonly bytes: number | null;
  readonly doneBytes: number;
  /** The bytes fetched from other members. The replica has found the rest of `doneBytes` on its own disk. */
  readonly fetchedBytes: number;
  readonly bytesPerSecond: number;
  readonly remainingMs: number | null;
  readonly sources: readonly { readonly name: string; readonly bytes: number }[];
}

/** A replica that is invited, catches up to become a member, or waits as a spare. */
export interface JoiningReport {
  /** Whether the replica is invited as an observer. */
  readonly isObserver: boolean;
  readonly name: string;
  readonly role: "invited" | "learner";
  /** The name of the member that this replica replaces when it becomes a member, or null if it replaces none. */
  readonly replaces: string | null;
  /** The time for which a member must be dead before this spare takes its seat. Null if the replica is not a spare. */
  readonly spareAfterMs: number | null;
  readonly up: boolean;
  readonly address: string | null;
  /** The progress of copying a snapshot. Missing unless the learner is copying one. */
  readonly transfer?: TransferReport | undefined;
  /**
   * For an invited replica, the time at which its join token expires, in Unix milliseconds. Null for a replica that has already
   * joined as a learner.
   */
  readonly expiresAt: number | null;
}

/** The response of `GET /v1/members`, and the output of `quorate member list --json`. It is the view of one replica. */
export interface MembersReport {
  /** The id of the cluster. */
  readonly cluster: string;
  readonly epoch: number;
  readonly fault: StatusReport["cluster"]["fault"];
  /** The number of open rounds. */
  readonly window: number;
  readonly tolerance: PlanStage;
  readonly members: readonly (Pick<MemberReport, "name" | "number" | "stake" | "self"> & {
    readonly state: "up" | "down" | "recovering";
    /** The public key in hex. */
    readonly key: string;
    /** The address at which the other members reach this member, or null if it is not known. */
    readonly address: string | null;
    /** The URL at which clients reach this member, or null if it is not known. */
    readonly url: string | null;
  })[];
  readonly joining: readonly JoiningReport[];
  readonly observers: readonly ObserverReport[];
  /**
   * In a cluster that `quorate local` runs, the name that the next added replica must have for `quorate local` to start it. Null
   * in other clusters.
   */
  readonly nextLocalName: string | null;
}

/**
 * A change of the members, as the body of `POST /v1/members/plan`. If a change leaves out `stake`, the member keeps its current
 * stake, and a member that `add` creates gets the smallest stake that any member has.
 */
export type MemberChange =
  /**
   * Adds a member. With `spareAfterMs`, the new replica is a spare: it waits until a member has been dead for this long, and then
   * takes that member's seat and stake.
   */
  | { readonly kind: "add"; readonly name: string; readonly stake?: number; readonly spareAfterMs?: number }
  /** Adds an observer. It gets its commits from the observers in `feeders`, or by default from the members. */
  | { readonly kind: "observe"; readonly name: string; readonly feeders?: readonly string[] }
  /** Replaces a member. The new member has the same name, unless `successor` gives another one. */
  | { readonly kind: "replace"; readonly name: string; readonly successor?: string; readonly stake?: number }
  | { readonly kind: "remove"; readonly name: string }
  | { readonly kind: "set"; readonly name: string; readonly stake?: number; readonly address?: string };

/**
 * The body of `POST /v1/members`. Without `force`, a change that lowers the fault tolerance or loses the quorum is refused with
 * the code `NEEDSFORCE`. A removal can be refused with the code `PREPARING` while the replicas get ready for it; repeat the
 * request a moment later.
 */
export type MemberChangeRequest = MemberChange & {
  readonly force?: boolean;
  /** How long the invitation's token is valid, for `add` and `replace`. Default: one hour. */
  readonly ttlMs?: number;
  /** Whether `quorate local` starts the new replica, for `add` and `replace`. */
  readonly start?: boolean;
  /**
   * The public key of the join token in hex, for the changes `add`, `observe` and `replace`. A join token normally contains a
   * private key that the replica generates. Give this field if the client makes the key pair itself, so that the replica never
   * sees the private key. The returned token then lacks that private key.
   */
  readonly tokenKey?: string;
};

/** The members and their fault tolerance before, during or after a membership change. */
export interface PlanStage {
  readonly members: readonly string[];
  /** The members that are down or recovering. */
  readonly failed: readonly string[];
  /** The size of a quorum: `needed` out of `of`. The unit is `stake` only if the members have different stakes. */
  readonly quorum: { readonly unit: "members" | "stake"; readonly needed: number; readonly of: number };
  /**
   * The number of members that may fail without loss of the quorum, starting from a state in which all members work. It holds no
   * matter which members fail.
   */
  readonly tolerates: number;
  /**
   * The number of members that may still fail without loss of the quorum, in addition to those in `failed`. It is -1 if there is
   * no quorum already.
   */
  readonly failuresLeft: number;
}

/** A risk of a membership change, or a note on it. `text` explains it for people. */
export interface PlanRemark {
  readonly kind: "loses-quorum" | "lowers-tolerance" | "no-quorum" | "needs-all" | "two-members";
  readonly members: readonly string[];
  readonly text: string;
}

/** The response of `POST /v1/members/plan`, and the output of `quorate member plan --json`. */
export interface MemberPlan {
  readonly before: PlanStage;
  readonly during: PlanStage;
  readonly after: PlanStage;
  /** The risks of the change. If there is any, the change needs `force`. */
  readonly risks: readonly PlanRemark[];
  readonly notes: readonly PlanRemark[];
}

/** The response of `POST /v1/members`. */
export interface MemberChanged {
  readonly plan: MemberPlan;
  /**
   * The cluster's epoch after the request. Inviting a replica does not start a new epoch; that happens later, when the replica
   * becomes a member.
   */
  readonly epoch: number;
  /** The id of the operators' vote on the change, in Byzantine mode. The change happens when the operators approve it. */
  readonly vote: number | null;
  /**
   * The command that makes the requested change of the members. It is returned instead of `vote` if the user signs its commands
   * with its own key, because the replica cannot then open the operators' vote in that user's name. The client must open the vote
   * on this command itself.
   */
  readonly command?: readonly string[] | undefined;
  /**
   * The invitation of the new replica, for `add` and `replace`. `token` is the secret for `quorate join`; `expiresAt` is in Unix
   * milliseconds.
   */
  readonly invitation: { readonly name: string; readonly token: string; readonly expiresAt: number } | null;
}

/**
 * The name of a metric that a replica samples periodically. Rates are per second. `writes`, `reads` and `failed` count commands
 * of the replica's own clients, and `commands` counts those of the whole cluster. A name that ends in `SlowMs` is the 99th
 * percentile of a latency, and another name that ends in `Ms` is its median. Both are null if nothing was measured.
 */
export type FigureName =
  | "time"
  | "writes"
  | "writeMs"
  | "writeSlowMs"
  | "reads"
  | "readMs"
  | "readSlowMs"
  | "failed"
  | "commands"
  | "syncMs"
  | "syncSlowMs"
  | "cpu"
  | "memoryBytes"
  | "logBytes"
  | "keys";

/** An event in the cluster that a replica has observed. `time` is in Unix milliseconds. */
export type ClusterEvent = { readonly time: number } & (
  | { readonly kind: "started" | "quorum-lost" | "quorum-regained" | "import-began" | "import-ended" }
  | { readonly kind: "member-down" | "member-up"; readonly name: string }
  | {
      readonly kind: "epoch";
      readonly epoch: number;
      readonly added: readonly string[];
      readonly removed: readonly string[];
    }
  | { readonly kind: "level"; readonly level: number }
  /** The cluster has skipped the work `name`, because it ended the replicas. */
  | { readonly kind: "work-skipped"; readonly name: string }
  /** FLUSHALL, FLUSHDB or SWAPDB has run `count` times since the previous sample. The other fields describe the last one. */
  | { readonly kind: "flush"; readonly command: string; readonly commit: number; readonly count: number }
);

/**
 * The response of `GET /v1/figures`: the metrics that a replica has sampled in the last hour, oldest first. Replicas of older
 * versions omit the optional fields.
 */
export interface FiguresReport {
  readonly member: string;
  readonly version?: string;
  /** The free space on the file system of the data directory. Missing if it cannot be read. */
  readonly freeBytes?: number;
  /** The time of this replica's newest scheduled backup, in Unix milliseconds. Missing if it has no such backup. */
  readonly backupTime?: number;
  /** The age of the oldest commit that this replica's archive cannot restore yet. Missing if it keeps no archive. */
  readonly archiveLagMs?: number;
  /** The newest events since the replica started, oldest first. */
  readonly events?: readonly ClusterEvent[];
  readonly ready: boolean;
  readonly mode: StatusReport["mode"];
  readonly appliedIndex: number;
  readonly sampleMs: number;
  readonly samples: Readonly<Record<FigureName, readonly (number | null)[]>>;
}

/** The response of `GET /v1/cluster`: the sampled metrics of all members, in the order of the committee. */
export interface ClusterReport {
  readonly replicas: readonly {
    readonly name: string;
    /** The replica's sampled metrics, or null if the replica could not be asked. */
    readonly figures: FiguresReport | null;
    /** The reason why the replica's metrics (`figures`) are missing. */
    readonly problem: string | null;
  }[];
  /**
   * For each member, whether its process runs and which faults were injected into it. Null unless `quorate local` runs the
   * cluster.
   */
  readonly conditions: readonly MemberCondition[] | null;
}

/** The response of `GET /v1/clients`: the Redis and etcd clients of the replica, and the commands that took longest. */
export interface ClientsReport {
  readonly clients: readonly {
    readonly id: number;
    readonly address: string;
    /** The name that the client has set for itself. It is often empty. */
    readonly name: string;
    readonly user: string | null;
    readonly connectedMs: number;
    readonly idleMs: number;
    readonly lastCommand: string;
  }[];
  /** The watches of etcd clients, at most 1,000. Keys are in base64; `end` is null for a range without an end. */
  readonly watches?: readonly {
    readonly client: number;
    readonly user: string | null;
    readonly key: string;
    readonly end: string | null;
    readonly lagRevisions: number;
  }[];
  /** The most recent slow commands, newest first. */
  readonly slow: readonly {
    /** The time of the command, in Unix milliseconds. */
    readonly at: number;
    /** The time of the work, without the wait for the commit. */
    readonly tookMs: number;
    /** The address of a Redis client of this replica; otherwise `replica:NAME`, or `background`. */
    readonly address: string;
    readonly user: string | null;
    /** The command as text. Long arguments are truncated. Only a command of a Redis client of this replica has its arguments. */
    readonly command: string;
  }[];
}

/**
 * A fault to inject into a member of a local cluster. With `equivocate`, the member proposes two blocks in each round, which
 * matters only if the cluster tolerates Byzantine members. `heal` removes all faults of the member and starts it again.
 */
export type Fault = "kill" | "freeze" | "cut" | "slow" | "equivocate" | "heal";

/** The state of one member of a `quorate local` cluster: whether its process runs, and which faults were injected into it. */
export interface MemberCondition {
  readonly name: string;
  /** Whether the member's process is running and has been ready. */
  readonly isRunning: boolean;
  readonly isFrozen: boolean;
  /** Whether the member is disconnected from the other members. */
  readonly isCut: boolean;
  /** Whether the member's messages are delayed. */
  readonly isSlow: boolean;
  readonly isEquivocating: boolean;
}

/** The body of `POST /v1/faults`, which injects a fault, such as a crash, into a member of a local cluster. */
export interface FaultRequest {
  readonly member: string;
  readonly fault: Fault;
}

/**
 * The decision on a slot in the block graph:
 * - `direct`: the slot is committed, because a quorum votes for its block.
 * - `indirect`: the slot is committed, because the history of a later committed block has enough votes for its block.
 * - `empty`: the slot's block has no commands, and everything before it is already in the log.
 * - `skipped`: the slot's block can no longer get the votes of a quorum.
 * - `open`: the slot is not decided yet.
 */
export type SlotState = "direct" | "indirect" | "empty" | "skipped" | "open";

/** A block in the graph. Members are named by their index. */
export interface GraphBlock {
  readonly author: number;
  readonly round: number;
  /** The number of commands in the block. */
  readonly commands: number;
  /**
   * For each author, the round of its block that this block references and votes for; null without such a parent. With one open
   * round, that is the previous round. With a window, it can be older, and the vote also covers the author's earlier blocks.
   */
  readonly parents: readonly (number | null)[];
  /** The total stake of the members that vote for the block. */
  readonly votes: number;
  /** Whether a commit has put the block's commands into the log. It is always true for an empty block. */
  readonly isOrdered: boolean;
}

/** One round of the block graph, as one replica knows it. */
export interface GraphRound {
  readonly round: number;
  /** The blocks of the round, indexed by author. An entry is null if that author has no block in the round. */
  readonly blocks: readonly (GraphBlock | null)[];
  /** The states of the round's slots, indexed by author. An entry is null if that author owns no slot in the round. */
  readonly slots: readonly (SlotState | null)[];
  /** The riders of the round: blocks without votes, in which commands left their member before its sync. */
  readonly riders: readonly GraphRider[];
}

/** A rider. Its `author` is the member that has sent it. */
export interface GraphRider extends GraphBlock {
  /** The state of the rider's slot; null if its member owns no slot in the round. */
  readonly slot: SlotState | null;
}

/** The response of `GET /v1/graph`: the last rounds, as this replica sees them. Empty if members may be Byzantine. */
export interface GraphReport {
  readonly rounds: readonly GraphRound[];
}

/** The response of `GET /v1/commands`. */
export interface CommandList {
  readonly commands: readonly CommandSummary[];
  /**
   * The commands that only another server of the replica offers, such as the Redis server, by the name of that server. A client
   * reaches them through a WebSocket at `/v1/tunnels/NAME`.
   */
  readonly tunnels: Readonly<Record<string, readonly CommandSummary[]>>;
}

/** The name, the syntax and a one-sentence description of a command. */
export interface CommandSummary {
  readonly name: string;
  readonly syntax: string;
  readonly summary: string;
  readonly isWrite: boolean;
}

/** The stable identifier of a diagnostic, for programs. Unlike the identifier, the wording of a diagnostic may change. */
export type DiagnosticKind =
  | "no-quorum"
  | "members-down"
  | "equivocation"
  | "false-signature"
  | "member-behind"
  | "member-not-voting"
  | "member-backlog"
  | "slow-link"
  | "dead-link"
  | "late-blocks"
  | "other-window"
  | "clock-offset"
  | "not-ready"
  | "logs-lost"
  | "halted"
  | "suspicious"
  | "recovering"
  | "restoring"
  | "disk-full"
  | "disk-nearly-full"
  | "undecided"
  | "applying-behind"
  | "log-time-ahead"
  | "event-loop-lag"
  | "clients-closed"
  | "low-durability"
  | "spare"
  | "retired"
  | "leaving"
  | "epoch-behind"
  | "unknown-key"
  | "learner"
  | "successor"
  | "successor-claimed"
  | "learner-catches-up"
  | "learner-down"
  | "spare-down"
  | "feeder-down"
  | "observer-stale"
  | "level-possible"
  | "level-mixed"
  | "encryption-pending"
  | "encryption-incomplete"
  | "default-user-open"
  | "import-mode"
  | "backups-missing"
  | "step-rate"
  | "work-suspended"
  | "work-fatal"
  | "work-skipped"
  | "feed-stopped";

/** What a replica waits for. docs/reference/diagnostics.md describes each wait. */
export type Wait =
  | "lost-disk"
  | "fatal-work"
  | "counter-skip"
  | "old-level"
  | "vouchers"
  | "upgrade-flush"
  | "state-flush"
  | "log-replay"
  | "snapshot"
  | "new-log"
  | "epoch-state"
  | "weak-epoch"
  | "epoch-end"
  | "log-sync"
  | "sources"
  | "blocks";

/** One reason why a replica is slow or does not make progress. */
export interface Diagnostic {
  readonly kind: DiagnosticKind;
  /** What the replica waits for, if that is the problem. */
  readonly wait?: Wait;
  readonly severity: "critical" | "warning" | "note";
  /** One sentence that describes the problem, with the names of the members concerned and the measured values. */
  readonly what: string;
  /** A description of the rule or limit whose violation causes this problem. */
  readonly rule?: string;
  readonly members?: readonly string[];
  /** How long the problem has lasted. */
  readonly forMs?: number;
  /**
   * The measured value that the text of the diagnostic (`what`) mentions. Depending on the diagnostic, it is a number of
   * milliseconds, rounds, commits or feeds.
   */
  readonly amount?: number;
  /** The recommended action. */
  readonly todo: string;
}

/** The response of `GET /v1/explain`, and the output of `quorate explain --json`. The worst diagnostic comes first. */
export interface ExplainReport {
  /** Whether no diagnostic is critical or a warning. A replica can be ready although this is false. */
  readonly healthy: boolean;
  /** The state of the replica in one sentence. */
  readonly summary: string;
  readonly diagnostics: readonly Diagnostic[];
  /** The oldest undecided rounds, each with the reasons why it is undecided. */
  readonly waiting: readonly { readonly round: number; readonly because: readonly string[] }[];
}

/**
 * The state of a vote. `failed` means that the vote was approved, but one of the commands that run on approval has failed, so all
 * of these commands were undone.
 */
export type VoteState = "open" | "approved" | "failed" | "rejected" | "expired" | "cancelled";

/** The support that a vote needs to pass: either a named share of the total weight of its voters, or an absolute weight. */
export type VoteThreshold = "majority" | "twothirds" | "all" | number;

/** The subject, the rule and the current count of a vote, as lists of votes show it. */
export interface VoteSummary {
  readonly id: number;
  readonly state: VoteState;
  readonly subject: string;
  readonly panel: string;
  readonly rule: "approve" | "agree" | "median";
  /**
   * The total weight of supporting voters that the vote needs to pass. `support`, `cast` and `total` are also sums of voters'
   * weights.
   */
  readonly threshold: number;
  /**
   * The total weight of the ballots that count toward the vote's threshold. For the rule `approve`, these are the yes ballots.
   * For `agree`, they are the ballots for the value with the most weight. For `median`, all ballots count.
   */
  readonly support: number;
  readonly cast: number;
  readonly total: number;
  /** The time at which the vote expires, in Unix milliseconds. */
  readonly deadline: number;
}

/** The details of a vote. `Bytes` is the type of the values that need not be text. */
export interface VoteWith<Bytes> extends VoteSummary {
  /**
   * The result of the vote: the value on which the voters agreed, or the median of their ballots as comma-separated numbers. Null
   * if there is no result.
   */
  readonly result: Bytes | null;
  /** The error because of which the vote's attached commands were undone, or null if there was none. */
  readonly failure: Bytes | null;
  readonly onApproval: readonly (readonly Bytes[])[];
  /** The commands that run if the vote is rejected or expires. */
  readonly onRejection: readonly (readonly Bytes[])[];
  readonly opener: string;
  /** The revision that the panel had when the vote was opened. */
  readonly revision: number;
  /**
   * For a vote with the rule `median`, the total weight of dishonest voters that the vote tolerates. `length` says how many
   * numbers each ballot of such a vote has. Both are 0 for other rules.
   */
  readonly tolerated: number;
  readonly length: number;
  readonly database: number;
  readonly keepMs: number;
  /**
   * The hash of the cluster's genesis. `digest` is the hash of the vote's definition, such as its subject, rule and commands. The
   * signature of a ballot covers both hashes.
   */
  readonly genesis: string;
  readonly digest: string;
}

/** The response of `GET /v1/receipts/{number}`. */
export interface ReceiptReport {
  /** The receipt, in base64. */
  readonly receipt: string;
}

/** The response of `GET /v1/epochs`, with the epoch certificates of the cluster. */
export interface EpochsReport {
  /** The newest epoch that the replica knows. */
  readonly epoch: number;
  /**
   * The epoch certificates in base64, oldest first. The list begins at the epoch in the request's parameter `from`, by default 0.
   */
  readonly epochs: readonly string[];
  /**
   * The hash of the cluster's genesis in hex. `logTime` is the current log time. A client needs both values to sign commands with
   * a user's key.
   */
  readonly genesis: string;
  readonly logTime: number;
}

/** One observer in the list of members, as the reporting replica sees it. */
export interface ObserverReport {
  readonly name: string;
  /** The observers that supply this observer with commits. If the list is empty, the members supply it. */
  readonly feeders: readonly string[];
  /**
   * Whether the observer is the reporting replica, or has a link to it. An observer that gets its commits from other observers
   * usually has no link to a member, so members report false for it.
   */
  readonly up: boolean;
  readonly address: string;
}
