// All routes of the HTTP server in one table. The server matches requests against it, and `/openapi.json` is generated from
// it, so the two cannot diverge.
import type { Need } from "@quorate/server";
import { z } from "zod";
import { closeSession, getOperation, openSession, postCommands, postTxn, resolveOperation } from "./command-routes.ts";
import { getConsoleFile, getPage } from "./console-files.ts";
import { getCluster, getCommands, getFigures, getGraph, postFault } from "./console-routes.ts";
import type { Exchange } from "./exchange.ts";
import { deleteKey, getKey, putKey } from "./kv-routes.ts";
import { deleteJoining, getMembers, postChange, postPlan } from "./member-routes.ts";
import { problem } from "./problem.ts";
import { getEpochs, getReceipt } from "./receipt-routes.ts";
import {
  deleteClient,
  getBackup,
  getClients,
  getExplain,
  getLive,
  getMetrics,
  getOpenApi,
  getReady,
  getStarted,
  getStatus,
} from "./report-routes.ts";
import { SCHEMAS, type SchemaName } from "./schemas.ts";
import { deleteVote, getBallots, getVote, getVotes, postBallot, postVote } from "./vote-routes.ts";
import { getWatch } from "./watch-route.ts";

/** The formats of a request or response body, by content type. Each is the name of a JSON schema, plain text, or bytes. */
type Content = Readonly<Record<string, SchemaName | "text" | "bytes">>;

interface Parameter {
  readonly name: string;
  readonly in: "query" | "header";
  readonly type: "string" | "integer" | "boolean";
  readonly description: string;
}

interface Route {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The path pattern of the route. `{name}` matches one segment; `{key}` matches the rest of the path, including slashes. */
  readonly path: string;
  readonly need: Need;
  readonly summary: string;
  readonly parameters?: readonly Parameter[];
  readonly body?: Content;
  readonly responses: Readonly<Record<number, { readonly description: string; readonly content?: Content }>>;
  /**
   * Whether the route is open to clients without credentials while the replica has not yet loaded its users. During that time, no
   * client can sign in.
   */
  readonly isPublicWhileLoading?: boolean;
  /**
   * Whether the route is a health check or serves metrics. Such routes are answered even when the server has too many
   * connections.
   */
  readonly isProbe?: boolean;
  readonly handle: (exchange: Exchange) => void | Promise<void>;
}

const STALE: Parameter = {
  name: "stale",
  in: "query",
  type: "boolean",
  description: "Read the local state of this replica, which may be old. The response has the header Quorate-Stale.",
};
const WITHIN: Parameter = {
  name: "withinMs",
  in: "query",
  type: "integer",
  description: "The write must not be applied later than this many milliseconds from now.",
};
const IF_MATCH: Parameter = {
  name: "If-Match",
  in: "header",
  type: "string",
  description: "Write only if the key has this ETag, or with *, only if the key exists.",
};
const IF_NONE_MATCH: Parameter = {
  name: "If-None-Match",
  in: "header",
  type: "string",
  description: "Write only if the key has another ETag, or with *, only if the key does not exist.",
};
const SESSION: readonly Parameter[] = [
  { name: "Quorate-Session", in: "header", type: "string", description: "The session, for exactly-once writes." },
  { name: "Quorate-Seq", in: "header", type: "integer", description: "The number of the write in the session." },
  {
    name: "Quorate-Ack",
    in: "header",
    type: "integer",
    description: "Replies up to this number have arrived and may be deleted.",
  },
];
const AFTER: Parameter = {
  name: "after",
  in: "query",
  type: "integer",
  description: "Only samples after this time in Unix milliseconds.",
};
const FROM_EPOCH: Parameter = {
  name: "from",
  in: "query",
  type: "integer",
  description: "The newest epoch that the client has verified. The epoch certificates of earlier epochs are left out.",
};
const VERBOSE: Parameter = { name: "verbose", in: "query", type: "boolean", description: "List every check." };

const HEALTH = {
  200: { description: "All checks pass.", content: { "text/plain": "text" } },
  503: { description: "A check has failed. The text lists the failed checks.", content: { "text/plain": "text" } },
} as const;

const json = (description: string, schema: SchemaName) => ({ description, content: { "application/json": schema } });

export const ROUTES: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/kv/{key}",
    need: "rules",
    summary: "Read a string. The read is linearizable unless stale is set.",
    parameters: [STALE, { ...IF_NONE_MATCH, description: "Answer 304 if the key still has this ETag." }],
    responses: {
      200: {
        description: "The value. JSON if the Accept header contains application/json.",
        content: { "application/octet-stream": "bytes", "application/json": "KvEntry" },
      },
      304: { description: "Not changed." },
    },
    handle: getKey,
  },
  {
    method: "PUT",
    path: "/v1/kv/{key}",
    need: "rules",
    summary: "Write a string.",
    parameters: [
      { name: "ttlMs", in: "query", type: "integer", description: "The key expires after this many milliseconds." },
      WITHIN,
      IF_MATCH,
      IF_NONE_MATCH,
      ...SESSION,
    ],
    body: { "application/octet-stream": "bytes", "application/json": "KvWrite" },
    responses: { 200: json("Written. The ETag is the new revision.", "KvWritten") },
    handle: putKey,
  },
  {
    method: "DELETE",
    path: "/v1/kv/{key}",
    need: "rules",
    summary: "Delete a key of any type.",
    parameters: [WITHIN, IF_MATCH, IF_NONE_MATCH, ...SESSION],
    responses: { 200: json("The key does not exist any more.", "KvDeleted") },
    handle: deleteKey,
  },
  {
    method: "POST",
    path: "/v1/commands",
    need: "rules",
    summary: "Run one command, or several in order.",
    body: { "application/json": "CommandsBody" },
    responses: {
      200: json("For one command: its reply. For several: the outcome of each.", "CommandsAnswer"),
    },
    handle: postCommands,
  },
  {
    method: "GET",
    path: "/v1/commands",
    need: "sign-in",
    summary: "List the commands of this cluster.",
    responses: { 200: json("Name, syntax and purpose of each command.", "CommandList") },
    handle: getCommands,
  },
  {
    method: "POST",
    path: "/v1/txn",
    need: "rules",
    summary: "Check conditions and run one of two lists of commands, atomically.",
    body: { "application/json": "TxnRequest" },
    responses: { 200: json("Whether the conditions held, and the replies.", "TxnResponse") },
    handle: postTxn,
  },
  {
    method: "POST",
    path: "/v1/sessions",
    need: "rules",
    summary: "Open a session. A numbered command in a session is applied once, even if it is sent several times.",
    body: { "application/json": "SessionRequest" },
    responses: { 201: json("The id of the session.", "SessionOpened") },
    handle: openSession,
  },
  {
    method: "DELETE",
    path: "/v1/sessions/{session}",
    need: "rules",
    summary: "Close a session and delete its replies.",
    responses: { 200: json("Whether the session was open.", "SessionClosed") },
    handle: closeSession,
  },
  {
    method: "GET",
    path: "/v1/ops/{session}/{seq}",
    need: "rules",
    summary: "Get the outcome of a numbered command.",
    responses: { 200: json("The outcome, or pending.", "Operation") },
    handle: getOperation,
  },
  {
    method: "POST",
    path: "/v1/ops/{session}/{seq}/resolve",
    need: "rules",
    summary: "Make the outcome of a numbered command final. If it has not been applied, it never will be.",
    responses: { 200: json("The final outcome.", "Operation") },
    handle: resolveOperation,
  },
  {
    method: "POST",
    path: "/v1/votes",
    need: "rules",
    summary: "Open a vote.",
    parameters: [WITHIN, ...SESSION],
    body: { "application/json": "VoteRequest" },
    responses: { 201: json("The id of the vote.", "VoteChanged") },
    handle: postVote,
  },
  {
    method: "GET",
    path: "/v1/votes",
    need: "rules",
    summary: "List up to 100 votes.",
    parameters: [
      { name: "open", in: "query", type: "boolean", description: "Only open votes." },
      { name: "before", in: "query", type: "integer", description: "Only votes with a lower id." },
    ],
    responses: { 200: json("The votes, newest first.", "VoteList") },
    handle: getVotes,
  },
  {
    method: "GET",
    path: "/v1/votes/{id}",
    need: "rules",
    summary: "Read a vote, or wait for its end.",
    parameters: [
      {
        name: "waitMs",
        in: "query",
        type: "integer",
        description: "Wait up to this long for the end of the vote. The maximum is 50 s.",
      },
    ],
    responses: { 200: json("The vote.", "Vote") },
    handle: getVote,
  },
  {
    method: "DELETE",
    path: "/v1/votes/{id}",
    need: "rules",
    summary: "Cancel a vote that the user has opened.",
    parameters: [WITHIN, ...SESSION],
    responses: { 200: json("The vote is cancelled.", "VoteChanged") },
    handle: deleteVote,
  },
  {
    method: "GET",
    path: "/v1/votes/{id}/ballots",
    need: "rules",
    summary: "List the voters of a vote with their ballots.",
    responses: { 200: json("The voters, in the order of their names.", "BallotList") },
    handle: getBallots,
  },
  {
    method: "POST",
    path: "/v1/votes/{id}/ballots",
    need: "rules",
    summary: "Cast a ballot. It is safe to repeat the request.",
    parameters: [WITHIN, ...SESSION],
    body: { "application/json": "BallotRequest" },
    responses: { 200: json("The state of the vote after the ballot.", "VoteChanged") },
    handle: postBallot,
  },
  {
    method: "GET",
    path: "/v1/watch",
    need: "rules",
    summary: "Stream changes as server-sent events. A client can resume the stream on any replica.",
    parameters: [
      {
        name: "from",
        in: "query",
        type: "integer",
        description: "The first revision. By default the stream starts with the next change.",
      },
      { name: "key", in: "query", type: "string", description: "Only changes of this key." },
      { name: "prefix", in: "query", type: "string", description: "Only changes of keys with this prefix." },
      {
        name: "values",
        in: "query",
        type: "boolean",
        description: "Add the type and value of the key. Changes of keys that have changed again are left out.",
      },
      {
        name: "Last-Event-ID",
        in: "header",
        type: "integer",
        description: "Resume after this event. Takes precedence over from.",
      },
    ],
    responses: {
      200: {
        description:
          "The data of an event is a ChangeStreamEvent. The last event is named end; its data is a ChangeStreamEnd.",
        content: { "text/event-stream": "ChangeStreamEvent" },
      },
    },
    handle: getWatch,
  },
  {
    method: "GET",
    path: "/v1/ws",
    need: "none",
    summary: "Open a WebSocket for commands, transactions and watches. Messages are SocketRequest and SocketResponse.",
    responses: {
      101: { description: "The WebSocket is open.", content: { "application/json": "SocketResponse" } },
      426: {
        description: "The request is not a WebSocket upgrade.",
        content: { "application/problem+json": "Problem" },
      },
    },
    // The server handles WebSocket upgrades before it matches routes. A client signs in on the socket.
    handle: refuseWithoutUpgrade,
  },
  {
    method: "GET",
    path: "/v1/tunnels/{server}",
    need: "none",
    summary: "Open a WebSocket that carries a connection to another server of this replica. Sign in as on its port.",
    responses: {
      101: { description: "The WebSocket is open. Its messages are the bytes of the connection." },
      426: {
        description: "The request is not a WebSocket upgrade.",
        content: { "application/problem+json": "Problem" },
      },
    },
    handle: refuseWithoutUpgrade,
  },
  {
    method: "GET",
    path: "/v1/status",
    need: "sign-in",
    summary: "Get the status of this replica, and of the other members as it sees them.",
    responses: { 200: json("The status.", "StatusReport") },
    handle: getStatus,
  },
  {
    method: "GET",
    path: "/v1/explain",
    need: "sign-in",
    summary: "Find out what is slow or stuck, and what to do.",
    responses: { 200: json("The diagnostics, most severe first.", "ExplainReport") },
    isPublicWhileLoading: true,
    handle: getExplain,
  },
  {
    method: "GET",
    path: "/v1/members",
    need: "sign-in",
    summary: "List the members and the replicas that join, as this replica sees them.",
    responses: { 200: json("The members, in the order of the committee.", "MembersReport") },
    handle: getMembers,
  },
  {
    method: "POST",
    path: "/v1/members",
    need: "rules",
    summary: "Add, replace, remove or change a member. Only for administrators.",
    body: { "application/json": "MemberChangeRequest" },
    responses: { 200: json("The plan. For a new member, also the token for `quorate join`.", "MemberChanged") },
    handle: postChange,
  },
  {
    method: "POST",
    path: "/v1/members/plan",
    need: "sign-in",
    summary: "Find out what the cluster tolerates before, during and after a change. Changes nothing.",
    body: { "application/json": "MemberChange" },
    responses: { 200: json("The plan.", "MemberPlan") },
    handle: postPlan,
  },
  {
    method: "DELETE",
    path: "/v1/members/joining/{name}",
    need: "rules",
    summary: "Cancel the token of a new member, or remove it while it is joining. Only for administrators.",
    responses: { 200: json("The replica cannot become a member.", "AnyObject") },
    handle: deleteJoining,
  },
  {
    method: "GET",
    path: "/v1/receipts/{number}",
    need: "rules",
    summary: "Get the receipt of a command that RECEIPT.RUN has run. Only for its user and for administrators.",
    parameters: [FROM_EPOCH],
    responses: { 200: json("The command, its reply, and the signatures of a quorum.", "ReceiptReport") },
    handle: getReceipt,
  },
  {
    method: "GET",
    path: "/v1/epochs",
    need: "none",
    summary: "Get the certificates that lead from the genesis to the current members, at most 64 at once.",
    parameters: [FROM_EPOCH],
    responses: { 200: json("The certificates, oldest first.", "EpochsReport") },
    handle: getEpochs,
  },
  {
    method: "GET",
    path: "/v1/figures",
    need: "sign-in",
    summary: "Get samples of rates, latencies and sizes of the last hour, and recent events.",
    parameters: [AFTER],
    responses: { 200: json("The samples, oldest first.", "FiguresReport") },
    handle: getFigures,
  },
  {
    method: "GET",
    path: "/v1/cluster",
    need: "sign-in",
    summary: "Get the figures of all replicas. This replica asks the others over its links to them.",
    parameters: [AFTER],
    responses: { 200: json("The figures of each replica, or why there are none.", "ClusterReport") },
    handle: getCluster,
  },
  {
    method: "GET",
    path: "/v1/graph",
    need: "sign-in",
    summary: "Get the last rounds of the block graph.",
    responses: { 200: json("The rounds, oldest first.", "GraphReport") },
    handle: getGraph,
  },
  {
    method: "POST",
    path: "/v1/faults",
    need: "cluster-admin",
    summary: "Cause a fault. The path exists only in clusters that quorate local runs.",
    body: { "application/json": "FaultRequest" },
    responses: { 200: json("The fault is scheduled.", "AnyObject") },
    handle: postFault,
  },
  {
    method: "GET",
    path: "/v1/clients",
    need: "replica-admin",
    summary:
      "Get the Redis and etcd clients of this replica, its etcd watches, and its slowest commands. Only for administrators.",
    responses: { 200: json("The clients, watches and commands.", "ClientsReport") },
    handle: getClients,
  },
  {
    method: "DELETE",
    path: "/v1/clients/{client}",
    need: "replica-admin",
    summary: "Disconnect a Redis or etcd client. Only for administrators.",
    responses: { 200: json("Whether the client was connected.", "AnyObject") },
    handle: deleteClient,
  },
  {
    method: "GET",
    path: "/v1/backup",
    need: "cluster-admin",
    summary: "Get a consistent copy of all data, with all acknowledged writes. Only for administrators.",
    parameters: [{ ...STALE, description: "Copy the local state even without a quorum. It can lack writes." }],
    responses: {
      200: { description: "A file for `quorate restore`.", content: { "application/octet-stream": "bytes" } },
    },
    handle: getBackup,
  },
  {
    method: "GET",
    path: "/livez",
    need: "none",
    summary:
      "Check that the event loop runs and the disk is neither full nor failing. Does not depend on other replicas.",
    parameters: [VERBOSE],
    responses: HEALTH,
    isProbe: true,
    handle: getLive,
  },
  {
    method: "GET",
    path: "/readyz",
    need: "none",
    summary: "Check that this replica is ready for linearizable reads and writes.",
    parameters: [VERBOSE],
    responses: HEALTH,
    isProbe: true,
    handle: getReady,
  },
  {
    method: "GET",
    path: "/startupz",
    need: "none",
    summary: "Check that the replica has read its disk and listens.",
    parameters: [VERBOSE],
    responses: HEALTH,
    isProbe: true,
    handle: getStarted,
  },
  {
    method: "GET",
    path: "/metrics",
    need: "sign-in",
    summary: "Get metrics for Prometheus.",
    responses: { 200: { description: "The Prometheus text format.", content: { "text/plain": "text" } } },
    isProbe: true,
    handle: getMetrics,
  },
  {
    method: "GET",
    path: "/openapi.json",
    need: "none",
    summary: "Get this document.",
    responses: { 200: json("OpenAPI 3.1.", "AnyObject") },
    handle: getOpenApi,
  },
  {
    method: "GET",
    path: "/",
    need: "none",
    summary: "Open the console.",
    responses: { 200: { description: "A web page.", content: { "text/html": "text" } } },
    handle: getPage,
  },
  {
    method: "GET",
    path: "/console/{file}",
    need: "none",
    summary: "Get a file of the console.",
    responses: {
      200: {
        description: "A script, a style sheet or a picture.",
        content: { "text/javascript": "text", "text/css": "text" },
      },
    },
    handle: getConsoleFile,
  },
];

interface Pattern {
  readonly path: RegExp;
  readonly routes: readonly Route[];
}

const PATTERNS: readonly Pattern[] = [...new Set(ROUTES.map(({ path }) => path))].map((path) => ({
  path: new RegExp(
    `^${path.replaceAll(/\{(\w+)\}/g, (_, name: string) => `(?<${name}>${name === "key" ? ".+" : "[^/]+"})`)}$`,
  ),
  routes: ROUTES.filter((route) => route.path === path),
}));

export interface RouteMatch {
  /** The route for the request's path and HTTP method, or undefined if the path does not support that method. */
  readonly route: Pick<Route, "path" | "need" | "handle" | "isPublicWhileLoading" | "isProbe"> | undefined;
  readonly params: Readonly<Record<string, string>>;
  /** The HTTP methods that the path supports, for the Allow header. */
  readonly allow: readonly string[];
}

/** Finds the route for a method and a path. Returns undefined if there is no such path. */
export function matchRoute(method: string, path: string): RouteMatch | undefined {
  for (const pattern of PATTERNS) {
    const match = pattern.path.exec(path);
    if (match === null) continue;
    const wanted = method === "HEAD" ? "GET" : method;
    const methods = pattern.routes.map((route) => route.method);
    return {
      route: pattern.routes.find((route) => route.method === wanted),
      params: match.groups ?? {},
      allow: [
        ...(methods.includes("GET") ? ["GET", "HEAD"] : []),
        ...methods.filter((each) => each !== "GET"),
        "OPTIONS",
      ],
    };
  }
  return undefined;
}

function refuseWithoutUpgrade(exchange: Exchange): void {
  exchange.sendProblem(
    problem("UPGRADEREQUIRED", "open a WebSocket on this path, or post commands to /v1/commands", {
      headers: { Upgrade: "websocket", Connection: "Upgrade, close" },
    }),
  );
}

type JsonObject = { readonly [field: string]: unknown };

/** The content of `/openapi.json`. */
export function openApiDocument(version: string): JsonObject {
  const paths: Record<string, Record<string, JsonObject>> = {};
  for (const route of ROUTES) (paths[route.path] ??= {})[route.method.toLowerCase()] = operationOf(route);
  return {
    openapi: "3.1.0",
    info: {
      title: "Quorate",
      version,
      description:
        "The API of one replica; all replicas are equal. Errors are RFC 9457 problems. The field outcome is rejected if " +
        "nothing was applied, and indeterminate if that is unknown.",
    },
    security: [{}, { token: [] }, { password: [] }, { key: [] }],
    paths,
    components: {
      schemas: jsonSchemas(),
      securitySchemes: {
        token: { type: "http", scheme: "bearer" },
        password: { type: "http", scheme: "basic" },
        key: { type: "http", scheme: "key" },
      },
    },
  };
}

function operationOf({ path, summary, parameters = [], body, responses, need }: Route): JsonObject {
  const pathParameters = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => ({
    name,
    in: "path",
    required: true,
    description: name === "key" ? "Any bytes, percent-encoded. Slashes need no encoding." : undefined,
    schema: { type: "string" },
  }));
  const otherParameters = parameters.map(({ type, ...parameter }) => ({ ...parameter, schema: { type } }));
  return {
    summary,
    ...(need === "none" ? { security: [] } : {}),
    parameters: [...pathParameters, ...otherParameters],
    ...(body === undefined ? {} : { requestBody: { required: true, content: contentOf(body) } }),
    responses: {
      ...Object.fromEntries(
        Object.entries(responses).map(([status, { description, content }]) => [
          status,
          { description, ...(content === undefined ? {} : { content: contentOf(content) }) },
        ]),
      ),
      default: {
        description: "An error: its cause, the outcome of the request, and what to do next.",
        content: { "application/problem+json": { schema: { $ref: "#/components/schemas/Problem" } } },
      },
    },
  };
}

function contentOf(content: Content): JsonObject {
  return Object.fromEntries(
    Object.entries(content).map(([type, schema]) => {
      if (schema === "bytes") return [type, {}];
      return [type, { schema: schema === "text" ? { type: "string" } : { $ref: `#/components/schemas/${schema}` } }];
    }),
  );
}

function jsonSchemas(): JsonObject {
  const registry = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries(SCHEMAS)) registry.add(schema, { id });
  const { schemas } = z.toJSONSchema(registry, { uri: (id) => `#/components/schemas/${id}` });
  return Object.fromEntries(Object.entries(schemas).map(([id, { $id, $schema, ...schema }]) => [id, schema]));
}
