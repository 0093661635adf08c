// Keeps clients from taking the memory or the event loop of a replica. The gate lies between the sockets and the parsers of all
// servers, and knows no protocol (docs/decisions/0048).
//
// 1. All clients share one account of memory. When it is full, the user with the most memory loses its largest connection.
// 2. Strangers, which are clients that must still sign in, share a small part of the account.
// 3. Input is parsed in slices, for a limited time in each turn of the event loop. Users take turns. So do the reads of TLS.
// 4. If the measured memory is short, the account shrinks, and includes an estimate of the memory that no server counts. So does
//    the part of the strangers.
import { Server as HttpServer } from "node:http";
import { Server as HttpsServer } from "node:https";
import type { Server, Socket } from "node:net";
import { performance } from "node:perf_hooks";
import { TLSSocket, Server as TlsServer } from "node:tls";
import { getHeapStatistics } from "node:v8";
import { invariant } from "@quorate/core";
import { ClientMemory, HELD_BYTES_MAX, rankByOwner } from "../client-memory.ts";
import type { Instruments } from "../instruments.ts";
import type { Logger } from "../log.ts";
import { readThroughStream, tcpOf } from "../socket-input.ts";
import { GatedClient, type GateParts, type OverloadReason } from "./gated-client.ts";
import { type MeasuredMemory, PROCESS_MEMORY } from "./measured-memory.ts";
import { TlsTurns } from "./tls-turns.ts";
import { Turns } from "./turns.ts";
import { shrinkBufferPool } from "./views.ts";

/** The number of strangers. It is below the default connection limit of each server, so that strangers cannot lock users out. */
const STRANGERS_MAX = 8192;
const STRANGERS_SHARE = 1 / 8;
/** The part of the account that clients keep while the measured memory is short. */
const SHORT_SHARE = 1 / 2;
/** The memory that a stranger is assumed to keep unnoticed while the measured memory is short. It is one read of a socket. */
const STRANGER_BYTES = 64 * 1024;
/** The memory for TLS, as a multiple of the heap limit. A container has about twice the heap. */
const TLS_SHARE = 1 / 2;
const MEASURE_MS = 100;
/** The part of the time that measuring may take, including its garbage collections. */
const MEASURE_SHARE = 1 / 5;
const LOG_MS = 1000;

export interface GateHost {
  readonly access: { readonly anonymous: string | undefined };
  readonly instruments: Pick<Instruments, "counter" | "gauge">;
  readonly logger: Logger;
}

/** The program behind a listener. */
export interface Guarded {
  readonly logger: Logger;
  needsSignIn(): boolean;
  /** Counts a connection that the gate has closed. */
  count(reason: OverloadReason): void;
}

/** The last connection that the gate has closed. */
export interface Overload {
  readonly server: string;
  readonly reason: OverloadReason;
  readonly agoMs: number;
  /** The number of connections that the gate has closed since the start. */
  readonly total: number;
}

const bySocket = new WeakMap<Socket, GatedClient>();

/** Returns the client of a TCP or TLS socket that a server has accepted. */
export function gatedClient(socket: Socket): GatedClient {
  const client = bySocket.get(socket);
  invariant(client !== undefined, "the socket has not passed the gate; start its server with listenForClients");
  return client;
}

export class Gate {
  /** The account. Memory that belongs to one connection is added through its `GatedClient`. */
  readonly memory: ClientMemory = new ClientMemory(HELD_BYTES_MAX);
  /** The buffers of TLS. They are apart from the account, because idle connections keep them, and because they take no heap. */
  readonly tlsMemory: ClientMemory = new ClientMemory(TLS_SHARE * getHeapStatistics().heap_size_limit);
  /** The number of connections that all servers have accepted since the start. */
  acceptedCount = 0;
  readonly #strangersMemory = new ClientMemory(STRANGERS_SHARE * HELD_BYTES_MAX);
  readonly #clients = new Set<GatedClient>();
  readonly #strangers = new Set<GatedClient>();
  readonly #turns = new Turns(() => this.#measure());
  readonly #tlsTurns = new TlsTurns();
  readonly #measured: MeasuredMemory;
  #last: (Omit<Overload, "agoMs"> & { readonly at: number }) | undefined;
  #hasGauge = false;
  #measureAt = 0;
  #logAt = 0;

  constructor(measured: MeasuredMemory = PROCESS_MEMORY) {
    this.#measured = measured;
  }

  get lastOverload(): Overload | undefined {
    return this.#last && { ...this.#last, agoMs: performance.now() - this.#last.at };
  }

  /** Whether the gate remembers no client and counts no memory. That must hold when all connections have closed. */
  get isEmpty(): boolean {
    const accounts = [this.memory, this.tlsMemory, this.#strangersMemory];
    const hasClients = this.#clients.size > 0 || this.#strangers.size > 0;
    return !hasClients && accounts.every(({ bytes, userCount }) => bytes === 0 && userCount === 0);
  }

  /** Sets the size of the account. Call it before the servers start. */
  limitMemory(bytes: number = HELD_BYTES_MAX): void {
    this.memory.bytesMax = bytes;
    this.#strangersMemory.bytesMax = STRANGERS_SHARE * bytes;
  }

  /** Passes all future connections of a replica's listener through the gate. */
  guard(server: Server, name: string, { access, instruments, logger }: GateHost): void {
    const help = "Client connections that the replica closed because of an overload, by reason.";
    const counter = instruments.counter("overload_disconnects_total", help, ["server", "reason"]);
    if (!this.#hasGauge)
      instruments.gauge("client_memory_bytes", "Memory that all servers keep for their clients.", (set) =>
        set(this.memory.bytes),
      );
    this.#hasGauge = true;
    this.guardFor(server, name, {
      logger,
      needsSignIn: () => access.anonymous === undefined,
      count: (reason) => counter.inc({ server: name, reason }),
    });
  }

  /** Like `guard`, for a program with metrics of its own, such as the proxy. */
  guardFor(server: Server, name: string, guarded: Guarded): void {
    shrinkBufferPool();
    const parts = this.#partsFor(name, guarded);
    const ready = server instanceof TlsServer ? "secureConnection" : "connection";
    server.prependListener(ready, (socket: Socket) => {
      const client = gatedClient(tcpOf(socket));
      bySocket.set(socket, client);
      client.intercept(socket);
      // After an error of TLS, Node.js keeps the socket open, and stores all further input. A second handshake would bypass the gate.
      if (socket instanceof TLSSocket) socket.on("error", () => socket.destroy()).disableRenegotiation();
    });
    server.prependListener("connection", (socket: Socket) => {
      const client = new GatedClient(socket, parts);
      bySocket.set(socket, client);
      this.#clients.add(client);
      this.acceptedCount++;
      socket.once("close", () => this.#clients.delete(client));
      if (server instanceof TlsServer) client.beginHandshake();
      for (const oldest of this.#strangers) {
        if (this.#strangers.size <= STRANGERS_MAX) break;
        if (oldest.isStranger) oldest.disconnect("strangers");
      }
    });
    server.on("tlsClientError", (_, socket: Socket) => {
      this.#tlsTurns.noteFailedHandshake();
      // Node.js only reports a handshake that has timed out, and keeps its connection.
      socket.destroy();
    });
    if (server instanceof HttpServer || server instanceof HttpsServer) server.on(ready, readThroughStream);
  }

  #partsFor(server: string, { count, logger, needsSignIn }: Guarded): GateParts {
    return {
      turns: this.#turns,
      tlsTurns: this.#tlsTurns,
      memory: this.memory,
      strangers: this.#strangers,
      strangersMemory: this.#strangersMemory,
      tlsMemory: this.tlsMemory,
      needsSignIn,
      report: ({ address, user }, reason, bytes) => {
        const at = performance.now();
        const total = (this.#last?.total ?? 0) + 1;
        this.#last = { server, reason, at, total };
        count(reason);
        if (at < this.#logAt) return;
        this.#logAt = at + LOG_MS;
        logger.warn({ server, address, user, reason, bytes, total }, "closed a client because of an overload");
      },
    };
  }

  /**
   * Applies rule 4. The memory may belong to a large command or to an embedding program. So the measurement alone closes no
   * client: the clients must also hold much memory, have much unanswered input, or be many strangers.
   */
  #measure(): void {
    const start = performance.now();
    if (start < this.#measureAt) return;
    const largest = this.#measured.isShort() ? this.#beyondShortShares() : [];
    if (largest.length > 0) {
      this.#measured.collectGarbage();
      if (this.#measured.isShort()) for (const client of largest) client.disconnect("heap");
    }
    this.#measureAt = start + Math.max(MEASURE_MS, (performance.now() - start) / MEASURE_SHARE);
  }

  #beyondShortShares(): readonly GatedClient[] {
    const open = [...this.#clients].filter(({ isClosed }) => !isClosed);
    const strangers = open.filter(({ isStranger }) => isStranger);
    return [
      ...beyond(SHORT_SHARE * this.#strangersMemory.bytesMax, strangers, STRANGER_BYTES),
      ...beyond(SHORT_SHARE * this.memory.bytesMax, open, 0),
    ];
  }
}

/** Returns the clients of the largest owners, without which the estimated memory of the others is at most `bytesMax`. */
function beyond(bytesMax: number, clients: readonly GatedClient[], bytesEach: number): readonly GatedClient[] {
  let sum = 0;
  return rankByOwner(clients.map((client) => [client, bytesEach + client.bytes + client.uncountedBytes()]))
    .filter(({ bytes }) => (sum += bytes) > bytesMax)
    .map(({ user }) => user);
}
