// One TCP connection behind the gate: its waiting input, its user, and its memory.
//
// Guarantees:
// - The parser gets all bytes in order, and then the end of the input, unless the connection closes first.
// - The parser gets nothing while it has paused the socket, or after the connection has closed, for example after a freeze.
import type { Socket } from "node:net";
import type { Writable } from "node:stream";
import type { TLSSocket } from "node:tls";
import { printAddress } from "../address.ts";
import type { ClientMemory, MemoryUser } from "../client-memory.ts";
import { type InterceptedInput, interceptInput } from "../socket-input.ts";
import { ChunkQueue } from "./chunk-queue.ts";
import { TlsBuffers } from "./tls-buffers.ts";
import { HANDSHAKES, limitKeyUpdates, type TlsReader, type TlsTurns } from "./tls-turns.ts";
import { SLICE_BYTES, SMALL_BYTES, type Turns, type WaitingInput } from "./turns.ts";
import { watchUnsentWrites } from "./unsent-writes.ts";

/** The assumed memory for each byte of input that a parser has got, and that the server has neither answered nor counted. */
const PARSED_BYTES = 32;
/** This fits two hellos with post-quantum keys, and a chain of four certificates with RSA keys of 4,096 bits. */
const HANDSHAKE_LIMITS = { bytesMax: 12 * 1024 };

/**
 * Why the gate closes a connection:
 * - `memory`: the account of all clients is full.
 * - `strangers`: the clients that have not signed in are too many, or exceed their part of the account.
 * - `tls`: the buffers of all TLS connections exceed their limit.
 * - `key-updates`: the client updates its keys of TLS too often.
 * - `heap`: the measured memory of the process is short.
 */
export type OverloadReason = "memory" | "strangers" | "tls" | "key-updates" | "heap";

/** The parts of the gate that the clients of one listener share. */
export interface GateParts {
  readonly turns: Turns;
  readonly tlsTurns: TlsTurns;
  readonly memory: ClientMemory;
  readonly strangersMemory: ClientMemory;
  readonly tlsMemory: ClientMemory;
  /** The clients that must still sign in, oldest first. */
  readonly strangers: Set<GatedClient>;
  needsSignIn(): boolean;
  report(client: GatedClient, reason: OverloadReason, bytes: number): void;
}

export class GatedClient implements MemoryUser, WaitingInput {
  /** The client's IP address. `address` also has the port. */
  readonly host: string;
  readonly address: string;
  /** The user as which the client has last signed in. */
  user: string | undefined;
  /** Called before the gate closes the connection because of an overload. */
  onOverload: (() => void) | undefined;
  /** Called as soon as the client has closed its side. The socket reports that only after all waiting input. */
  onEnd: (() => void) | undefined;
  readonly #parts: GateParts;
  readonly #tcp: Socket;
  readonly #waiting = new ChunkQueue();
  /** The socket that the parser reads. With TLS, it replaces the TCP socket after the handshake. */
  #socket: Socket;
  #input: InterceptedInput | undefined;
  #tls: TlsBuffers | undefined;
  #tlsReader: TlsReader | undefined;
  /** The work that waits for a turn, oldest first. It has one place in its lane, so that the owner's connections take turns. */
  #work: (WaitingInput & { readonly steps: Set<() => void> }) | undefined;
  /** The entry in the strangers' part of the account. Undefined once the client is admitted. */
  #stranger: MemoryUser | undefined = { disconnect: () => this.disconnect("strangers") };
  #signIns = 0;
  #heldBytes = 0;
  /** The memory of the unsent writes, in addition to their bytes. */
  #overheadBytes = 0;
  #reservedBytes = 0;
  /** The bytes that the parser has got since the server last had output. */
  #unansweredBytes = 0;
  /** Returns the number of writes to the socket. `#notedWrites` is its result when the gate has last asked. */
  #writes = (): number => 0;
  #notedWrites = 0;
  #isInLane = false;
  #isEndWaiting = false;
  #readsAhead = false;
  #isReleased = false;

  constructor(tcp: Socket, parts: GateParts) {
    this.#tcp = this.#socket = tcp;
    this.#parts = parts;
    this.host = tcp.remoteAddress ?? "";
    this.address = printAddress({ host: this.host, port: tcp.remotePort ?? 0 });
    if (this.isStranger) parts.strangers.add(this);
    tcp.once("close", () => this.#release());
  }

  get isClosed(): boolean {
    return this.#tcp.destroyed || this.#socket.destroyed;
  }

  /** Whether the client must sign in, and has never done so on this connection. */
  get isStranger(): boolean {
    // A replica that starts does not know yet whether it has users.
    if (this.#stranger !== undefined && !this.#parts.needsSignIn()) this.#leaveStrangers();
    return this.#stranger !== undefined;
  }

  /** The name under which connections share time and memory. */
  get owner(): string {
    // Otherwise each new connection would be the largest stranger.
    if (this.#input === undefined) return HANDSHAKES;
    return this.isStranger ? "strangers" : this.user ? `user ${this.user}` : this.host;
  }

  get hasWaitingInput(): boolean {
    return this.#waiting.bytes > 0;
  }

  /** The memory in the account. Unsent output counts even if the server reports nothing, and no server reports its overhead. */
  get bytes(): number {
    // The gate learns only of the end of counted writes.
    const unsentBytes = this.#overheadBytes > 0 ? this.#socket.writableLength : 0;
    return this.#waiting.bytes + Math.max(this.#heldBytes, unsentBytes) + this.#overheadBytes;
  }

  /** Estimates the memory that a parser keeps outside of the account. The first `freeBytes` of the input do not count. */
  uncountedBytes(freeBytes = 0): number {
    this.#noteAnswers();
    return PARSED_BYTES * Math.max(0, this.#unansweredBytes - this.#heldBytes - freeBytes);
  }

  /** Records that the client has signed in. */
  admit(user: string | undefined): void {
    this.user = user;
    if (this.#stranger === undefined) return;
    this.#leaveStrangers();
    this.#proceed();
  }

  /** Holds back a stranger's input until a check of its credentials ends, so that a large first request does not count against it. */
  signingIn<Result>(check: Promise<Result>): Promise<Result> {
    if (!this.isStranger) return check;
    this.#signIns++;
    return check.finally(() => {
      this.#signIns--;
      this.#proceed();
    });
  }

  /**
   * Whether work may run now, without `nextTurn`. A server asks that where it dispatches a request, because a short request can start
   * long work, and because many requests can continue together. Requests that do so start in their order. `bytes` is the size
   * of a body or a reply that the work will parse or encode.
   */
  hasTime(bytes?: number): boolean {
    return this.#work === undefined && this.#parts.turns.hasTime(!this.isStranger, bytes);
  }

  /**
   * Resolves in a turn of this client's owner, for work that no new input starts. The promises that then run count as time of
   * that turn. It also resolves if the connection has closed.
   */
  nextTurn(): Promise<void> {
    if (this.#work === undefined) {
      this.#work = { steps: new Set(), isDivisible: true, takeTurn: () => this.#resumeWork() };
      this.#queueWork();
    }
    return new Promise((resolve) => this.#work!.steps.add(resolve));
  }

  /** Adds to the memory that the server keeps for this client, or subtracts from it. This may close any client, also this one. */
  hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.#account();
  }

  /** Returns a function that sets the current size of one part of the client's memory, such as the buffers of a request. */
  reservation(): (bytes: number) => void {
    let reserved = 0;
    return (bytes) => {
      const more = bytes - reserved;
      reserved = bytes;
      this.hold(more);
    };
  }

  /**
   * Sets whether the gate keeps reading into the account while the server has paused the socket. Set it while the server waits
   * for the client to read, because a client that writes a whole pipeline first would wait for the server in turn.
   */
  readAhead(isOn: boolean): void {
    if (this.#readsAhead === isOn) return;
    this.#readsAhead = isOn;
    this.#proceed();
  }

  /** Closes the connection because of an overload, and reports that. */
  disconnect(reason: OverloadReason = "memory"): void {
    if (this.#isReleased) return;
    const { isClosed } = this;
    if (!isClosed) this.#parts.report(this, reason, reason === "tls" ? this.#tls!.bytes : this.bytes);
    this.#release();
    if (!isClosed) this.onOverload?.();
    this.#socket.destroy();
  }

  /** Begins to count the memory and the time of TLS. The handshake lasts until `intercept` is called. */
  beginHandshake(): void {
    this.#tls = new TlsBuffers(this, this.#tcp, this.#parts.tlsMemory);
    this.#tlsReader = this.#parts.tlsTurns.add(this.#tcp, HANDSHAKE_LIMITS, () => this.owner);
    this.#tls.beginHandshake();
  }

  /** Puts the gate between this socket and its parser. */
  intercept(socket: Socket): void {
    this.#socket = socket;
    this.#input = interceptInput(socket, {
      receive: (chunk) => this.#receive(chunk),
      onDemand: () => this.#proceed(),
    });
    if (this.#tls !== undefined) {
      this.#tlsReader!.endHandshake(socket as TLSSocket);
      this.#tls.endHandshake(socket as TLSSocket);
      limitKeyUpdates(socket as TLSSocket, () => this.disconnect("key-updates"));
    }
    this.#writes = watchUnsentWrites(socket, this.#addOverhead);
  }

  /** Counts the unsent writes of a stream. A server calls it only for a stream above the socket, such as that of a tunnel. */
  countWrites(stream: Writable): void {
    watchUnsentWrites(stream, this.#addOverhead);
  }

  takeTurn(bytesMax: number): void {
    if (this.#mayParse) this.#parseSlice(bytesMax);
    this.#isInLane = false;
    this.#account();
    this.#proceed();
  }

  readonly #addOverhead = (moreBytes: number): void => {
    this.#overheadBytes += moreBytes;
    this.#account();
  };

  #queueWork(): void {
    // In a lane of input, each small step would wait for a slice of every busy connection of the owner.
    this.#parts.turns.add(this.#work!, `work ${this.owner}`);
  }

  /** Resumes the oldest step. Those of a closed connection only end their requests, whose memory no longer counts. */
  #resumeWork(): void {
    const { steps } = this.#work!;
    for (const resume of steps) {
      steps.delete(resume);
      resume();
      if (!this.isClosed) break;
    }
    if (steps.size > 0) this.#queueWork();
    else this.#work = undefined;
  }

  /** Takes a chunk or the end from the socket, and returns whether the socket may read on. */
  #receive(chunk: Buffer | null): boolean {
    if (this.#tls !== undefined) {
      const length = chunk?.length ?? 0;
      const { bytesRead } = this.#tcp;
      this.#tlsReader!.noteText(length, bytesRead);
      this.#tls.noteInput(length, bytesRead);
    }
    if (this.isClosed) return false;
    if (chunk === null) this.#isEndWaiting = true;
    else this.#waiting.add(chunk, this.#reservedBytes > 0);
    while (this.#mayParse && this.#parts.turns.hasTime(this.#isShort && !this.isStranger)) {
      this.#parseSlice(SLICE_BYTES);
      // The server begins a sign-in only after this call.
      if (this.#stranger !== undefined) break;
    }
    this.#account();
    this.#proceed();
    if (chunk === null) this.onEnd?.();
    return this.#mayRead;
  }

  get #mayParse(): boolean {
    if (!this.hasWaitingInput || this.isClosed || !this.#input!.isWanted()) return false;
    return this.#signIns === 0 || this.#unansweredBytes < SMALL_BYTES || !this.isStranger;
  }

  get #isShort(): boolean {
    return this.#waiting.bytes < SMALL_BYTES;
  }

  get #mayRead(): boolean {
    return this.#waiting.bytes < SLICE_BYTES || (this.#readsAhead && !this.isStranger);
  }

  #parseSlice(bytesMax: number): void {
    const slice = this.#waiting.take(this.isStranger ? SMALL_BYTES : bytesMax);
    this.#noteAnswers();
    this.#unansweredBytes += slice.length;
    this.#input!.deliver(slice);
  }

  /** Continues the input after any change: queues it for a turn, passes its end on, or reads more. */
  #proceed(): void {
    if (this.#input === undefined || this.isClosed) return;
    if (!this.#isInLane && this.#mayParse) {
      this.#isInLane = true;
      this.#parts.turns.add(this, this.#lane);
    }
    if (this.#isEndWaiting && !this.hasWaitingInput) {
      this.#isEndWaiting = false;
      this.#input.deliver(null);
    } else if (this.#mayRead) this.#input.read();
  }

  /** Short requests have their own lanes, so that a sign-in does not wait behind the floods of other strangers. */
  get #lane(): string {
    return `${this.#isShort ? "short" : "long"} ${this.owner}`;
  }

  #noteAnswers(): void {
    const writes = this.#writes();
    if (writes !== this.#notedWrites || this.#socket.writableLength > 0) this.#unansweredBytes = 0;
    this.#notedWrites = writes;
  }

  #account(): void {
    if (this.#isReleased) return;
    const { bytes } = this;
    const { memory, strangersMemory } = this.#parts;
    // A client is not at fault for input that waits for its sign-in. The parser gets less than two slices until then.
    if (this.isStranger)
      strangersMemory.reserve(this.#stranger!, bytes - this.#waiting.bytes + this.uncountedBytes(2 * SMALL_BYTES));
    if (bytes !== this.#reservedBytes && !this.#isReleased) memory.update(this, (this.#reservedBytes = bytes));
  }

  #leaveStrangers(): void {
    const stranger = this.#stranger;
    this.#stranger = undefined;
    this.#parts.strangers.delete(this);
    if (stranger !== undefined) this.#parts.strangersMemory.reserve(stranger, 0);
  }

  #release(): void {
    this.#isReleased = true;
    this.#waiting.clear();
    this.#tls?.release();
    this.#leaveStrangers();
    this.#parts.memory.reserve(this, 0);
  }
}
