// Writes an RDB file from a snapshot of the state: the functions, and the keys of databases 0 to 15. It works in short turns, and needs
// memory for one element at a time.
import { type ByteString, type CommandContext, DATABASES, type KeyEntry, type SnapshotReader } from "@quorate/machine";
import { unixTimeOf } from "../module/feeds/feed.ts";
import { isBookkeeping } from "../module/feeds/format.ts";
import { littleEndian } from "../module/rdb/compact.ts";
import { crc64, NO_CHECKSUM } from "../module/rdb/crc64.ts";
import { encodeValue, hasFieldExpiries, typeCode } from "../module/rdb/encode.ts";
import { OPCODE, VERSION } from "../module/rdb/format.ts";
import { dumpLength, dumpString } from "../module/rdb/writer.ts";

/** The work of one turn. The replica does nothing else meanwhile. */
const TURN = { pieces: 512, bytes: 64 * 1024 };
const PAGE_KEYS = 64;
const STREAM_BYTES_HELD = 1024 * 1024;

const code = String.fromCharCode;

export class RdbExport {
  readonly #snapshot: Pick<SnapshotReader, "read">;
  #database = 0;

  constructor(snapshot: Pick<SnapshotReader, "read">) {
    this.#snapshot = snapshot;
  }

  /**
   * Finds the lowest version of the format that can hold the data, and yields after each turn. Redis and Valkey have different
   * formats for a hash whose fields expire.
   */
  *version(isForValkey: boolean): Generator<unknown, number> {
    for (const turn of this.#turns((context) => this.#survey(context))) {
      if (turn !== "") return isForValkey ? VERSION.valkey9 : VERSION.redis74;
      yield;
    }
    return VERSION.redis7;
  }

  /** Yields the bytes of the file, one turn at a time. A turn may have no bytes. */
  *bytes(version: number): Generator<ByteString> {
    let checksum = NO_CHECKSUM;
    for (const turn of this.#turns((context) => this.#pieces(context, version))) {
      checksum = crc64(turn, checksum);
      yield turn;
    }
    yield checksum;
  }

  *#turns(start: (context: CommandContext) => Iterator<ByteString>): Generator<ByteString> {
    const pieces = this.#snapshot.read(start);
    for (let isDone = false; !isDone;)
      yield this.#snapshot.read((context) => {
        context.databases.select(this.#database);
        const turn: ByteString[] = [];
        for (let bytes = 0; !isDone && turn.length < TURN.pieces && bytes < TURN.bytes;) {
          const { done = false, value = "" } = pieces.next();
          isDone = done;
          turn.push(value);
          // An empty piece stands for work without output.
          bytes += value.length || TURN.bytes / 16;
        }
        return turn.join("");
      });
  }

  *#pages({ databases, keys }: CommandContext): Generator<readonly (readonly [ByteString, KeyEntry])[]> {
    for (let database = 0; database < DATABASES; database++) {
      databases.select((this.#database = database));
      for (let position: ByteString | undefined = ""; position !== undefined;) {
        const page = keys.walk(position, PAGE_KEYS);
        position = page.next;
        yield page.keys.filter(([key]) => !isBookkeeping(key));
      }
    }
  }

  *#survey(context: CommandContext): Generator<ByteString> {
    for (const page of this.#pages(context)) yield page.some(([, entry]) => hasFieldExpiries(entry)) ? "found" : "";
  }

  *#pieces(context: CommandContext, version: number): Generator<ByteString> {
    yield version === VERSION.valkey9 ? `VALKEY0${version}` : `REDIS00${version}`;
    for (const [, source] of context.scripts.libraries()) yield code(OPCODE.library) + dumpString(source);
    let selected: number | undefined;
    for (const page of this.#pages(context)) {
      yield "";
      for (const [key, entry] of page) {
        const type = typeCode(entry, version);
        if (type === undefined) continue;
        if (selected !== this.#database) yield code(OPCODE.database) + dumpLength((selected = this.#database));
        const at = entry.expireAt === 0 ? "" : littleEndian(Math.max(1, unixTimeOf(context, entry.expireAt)), 8);
        yield (at && code(OPCODE.expiryMs) + at) + code(type) + dumpString(key);
        yield* encodeValue(context, entry, type, STREAM_BYTES_HELD);
      }
    }
    yield code(OPCODE.end);
  }
}
