// Reads an RDB file as the commands that create its keys. It runs in the process of `quorate import`, never in a replica.
//
// Memory is needed for one string of the file at a time, and for the pending entries of one consumer group. A declared length is
// compared with the rest of the file before anything is allocated.
import { fstatSync, readSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { type ByteString, CommandError, formatDouble, quote } from "@quorate/machine";
import { CREATE_STREAM, END_STREAM, NotCopied, parts, type Step } from "../client/read-value.ts";
import { formatId } from "../module/commands/stream-id.ts";
import { crc64, NO_CHECKSUM } from "../module/rdb/crc64.ts";
import { decodeValue, type Part, skipModuleItems } from "../module/rdb/decode.ts";
import { OPCODE } from "../module/rdb/format.ts";
import { DumpReader } from "../module/rdb/reader.ts";

export interface FileKey {
  readonly kind: "key";
  readonly database: number;
  readonly key: ByteString;
  /** The expiry as Unix time in milliseconds; `Infinity` if the key has none. */
  readonly expireAt: number;
  /**
   * The commands that create the key with its expiry. They can be read only until the next item is read. For the type of a module,
   * reading them throws `NotCopied`.
   */
  readonly steps: Generator<Step>;
}

type FileItem = FileKey | { readonly kind: "library"; readonly source: ByteString };

/** The error for an RDB file that cannot be read to its end. */
export class UnreadableFile extends Error {
  override readonly name: string = "UnreadableFile";
  readonly code: "corruption" | "version";

  constructor(message: string, code: "corruption" | "version" = "corruption") {
    super(message);
    this.code = code;
  }
}

const HEADER_BYTES = 9;
const READ_BYTES = 256 * 1024;
/** A longer string does not fit into a string of Node.js. Strings above the cluster's limit are read, so that their keys are reported. */
const STRING_BYTES_MAX = 500 * 1024 * 1024;
const LIMITS = {
  config: { valueBytesMax: STRING_BYTES_MAX, replyBytesMax: Infinity },
  meter: { step() {}, chargeScan() {} },
};
const COPY_AGAIN = "save or download the file again";

export class RdbFile {
  /**
   * The database that is selected for the commands after the file; `check` sets it. A server that is itself a replica passes on the
   * commands of its primary, and adds no SELECT.
   */
  streamDatabase = 0;
  readonly #descriptor: number;
  readonly #name: string;
  /** The offset of the checksum. */
  readonly #end: number;
  readonly #version: number;

  /** `name` is the file's name in messages. The caller closes the file. */
  constructor(descriptor: number, name: string) {
    this.#descriptor = descriptor;
    this.#name = name;
    this.#end = fstatSync(descriptor).size - NO_CHECKSUM.length;
    const header = /^(?:REDIS(\d{4})|VALKEY(\d{3}))$/.exec(this.#end > HEADER_BYTES ? this.#read(0, HEADER_BYTES) : "");
    if (header === null)
      throw new UnreadableFile(`${name} is not an RDB file; if it is compressed or an archive, unpack it first`);
    this.#version = Number(header[1] ?? header[2]);
  }

  /** Verifies the checksum and reads the whole file. Calls `visit` for each key. */
  async check(visit: (key: FileKey) => void | Promise<void>): Promise<void> {
    const stored = this.#read(this.#end, NO_CHECKSUM.length);
    let checksum = NO_CHECKSUM;
    for (let at = 0; at < this.#end && stored !== NO_CHECKSUM; at += READ_BYTES) {
      checksum = crc64(this.#read(at, Math.min(READ_BYTES, this.#end - at)), checksum);
      await setImmediate();
    }
    if (checksum !== stored)
      throw new UnreadableFile(`${this.#name} is incomplete or corrupt: its checksum is wrong; ${COPY_AGAIN}`);
    let count = 0;
    for (const item of this.items()) {
      if (item.kind === "key") await visit(item);
      if (++count % 1000 === 0) await setImmediate();
    }
  }

  *items(): Generator<FileItem> {
    let next = HEADER_BYTES;
    const reader = new DumpReader("", LIMITS, (length) => {
      const left = this.#end - next;
      if (length > left) return "";
      const bytes = this.#read(next, Math.min(left, Math.max(length, READ_BYTES)));
      next += bytes.length;
      return bytes;
    });
    let place = "";
    const explain = (error: unknown): unknown =>
      error instanceof CommandError ? this.#unreadable(error, `byte ${next - reader.unread}${place}`) : error;
    try {
      let database = 0;
      let expiry = NO_EXPIRY;
      for (let code = reader.byte(); code !== OPCODE.end; code = reader.byte()) {
        if (code === OPCODE.database) database = reader.length();
        else if (code === OPCODE.expiryMs) expiry = reader.signed(8);
        else if (code === OPCODE.expirySeconds) expiry = String(1000 * Number(reader.signed(4)));
        else if (code === OPCODE.library) yield { kind: "library", source: reader.string() };
        else if (code === OPCODE.auxiliary) this.#note(reader.string(), reader.string());
        else if (!skipHint(reader, code)) {
          if (code >= FIRST_OPCODE) throw this.#unknown(`the record ${code} at byte ${next - reader.unread}`);
          const key = reader.string();
          place = `, in the key ${quote(key.slice(0, 200))} of database ${database}`;
          const value = explained(decodeValue(reader, code, this.#version), explain);
          const expireAt = expiry === NO_EXPIRY ? Infinity : Number(expiry);
          yield { kind: "key", database, key, expireAt, steps: stepsOf(value, expiry) };
          while (value.next().done !== true);
          [expiry, place] = [NO_EXPIRY, ""];
        }
      }
    } catch (error) {
      throw explain(error);
    }
    if (next - reader.unread !== this.#end)
      throw new UnreadableFile(`${this.#name} has data after its end at byte ${next - reader.unread}; ${COPY_AGAIN}`);
  }

  #note(name: ByteString, value: ByteString): void {
    if (name === "repl-stream-db" && /^\d{1,9}$/.test(value)) this.streamDatabase = Number(value);
  }

  #unreadable({ reply }: CommandError, place: string): UnreadableFile {
    const type = /has no type (.*)/.exec(reply)?.[1];
    if (type !== undefined) return this.#unknown(`the type ${type} at ${place}`);
    return new UnreadableFile(`${this.#name} is incomplete or corrupt at ${place}; ${COPY_AGAIN}`);
  }

  #unknown(what: string): UnreadableFile {
    return new UnreadableFile(
      `${this.#name} has ${what}, which Quorate can neither read nor skip; remove it from the source and try again, or import from redis:// without --follow`,
      "version",
    );
  }

  #read(position: number, length: number): ByteString {
    const bytes = Buffer.allocUnsafe(length);
    for (let at = 0; at < length;) {
      const count = readSync(this.#descriptor, bytes, at, length - at, position + at);
      if (count === 0) throw new UnreadableFile(`${this.#name} has changed during the import; import a copy of it`);
      at += count;
    }
    return bytes.toString("latin1");
  }
}

const NO_EXPIRY: string = "-1";
/** The codes from this one on are not types of values. */
const FIRST_OPCODE = 240;

/** Skips a record that has no data for the cluster, and returns false if `code` begins another record. */
function skipHint(reader: DumpReader, code: number): boolean {
  const skipNumbers = (count: number): void => {
    for (let left = count; left > 0; left--) reader.u64();
  };
  if (code === OPCODE.moduleData) {
    // The id of the module, and an item that says when it loads the data.
    skipNumbers(3);
    skipModuleItems(reader);
  } else if (code === OPCODE.frequency) reader.byte();
  else if (code === OPCODE.idleTime) skipNumbers(1);
  else if (code === OPCODE.sizes) skipNumbers(2);
  else if (code === OPCODE.slotInfo) skipNumbers(3);
  else return false;
  return true;
}

/** Converts the errors of the decoder. The result has no method `return`, so a reader that stops early does not end the decoder. */
function explained(value: Iterator<Part>, explain: (error: unknown) => unknown): IterableIterator<Part> {
  return {
    [Symbol.iterator]() {
      return this;
    },
    next() {
      try {
        return value.next();
      } catch (error) {
        throw explain(error);
      }
    },
  };
}

function* stepsOf(value: Iterable<Part>, expiry: string): Generator<Step> {
  let isStream = false;
  let group = "";
  for (const part of value) {
    if (!isStream && (part.kind === "entries" || part.kind === "stream")) {
      isStream = true;
      yield CREATE_STREAM;
    }
    if (part.kind === "group") group = part.name;
    for (const [command, ...args] of commandsOf(part, group))
      yield command === "XGROUP"
        ? (key) => [command, args[0]!, key, ...args.slice(1)]
        : (key) => [command!, key, ...args];
  }
  if (isStream) yield END_STREAM;
  if (expiry !== NO_EXPIRY) yield (key) => ["PEXPIREAT", key, expiry];
}

/** Yields the commands that write a part of a value, without their key. `group` is the last consumer group of a stream. */
function* commandsOf(part: Part, group: ByteString): Generator<readonly ByteString[]> {
  switch (part.kind) {
    case "string":
      return yield ["SET", part.value];
    case "document":
      return yield ["JSON.SET", "$", part.value];
    case "list":
    case "set":
      for (const elements of parts(part.elements, 1)) yield [part.kind === "list" ? "RPUSH" : "SADD", ...elements];
      return;
    case "hash":
      for (const words of parts(
        part.fields.flatMap(({ name, value }) => [name, value]),
        2,
      ))
        yield ["HSET", ...words];
      for (const { at, name } of part.fields) if (at !== 0) yield ["HPEXPIREAT", String(at), "FIELDS", "1", name];
      return;
    case "zset":
      for (const words of parts(
        part.members.flatMap(({ member, score }) => [formatDouble(score), member]),
        2,
      ))
        yield ["ZADD", ...words];
      return;
    case "entries":
      for (const { id, words = [] } of part.entries) yield ["XADD", formatId(id), ...words];
      return;
    case "stream": {
      const counts = ["ENTRIESADDED", String(part.entriesAdded), "MAXDELETEDID", formatId(part.maxDeletedId)];
      return yield ["XSETID", formatId(part.lastId), ...counts];
    }
    case "group": {
      const read = typeof part.entriesRead === "number" ? ["ENTRIESREAD", String(part.entriesRead)] : [];
      return yield ["XGROUP", "CREATE", group, formatId(part.lastId), ...read];
    }
    case "consumer":
      yield ["XGROUP", "CREATECONSUMER", group, part.name];
      for (const { id, deliveredAt, deliveries } of part.pending) {
        const state = ["TIME", String(deliveredAt), "RETRYCOUNT", String(deliveries), "FORCE", "KEEPREF"];
        yield ["XCLAIM", group, part.name, "0", formatId(id), ...state];
      }
      return;
    case "foreign":
      throw new NotCopied(`Quorate has no type ${part.type}`);
    default:
      return part satisfies never;
  }
}
