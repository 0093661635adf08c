// The interface of commands that the server answers itself, without the machine: about the connection, the server and the
// protocol. router.ts lists them.

import { type ByteString, copyOf, type KeySpec, type Reply } from "@quorate/machine";
import type { Access, Connection, LocalOptions, Need, RunningReplica } from "@quorate/server";
import type { BlockingCommands } from "../connection/blocking.ts";
import type { Transaction } from "../connection/transaction.ts";
import type { ClientPause } from "./client-pause.ts";
import type { ClusterClients } from "./cluster-clients.ts";
import type { Denials, Refused } from "./denials.ts";
import type { LatencyHistogram, LatencySpikes } from "./latency.ts";
import type { RedisLimits } from "./limits.ts";
import type { Monitors } from "./monitors.ts";
import type { Parameters } from "./parameters.ts";
import type { Protocol } from "./resp-writer.ts";
import type { Route } from "./router.ts";
import type { SentinelEvents } from "./sentinel-events.ts";
import type { Sentinels } from "./sentinels.ts";
import type { SlowLog } from "./slow-log.ts";
import type { Subscriptions } from "./subscriptions.ts";
import type { Tracking } from "./tracking.ts";

export interface ServerCommand extends LocalOptions {
  /** In upper case. */
  readonly name: string;
  /** Number of words including the name; negative: at least that many. */
  readonly arity: number;
  readonly group: "connection" | "server" | "generic" | "cluster" | "pubsub";
  readonly summary: string;
  readonly syntax: string;
  /** In lower case. */
  readonly subcommands?: readonly string[];
  readonly keys?: KeySpec;
  readonly need: Need | ((args: readonly ByteString[]) => Need);
  /** Whether the users of a tenant may run it, although it needs an administrator. It then concerns only their tenant. */
  isForTenants?(args: readonly ByteString[]): boolean;
  /** Its arguments are channels, or patterns of channels, for which the user needs a permission. */
  readonly channels?: "all" | "patterns";
  /** In RESP2, a client with subscriptions may run only these. */
  readonly worksWhileSubscribed?: boolean;
  /** Requests behind it are not parsed before it is answered. */
  readonly blocksReading?: boolean;
  /** The words of a machine command that runs instead, with its permissions and its reply. Throws a `CommandError`. */
  translate?(args: readonly ByteString[], server: ServerView): readonly ByteString[] | undefined;
  run(call: CommandCall): Reply | Promise<Reply>;
}

export const needOf = ({ need }: ServerCommand, args: readonly ByteString[]): Need =>
  typeof need === "function" ? need(args) : need;

export const isAdministration = (need: Need): boolean => need === "replica-admin" || need === "cluster-admin";

export interface CommandCall {
  readonly client: ClientView;
  readonly server: ServerView;
  /** Without the name. */
  readonly args: readonly ByteString[];
  /** Whether the client's user may run this command of the machine. The command must not run other commands. */
  mayRun(name: string): boolean;
  /** Runs the action just before the reply is written. */
  onAnswered(action: () => void): void;
}

/** A connected client, as commands see it. */
export interface ClientView {
  readonly id: number;
  readonly connection: Connection;
  readonly transaction: Pick<Transaction, "isOpen" | "queuedCount" | "bytes">;
  readonly blocking: BlockingCommands;
  readonly address: string;
  readonly localAddress: string;
  protocol: Protocol;
  name: ByteString;
  libraryName: ByteString;
  libraryVersion: ByteString;
  /** Monotonic time. */
  readonly connectedAt: number;
  readonly activeAt: number;
  /** `get`, `client|list` */
  readonly lastCommand: string;
  readonly heldBytes: number;
  readonly unsentBytes: number;
  /** Gets no more messages. */
  readonly isEnding: boolean;
  /** Whether the client may learn of a change of this key. */
  maySee(key: ByteString): boolean;
  /** Sends a complete message that answers no command. */
  push(text: ByteString): void;
  /** Closes the connection when the replies so far are written. */
  end(): void;
  /** Closes the connection at once. */
  kill(): void;
}

/** The result of a command that has answered by push messages. */
export const PUSHED: Reply = { kind: "null" };

/** The server, as commands see it. */
export interface ServerView {
  readonly replica: RunningReplica;
  readonly port: number;
  readonly limits: RedisLimits;
  readonly parameters: Parameters;
  readonly statistics: ServerStatistics;
  readonly subscriptions: Subscriptions;
  readonly tracking: Tracking;
  readonly clients: ReadonlyMap<number, ClientView>;
  readonly cluster: ClusterClients;
  readonly sentinels: Sentinels;
  readonly sentinelEvents: SentinelEvents;
  readonly monitors: Monitors;
  readonly slowLog: SlowLog;
  readonly latencySpikes: LatencySpikes;
  readonly pause: ClientPause;
  readonly routes: readonly Route[];
  /** By name in upper case. */
  readonly serverCommands: ReadonlyMap<string, ServerCommand>;
  readonly access: Access;
  readonly denials: Denials;
  /** The parameters that the clients of a tenant see and set. They have no effect. */
  parametersOf(tenant: number): Parameters;
  /** Adds an entry to ACL LOG. */
  recordDenial(client: ClientView, refused: Pick<Refused, "reason" | "object" | "user">): void;
}

/** For INFO. */
export interface CallStatistics {
  /** Calls that ran. */
  calls: number;
  /** Calls that were refused before they ran. */
  rejected: number;
  /** Calls that ran and returned an error. */
  failed: number;
  /** From the arrival of the commands to their replies. */
  microseconds: number;
  /** Undefined if no call has ended. Commands that wait for a key are not in it. */
  histogram: LatencyHistogram | undefined;
}

export const newCallStatistics = (): CallStatistics => ({
  calls: 0,
  rejected: 0,
  failed: 0,
  microseconds: 0,
  histogram: undefined,
});

/** Counters for INFO. */
export interface ServerStatistics {
  connectionsReceived: number;
  connectionsRejected: number;
  commandsProcessed: number;
  /** The rate in about the last second, and `commandsProcessed` at its end. */
  commandsPerSecond: number;
  commandsBefore: number;
  errorReplies: number;
  /** By code, such as `WRONGTYPE`. */
  errors: Map<string, number>;
  inputBytes: number;
  outputBytes: number;
  /** Memory for the requests and replies of all clients now. */
  heldBytes: number;
}

export function newStatistics(): ServerStatistics {
  return {
    connectionsReceived: 0,
    connectionsRejected: 0,
    commandsProcessed: 0,
    commandsPerSecond: 0,
    commandsBefore: 0,
    errorReplies: 0,
    errors: new Map(),
    inputBytes: 0,
    outputBytes: 0,
    heldBytes: 0,
  };
}

/** Resets the counters, but not the memory in use. */
export function resetStatistics({ routes, statistics }: Pick<ServerView, "routes" | "statistics">): void {
  Object.assign(statistics, { ...newStatistics(), heldBytes: statistics.heldBytes });
  for (const route of routes) Object.assign(route.statistics, newCallStatistics());
}

/** Scripts can return any code. */
const ERROR_CODES_MAX = 128;
const ERROR_CODE_BYTES_MAX = 64;

export function countError(statistics: ServerStatistics, text: ByteString): void {
  statistics.errorReplies++;
  const code = copyOf(text.slice(0, ERROR_CODE_BYTES_MAX).split(" ", 1)[0]!);
  const count = statistics.errors.get(code) ?? 0;
  if (count > 0 || statistics.errors.size < ERROR_CODES_MAX) statistics.errors.set(code, count + 1);
}
