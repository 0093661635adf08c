// One call of a method, over gRPC or the gateway. It gives the handler the requests one by one, and counts its memory for its client.
import type { IncomingHttpHeaders } from "node:http";
import type { Readable, Writable } from "node:stream";
import type { RequestLimits } from "../wire/decode.ts";
import type { Splitter } from "../wire/frames.ts";
import type { Method } from "../wire/schema.ts";
import { etcdError, Status } from "../wire/status.ts";
import type { Client } from "./clients.ts";

/** The items of a long list in a response. They are encoded in parts, outside of the heap. */
export interface EncodedList {
  readonly field: string;
  readonly parts: readonly Uint8Array[];
}

export interface ListSize {
  readonly field: string;
  readonly bytes: number;
}

/** The bytes before the parts of a list, between two of them, and after them. */
export type ListFrame = readonly [start: Uint8Array, between?: Uint8Array, end?: Uint8Array];

/** What differs between gRPC and the gateway. */
export interface Protocol {
  readonly format: "grpc" | "json";
  readonly input: Readable;
  /** It closes when the client has the whole response, or is gone. */
  readonly output: Writable;
  readonly splitter: Splitter;
  readonly limits: RequestLimits;
  /** Returns the request, and its size in the encoding of gRPC. Throws if the bytes are invalid. */
  decode(bytes: Buffer): readonly [request: unknown, bytes: number];
  encodeList(field: string, items: readonly object[]): Uint8Array;
  /** Returns the bytes to write; undefined if the client is gone. Before the first ones, it writes the headers. */
  encode(message: object, list?: ListSize): ListFrame | undefined;
  /** Writes the last bytes and the status. */
  finish(last: Uint8Array | undefined, error: Status | undefined): void;
}

/** Memory of an open call besides its stream and its messages. */
const CALL_BYTES = 4 * 1024;
const MESSAGE_BYTES = 128;
/** What the window of HTTP/2 and the buffer of the stream can hold while the call does not read. */
const PAUSED_BYTES = 192 * 1024;
/** Requests that may wait for the handler. */
const WAITING_MAX = 16;
/** Above so many unsent bytes, a stream prepares no further response. */
const CONGESTED_BYTES = 64 * 1024;

/** etcd's limit, less some room for the header. */
const RESPONSE_BYTES_MAX = 2 ** 31 - 1024;
const NO_LIST: EncodedList = { field: "", parts: [] };

const MS_BY_UNIT: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };

function timeoutOf({ "grpc-timeout": text }: IncomingHttpHeaders): number {
  const [, count, unit] = /^(\d{1,8})([HMSmun])$/.exec(String(text)) ?? [];
  return unit === undefined ? Infinity : Number(count) * MS_BY_UNIT[unit]!;
}

export class Call {
  readonly method: Method;
  readonly client: Client;
  /** Without a quorum, the client wants an error instead of a delay. */
  readonly needsLeader: boolean;
  /** The monotonic time at which the client stops waiting. */
  readonly dueAt: number;
  /** The call has its status, or the client is gone. */
  isOver = false;
  readonly #protocol: Protocol;
  readonly #waiting: Buffer[] = [];
  readonly #listeners: (() => void)[] = [];
  #hasAllInput = false;
  #isPaused = false;
  /** Resolves the promise on which the handler waits. */
  #wake: (() => void) | undefined;
  #onDrained: (() => void) | undefined;
  #heldBytes = 0;
  #unsentBytes = 0;
  /** Of the request that the handler has got last. */
  #requestBytes = 0;
  /** The memory counts until the handler has ended, and the output has closed. */
  #holders = 2;

  constructor(method: Method, client: Client, protocol: Protocol, headers: IncomingHttpHeaders) {
    this.method = method;
    this.client = client;
    this.needsLeader = (headers["hasleader"] ?? headers["grpc-metadata-hasleader"]) === "true";
    this.dueAt = performance.now() + timeoutOf(headers);
    this.#protocol = protocol;
    const { input, output, splitter } = protocol;
    input.on("data", (chunk: Buffer) => this.#receive(chunk.length, () => splitter.push(chunk)));
    input.on("end", () => {
      this.#hasAllInput = true;
      this.#receive(0, () => splitter.end());
    });
    // A stream that the client resets without an error would stay open until its input is read, and its output is written.
    input.on("aborted", () => output.destroy());
    output.on("close", () => {
      this.#stop();
      this.release();
    });
    client.begin(method.name);
    this.hold(CALL_BYTES);
  }

  get format(): string {
    return this.#protocol.format;
  }

  get limits(): RequestLimits {
    return this.#protocol.limits;
  }

  get isCongested(): boolean {
    return this.#unsentBytes > CONGESTED_BYTES;
  }

  /** Whether `next` has a request at once. */
  get hasRequest(): boolean {
    return this.#waiting.length > 0;
  }

  get #hasNext(): boolean {
    return !this.isCongested && (this.hasRequest || this.#hasAllInput) && !this.isOver;
  }

  /** Resolves when `next` has its result at once. */
  async arrived(): Promise<void> {
    while (!this.#hasNext) await this.#changed();
  }

  /** The next request; undefined after the last one. A client that does not read its responses must wait here. */
  async next<Request>(): Promise<Request | undefined> {
    while (!this.#hasNext) await this.#changed();
    const bytes = this.#waiting.shift();
    this.hold(-this.#requestBytes);
    this.#requestBytes = bytes === undefined ? 0 : bytes.length + MESSAGE_BYTES;
    if (this.#isPaused && !this.hasRequest) this.#pause(false);
    if (bytes === undefined) return undefined;
    const [request, size] = this.#decode(bytes);
    if (size > this.limits.bytesMax) throw new Status("INVALID", "etcdserver: request is too large");
    return request as Request;
  }

  /** Resolves when the client has read most responses. */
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

  /** Counts memory for the client, or releases it. The server may disconnect the client for it. */
  hold(bytes: number): void {
    if (this.#holders === 0) return;
    this.#heldBytes += bytes;
    this.client.hold(bytes);
  }

  send(message: object, { field, parts }: EncodedList = NO_LIST): void {
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    const frame = this.isOver ? undefined : this.#protocol.encode(message, bytes === 0 ? undefined : { field, bytes });
    if (frame === undefined) return;
    const [start, between, end] = frame;
    const all = [start, ...parts.flatMap((part) => [between, part]).slice(1), end].filter((each) => each !== undefined);
    // Clients of the gateway expect each object of a stream in one chunk.
    for (const each of this.format === "json" ? [Buffer.concat(all)] : all) this.#write(each);
  }

  /** Sends one response at the pace of the client. `produce` gives `write` the parts of its list, which have `bytes` together. */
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
    const frame = this.isOver ? undefined : this.#protocol.encode(message, list);
    if (frame === undefined) throw etcdError("canceled");
    let [before, between, end]: readonly (Uint8Array | undefined)[] = frame;
    await produce(async (part) => {
      for (const each of [before, part]) this.#write(each);
      before = between;
      await this.drained();
    });
    this.#write(end);
  }

  /** Ends the call, after a last response if there is one. Later calls have no effect. */
  finish(error?: Status, message?: object): void {
    if (this.isOver) return;
    const last = message && this.#protocol.encode(message)?.[0];
    this.#stop();
    this.#protocol.finish(last, error);
    this.hold(last?.length ?? 0);
  }

  /** The server calls it when the handler has ended. */
  release(): void {
    if (--this.#holders > 0) return;
    this.client.hold(-this.#heldBytes);
    this.client.end();
  }

  #write(bytes: Uint8Array | undefined): void {
    if (bytes === undefined || this.isOver) return;
    const size = bytes.length + MESSAGE_BYTES;
    this.#unsentBytes += size;
    this.#protocol.output.write(bytes, () => this.#sent(size));
    this.hold(size);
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
    if (this.isOver) return;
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
    if (this.#waiting.length > WAITING_MAX && !this.#isPaused) this.#pause(true);
    this.#wake?.();
  }

  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    if (isPaused) this.#protocol.input.pause();
    else this.#protocol.input.resume();
    this.hold(isPaused ? PAUSED_BYTES : -PAUSED_BYTES);
  }

  #sent(bytes: number): void {
    const { isCongested } = this;
    this.#unsentBytes -= bytes;
    this.hold(-bytes);
    if (!isCongested || this.isCongested) return;
    this.#wake?.();
    this.#onDrained?.();
  }

  async #changed(): Promise<void> {
    if (!this.isOver)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.isOver) throw etcdError("canceled");
  }

  #stop(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#waiting.length = 0;
    // The rest of the input is discarded.
    if (this.#isPaused) this.#pause(false);
    for (const listener of this.#listeners.splice(0)) listener();
    this.#wake?.();
  }
}
