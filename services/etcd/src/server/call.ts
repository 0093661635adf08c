// One call of a method, over gRPC or the gateway. It gives the handler the requests one by one, and counts its memory for its client.
import type { IncomingHttpHeaders } from "node:http";
import type { StreamListener } from "../http2/stream.ts";
import type { RequestLimits } from "../wire/decode.ts";
import type { Splitter } from "../wire/frames.ts";
import type { Method } from "../wire/schema.ts";
import { etcdError, Status } from "../wire/status.ts";
import type { Client } from "./clients.ts";
import type { BodyStream } from "./exchange.ts";

/**
 * A long list in the response to an etcd call, whose items are already encoded for sending. `field` names the list's field in the
 * response, and `parts` are the encoded bytes, in buffers outside of the JavaScript heap.
 */
export interface EncodedList {
  readonly field: string;
  readonly parts: readonly Uint8Array[];
}

export interface ListSize {
  readonly field: string;
  readonly bytes: number;
}

/**
 * The bytes that surround the list of a large response, such as its keys, when that list is sent in several parts. `start` comes
 * before the first part, `between` between two parts, and `end` after the last part.
 */
export type ListFrame = readonly [start: Uint8Array, between?: Uint8Array, end?: Uint8Array];

/** The transport of one call, with everything that differs between gRPC and the JSON gateway. */
export interface Protocol {
  readonly format: "grpc" | "json";
  readonly stream: BodyStream;
  readonly splitter: Splitter;
  readonly limits: RequestLimits;
  /** Decodes a request. Returns the request, and its size in the encoding of gRPC. Throws if the bytes are invalid. */
  decode(bytes: Buffer): readonly [request: unknown, bytes: number];
  encodeList(field: string, items: readonly object[]): Uint8Array;
  /**
   * Encodes a response, and returns the bytes to write. Before the first response, it writes the headers. If `list` is given, the
   * caller writes the items of that list field itself, and the result has the bytes that surround them.
   */
  encode(message: object, list?: ListSize): ListFrame;
  /** Ends the response to the call. `error` is the gRPC status to report, or undefined if the call has succeeded. */
  finish(error: Status | undefined): void;
}

/** The bytes that each open call counts against the memory limit for clients, in addition to its stream and its messages. */
export const CALL_BYTES: number = 4 * 1024;
const MESSAGE_BYTES = 128;
/** The number of requests that may wait for the handler before the input is paused. */
const WAITING_MAX = 16;
/** A waiting request above this size pauses the input too. Otherwise one step could split `WAITING_MAX` of them off a backlog. */
const WAITING_REQUEST_BYTES_MAX = 64 * 1024;
const SHORT_REQUEST_BYTES = 1024;
/**
 * The number of unsent response bytes above which a streaming call waits for the client to read, before it produces another
 * response.
 */
const CONGESTED_BYTES = 64 * 1024;

/**
 * The maximum size of the list in one response, such as the keys of a range. It is etcd's size limit for a response, less some
 * room for the header.
 */
const RESPONSE_BYTES_MAX = 2 ** 31 - 1024;
const NO_LIST: EncodedList = { field: "", parts: [] };

const MS_BY_UNIT: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };

function timeoutOf({ "grpc-timeout": text }: IncomingHttpHeaders): number {
  const [, count, unit] = /^(\d{1,8})([HMSmun])$/.exec(String(text)) ?? [];
  return unit === undefined ? Infinity : Number(count) * MS_BY_UNIT[unit]!;
}

export class Call implements StreamListener {
  readonly method: Method;
  readonly client: Client;
  /**
   * Whether the client has set etcd's `hasleader` metadata. If so, it wants an error instead of a delay when there is no quorum.
   */
  readonly needsLeader: boolean;
  /** The monotonic time at which the client stops waiting. */
  readonly dueAt: number;
  readonly #protocol: Protocol;
  #waiting: Buffer[] = [];
  #listeners: (() => void)[] = [];
  #isStopped = false;
  #hasAllInput = false;
  #isPaused = false;
  /** Wakes the method's handler while it waits for something to happen in this call, such as a new request or a drained output. */
  #wake: (() => void) | undefined;
  #onDrained: (() => void) | undefined;
  #heldBytes = 0;
  /** Whether the call has been congested since it last reported that it is drained. */
  #wasCongested = false;
  /** The bytes that the request that the handler received last counts against the memory limit for clients. */
  #requestBytes = 0;
  /**
   * How many of two things are still active in this call: the handler of the gRPC method, and the response stream. The call's
   * memory counts against the limit for clients until both have ended.
   */
  #holders = 2;

  constructor(method: Method, client: Client, protocol: Protocol, headers: IncomingHttpHeaders) {
    this.method = method;
    this.client = client;
    this.needsLeader = (headers["hasleader"] ?? headers["grpc-metadata-hasleader"]) === "true";
    this.dueAt = performance.now() + timeoutOf(headers);
    this.#protocol = protocol;
    client.begin(method.name);
    this.hold(CALL_BYTES);
    protocol.stream.listen(this);
  }

  /**
   * Whether the call has ended, because the server has finished it with a gRPC status, or because the client has disconnected.
   * A closed socket ends the call before its stream closes, because the client's memory no longer counts.
   */
  get isOver(): boolean {
    return this.#isStopped || this.client.socket.destroyed;
  }

  get format(): string {
    return this.#protocol.format;
  }

  get limits(): RequestLimits {
    return this.#protocol.limits;
  }

  get isCongested(): boolean {
    return this.#protocol.stream.unsentBytes > CONGESTED_BYTES;
  }

  /** Whether a received request waits to be taken by `next`. */
  get hasRequest(): boolean {
    return this.#waiting.length > 0;
  }

  /** Whether the next request has arrived, and is so short that a handler may `take` it without a turn of its own. */
  get hasShortRequest(): boolean {
    return this.hasRequest && this.#waiting[0]!.length <= SHORT_REQUEST_BYTES;
  }

  get #hasNext(): boolean {
    return !this.isCongested && (this.hasRequest || this.#hasAllInput) && !this.isOver;
  }

  get #isFull(): boolean {
    return this.#waiting.length > WAITING_MAX || this.#waiting.some(({ length }) => length > WAITING_REQUEST_BYTES_MAX);
  }

  /** Lets further requests wait in the account instead of in the client. A handler of many requests calls it before it responds. */
  readAhead(): void {
    this.#protocol.stream.readAhead();
  }

  /** Resolves when `take` may be called. */
  async arrived(): Promise<void> {
    while (!this.#hasNext) await this.#changed();
  }

  /**
   * Returns the next request in a turn of the client, or undefined after the last one. It waits while the client does not read its
   * responses, which applies backpressure.
   */
  async next<Request>(): Promise<Request | undefined> {
    while (!this.#hasNext) await this.#changed();
    // One frame can release the backlogs of all calls of a connection.
    if (this.#isPaused || !this.client.gated.hasTime()) await this.client.gated.nextTurn();
    return this.take();
  }

  /** Like `next`, for a request that has already arrived. */
  take<Request>(): Request | undefined {
    if (this.isOver) throw etcdError("canceled");
    const bytes = this.#waiting.shift();
    this.hold(-this.#requestBytes);
    this.#requestBytes = bytes === undefined ? 0 : bytes.length + MESSAGE_BYTES;
    if (this.#isPaused && !this.hasRequest) this.#pause(false);
    if (bytes === undefined) return undefined;
    const [request, size] = this.#decode(bytes);
    if (size > this.limits.bytesMax) throw new Status("INVALID", "etcdserver: request is too large");
    return request as Request;
  }

  /** Like `take`, but discards all later input. An error about that input would tell the client that its write was not applied. */
  takeLast<Request>(): Request | undefined {
    this.#hasAllInput = true;
    return this.take();
  }

  /**
   * Resolves when the call's unsent responses are small enough that the handler may produce another one. Rejects if the call ends
   * first.
   */
  async drained(): Promise<void> {
    while (this.isCongested || this.isOver) await this.#changed();
  }

  /** Settles as the promise does, or rejects as soon as the call is over. */
  async unlessOver<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const wake = (): void => {
      isSettled = true;
      this.#wake?.();
    };
    promise.then(wake, wake);
    while (!isSettled) await this.#changed();
    return await promise;
  }

  onOver(listener: () => void): void {
    if (this.isOver) listener();
    else this.#listeners.push(listener);
  }

  onDrained(listener: () => void): void {
    this.#onDrained = listener;
  }

  encodeList(field: string, items: readonly object[]): Uint8Array {
    return this.#protocol.encodeList(field, items);
  }

  /**
   * Adds `bytes` to the memory that this call counts against the limit for clients, or subtracts them if `bytes` is negative. If
   * the limit is exceeded, the server may disconnect the call's client.
   */
  hold(bytes: number): void {
    if (this.#holders === 0) return;
    this.#heldBytes += bytes;
    this.client.gated.hold(bytes);
  }

  send(message: object, { field, parts }: EncodedList = NO_LIST): void {
    if (this.isOver) return;
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    const [start, between, end] = this.#protocol.encode(message, bytes === 0 ? undefined : { field, bytes });
    const all = [start, ...parts.flatMap((part) => [between, part]).slice(1), end].filter((each) => each !== undefined);
    // Clients of the gateway expect each object of a stream in one chunk.
    for (const each of this.format === "json" ? [Buffer.concat(all)] : all) this.#write(each);
  }

  /**
   * Sends one large response, no faster than the client reads it. `message` is the response without its long list field, which
   * `list.field` names. `produce` must pass the encoded items of that list to `write`, in parts whose total size is `list.bytes`.
   */
  async sendLong(
    message: object,
    list: ListSize,
    produce: (write: (part: Uint8Array) => Promise<void>) => Promise<void>,
  ): Promise<void> {
    if (list.bytes > RESPONSE_BYTES_MAX)
      throw new Status(
        "EXHAUSTED",
        `grpc: trying to send message larger than max (${list.bytes} vs. ${RESPONSE_BYTES_MAX})`,
      );
    if (this.isOver) throw etcdError("canceled");
    let [before, between, end]: readonly (Uint8Array | undefined)[] = this.#protocol.encode(message, list);
    await produce(async (part) => {
      for (const each of [before, part]) this.#write(each);
      before = between;
      await this.drained();
    });
    this.#write(end);
  }

  /**
   * Ends the call with the status `error`, or with success if there is none. If `message` is given, it is sent first as the last
   * response. Does nothing if the call has already ended.
   */
  finish(error?: Status, message?: object): void {
    if (this.isOver) return;
    if (message !== undefined) this.#write(this.#protocol.encode(message)[0]);
    this.#stop();
    this.#protocol.finish(error);
  }

  /**
   * Notes that either the method's handler has ended or the response stream has closed. When both have happened, it releases the
   * call's memory. The server calls it when the handler has ended.
   */
  release(): void {
    if (--this.#holders > 0) return;
    this.client.gated.hold(-this.#heldBytes);
    this.client.end();
  }

  onData(bytes: Buffer): void {
    this.#receive(bytes.length, () => this.#protocol.splitter.push(bytes));
  }

  onEnd(): void {
    this.#receive(0, () => this.#protocol.splitter.end());
    this.#hasAllInput = true;
  }

  onSent(): void {
    if (!this.#wasCongested || this.isCongested) return;
    this.#wasCongested = false;
    this.#wake?.();
    this.#onDrained?.();
  }

  onClose(): void {
    // The stream no longer counts the headers, but a running handler still keeps them.
    this.hold(this.#protocol.stream.headersBytes);
    this.#stop();
    this.release();
  }

  #write(bytes: Uint8Array | undefined): void {
    if (bytes === undefined || this.isOver) return;
    this.#protocol.stream.write(bytes);
    this.#wasCongested ||= this.isCongested;
  }

  #decode(bytes: Buffer): readonly [unknown, number] {
    try {
      return this.#protocol.decode(bytes);
    } catch (error) {
      if (error instanceof Status) throw error;
      throw new Status("INVALID", `the request is malformed: ${String((error as Error).message).slice(0, 200)}`);
    }
  }

  #receive(bytes: number, split: () => Buffer[]): void {
    if (this.isOver || this.#hasAllInput) return;
    try {
      for (const message of split()) {
        this.#waiting.push(message);
        bytes += MESSAGE_BYTES - (this.format === "grpc" ? 5 : 0);
      }
    } catch (error) {
      this.finish(error as Status);
      return;
    }
    this.hold(bytes);
    if (!this.#isPaused && this.#isFull) this.#pause(true);
    this.#wake?.();
  }

  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    if (isPaused) this.#protocol.stream.pause();
    else this.#protocol.stream.resume();
  }

  async #changed(): Promise<void> {
    if (!this.isOver)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.isOver) throw etcdError("canceled");
  }

  #stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#waiting = [];
    // The rest of the input is discarded.
    if (this.#isPaused) this.#pause(false);
    for (const listener of this.#listeners) listener();
    this.#listeners = [];
    this.#wake?.();
  }
}
