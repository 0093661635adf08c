// Serves one client that has sent SYNC or PSYNC: an RDB file of one commit, and then the feed from that commit on.
//
// The reader takes bytes only when its socket has room, so a slow client uses neither memory nor the time of a write. If the feed no
// longer has its next byte, the client is disconnected, and asks for a new copy.
import { randomBytes } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { type ByteString, bytesOf, type Reply } from "@quorate/machine";
import type { Logger, OpenSnapshotReader, Outcome, RunningReplica } from "@quorate/server";
import { syncOffset } from "../module/feeds/sync-feed.ts";
import { RdbExport } from "./rdb-export.ts";
import { error } from "./replies.ts";
import { type Sender, submitFor } from "./submit-for.ts";

/** The part of a client that a reader uses. */
export interface SyncClient {
  readonly connection: Sender;
  readonly address: string;
  readonly activeAt: number;
  readonly unsentBytes: number;
  push(text: ByteString): void;
  /** Resolves when the socket has taken more bytes, or has closed. */
  written(): Promise<void>;
  end(): void;
  kill(): void;
}

/** How often the lease in the feed is renewed. Each renewal sends a PING, which the client needs within its `repl-timeout`. */
const HOLD_MS = 5000;
const NEWLINE_MS = 1000;
/** A replica of Redis sends something every second, even while it loads the file. */
const SILENCE_MS = 60_000;
const UNSENT_BYTES_MAX = 256 * 1024;

const UNCONFIRMED = error("NOQUORUM this replica cannot confirm that it has all writes; use another one");
const UNAVAILABLE = error(
  "LOADING this replica has no data, recovers them, differs from other members, or sends too many backups; use another one",
);

export class SyncReader {
  // The next fields are what the client has said with REPLCONF.
  port = 0;
  /** Whether the client accepts a file that ends with a mark instead of beginning with its length. */
  acceptsMark = false;
  wantsOnlyFile = false;
  isValkey9 = false;
  acknowledged: number | undefined;

  /** The replication id. It is new for each copy, because the cluster never continues an earlier one. */
  readonly id: string = randomBytes(20).toString("hex");
  state: "handshake" | "send_bulk" | "online" | "closed" = "handshake";
  /** The offset of the end of the feed, as of the last read. */
  end = 0;
  readonly #client: SyncClient;
  readonly #replica: RunningReplica;
  readonly #logger: Logger;
  /** The reader's name in the feed. It is a secret, because it suffices to close the reader. */
  readonly #name = randomBytes(16).toString("hex");
  readonly #cleanUps: (() => void)[] = [];
  #offset = 0;
  #wake = (): void => {};

  constructor(client: SyncClient, replica: RunningReplica, logger: Logger) {
    this.#client = client;
    this.#replica = replica;
    this.#logger = logger;
  }

  /** Runs an action when the reader closes, or now if it is closed. */
  onClose(action: () => void): void {
    if (this.state === "closed") action();
    else this.#cleanUps.push(action);
  }

  acknowledge(offset: number): void {
    this.acknowledged = offset;
    this.#wake();
  }

  close(): void {
    this.state = "closed";
    for (const action of this.#cleanUps.splice(0)) action();
    this.#wake();
  }

  /**
   * Begins to send, or returns the reason why it cannot. `refusal` checks the permission again after the replica has caught up,
   * because the new commits may have ended it.
   */
  async start(isPsync: boolean, refusal: () => Reply | undefined): Promise<Reply | undefined> {
    this.state = "send_bulk";
    const problem = (await this.#catchUp()) ?? refusal();
    const snapshot = problem === undefined ? this.#replica.snapshotReader() : undefined;
    if (snapshot === undefined) return problem ?? UNAVAILABLE;
    this.onClose(() => snapshot.close());
    this.#send(snapshot, isPsync).catch((failure: Error) => {
      if (this.state === "closed") return;
      const { address } = this.#client;
      this.#logger.warn({ server: "redis", address, why: failure.message }, "disconnected a replica of Redis");
      this.#client.kill();
    });
    return undefined;
  }

  /** Makes the local state include all acknowledged writes, and the feed if the client wants it. */
  async #catchUp(): Promise<Reply | undefined> {
    if (this.wantsOnlyFile) {
      const { kind } = await new Promise<Outcome>((resolve) => this.#replica.read([bytesOf("DBSIZE")], resolve));
      return kind === "reply" ? undefined : UNCONFIRMED;
    }
    const submit = (name: string, ...args: readonly string[]) =>
      submitFor(this.#replica, this.#client.connection, [name, this.#name, ...args]);
    const reply = await submit("SYNC.OPEN");
    if (reply.kind === "error") return reply;
    // A renewal that fails needs no handling: the next read finds that the lease has ended.
    const timer = setInterval(() => void submit("SYNC.HOLD", String(this.#offset)), HOLD_MS);
    this.onClose(() => {
      clearInterval(timer);
      void submit("SYNC.CLOSE");
    });
    return undefined;
  }

  async #send(snapshot: OpenSnapshotReader, isPsync: boolean): Promise<void> {
    const client = this.#client;
    this.#checkOpen();
    this.end = this.#offset = snapshot.read(syncOffset);
    if (isPsync) client.push(`+FULLRESYNC ${this.id} ${this.#offset}\r\n`);
    await this.#sendFile(new RdbExport(snapshot));
    if (this.wantsOnlyFile) {
      snapshot.close();
      return client.end();
    }
    snapshot.release();
    const sentAt = performance.now();
    this.onClose(this.#replica.onCommit(() => this.#wake()));
    for (; ; this.#checkOpen()) {
      if (isPsync && performance.now() - Math.max(sentAt, client.activeAt) > SILENCE_MS)
        throw new Error(`it has sent nothing for ${SILENCE_MS / 1000} s`);
      // The client finds the mark only at the end of the bytes that it has, so commands wait for its first acknowledgement.
      if (!this.acceptsMark || this.acknowledged !== undefined) this.state = "online";
      const bytes = this.state === "online" ? this.#readFeed() : "";
      this.#offset += bytes.length;
      if (bytes !== "") await this.#write(bytes);
      else await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  async #sendFile(file: RdbExport): Promise<void> {
    let newlineAt = performance.now();
    // Until the file begins, empty lines keep the client waiting.
    const pause = (): Promise<void> => {
      const isDue = performance.now() - newlineAt > NEWLINE_MS;
      if (isDue) newlineAt = performance.now();
      return this.#write(isDue ? "\n" : "");
    };
    const survey = file.version(this.isValkey9);
    let version = survey.next();
    for (; version.done !== true; version = survey.next()) await pause();
    const mark = this.acceptsMark ? randomBytes(20).toString("hex") : "";
    let length = 0;
    if (!this.acceptsMark)
      for (const bytes of file.bytes(version.value)) {
        length += bytes.length;
        await pause();
      }
    await this.#write(this.acceptsMark ? `$EOF:${mark}\r\n` : `$${length}\r\n`);
    for (const bytes of file.bytes(version.value)) await this.#write(bytes);
    this.#client.push(mark);
  }

  #readFeed(): ByteString {
    const outcome = this.#replica.readStale(["SYNC.READ", this.#name, String(this.#offset)].map(bytesOf));
    if (outcome.kind !== "reply") throw new Error("this replica cannot read its state");
    const { reply } = outcome;
    const [end, bytes] = reply.kind === "array" ? reply.items : [];
    if (end?.kind !== "integer" || bytes?.kind !== "bulk")
      throw new Error(reply.kind === "error" ? reply.text : reply.kind);
    this.end = Number(end.value);
    return bytes.value;
  }

  /** Sends bytes, lets the replica do other work, and waits until the socket has room. */
  async #write(bytes: ByteString): Promise<void> {
    this.#client.push(bytes);
    await setImmediate();
    while (this.state !== "closed" && this.#client.unsentBytes > UNSENT_BYTES_MAX) await this.#client.written();
    this.#checkOpen();
  }

  #checkOpen(): void {
    if (this.state === "closed") throw new Error("the client has closed the connection");
  }
}
