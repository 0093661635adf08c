// The JSON types of the HTTP and WebSocket API, exported as `./api.ts`. Types only: the module has no code.

// Commands and replies. Keys, values and replies are bytes. A string stands for its UTF-8 encoding; other bytes are base64.

/** An argument of a command, or the bytes of a key. A number stands for its decimal digits. */
export type JsonWord = string | number | { readonly base64: string };

/** The body of `POST /v1/commands` with one command. */
export interface CommandRequest {
  /** The command's name and arguments: `["SET", "a", "1"]`. */
  readonly words: readonly JsonWord[];
  /** Exactly-once execution: the session that `SESSION.OPEN` returned, and the command's number in it. Both or neither. */
  readonly session?: string;
  readonly seq?: number;
  /** The client has the replies of this session up to this number. The cluster may delete them. */
  readonly ack?: number;
  /** The command expires after this many milliseconds of log time: it is not applied later. */
  readonly withinMs?: number;
  /** For a read: answer from the local state of this replica, which may lag. `index` in the answer names its commit. */
  readonly stale?: boolean;
  /** For a session that is bound to a client's key: the signature of the encoded command, as base64. */
  readonly signature?: string;
  /** With `signature`: the signed log time after which the command is not applied. */
  readonly notAfter?: number;
}

/** The body of `POST /v1/commands` with several commands. They run in order, but not atomically: use `TXN` for that. */
export interface CommandsRequest {
  readonly commands: readonly CommandRequest[];
}

/** A reply. Values that JSON cannot represent exactly are objects with one field, which names the type. */
export type JsonReply =
  | string
  | number
  | boolean
  | null
  | readonly JsonReply[]
  | { readonly base64: string }
  /** A 64-bit integer outside the safe range of a JSON number, in decimal. */
  | { readonly integer: string }
  /** `inf`, `-inf`, `nan` or `-0`. */
  | { readonly double: string }
  | { readonly map: readonly (readonly [JsonReply, JsonReply])[] }
  /** The error of one command in a transaction. */
  | { readonly error: string };

/** The first word of an error: a Redis code (`ERR`, `WRONGTYPE`, …), a code of the machine (`FENCED`, …), or one of these. */
export type AnswerCode = "NOQUORUM" | "INDETERMINATE" | "OVERLOADED" | "REJECTED" | "FENCED" | (string & {});

/** The result of one command. */
export type Answer =
  /** The command is applied. `index` is the commit whose state the reply reflects. */
  | { readonly outcome: "committed"; readonly reply: JsonReply; readonly index: number }
  /** The command is not applied and never will be. */
  | { readonly outcome: "rejected"; readonly code: AnswerCode; readonly message: string }
  /** The command may be applied now or later. It is safe to send it again with the same session and number. */
  | { readonly outcome: "indeterminate"; readonly code: "INDETERMINATE"; readonly message: string };

/**
 * The response to a `CommandsRequest`, in its order. The response to a single command is its `Answer` if it is committed,
 * else a `Problem` with the same outcome and code.
 */
export interface CommandsResponse {
  readonly answers: readonly Answer[];
}

/** An HTTP error: problem details (RFC 9457) with the outcome of the command. */
export interface Problem {
  /** For example `urn:quorate:problem:no-quorum`. */
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly outcome: "rejected" | "indeterminate";
  readonly code: string;
}

/**
 * The state of a numbered command. `GET /v1/ops/{session}/{seq}` reads it. `POST /v1/ops/{session}/{seq}/resolve` makes it
 * final. If the session is unknown or has ended, the response is a `Problem` with the code `NOSESSION`.
 */
export type Operation =
  /** The reply is `{ error }` if the command failed and changed nothing. */
  | { readonly state: "applied"; readonly reply: JsonReply }
  /** The command is not applied and never will be. */
  | { readonly state: "rejected"; readonly code: string; readonly message: string }
  /** The command is not applied yet. It may be applied until it is resolved. */
  | { readonly state: "pending" }
  /** The client acknowledged the reply, and the cluster has deleted it. */
  | { readonly state: "forgotten" };

// Watches. `GET /v1/watch` streams the change log as server-sent events, from a revision on. The data of each event is a
// `ChangeStreamEvent` or the `ChangeStreamEnd` as JSON; its id is `next`. Revisions are contiguous: if a change is missing,
// the stream ends with a code. An idle stream carries a comment at least every 15 s.

export interface Change {
  readonly revision: number;
  /** The name of the Redis keyspace event: `set`, `del`, `expired`, … */
  readonly event: string;
  /** Empty for `flushall`. */
  readonly key: JsonWord;
  /** The commit that made the change, and its log time in Unix milliseconds. */
  readonly index: number;
  readonly time: number;
  /** If values were requested: those of the key at this revision. */
  readonly type?: ChangedValue["type"];
  readonly value?: ChangedValue["value"];
}

export interface ChangedValue {
  /** As in TYPE; `none` if the change removed the key. */
  readonly type: string;
  /** Null for `none`, for streams and locks, and for values above 1 MiB or 10,000 elements. */
  readonly value: JsonReply;
}

/** `next` is the revision from which any replica can resume the stream. */
export type ChangeStreamEvent =
  | { readonly kind: "changes"; readonly changes: readonly Change[]; readonly next: number }
  /** No change before `next` matches the filter. Sent now and then, so that a client resumes from a recent revision. */
  | { readonly kind: "progress"; readonly next: number };

/** The last message. `compacted`: the revision is no longer kept. `gap`: the revision does not exist yet. */
export interface ChangeStreamEnd {
  readonly kind: "end";
  readonly code: "compacted" | "gap" | "unavailable" | "not-allowed" | "slow";
  readonly message: string;
}

// WebSocket: `/v1/ws`. A socket answers its commands in order and supports MULTI, EXEC and WATCH. The client chooses the id
// of each request; the responses repeat it.

export type SocketRequest =
  | ({ readonly id: number; readonly kind: "command" } & CommandRequest)
  /** Watches one key, all keys with a prefix, or all keys. Default of `from`: the next revision. */
  | {
      readonly id: number;
      readonly kind: "watch";
      readonly from?: number;
      readonly key?: string;
      readonly prefix?: string;
      readonly values?: boolean;
    }
  /** Ends the watch with this id. */
  | { readonly id: number; readonly kind: "unwatch" }
  /** Authenticates. Browsers cannot send headers with a socket. */
  | { readonly id: number; readonly kind: "auth"; readonly user?: string; readonly secret: string };

export type SocketResponse =
  | ({ readonly id: number; readonly kind: "answer" } & Answer)
  | { readonly id: number; readonly kind: "watch"; readonly event: ChangeStreamEvent | ChangeStreamEnd };

/** One member in the status of a replica, as that replica sees it. */
export interface MemberReport {
  /** What another replica reports while it copies a snapshot. */
  readonly transfer?: TransferReport | undefined;
  readonly name: string;
  /** The position in this epoch, as in the block graph. */
  readonly index: number;
  /** Identifies the member in all epochs. */
  readonly number: number;
  readonly stake: number;
  /** The member is the reporting replica. */
  readonly self: boolean;
  /** The link to the member works. */
  readonly up: boolean;
  /** The member has lost its disk, and cannot vote yet. */
  readonly recovers: boolean;
  /** The member's newest known round. */
  readonly round: number;
  /** Time since the last message from the member; 0 for the replica itself. */
  readonly silentMs: number;
  /** Round-trip time; null if not measured. */
  readonly rttMs: number | null;
  /** The member's clock minus the clock of the reporting replica; null if not measured. */
  readonly clockOffsetMs: number | null;
  /** False after many late blocks: commits do not wait for the member, until its blocks are in time again. */
  readonly ownsSlots: boolean;
  /** The member sent a false signature. The reporting replica reads nothing of it until it restarts. */
  readonly isIgnored: boolean;
  /** The last comparison of digests has shown that the member has another log or state. */
  readonly hasOtherState: boolean;
  /** Blocks of the member that contradict one that the reporting replica had signed. */
  readonly equivocations: number;
}

/** A replica that is not a member: a learner, a spare, or a member that was removed. */
export type PeerReport = Pick<MemberReport, "name" | "number" | "self" | "transfer" | "up">;

/** The response of `GET /v1/status`, and the output of `quorate status --json`. */
/** The feature level, as far as the reporting replica has applied the log. */
export interface LevelReport {
  readonly current: number;
  /** The highest level that all members have reported. */
  readonly possible: number;
  /** The highest level of the reporting replica's version. */
  readonly build: number;
  /** The level that each member has reported. */
  readonly members: readonly { readonly name: string; readonly level: number }[];
  /** The same for each observer. An observer that lacks a level stops at its raise. */
  readonly observers: LevelReport["members"];
}

export interface StatusReport {
  readonly version: string;
  readonly cluster: {
    readonly id: string;
    readonly fault: { readonly crash: number; readonly byzantine: number };
    readonly stake: number;
    /** Stake that a decision needs. */
    readonly quorum: number;
    /** The services that the genesis turns on, such as `ledger`. */
    readonly services: readonly string[];
  };
  readonly replica: {
    readonly name: string;
    /** Null until a new replica has learned it. */
    readonly number: number | null;
    readonly uptimeSeconds: number;
    /** Number of data directories that this member has had. Above 1 after it lost its disk. */
    readonly incarnation: number;
    readonly durability: "fsync" | "os" | "memory";
  };
  readonly level: LevelReport;
  /** Number of changes of the members that the replica knows. */
  readonly epoch: number;
  /**
   * `learner`: it catches up to become a member. `spare`: it waits for the seat of a dead member. `observer`: it never votes.
   * `leaving`: it was removed. `retired`: it is not needed any more, and stops.
   */
  readonly role: "member" | "learner" | "spare" | "observer" | "leaving" | "retired";
  /**
   * `recovering`: it lost its disk. `restoring`: it fetches a snapshot. `suspicious`: its state differs from that of other
   * members. `halted`: it stopped.
   */
  readonly mode: "normal" | "recovering" | "restoring" | "suspicious" | "halted";
  /** Missing unless the replica copies a snapshot. */
  readonly transfer?: TransferReport | undefined;
  /** The replica serves linearizable operations. */
  readonly ready: boolean;
  readonly quorum: { readonly reachable: number; readonly needed: number; readonly reached: boolean };
  readonly round: number;
  readonly ownRound: number;
  readonly undecidedRound: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** Log time in Unix milliseconds. */
  readonly logTime: number;
  readonly storage: {
    readonly logBytes: number;
    readonly flushedIndex: number;
    readonly pressure: "none" | "soft" | "hard";
    /** Missing without encryption at rest. */
    readonly encryption?:
      | {
          /** The id of the key that opens the data directory. */
          readonly key: string;
          /** Files and folders that may hold plain text, or need an earlier key. */
          readonly remaining: readonly string[];
        }
      | undefined;
  };
  readonly servers: readonly { readonly name: string; readonly address: string; readonly connections: number }[];
  readonly members: readonly MemberReport[];
  readonly learners: readonly PeerReport[];
  readonly spares: readonly PeerReport[];
  /** The observers that follow this replica now. */
  readonly observers: readonly PeerReport[];
  /** On an observer: the observers that it follows, and the time since its state was last known to be up to date. */
  readonly feeders: readonly PeerReport[];
  readonly ageMs: number | null;
  /** The members that the last change removed, while they have a link. */
  readonly leaving: readonly PeerReport[];
}

/** The progress of a replica that copies a snapshot. */
export interface TransferReport {
  /** The last commit in the snapshot. */
  readonly commitIndex: number;
  /** Its size; null until the sources have listed all of it. */
  readonly bytes: number | null;
  readonly doneBytes: number;
  /** Bytes from other members. The replica has found the rest on its own disk. */
  readonly fetchedBytes: number;
  readonly bytesPerSecond: number;
  readonly remainingMs: number | null;
  readonly sources: readonly { readonly name: string; readonly bytes: number }[];
}

/** A replica that is invited, catches up to become a member, or waits as a spare. */
export interface JoiningReport {
  /** The replica is invited as an observer. */
  readonly isObserver: boolean;
  readonly name: string;
  readonly role: "invited" | "learner";
  /** The member that leaves when this replica is promoted. */
  readonly replaces: string | null;
  /** For a spare: it takes the seat of a member that has been dead for so long. */
  readonly spareAfterMs: number | null;
  readonly up: boolean;
  readonly address: string | null;
  /** Missing unless the learner copies a snapshot. */
  readonly transfer?: TransferReport | undefined;
  /** When the token expires, in Unix milliseconds; null for a learner. */
  readonly expiresAt: number | null;
}

/** The response of `GET /v1/members`, and the output of `quorate member list --json`. It is the view of one replica. */
export interface MembersReport {
  /** The id of the cluster. */
  readonly cluster: string;
  readonly epoch: number;
  readonly fault: StatusReport["cluster"]["fault"];
  readonly tolerance: PlanStage;
  readonly members: readonly (Pick<MemberReport, "name" | "number" | "stake" | "self"> & {
    readonly state: "up" | "down" | "recovering";
    /** The public key in hex. */
    readonly key: string;
    /** For the other members; null if it is not known. */
    readonly address: string | null;
    /** For clients; null if it is not known. */
    readonly url: string | null;
  })[];
  readonly joining: readonly JoiningReport[];
  readonly observers: readonly ObserverReport[];
  /** The name of the next replica that `quorate local` can start; null in other clusters. */
  readonly nextLocalName: string | null;
}

/** The body of `POST /v1/members/plan`. Default of `stake`: that of the member, or the smallest one for `add`. */
export type MemberChange =
  /** With `spareAfterMs`, the replica waits until a member has been dead for so long, and takes its seat and its stake. */
  | { readonly kind: "add"; readonly name: string; readonly stake?: number; readonly spareAfterMs?: number }
  /** Adds an observer. Without `feeders`, the members feed it. */
  | { readonly kind: "observe"; readonly name: string; readonly feeders?: readonly string[] }
  /** The new member has the same name, unless `successor` gives another one. */
  | { readonly kind: "replace"; readonly name: string; readonly successor?: string; readonly stake?: number }
  | { readonly kind: "remove"; readonly name: string }
  | { readonly kind: "set"; readonly name: string; readonly stake?: number; readonly address?: string };

/**
 * The body of `POST /v1/members`. Without `force`, a change with risks is refused with the code `NEEDSFORCE`. Repeat a removal that
 * is refused with the code `PREPARING`.
 */
export type MemberChangeRequest = MemberChange & {
  readonly force?: boolean;
  /** For `add` and `replace`: how long the token is valid. Default: one hour. */
  readonly ttlMs?: number;
  /** For `add` and `replace`: `quorate local` starts the new replica. */
  readonly start?: boolean;
  /** For `add`, `observe` and `replace`: the public key of the token in hex. The returned token then lacks the matching private key. */
  readonly tokenKey?: string;
};

/** The members at one step of a change. */
export interface PlanStage {
  readonly members: readonly string[];
  /** The members that are down or recover. */
  readonly failed: readonly string[];
  /** The unit is `stake` only if stakes differ. */
  readonly quorum: { readonly unit: "members" | "stake"; readonly needed: number; readonly of: number };
  /** How many members may fail, whichever they are, if all work. */
  readonly tolerates: number;
  /** How many may fail besides `failed`; -1 without a quorum. */
  readonly failuresLeft: number;
}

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
  /** With a risk, the change needs force. */
  readonly risks: readonly PlanRemark[];
  readonly notes: readonly PlanRemark[];
}

/** The response of `POST /v1/members`. */
export interface MemberChanged {
  readonly plan: MemberPlan;
  /** An invitation begins no epoch; the promotion does. */
  readonly epoch: number;
  /** In Byzantine mode: the vote of the operators. The change happens when they approve it. */
  readonly vote: number | null;
  /** Instead of `vote`, for a key user: the command of the change. The client signs and opens the vote on it. */
  readonly command?: readonly string[] | undefined;
  /** For `add` and `replace`. `token` is the secret for `quorate join`; `expiresAt` is in Unix milliseconds. */
  readonly invitation: { readonly name: string; readonly token: string; readonly expiresAt: number } | null;
}

/**
 * What a replica samples. Rates are per second. `writes`, `reads` and `failed` count commands of the replica's own clients,
 * `commands` those of the whole cluster. `…Ms` is a median and `…SlowMs` the 99th percentile; null if nothing was measured.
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

/** What a replica has seen. `time` is in Unix milliseconds. */
export type ClusterEvent = { readonly time: number } & (
  | { readonly kind: "started" | "quorum-lost" | "quorum-regained" }
  | { readonly kind: "member-down" | "member-up"; readonly name: string }
  | {
      readonly kind: "epoch";
      readonly epoch: number;
      readonly added: readonly string[];
      readonly removed: readonly string[];
    }
  | { readonly kind: "level"; readonly level: number }
);

/** The response of `GET /v1/figures`: samples of the last hour, oldest first. Older versions lack the optional fields. */
export interface FiguresReport {
  readonly member: string;
  readonly version?: string;
  /** On the file system of the data directory; missing if it cannot be read. */
  readonly freeBytes?: number;
  /** Of the newest scheduled backup of this replica, in Unix milliseconds; missing if it has none. */
  readonly backupTime?: number;
  /** The newest events since the replica started, oldest first. */
  readonly events?: readonly ClusterEvent[];
  readonly ready: boolean;
  readonly mode: StatusReport["mode"];
  readonly appliedIndex: number;
  readonly sampleMs: number;
  readonly samples: Readonly<Record<FigureName, readonly (number | null)[]>>;
}

/** The response of `GET /v1/cluster`: the figures of all members, in the order of the committee. */
export interface ClusterReport {
  readonly replicas: readonly {
    readonly name: string;
    /** Null if the replica could not be asked. */
    readonly figures: FiguresReport | null;
    /** Why there are no figures. */
    readonly problem: string | null;
  }[];
  /** Null unless `quorate local` runs the cluster. */
  readonly conditions: readonly MemberCondition[] | null;
}

/** The response of `GET /v1/clients`: the Redis and etcd clients of the replica, and the commands that took longest. */
export interface ClientsReport {
  readonly clients: readonly {
    readonly id: number;
    readonly address: string;
    /** As the client has set it; often empty. */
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
  /** Newest first. */
  readonly slow: readonly {
    /** Unix time in milliseconds. */
    readonly at: number;
    readonly tookMs: number;
    readonly address: string;
    /** The command. Long arguments are cut. */
    readonly command: string;
  }[];
}

/**
 * Faults of a local cluster. `equivocate`: the member proposes two blocks in each round, which only matters if the cluster has
 * Byzantine tolerance. `heal` ends all faults of the member and starts it again.
 */
export type Fault = "kill" | "freeze" | "cut" | "slow" | "equivocate" | "heal";

/** What the supervisor of a local cluster knows about a member. */
export interface MemberCondition {
  readonly name: string;
  /** The process runs and was ready. */
  readonly isRunning: boolean;
  readonly isFrozen: boolean;
  /** Disconnected from the other members. */
  readonly isCut: boolean;
  /** Its messages are delayed. */
  readonly isSlow: boolean;
  readonly isEquivocating: boolean;
}

/** The body of `POST /v1/faults`. */
export interface FaultRequest {
  readonly member: string;
  readonly fault: Fault;
}

/**
 * - `direct`: a quorum votes for the block.
 * - `indirect`: a later committed block shows enough votes.
 * - `empty`: the block has no commands, and all before it is ordered.
 * - `skipped`: no quorum can vote for the slot.
 * - `open`: not decided yet.
 */
export type SlotState = "direct" | "indirect" | "empty" | "skipped" | "open";

/** A block in the graph. Members are named by their index. */
export interface GraphBlock {
  readonly author: number;
  readonly round: number;
  /** Number of its commands. */
  readonly commands: number;
  /** Authors of its parents in the round before. */
  readonly parents: readonly number[];
  /** Stake of the members that vote for the block. */
  readonly votes: number;
  /** A commit has ordered the block, or it had nothing to order. */
  readonly isOrdered: boolean;
}

export interface GraphRound {
  readonly round: number;
  /** By author; null without a block. */
  readonly blocks: readonly (GraphBlock | null)[];
  /** By author; null if the author owns no slot in the round. */
  readonly slots: readonly (SlotState | null)[];
}

/** The response of `GET /v1/graph`: the last rounds, as this replica sees them. Empty if members may be Byzantine. */
export interface GraphReport {
  readonly rounds: readonly GraphRound[];
}

/** The response of `GET /v1/commands`. */
export interface CommandList {
  readonly commands: readonly CommandSummary[];
  /** By the name of a server: the further commands at `/v1/tunnels/NAME`. */
  readonly tunnels: Readonly<Record<string, readonly CommandSummary[]>>;
}

export interface CommandSummary {
  readonly name: string;
  readonly syntax: string;
  readonly summary: string;
  readonly isWrite: boolean;
}

/** Identifies a finding for programs. The words of a finding may change. */
export type FindingKind =
  | "no-quorum"
  | "members-down"
  | "equivocation"
  | "false-signature"
  | "member-behind"
  | "slow-link"
  | "late-blocks"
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
  | "work-suspended"
  | "feed-stopped";

/** One reason why a replica is slow or does not make progress. */
export interface Finding {
  readonly kind: FindingKind;
  readonly severity: "critical" | "warning" | "note";
  /** The problem in one sentence that names members and numbers. */
  readonly what: string;
  /** The rule or limit that is violated. */
  readonly rule?: string;
  readonly members?: readonly string[];
  /** How long the problem has lasted. */
  readonly forMs?: number;
  /** The measured value in `what`: milliseconds, rounds, commits or feeds. */
  readonly amount?: number;
  /** The recommended action. */
  readonly todo: string;
}

/** The response of `GET /v1/explain`, and the output of `quorate explain --json`. The worst finding comes first. */
export interface ExplainReport {
  readonly healthy: boolean;
  /** One sentence. */
  readonly summary: string;
  readonly findings: readonly Finding[];
  /** The oldest undecided rounds, and the reasons. */
  readonly waiting: readonly { readonly round: number; readonly because: readonly string[] }[];
}

/** `failed`: the vote reached its threshold, but a command for approval failed, and all were undone. */
export type VoteState = "open" | "approved" | "failed" | "rejected" | "expired" | "cancelled";

/** A share of the total weight, or a weight. */
export type VoteThreshold = "majority" | "twothirds" | "all" | number;

export interface VoteSummary {
  readonly id: number;
  readonly state: VoteState;
  readonly subject: string;
  readonly panel: string;
  readonly rule: "approve" | "agree" | "median";
  /** This and the next three fields are weights. */
  readonly threshold: number;
  /** Of yes, of the leading value, or of all ballots for a median. */
  readonly support: number;
  readonly cast: number;
  readonly total: number;
  /** Unix milliseconds. */
  readonly deadline: number;
}

/** A vote, with this type for values that need not be text. */
export interface VoteWith<Bytes> extends VoteSummary {
  /** The agreed value, or the median as numbers with commas. */
  readonly result: Bytes | null;
  /** The error that has undone the attached commands. */
  readonly failure: Bytes | null;
  readonly onApproval: readonly (readonly Bytes[])[];
  /** Also for expiry. */
  readonly onRejection: readonly (readonly Bytes[])[];
  readonly opener: string;
  /** Of the panel, when the vote was opened. */
  readonly revision: number;
  /** For a median: the dishonest weight that it tolerates, and the numbers in a ballot. Otherwise 0. */
  readonly tolerated: number;
  readonly length: number;
  readonly database: number;
  readonly keepMs: number;
  /** Signatures cover these two hashes: of the cluster's genesis, and of the vote's terms. */
  readonly genesis: string;
  readonly digest: string;
}

/** `GET /v1/receipts/{number}`. */
export interface ReceiptReport {
  /** In base64. */
  readonly receipt: string;
}

/** `GET /v1/ends`. */
export interface EndsReport {
  /** The newest epoch that the replica knows. */
  readonly epoch: number;
  /** In base64. */
  readonly ends: readonly string[];
  /** The hash of the genesis in hex, and the log time. A key user needs them to sign. */
  readonly genesis: string;
  readonly logTime: number;
}

export interface ObserverReport {
  readonly name: string;
  /** The observers that supply it with commits. If there is none, the members do. */
  readonly feeders: readonly string[];
  /** It is this replica, or has a link to it. An observer with feeders usually has no link to a member. */
  readonly up: boolean;
  readonly address: string;
}
