// Limits the time that TLS takes in each turn of the event loop.
//
// OpenSSL works on each read of a socket before the gate sees any text. A read of 64 KiB can have thousands of key updates, empty
// records, warnings, or records of one byte, and nothing can interrupt it. So the reads themselves take turns:
//
// - Only a few handshakes read in one turn, and only until they have used up the time of a turn. Their addresses take turns.
// - The length of a handshake is limited, because OpenSSL verifies each signature of a client's chain, even if it trusts none.
// - After the handshake, the gate takes the encrypted bytes of each read, and measures how long TLS works on them. It charges that
//   time to the owner of the connection, even if the bytes contain no plain text.
// - That slows down short requests, so a limited number of busy connections read directly. For these, the time between the events
//   of their sockets counts. OpenSSL accepts only a few hundred records without an event, so that number bounds the uncounted work.
// - When an owner has used up its time, all its connections stop reading. They continue in the next turn, except for those at the
//   address that has used up the time: these wait for the owner's other addresses. Within an address, the connections that were
//   served wait for the others.
import type { Socket } from "node:net";
import { performance } from "node:perf_hooks";
import { cpuUsage } from "node:process";
import { clearTimeout, setTimeout } from "node:timers";
import type { TLSSocket } from "node:tls";
import { divertTlsReads, type HandshakeLimits, restartReading, stopReading } from "../socket-input.ts";

/** The time that the owners share in one turn. */
const TURN_MS = 50;
/** The least time that each owner gets in one turn. */
const OWNER_MS = 5;
const HANDSHAKES_PER_TURN = 4;
/** Older handshakes of an address have their own lane, so that a new client does not wait behind thousands of silent ones. */
const NEW_MS = 1000;
/** The time after which silent handshakes give way to others. Without it, an idle process would never sleep. */
const SILENCE_MS = 1;
/** The number of connections that read directly. */
const DIRECT_MAX = 512;
/** The diverted reads after which a connection replaces the oldest one that reads directly. */
const BUSY_READS = 64;
/** The most that a record adds to its text, without optional padding. */
const RECORD_BYTES = 96;
/** A connection counts as served only after more events than this, so that a sign-in in a few messages waits for no whole round. */
const FEW_EVENTS = 16;
/** The key updates that a connection may make at once. */
const KEY_UPDATES_MAX = 16;
/** The time after which a connection may make one more key update. */
const KEY_UPDATE_MS = 1000;

export const HANDSHAKES = "handshakes";

/** Calls `close` if the peer updates its keys far more often than any client does. Call it after the handshake. */
export function limitKeyUpdates(socket: TLSSocket, close: () => void): void {
  let paidUntil = 0;
  // No other event shows a key update. Its argument is a secret.
  socket.on("keylog", () => {
    const now = performance.now();
    paidUntil = Math.max(paidUntil, now) + KEY_UPDATE_MS;
    if (paidUntil - now > KEY_UPDATES_MAX * KEY_UPDATE_MS && !socket.destroyed) close();
  });
}

/** One TLS connection whose reads take turns. */
export interface TlsReader {
  endHandshake(socket: TLSSocket): void;
  /** Call this for each decrypted chunk, with the bytes that the TCP socket has read so far. */
  noteText(textBytes: number, bytesRead: number): void;
  /** Lets the connection read without turns from now on. */
  leave(): void;
}

interface Connection {
  readonly tcp: Socket;
  readonly host: string;
  readonly connectedAt: number;
  /** The lane in which the handshake has last waited. */
  lane: string;
  /** The number of its events while it is in `#served`. */
  events: number;
  divertedReads: number;
  owner(): string;
  divert(isOn: boolean): void;
}

const laneOf = ({ connectedAt, host }: Connection): string =>
  `${performance.now() - connectedAt < NEW_MS ? "new" : "old"} ${host}`;

export class TlsTurns {
  readonly #handshakes = new Set<Connection>();
  readonly #readingHandshakes = new Set<Connection>();
  /** The handshakes that have read in this turn. */
  readonly #servedHandshakes = new Set<Connection>();
  /** The handshakes that do not read, by lane, in the order of their turns. */
  readonly #waitingHandshakes = new Map<string, Set<Connection>>();
  readonly #established = new Set<Connection>();
  /** The established connections whose reads are not diverted, oldest first. */
  readonly #direct = new Set<Connection>();
  /** The established connections that do not read. */
  readonly #stopped = new Set<Connection>();
  /** The connections that have worked in this turn, or since their owner has begun to use up its time, each with that owner. */
  readonly #served = new Map<Connection, string>();
  readonly #usedMs = new Map<string, number>();
  /** The owners that have used up their time in this turn. */
  readonly #exhausted = new Set<string>();
  /** For each owner, the addresses that have used up its time, until a turn in which none does. All strangers are one owner. */
  readonly #servedHosts = new Map<string, Set<string>>();
  /** The established connections by owner. It is made at most once in a turn. */
  #byOwner: Map<string, Connection[]> | undefined;
  #lastEventAt: number | undefined;
  /** The CPU time of the process at the first read of a handshake in this turn. */
  #handshakesStart: NodeJS.CpuUsage | undefined;
  #isEndScheduled = false;
  /** The number of turns that all handshakes together have had since one of them has begun or ended. */
  #turnsWithoutChange = 0;
  #silence: NodeJS.Timeout | undefined;

  /** Adds a connection before its TLS socket is made. `owner` names the connections that share their time after the handshake. */
  add(tcp: Socket, limits: HandshakeLimits, owner: () => string): TlsReader {
    const connection: Connection = {
      tcp,
      host: tcp.remoteAddress ?? "",
      connectedAt: performance.now(),
      lane: "",
      events: 0,
      divertedReads: 0,
      owner,
      divert: divertTlsReads(tcp, limits, {
        onHandshakeRead: () => this.#noteHandshakeRead(connection),
        onRead: (decrypt) => this.#read(connection, decrypt),
      }),
    };
    let bytesBefore = 0;
    const leave = (): void => {
      this.#removeHandshake(connection);
      this.#established.delete(connection);
      this.#direct.delete(connection);
      connection.divert(false);
      if (this.#stopped.delete(connection)) restartReading(tcp);
    };
    tcp.once("close", leave);
    this.#handshakes.add(connection);
    this.#turnsWithoutChange = 0;
    const hasRoom = this.#readingHandshakes.size < HANDSHAKES_PER_TURN && !this.#exhausted.has(HANDSHAKES);
    if (hasRoom && this.#waitingHandshakes.size === 0) this.#readingHandshakes.add(connection);
    else {
      this.#postponeHandshake(connection);
      this.#scheduleEnd();
    }
    return {
      leave,
      endHandshake: (socket) => {
        if (tcp.destroyed) return;
        this.#removeHandshake(connection);
        this.#established.add(connection);
        restartReading(tcp);
        if (this.#isHostServed(connection)) this.#stop(connection);
        // The rest of this read counts for the handshakes, because the next handshake can be followed by the same.
        this.#served.set(connection, HANDSHAKES);
        this.#noteWork(connection);
        // Each hello of a renegotiation is an error. OpenSSL still finishes the read, which can have thousands of them.
        for (const event of ["keylog", "error"]) socket.on(event, () => this.#noteWork(connection));
      },
      noteText: (textBytes, bytesRead) => {
        const otherBytes = bytesRead - bytesBefore - textBytes;
        bytesBefore = bytesRead;
        // A read of a single record is the usual request, and takes no longer than its parser.
        if (otherBytes < 0 || otherBytes > RECORD_BYTES) this.#noteWork(connection);
      },
    };
  }

  noteFailedHandshake(): void {
    this.#charge(HANDSHAKES);
  }

  /** This measures CPU time. Otherwise a busy machine would serve handshakes more slowly than it accepts them. */
  #noteHandshakeRead(connection: Connection): void {
    if (this.#servedHandshakes.size === 0) this.#handshakesStart = cpuUsage();
    this.#servedHandshakes.add(connection);
    this.#scheduleEnd();
    const { system, user } = cpuUsage(this.#handshakesStart);
    if (system + user > 1000 * TURN_MS) this.#exhaust(HANDSHAKES);
  }

  #read(connection: Connection, decrypt: () => void): void {
    this.#lastEventAt = performance.now();
    decrypt();
    this.#noteWork(connection);
    if (++connection.divertedReads % BUSY_READS !== 0 || !this.#established.has(connection)) return;
    this.#direct.add(connection);
    connection.divert(false);
    for (const oldest of this.#direct) {
      if (this.#direct.size <= DIRECT_MAX) break;
      this.#direct.delete(oldest);
      oldest.divert(true);
    }
  }

  #noteWork(connection: Connection): void {
    // A connection that closes during a read keeps its owner for the rest of that read.
    const owner = this.#served.get(connection) ?? connection.owner();
    this.#served.set(connection, owner);
    connection.events++;
    if (!this.#charge(owner)) return;
    // The socket would otherwise go on with up to 31 further reads.
    this.#stop(connection);
    this.#servedHosts.set(owner, (this.#servedHosts.get(owner) ?? new Set()).add(connection.host));
  }

  #isHostServed(connection: Connection): boolean {
    return this.#servedHosts.size > 0 && this.#servedHosts.get(connection.owner())?.has(connection.host) === true;
  }

  /** Counts the time since the last event for an owner, and returns whether the owner has used up its time. */
  #charge(owner: string): boolean {
    const now = performance.now();
    const usedMs = (this.#usedMs.get(owner) ?? 0) + now - (this.#lastEventAt ?? now);
    this.#usedMs.set(owner, usedMs);
    this.#lastEventAt = now;
    this.#scheduleEnd();
    if (usedMs <= (owner === HANDSHAKES ? TURN_MS : Math.max(OWNER_MS, TURN_MS / this.#usedMs.size))) return false;
    this.#exhaust(owner);
    return true;
  }

  #exhaust(owner: string): void {
    if (this.#exhausted.has(owner)) return;
    this.#exhausted.add(owner);
    if (owner === HANDSHAKES) for (const { tcp } of this.#readingHandshakes) stopReading(tcp);
    else for (const connection of this.#connectionsOf(owner)) this.#stop(connection);
  }

  #connectionsOf(owner: string): readonly Connection[] {
    if (this.#byOwner === undefined) {
      this.#byOwner = new Map();
      for (const connection of this.#established) {
        const name = connection.owner();
        const others = this.#byOwner.get(name);
        if (others === undefined) this.#byOwner.set(name, [connection]);
        else others.push(connection);
      }
    }
    return this.#byOwner.get(owner) ?? [];
  }

  #stop(connection: Connection): void {
    if (!this.#established.has(connection)) return;
    this.#stopped.add(connection);
    stopReading(connection.tcp);
  }

  #postponeHandshake(connection: Connection): void {
    const lane = (connection.lane = laneOf(connection));
    this.#waitingHandshakes.set(lane, (this.#waitingHandshakes.get(lane) ?? new Set()).add(connection));
    stopReading(connection.tcp);
  }

  /** Postpones the reading handshakes, except for those that have lost their turn to slow ones. */
  #endTurnOfHandshakes(): void {
    const wasCutShort = this.#exhausted.has(HANDSHAKES);
    if (!wasCutShort && this.#waitingHandshakes.size === 0) return;
    for (const connection of this.#readingHandshakes) {
      if (wasCutShort && !this.#servedHandshakes.has(connection)) restartReading(connection.tcp);
      else if (this.#readingHandshakes.delete(connection)) this.#postponeHandshake(connection);
    }
  }

  #removeHandshake(connection: Connection): void {
    if (!this.#handshakes.delete(connection)) return;
    this.#turnsWithoutChange = 0;
    const waiting = this.#waitingHandshakes.get(connection.lane);
    if (waiting?.delete(connection) === true && waiting.size === 0) this.#waitingHandshakes.delete(connection.lane);
    this.#readingHandshakes.delete(connection);
  }

  readonly #scheduleEnd = (): void => {
    if (this.#isEndScheduled) return;
    this.#isEndScheduled = true;
    // The event loop polls the sockets between two such callbacks. A timer does not guarantee that.
    setImmediate(() => this.#endTurn());
  };

  #endTurn(): void {
    this.#isEndScheduled = false;
    // A client that has just connected does not wait for the other handshakes.
    for (const [connection, owner] of this.#served) {
      if (owner !== HANDSHAKES && (this.#exhausted.has(owner) || this.#isHostServed(connection))) continue;
      this.#served.delete(connection);
      connection.events = 0;
    }
    for (const owner of this.#servedHosts.keys()) if (!this.#exhausted.has(owner)) this.#servedHosts.delete(owner);
    for (const connection of this.#stopped) {
      if (connection.events > FEW_EVENTS || this.#isHostServed(connection)) continue;
      this.#stopped.delete(connection);
      restartReading(connection.tcp);
    }
    this.#endTurnOfHandshakes();
    if (this.#servedHandshakes.size > 0) this.#servedHandshakes.clear();
    if (this.#usedMs.size > 0) this.#usedMs.clear();
    if (this.#exhausted.size > 0) this.#exhausted.clear();
    this.#byOwner = this.#lastEventAt = undefined;
    if (this.#waitingHandshakes.size > 0) this.#rotateHandshakes();
    if (this.#served.size > 0 || this.#servedHosts.size > 0) this.#scheduleEnd();
  }

  #rotateHandshakes(): void {
    // The loop also reaches the lanes that it moves to the end.
    for (const [lane, waiting] of this.#waitingHandshakes) {
      if (this.#readingHandshakes.size === HANDSHAKES_PER_TURN) break;
      for (const connection of waiting) {
        waiting.delete(connection);
        if (laneOf(connection) === lane) {
          this.#readingHandshakes.add(connection);
          restartReading(connection.tcp);
          break;
        }
        this.#postponeHandshake(connection);
      }
      this.#waitingHandshakes.delete(lane);
      if (waiting.size > 0) this.#waitingHandshakes.set(lane, waiting);
    }
    clearTimeout(this.#silence);
    this.#turnsWithoutChange += HANDSHAKES_PER_TURN;
    // In a burst of clients, the process sleeps only after each handshake has had a turn.
    if (this.#turnsWithoutChange < this.#handshakes.size) this.#scheduleEnd();
    else if (this.#waitingHandshakes.size > 0) this.#silence = setTimeout(this.#scheduleEnd, SILENCE_MS);
  }
}
