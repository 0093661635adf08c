// Limits of the HTTP server, and the classes that enforce those for connections and requests.
//
// The limits for single clients multiply to more memory than a replica has. The gate bounds the memory of all clients together.
import type { Socket } from "node:net";
import { OPENING_MS } from "@quorate/server";
import { type HttpProblem, problem } from "./problem.ts";

export interface HttpLimits {
  /**
   * The maximum number of open connections, including WebSockets and watches. Beyond it, a new connection replaces the one that
   * has been idle longest. If no connection is idle, only health checks and requests for metrics are answered.
   */
  readonly connectionsMax: number;
  /** The maximum size of the request line and headers. A larger request gets status 431. */
  readonly headBytesMax: number;
  /** The timeout for receiving the request line and headers. After it, the client gets status 408, and the connection is closed. */
  readonly headTimeoutMs: number;
  /** The timeout for receiving the whole request. After it, the client gets status 408, and the connection is closed. */
  readonly requestTimeoutMs: number;
  /** The idle timeout: a connection without traffic for this long is closed. */
  readonly idleTimeoutMs: number;
  /** The maximum size of one request body. A larger request gets status 413. */
  readonly bodyBytesMax: number;
  /**
   * The maximum size of the unread answers to one request or on one WebSocket. Beyond it, the request gets status 413, or the
   * WebSocket is closed.
   */
  readonly responseBytesMax: number;
  /**
   * The maximum number of unanswered requests on one connection. Beyond it, the client gets status 429, and the connection is
   * closed.
   */
  readonly pipelinedMax: number;
  /**
   * The maximum number of unanswered requests on all connections. The first request of each connection is accepted even beyond
   * it.
   */
  readonly requestsMax: number;
  /** The maximum number of commands in one request. */
  readonly commandsMax: number;
  /** The timeout for a write. If its outcome is still unknown after this time, the client gets the answer `indeterminate`. */
  readonly deadlineMs: number;
  readonly socketMessageBytesMax: number;
  /** The interval between WebSocket pings. A WebSocket that has not answered the last ping is closed. */
  readonly socketPingMs: number;
  /** The maximum number of watches of all clients together. */
  readonly watchesMax: number;
  readonly socketWatchesMax: number;
  /**
   * The limit on the unsent bytes of one client. Beyond it, the server prepares nothing more for the client until the client
   * reads.
   */
  readonly sendBufferBytesMax: number;
  /** The timeout for slow watchers: a watch whose client reads nothing for this long ends as `slow`. */
  readonly slowMs: number;
  /**
   * The heartbeat interval of a watch. If there is no event for this long, the server sends a comment line to keep the stream
   * alive.
   */
  readonly heartbeatMs: number;
  /** The time after the server's start during which commands wait for a quorum instead of being refused. */
  readonly openingMs: number;
  /** The time that running requests have to finish when the server closes. */
  readonly closeGraceMs: number;
}

export const DEFAULT_HTTP_LIMITS: HttpLimits = {
  connectionsMax: 10_000,
  headBytesMax: 16 * 1024,
  headTimeoutMs: 10_000,
  requestTimeoutMs: 30_000,
  idleTimeoutMs: 60_000,
  bodyBytesMax: 2 * 1024 * 1024,
  responseBytesMax: 128 * 1024 * 1024,
  pipelinedMax: 32,
  requestsMax: 2048,
  commandsMax: 1000,
  deadlineMs: 10_000,
  socketMessageBytesMax: 1024 * 1024,
  socketPingMs: 30_000,
  watchesMax: 2048,
  socketWatchesMax: 64,
  sendBufferBytesMax: 1024 * 1024,
  slowMs: 30_000,
  heartbeatMs: 10_000,
  openingMs: OPENING_MS,
  closeGraceMs: 5000,
};

/** The heap memory of a WebSocket message that waits to be processed. One slice of input can contain thousands of messages. */
const MESSAGE_BYTES = 128;

/** Estimates the memory of the messages that wait on a paused WebSocket. Only the first one can be longer than a slice. */
export const memoryOfMessages = (messages: readonly Buffer[]): number =>
  MESSAGE_BYTES * messages.length + (messages[0]?.length ?? 0);

/** The number of connections that are accepted beyond `connectionsMax`. They serve only health checks and requests for metrics. */
const RESERVED_CONNECTIONS = 32;

/** The set of open connections. At the connection limit, it closes the connection that has waited longest for a request. */
export class Connections {
  readonly #max: number;
  /**
   * The open connections, keyed by the client's address. The socket cannot be the key, because a request over TLS has a different
   * socket object than its connection.
   */
  readonly #open = new Map<string, { readonly socket: Socket; requests: number }>();
  /** The addresses of the clients whose connection has no request in progress, in the order in which they became idle. */
  readonly #idle = new Set<string>();

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#open.size;
  }

  /**
   * Whether more connections are open than the limit allows. The extra connections come from a reserve for health checks and
   * metrics.
   */
  get isFull(): boolean {
    return this.#open.size > this.#max;
  }

  get sockets(): readonly Socket[] {
    return [...this.#open.values()].map(({ socket }) => socket);
  }

  /** Registers a new connection. Returns false if there is no room, so that the server must close the connection. */
  add(socket: Socket): boolean {
    if (this.#open.size >= this.#max) {
      const [idle] = this.#idle;
      if (idle !== undefined) {
        const longest = this.#open.get(idle)!.socket;
        this.#remove(idle);
        longest.destroy();
      } else if (this.#open.size >= this.#max + RESERVED_CONNECTIONS) return false;
    }
    const client = clientOf(socket);
    const connection = { socket, requests: 0 };
    this.#open.set(client, connection);
    this.#idle.add(client);
    socket.once("close", () => {
      if (this.#open.get(client) === connection) this.#remove(client);
    });
    return true;
  }

  /** Records that a request has begun on a connection. Returns the function to call when the request ends. */
  begin(socket: Socket): () => void {
    const client = clientOf(socket);
    const connection = this.#open.get(client);
    if (connection === undefined) return () => {};
    connection.requests += 1;
    this.#idle.delete(client);
    return () => {
      connection.requests -= 1;
      if (connection.requests === 0 && this.#open.get(client) === connection) this.#idle.add(client);
    };
  }

  #remove(client: string): void {
    this.#open.delete(client);
    this.#idle.delete(client);
  }
}

function clientOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}

/** A request that was accepted. */
export interface AdmittedRequest {
  /** Resolves when all earlier requests of the connection have finished. */
  readonly turn: Promise<void>;
  finish(): void;
}

interface ConnectionRequests {
  open: number;
  last: Promise<void>;
}

/** Accepts or refuses requests, and runs those of one connection one after the other. */
export class Admission {
  readonly #limits: Pick<HttpLimits, "pipelinedMax" | "requestsMax">;
  readonly #connections = new WeakMap<Socket, ConnectionRequests>();
  #openTotal = 0;

  constructor(limits: Pick<HttpLimits, "pipelinedMax" | "requestsMax">) {
    this.#limits = limits;
  }

  admit(socket: Socket): AdmittedRequest | HttpProblem {
    const requests = this.#connections.get(socket) ?? { open: 0, last: Promise.resolve() };
    const { pipelinedMax, requestsMax } = this.#limits;
    if (requests.open >= pipelinedMax)
      return problem(
        "TOOMANYREQUESTS",
        `this connection has ${pipelinedMax} unanswered requests; wait for answers before you send more`,
        { headers: { Connection: "close" } },
      );
    // One client's flood must not block others: a connection without open requests is always served.
    if (this.#openTotal >= requestsMax && requests.open > 0)
      return problem("OVERLOADED", `this replica has ${requestsMax} unanswered requests; try again in a moment`);
    this.#connections.set(socket, requests);
    requests.open++;
    this.#openTotal++;
    const turn = requests.last;
    let finish = (): void => {};
    requests.last = new Promise((resolve) => {
      finish = () => {
        requests.open--;
        this.#openTotal--;
        resolve();
      };
    });
    return { turn, finish };
  }
}
