// Limits of the HTTP server, and the classes that enforce those for requests and buffers.
//
// The limits for single clients multiply to more memory than a replica has. Only the limits for all clients together
// (`…TotalMax`, `heldBytesMax`) bound it.
import type { Socket } from "node:net";
import { HELD_BYTES_MAX, OPENING_MS } from "@quorate/server";
import { type HttpProblem, problem } from "./problem.ts";

export interface HttpLimits {
  /**
   * Open connections, including WebSockets and watches. Beyond it, a new connection replaces the one that has waited longest
   * for a request. If all have requests, only probes and metrics are answered.
   */
  readonly connectionsMax: number;
  /** Request line and headers. Beyond it: 431. */
  readonly headBytesMax: number;
  /** Time to receive the request line and headers. Beyond it: 408, and the connection is closed. */
  readonly headTimeoutMs: number;
  /** Time to receive the whole request. Beyond it: 408, and the connection is closed. */
  readonly requestTimeoutMs: number;
  /** A connection without traffic for so long is closed. */
  readonly idleTimeoutMs: number;
  /** One body. Beyond it: 413. */
  readonly bodyBytesMax: number;
  /** All bodies in memory. Beyond it: 503. */
  readonly bodyBytesTotalMax: number;
  /** Unread answers to one request or on one WebSocket. Beyond it: 413, or the WebSocket is closed. */
  readonly responseBytesMax: number;
  /** Unread answers of all clients. Beyond it, new requests get 503. */
  readonly responseBytesTotalMax: number;
  /** All unread answers and queued commands. Beyond it, the client with the largest buffers is disconnected. */
  readonly heldBytesMax: number;
  /** Unanswered requests of one connection. Beyond it: 429, and the connection is closed. */
  readonly pipelinedMax: number;
  /** Unanswered requests of all connections. The first request of each connection is accepted even beyond it. */
  readonly requestsMax: number;
  /** Commands in one request. */
  readonly commandsMax: number;
  /** A write without an outcome after this time is answered as indeterminate. */
  readonly deadlineMs: number;
  /** WebSockets. Beyond it: 503. */
  readonly socketsMax: number;
  readonly socketMessageBytesMax: number;
  /** Interval of pings. A WebSocket that has not answered the last one is closed. */
  readonly socketPingMs: number;
  /** Watches of all clients. */
  readonly watchesMax: number;
  readonly socketWatchesMax: number;
  /** Unsent bytes of one client. Beyond it, the server prepares nothing more for the client until it reads. */
  readonly sendBufferBytesMax: number;
  /** A watch whose client reads nothing for so long ends as `slow`. */
  readonly slowMs: number;
  /** Longest time without an event or a comment on a watch. */
  readonly heartbeatMs: number;
  /** For so long after its start, the server lets commands wait for a quorum instead of refusing them. */
  readonly openingMs: number;
  /** When the server closes, running requests have this long to finish. */
  readonly closeGraceMs: number;
}

export const DEFAULT_HTTP_LIMITS: HttpLimits = {
  connectionsMax: 1024,
  headBytesMax: 16 * 1024,
  headTimeoutMs: 10_000,
  requestTimeoutMs: 30_000,
  idleTimeoutMs: 60_000,
  bodyBytesMax: 2 * 1024 * 1024,
  bodyBytesTotalMax: 64 * 1024 * 1024,
  responseBytesMax: 128 * 1024 * 1024,
  responseBytesTotalMax: 256 * 1024 * 1024,
  heldBytesMax: HELD_BYTES_MAX,
  pipelinedMax: 32,
  requestsMax: 2048,
  commandsMax: 1000,
  deadlineMs: 10_000,
  socketsMax: 512,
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

/** Connections beyond `connectionsMax`, for probes and metrics. */
const RESERVED_CONNECTIONS = 32;

/** Open connections. At the limit, the one that has waited longest for a request is closed. */
export class Connections {
  readonly #max: number;
  /** By the address of the client, because a request over TLS has another socket object than its connection. */
  readonly #open = new Map<string, { readonly socket: Socket; requests: number }>();
  /** Clients without a request, in the order in which they became idle. */
  readonly #idle = new Set<string>();

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Whether connections of the reserve are in use. */
  get isFull(): boolean {
    return this.#open.size > this.#max;
  }

  get sockets(): readonly Socket[] {
    return [...this.#open.values()].map(({ socket }) => socket);
  }

  /** Returns false if the server must close the connection. */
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

  /** A request began. Returns a function that ends it. */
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
  readonly #limits: Pick<HttpLimits, "pipelinedMax" | "requestsMax" | "responseBytesTotalMax">;
  readonly #connections = new WeakMap<Socket, ConnectionRequests>();
  readonly #memory: { readonly bytes: number };
  #openTotal = 0;

  constructor(
    limits: Pick<HttpLimits, "pipelinedMax" | "requestsMax" | "responseBytesTotalMax">,
    memory: { readonly bytes: number },
  ) {
    this.#limits = limits;
    this.#memory = memory;
  }

  admit(socket: Socket): AdmittedRequest | HttpProblem {
    const requests = this.#connections.get(socket) ?? { open: 0, last: Promise.resolve() };
    const { pipelinedMax, requestsMax, responseBytesTotalMax } = this.#limits;
    if (requests.open >= pipelinedMax)
      return problem(
        "TOOMANYREQUESTS",
        `this connection has ${pipelinedMax} unanswered requests; wait for answers before you send more`,
        { headers: { Connection: "close" } },
      );
    // One client's flood must not block others: a connection without open requests is always served.
    if (this.#openTotal >= requestsMax && requests.open > 0)
      return problem("OVERLOADED", `this replica has ${requestsMax} unanswered requests; try again in a moment`);
    if (this.#memory.bytes > responseBytesTotalMax)
      return problem("OVERLOADED", "clients have too many unread answers; try again in a moment");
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
