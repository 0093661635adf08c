// The JSON of the HTTP API. Requests are checked against these schemas, `/openapi.json` is generated from them, and tests
// check real responses against them. Each schema has the type of `@quorate/client/api`, so they cannot diverge.
import type {
  Answer,
  ChangeStreamEnd,
  ChangeStreamEvent,
  ClientsReport,
  ClusterEvent,
  ClusterReport,
  CommandList,
  CommandRequest,
  CommandsRequest,
  CommandsResponse,
  DiagnosticKind,
  EpochsReport,
  ExplainReport,
  FaultRequest,
  FiguresReport,
  GraphReport,
  JsonReply,
  JsonWord,
  Operation,
  Problem,
  ReceiptReport,
  SocketRequest,
  SocketResponse,
  StatusReport,
  Wait,
} from "@quorate/client/api";
import { listOf } from "@quorate/server";
import { z } from "zod";
import {
  memberChange,
  memberChanged,
  memberChangeRequest,
  memberPlan,
  membersReport,
  transferReport,
} from "./member-schemas.ts";
import { ballotList, ballotRequest, vote, voteChanged, voteList, voteRequest } from "./vote-schemas.ts";
import { bytes, jsonWord, whole } from "./word-schemas.ts";

export const jsonReply: z.ZodType<JsonReply> = z
  .union([
    z.string(),
    z.number(),
    z.boolean(),
    z.null(),
    listOf(z.lazy(() => jsonReply)),
    bytes,
    z.strictObject({ integer: z.string() }),
    z.strictObject({ double: z.string() }),
    z.strictObject({ map: listOf(z.tuple([z.lazy(() => jsonReply), z.lazy(() => jsonReply)])) }),
    z.strictObject({ error: z.string(), committed: z.exactOptional(z.literal(true)) }),
  ])
  .describe("A reply. A value that JSON cannot represent exactly is an object whose first field names its type.");

const words = listOf(jsonWord).min(1);

const numbering = {
  session: z.exactOptional(z.string().min(1)),
  seq: z.exactOptional(whole.min(1)),
  ack: z.exactOptional(whole),
  withinMs: z.exactOptional(whole),
};

const commandFields = {
  words,
  ...numbering,
  stale: z.exactOptional(z.boolean()),
  signature: z.exactOptional(z.string()),
  notAfter: z.exactOptional(whole),
};

export const commandRequest: z.ZodType<CommandRequest> = z.strictObject(commandFields);

export const commandsRequest: z.ZodType<CommandsRequest> = z.strictObject({
  commands: listOf(commandRequest).min(1),
});

/** The body of `/v1/commands`: one command or several. */
export const commandsBody: z.ZodType<CommandRequest | CommandsRequest> = z.union([commandRequest, commandsRequest]);

const index = whole.describe("The commit that the reply reflects.");

const committed = z.strictObject({ outcome: z.literal("committed"), reply: jsonReply, index });
const ran = z.exactOptional(
  z.literal(true).describe("The command has run and failed without an effect, and this is its own, final error."),
);
const rejected = z.strictObject({ outcome: z.literal("rejected"), code: z.string(), message: z.string(), ran });
const indeterminate = z.strictObject({
  outcome: z.literal("indeterminate"),
  code: z.literal("INDETERMINATE"),
  message: z.string(),
});

export const answer: z.ZodType<Answer> = z.discriminatedUnion("outcome", [committed, rejected, indeterminate]);

export const committedAnswer: z.ZodType<Extract<Answer, { outcome: "committed" }>> = committed;

export const commandsResponse: z.ZodType<CommandsResponse> = z.strictObject({ answers: listOf(answer) });

export const problemSchema: z.ZodType<Problem> = z.strictObject({
  type: z.string(),
  title: z.string(),
  status: z.int(),
  detail: z.string(),
  outcome: z.enum(["rejected", "indeterminate"]),
  code: z.string(),
  ran,
});

export const operation: z.ZodType<Operation> = z.discriminatedUnion("state", [
  z.strictObject({ state: z.literal("applied"), reply: jsonReply }),
  z.strictObject({ state: z.literal("rejected"), code: z.string(), message: z.string(), ran }),
  z.strictObject({ state: z.literal("pending") }),
  z.strictObject({ state: z.literal("forgotten") }),
]);

/** The JSON body of `PUT /v1/kv/{key}`. */
export interface KvWrite {
  readonly value: JsonWord;
  readonly ttlMs?: number;
}

export const kvWrite: z.ZodType<KvWrite> = z.strictObject({
  value: jsonWord,
  ttlMs: z.exactOptional(whole.min(1)),
});

export interface KvEntry {
  readonly key: JsonWord;
  readonly value: JsonWord;
  /** The revision of the key's last change. It is also the ETag. */
  readonly revision: number;
  readonly index: number;
}

export const kvEntry: z.ZodType<KvEntry> = z.strictObject({ key: jsonWord, value: jsonWord, revision: whole, index });

export interface KvWritten {
  readonly outcome: "committed";
  readonly revision: number;
  readonly index: number;
}

export const kvWritten: z.ZodType<KvWritten> = z.strictObject({
  outcome: z.literal("committed"),
  revision: whole,
  index,
});

export interface KvDeleted {
  readonly outcome: "committed";
  /** Whether a key was deleted. It is false if there was no such key. */
  readonly deleted: boolean;
  readonly index: number;
}

export const kvDeleted: z.ZodType<KvDeleted> = z.strictObject({
  outcome: z.literal("committed"),
  deleted: z.boolean(),
  index,
});

const operator = z.enum(["=", "!=", "<", ">"]);

export type TxnCondition =
  | { readonly kind: "value"; readonly key: JsonWord; readonly is: "=" | "!=" | "<" | ">"; readonly value: JsonWord }
  | {
      readonly kind: "revision";
      readonly key: JsonWord;
      readonly is: "=" | "!=" | "<" | ">";
      readonly revision: number;
    }
  | { readonly kind: "exists" | "missing"; readonly key: JsonWord }
  /** A condition that is true if `token` is the fencing token of a current holder of the lock, election or semaphore `key`. */
  | { readonly kind: "fence"; readonly key: JsonWord; readonly token: number };

export interface TxnRequest {
  readonly compare?: readonly TxnCondition[];
  readonly then?: readonly (readonly JsonWord[])[];
  readonly else?: readonly (readonly JsonWord[])[];
  readonly session?: string;
  readonly seq?: number;
  readonly ack?: number;
  readonly withinMs?: number;
}

const branch = z.exactOptional(listOf(words));

export const txnRequest: z.ZodType<TxnRequest> = z.strictObject({
  compare: z.exactOptional(
    listOf(
      z.discriminatedUnion("kind", [
        z.strictObject({ kind: z.literal("value"), key: jsonWord, is: operator, value: jsonWord }),
        z.strictObject({ kind: z.literal("revision"), key: jsonWord, is: operator, revision: whole }),
        z.strictObject({ kind: z.enum(["exists", "missing"]), key: jsonWord }),
        z.strictObject({ kind: z.literal("fence"), key: jsonWord, token: whole.min(1) }),
      ]),
    ),
  ),
  // biome-ignore lint/suspicious/noThenProperty: the field is a list of commands, not a function.
  then: branch,
  else: branch,
  ...numbering,
});

export interface TxnResponse {
  readonly outcome: "committed";
  /** Whether all conditions held, so that `then` was run instead of `else`. */
  readonly held: boolean;
  readonly replies: readonly JsonReply[];
  readonly index: number;
}

export const txnResponse: z.ZodType<TxnResponse> = z.strictObject({
  outcome: z.literal("committed"),
  held: z.boolean(),
  replies: listOf(jsonReply),
  index,
});

export interface SessionRequest {
  readonly timeoutMs?: number;
  /** The client's public key. Every command of the session must then be signed with it. */
  readonly key?: { readonly base64: string };
}

export const sessionRequest: z.ZodType<SessionRequest> = z.strictObject({
  timeoutMs: z.exactOptional(whole.min(1)),
  key: z.exactOptional(bytes),
});

export const sessionOpened: z.ZodType<{ readonly session: string; readonly index: number }> = z.strictObject({
  session: z.string(),
  index,
});

export const sessionClosed: z.ZodType<{ readonly closed: boolean; readonly index: number }> = z.strictObject({
  closed: z.boolean(),
  index,
});

const change = z.strictObject({
  revision: whole,
  event: z.string(),
  key: jsonWord,
  index: whole,
  time: whole,
  type: z.exactOptional(z.string()),
  value: z.exactOptional(jsonReply),
});

const streamEvent = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("changes"), changes: listOf(change), next: whole }),
  z.strictObject({ kind: z.literal("progress"), next: whole }),
]);
const streamEnd = z.strictObject({
  kind: z.literal("end"),
  code: z.enum(["compacted", "gap", "unavailable", "not-allowed", "slow"]),
  message: z.string(),
});

export const changeStreamEvent: z.ZodType<ChangeStreamEvent> = streamEvent;
export const changeStreamEnd: z.ZodType<ChangeStreamEnd> = streamEnd;

const id = whole.describe("Chosen by the client. Responses carry the id of their request.");

/**
 * The schema of a string in a WebSocket request that the server keeps in memory for as long as a watch or a sign-in lasts, such
 * as a key prefix or a secret. Its length limit equals the size limit of the headers of an HTTP request.
 */
const keptText = z.string().max(16 * 1024);

export const socketRequest: z.ZodType<SocketRequest> = z.discriminatedUnion("kind", [
  z.strictObject({ id, kind: z.literal("command"), ...commandFields }),
  z.strictObject({
    id,
    kind: z.literal("watch"),
    from: z.exactOptional(whole.min(1)),
    key: z.exactOptional(keptText),
    prefix: z.exactOptional(keptText),
    values: z.exactOptional(z.boolean()),
  }),
  z.strictObject({ id, kind: z.literal("unwatch") }),
  z.strictObject({ id, kind: z.literal("auth"), user: z.exactOptional(keptText), secret: keptText }),
]);

const socketId = { id, kind: z.literal("answer") };

export const socketResponse: z.ZodType<SocketResponse> = z.union([
  committed.extend(socketId),
  rejected.extend(socketId),
  indeterminate.extend(socketId),
  z.strictObject({ id, kind: z.literal("watch"), event: z.union([streamEvent, streamEnd]) }),
]);

const MODES = ["normal", "recovering", "restoring", "suspicious", "halted"] as const;

const member = z.strictObject({
  name: z.string(),
  index: whole,
  number: whole,
  stake: whole,
  self: z.boolean(),
  up: z.boolean(),
  round: whole,
  recovers: z.boolean(),
  canVote: z.boolean(),
  backlogMs: whole,
  silentMs: z.number().min(0),
  rttMs: z.number().nullable(),
  clockOffsetMs: z.number().nullable(),
  ownsSlots: z.boolean(),
  isIgnored: z.boolean(),
  hasOtherState: z.boolean(),
  equivocations: whole,
  deadLinks: listOf(z.string()),
  detourBlocks: whole,
  forwardedBytes: whole,
  transfer: transferReport.optional(),
});

const peer = z.strictObject({
  name: z.string(),
  number: whole,
  self: z.boolean(),
  up: z.boolean(),
  transfer: transferReport.optional(),
});

export const statusReport: z.ZodType<StatusReport> = z.strictObject({
  version: z.string(),
  cluster: z.strictObject({
    id: z.string(),
    fault: z.strictObject({ crash: whole, byzantine: whole }),
    window: whole,
    stake: whole,
    quorum: whole,
    services: listOf(z.string()),
  }),
  replica: z.strictObject({
    name: z.string(),
    number: whole.nullable(),
    uptimeSeconds: z.number().min(0),
    incarnation: whole,
    durability: z.enum(["fsync", "os", "memory"]),
  }),
  level: z.object({
    current: whole,
    possible: whole,
    build: whole,
    members: listOf(z.object({ name: z.string(), level: whole })),
    observers: listOf(z.object({ name: z.string(), level: whole })),
  }),
  epoch: whole,
  role: z.enum(["member", "learner", "spare", "observer", "leaving", "retired"]),
  mode: z.enum(MODES),
  transfer: transferReport.optional(),
  ready: z.boolean(),
  quorum: z.strictObject({ reachable: whole, voting: whole, needed: whole, reached: z.boolean() }),
  backlog: z.strictObject({ bytes: whole, isFull: z.boolean() }),
  round: whole,
  ownRound: whole,
  undecidedRound: whole,
  commitIndex: whole,
  appliedIndex: whole,
  logTime: z.number(),
  storage: z.strictObject({
    logBytes: whole,
    flushedIndex: whole,
    pressure: z.enum(["none", "soft", "hard"]),
    encryption: z.strictObject({ key: z.string(), remaining: listOf(z.string()) }).optional(),
  }),
  servers: listOf(z.strictObject({ name: z.string(), address: z.string(), connections: whole })),
  members: listOf(member),
  learners: listOf(peer),
  spares: listOf(peer),
  observers: listOf(peer),
  feeders: listOf(peer),
  ageMs: whole.nullable(),
  leaving: listOf(peer),
});

export const explainReport: z.ZodType<ExplainReport> = z.strictObject({
  healthy: z.boolean(),
  summary: z.string(),
  diagnostics: listOf(
    z.strictObject({
      kind: z.string() as z.ZodType<DiagnosticKind>,
      wait: z.exactOptional(z.string() as z.ZodType<Wait>),
      severity: z.enum(["critical", "warning", "note"]),
      what: z.string(),
      rule: z.exactOptional(z.string()),
      members: z.exactOptional(listOf(z.string())),
      forMs: z.exactOptional(z.number()),
      amount: z.exactOptional(z.number()),
      todo: z.string(),
    }),
  ),
  waiting: listOf(z.strictObject({ round: whole, because: listOf(z.string()) })),
});

const column = listOf(z.number().nullable());

const clusterEvent: z.ZodType<ClusterEvent> = z.union([
  z.strictObject({
    time: whole,
    kind: z.enum(["started", "quorum-lost", "quorum-regained", "import-began", "import-ended"]),
  }),
  z.strictObject({ time: whole, kind: z.enum(["member-down", "member-up", "work-skipped"]), name: z.string() }),
  z.strictObject({
    time: whole,
    kind: z.literal("epoch"),
    epoch: whole,
    added: listOf(z.string()),
    removed: listOf(z.string()),
  }),
  z.strictObject({ time: whole, kind: z.literal("level"), level: whole }),
  z.strictObject({ time: whole, kind: z.literal("flush"), command: z.string(), commit: whole, count: whole }),
]);

const figuresReport = z.strictObject({
  member: z.string(),
  version: z.exactOptional(z.string()),
  freeBytes: z.exactOptional(z.number()),
  backupTime: z.exactOptional(whole),
  archiveLagMs: z.exactOptional(whole),
  events: z.exactOptional(listOf(clusterEvent)),
  ready: z.boolean(),
  mode: z.enum(MODES),
  appliedIndex: whole,
  sampleMs: whole,
  samples: z.strictObject({
    time: column,
    writes: column,
    writeMs: column,
    writeSlowMs: column,
    reads: column,
    readMs: column,
    readSlowMs: column,
    failed: column,
    commands: column,
    syncMs: column,
    syncSlowMs: column,
    cpu: column,
    memoryBytes: column,
    logBytes: column,
    keys: column,
  }),
});

/**
 * The schema for the figures (the metrics that the console shows) that another member sends. It removes unknown fields instead of
 * refusing them, because a member with a newer release may send more fields.
 */
export const memberFigures: z.ZodType<FiguresReport> = z.object({
  ...figuresReport.shape,
  samples: z.object(figuresReport.shape.samples.shape),
});

const clusterReport: z.ZodType<ClusterReport> = z.strictObject({
  replicas: listOf(
    z.strictObject({ name: z.string(), figures: figuresReport.nullable(), problem: z.string().nullable() }),
  ),
  conditions: listOf(
    z.strictObject({
      name: z.string(),
      isRunning: z.boolean(),
      isFrozen: z.boolean(),
      isCut: z.boolean(),
      isSlow: z.boolean(),
      isEquivocating: z.boolean(),
    }),
  ).nullable(),
});

export const faultRequest: z.ZodType<FaultRequest> = z.strictObject({
  member: z.string(),
  fault: z.enum(["kill", "freeze", "cut", "slow", "equivocate", "heal"]),
});

const graphBlock = z.strictObject({
  author: whole,
  round: whole,
  commands: whole,
  parents: listOf(whole.nullable()),
  votes: whole,
  isOrdered: z.boolean(),
});
const slotState = z.enum(["direct", "indirect", "empty", "skipped", "open"]).nullable();

const graphReport: z.ZodType<GraphReport> = z.strictObject({
  rounds: listOf(
    z.strictObject({
      round: whole,
      blocks: listOf(graphBlock.nullable()),
      slots: listOf(slotState),
      riders: listOf(graphBlock.extend({ slot: slotState })),
    }),
  ),
});

const clientsReport: z.ZodType<ClientsReport> = z.strictObject({
  clients: listOf(
    z.strictObject({
      id: whole,
      address: z.string(),
      name: z.string(),
      user: z.string().nullable(),
      connectedMs: whole,
      idleMs: whole,
      lastCommand: z.string(),
    }),
  ),
  watches: listOf(
    z.strictObject({
      client: whole,
      user: z.string().nullable(),
      key: z.string(),
      end: z.string().nullable(),
      lagRevisions: whole,
    }),
  ).exactOptional(),
  slow: listOf(
    z.strictObject({
      at: whole,
      tookMs: z.number(),
      address: z.string(),
      user: z.string().nullable(),
      command: z.string(),
    }),
  ),
});

const commandSummaries = listOf(
  z.strictObject({ name: z.string(), syntax: z.string(), summary: z.string(), isWrite: z.boolean() }),
);

const commandList: z.ZodType<CommandList> = z.strictObject({
  commands: commandSummaries,
  tunnels: z.record(z.string(), commandSummaries),
});

/** The name of a schema in `/openapi.json`. */
export type SchemaName =
  | "AnyObject"
  | "Answer"
  | "BallotList"
  | "BallotRequest"
  | "ChangeStreamEnd"
  | "ChangeStreamEvent"
  | "ClientsReport"
  | "ClusterReport"
  | "CommandList"
  | "CommandRequest"
  | "CommandsAnswer"
  | "CommandsBody"
  | "CommandsRequest"
  | "CommandsResponse"
  | "EpochsReport"
  | "ExplainReport"
  | "FaultRequest"
  | "FiguresReport"
  | "GraphReport"
  | "JsonReply"
  | "JsonWord"
  | "KvDeleted"
  | "KvEntry"
  | "KvWrite"
  | "KvWritten"
  | "MemberChange"
  | "MemberChanged"
  | "MemberChangeRequest"
  | "MemberPlan"
  | "MembersReport"
  | "Operation"
  | "Problem"
  | "ReceiptReport"
  | "SessionClosed"
  | "SessionOpened"
  | "SessionRequest"
  | "SocketRequest"
  | "SocketResponse"
  | "StatusReport"
  | "TxnRequest"
  | "TxnResponse"
  | "Vote"
  | "VoteChanged"
  | "VoteList"
  | "VoteRequest";

export const SCHEMAS: Readonly<Record<SchemaName, z.ZodType>> = {
  AnyObject: z.record(z.string(), z.unknown()),
  Answer: answer,
  BallotList: ballotList,
  BallotRequest: ballotRequest,
  ChangeStreamEnd: changeStreamEnd,
  ChangeStreamEvent: changeStreamEvent,
  ClusterReport: clusterReport,
  CommandList: commandList,
  CommandRequest: commandRequest,
  CommandsAnswer: z.union([committedAnswer, commandsResponse]),
  CommandsBody: commandsBody,
  CommandsRequest: commandsRequest,
  CommandsResponse: commandsResponse,
  EpochsReport: z.strictObject({
    epoch: z.int().min(0),
    epochs: listOf(z.base64()),
    genesis: z.string(),
    logTime: z.int().min(0),
  }) satisfies z.ZodType<EpochsReport>,
  ExplainReport: explainReport,
  FaultRequest: faultRequest,
  FiguresReport: figuresReport,
  ClientsReport: clientsReport,
  GraphReport: graphReport,
  JsonReply: jsonReply,
  JsonWord: jsonWord,
  KvDeleted: kvDeleted,
  KvEntry: kvEntry,
  KvWrite: kvWrite,
  KvWritten: kvWritten,
  MemberChange: memberChange,
  MemberChanged: memberChanged,
  MemberChangeRequest: memberChangeRequest,
  MemberPlan: memberPlan,
  MembersReport: membersReport,
  Operation: operation,
  Problem: problemSchema,
  ReceiptReport: z.strictObject({ receipt: z.base64() }) satisfies z.ZodType<ReceiptReport>,
  SessionClosed: sessionClosed,
  SessionOpened: sessionOpened,
  SessionRequest: sessionRequest,
  SocketRequest: socketRequest,
  SocketResponse: socketResponse,
  StatusReport: statusReport,
  TxnRequest: txnRequest,
  TxnResponse: txnResponse,
  Vote: vote,
  VoteChanged: voteChanged,
  VoteList: voteList,
  VoteRequest: voteRequest,
};
