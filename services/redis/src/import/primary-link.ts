// The link of a replica to a Redis primary. It saves the RDB file and then all commands on disk as fast as they arrive, so the output
// buffer of Redis never waits for the cluster. After a failure it connects again, and continues after the last byte that it has.
import type { Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import type { ByteString } from "@quorate/machine";
import { ConnectionLost, RespClient, type Servers } from "../client/resp-client.ts";
import { ForwardError } from "../forward/sides.ts";
import { encodeCommand } from "../module/resp.ts";
import { Spool, TemporaryFile } from "./spool.ts";

/** A place in the stream of commands of a primary: its replication id, and the number of bytes before that place. */
export interface Place {
  readonly id: string;
  readonly offset: number;
}

/** The error for an import that only a new copy of all keys can continue. Its message says why. */
export class FullCopyNeeded extends Error {
  override readonly name: string = "FullCopyNeeded";
}

const ACKNOWLEDGE_MS = 1000;
/** The default `repl-timeout` of Redis. A primary sends a PING every 10 s. */
const SILENCE_MS = 60_000;
const RETRY_MS = 100;
const RETRY_MS_MAX = 2000;
const LINE_BYTES_MAX = 4096;
/** The errors with which a primary says that it can serve a replica later. */
const LATER = /^-(NOMASTERLINK|LOADING|BUSY|TRYAGAIN) /;

export const retryMs = (attempt: number): number => Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** attempt);

export class PrimaryLink {
  readonly spool: Spool = new Spool();
  /** The place after the last received byte; undefined until the RDB file is complete. */
  place: Place | undefined;
  /** The RDB file, and the place at which the commands begin. The file is undefined if the link has continued from a place. */
  start: (Place & { readonly file: TemporaryFile | undefined }) | undefined;
  /** The bytes of the RDB file that have arrived. */
  fileBytes = 0;
  isConnected = false;
  /** The error that has ended the link. */
  failure: unknown;
  readonly #source: Servers;
  readonly #report: (message: string) => void;
  readonly #closing = new AbortController();
  /** When the bytes up to an offset had arrived, for about each second whose bytes are not acknowledged yet. */
  readonly #arrivals: { offset: number; readonly at: number }[] = [];
  #client: RespClient | undefined;
  #socket: Socket | undefined;
  #acknowledged: number;
  #heardAt = 0;
  #wasAnswered = false;
  #wake = (): void => {};

  constructor(source: Servers, from: Place | undefined, report: (message: string) => void) {
    this.#source = source;
    this.#report = report;
    this.place = from;
    this.#acknowledged = from?.offset ?? 0;
    void this.#run();
  }

  /** How long the oldest byte that is not acknowledged has waited. */
  get lagMs(): number {
    return this.#arrivals.length === 0 ? 0 : performance.now() - this.#arrivals[0]!.at;
  }

  /** Tells the primary that the cluster has committed the commands before `offset`. */
  acknowledge(offset: number = this.#acknowledged): void {
    this.#acknowledged = offset;
    while (this.#arrivals.length > 0 && this.#arrivals[0]!.offset <= offset) this.#arrivals.shift();
    // Until the first commit, the offset is 0. It keeps the link open, and acknowledges nothing.
    if (this.isConnected) this.#socket!.write(encodeCommand(["REPLCONF", "ACK", String(offset)]));
  }

  /** Resolves at the next event of the link, or after a second. Throws if the link has ended. */
  async changed(signal?: AbortSignal): Promise<void> {
    if (this.failure !== undefined) throw this.failure;
    const timer = setTimeout(() => this.#wake(), ACKNOWLEDGE_MS);
    const wake = (): void => this.#wake();
    signal?.addEventListener("abort", wake);
    await new Promise<void>((resolve) => (this.#wake = resolve));
    signal?.removeEventListener("abort", wake);
    clearTimeout(timer);
  }

  /** Frees the RDB file. */
  dropFile(): void {
    this.start?.file?.close();
    this.start &&= { ...this.start, file: undefined };
  }

  close(): void {
    this.#closing.abort();
    this.#client?.close();
    this.dropFile();
    this.spool.close();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing;
    for (let attempt = 0; !signal.aborted; attempt++) {
      const timer = setInterval(() => this.#tick(), ACKNOWLEDGE_MS);
      try {
        await this.#receive();
      } catch (error) {
        if (this.isConnected) attempt = 0;
        if (!(error instanceof ConnectionLost) || !this.#wasAnswered) {
          this.failure = error;
          return;
        }
        if (attempt === 0 && !signal.aborted) this.#report(`${error.message}; connecting again`);
      } finally {
        clearInterval(timer);
        this.isConnected = false;
        this.#client?.close();
        this.#wake();
      }
      await pause(retryMs(attempt), undefined, { signal }).catch(() => {});
    }
  }

  #tick(): void {
    if (performance.now() - this.#heardAt > SILENCE_MS) this.#client?.close();
    else this.acknowledge();
  }

  async #receive(): Promise<never> {
    this.#heardAt = performance.now();
    const client = (this.#client = await RespClient.connectAny(this.#source));
    this.#closing.signal.throwIfAborted();
    // The reply to PSYNC says what is wrong if the primary refuses this.
    await client.send(["REPLCONF", "capa", "eof", "capa", "psync2"]);
    // Valkey sends no file if it has a type that is newer than the replica's version. The import should name such a type instead.
    await client.send(["REPLCONF", "version", "99.0.0"]);
    const socket = (this.#socket = client.detach());
    const input = new Input(socket, () => {
      this.#closing.signal.throwIfAborted();
      this.#heardAt = performance.now();
    });
    const { place } = this;
    socket.write(
      encodeCommand(["PSYNC", ...(place === undefined ? ["?", "-1"] : [place.id, String(place.offset + 1)])]),
    );
    const reply = await input.line();
    this.#wasAnswered = true;
    const [, fullId, offset] = /^\+FULLRESYNC (\w{40}) (\d{1,15})$/.exec(reply) ?? [];
    const [continues, newId] = /^\+CONTINUE(?: (\w{40}))?$/.exec(reply) ?? [];
    if (place !== undefined && fullId !== undefined)
      throw new FullCopyNeeded("Redis no longer has the commands that the cluster lacks (raise its repl-backlog-size)");
    if (place !== undefined && continues !== undefined) {
      // After a failover, the new primary has another id for the same stream.
      this.place = { id: newId ?? place.id, offset: place.offset };
      this.start ??= { ...this.place, file: undefined };
    } else if (fullId !== undefined) {
      const file = await this.#download(input);
      this.place = { id: fullId, offset: Number(offset) };
      this.start = { ...this.place, file };
    } else throw refusalOf(reply);
    this.isConnected = true;
    // After a file without a length, Redis sends commands only when it has an acknowledgement.
    this.acknowledge();
    for (;;) {
      this.#wake();
      this.#spool(await input.next());
    }
  }

  #spool(bytes: ByteString): void {
    this.spool.append(bytes);
    const { offset } = (this.place = { id: this.place!.id, offset: this.place!.offset + bytes.length });
    const last = this.#arrivals.at(-1);
    const at = performance.now();
    // While the lag is small, each arrival has its own time.
    if (last !== undefined && this.#arrivals.length > 100 && at - last.at < 1000) last.offset = offset;
    else this.#arrivals.push({ offset, at });
  }

  /** Receives the RDB file. It either begins with its length, or begins and ends with the same random mark. */
  async #download(input: Input): Promise<TemporaryFile> {
    const head = await input.line();
    const [, length, mark] = /^\$(?:(\d{1,15})|EOF:(.{40}))$/.exec(head) ?? [];
    if (length === undefined && mark === undefined) throw refusalOf(head);
    const file = new TemporaryFile();
    try {
      for (let held = "", end = -1; end < 0;) {
        held += await input.next();
        if (mark !== undefined) end = held.indexOf(mark);
        else if (file.size + held.length >= Number(length)) end = Number(length) - file.size;
        const saved = end >= 0 ? end : Math.max(0, held.length - (mark?.length ?? 0));
        file.append(held.slice(0, saved));
        held = held.slice(saved);
        if (end >= 0) input.putBack(held.slice(mark?.length ?? 0));
        this.fileBytes = file.size;
      }
      return file;
    } catch (error) {
      file.close();
      throw error;
    }
  }
}

function refusalOf(reply: string): Error {
  const shown = reply
    .replace(/^-/, "")
    .replace(/[^ -~]/g, "?")
    .slice(0, 200);
  if (LATER.test(reply)) return new ConnectionLost(`Redis answered: ${shown}`);
  if (/^-(NOAUTH|NOPERM) /.test(reply))
    return new ForwardError(
      `Redis refused PSYNC: ${shown}; set REDISCLI_AUTH, and give the user the rules +psync +replconf +info`,
      "not-allowed",
    );
  return new ForwardError(
    `Redis does not serve a replica: ${shown}; stop the writers, and import without --follow or from an RDB file`,
  );
}

/** Reads a socket whose encoding is latin1. */
class Input {
  readonly #chunks: AsyncIterator<ByteString>;
  readonly #onBytes: () => void;
  #held = "";

  constructor(socket: Socket, onBytes: () => void) {
    this.#chunks = socket[Symbol.asyncIterator]();
    this.#onBytes = onBytes;
  }

  async next(): Promise<ByteString> {
    const held = this.#held;
    this.#held = "";
    if (held !== "") return held;
    const { done, value } = await this.#chunks.next().catch(() => ({ done: true, value: "" }));
    if (done === true) throw new ConnectionLost("the connection to Redis was lost");
    this.#onBytes();
    return value;
  }

  putBack(bytes: ByteString): void {
    this.#held = bytes;
  }

  /** Reads a line. It skips the empty lines with which a primary keeps the link open while it prepares the file. */
  async line(): Promise<string> {
    for (let text = ""; ;) {
      text = (text + (await this.next())).replace(/^\n+/, "");
      const end = text.indexOf("\r\n");
      if (end < 0 && text.length > LINE_BYTES_MAX) throw refusalOf(text);
      if (end < 0) continue;
      this.putBack(text.slice(end + 2));
      return text.slice(0, end);
    }
  }
}
