// HPACK, the compression of headers (RFC 7541). Names and values have one character for each byte.
//
// The encoder uses no dynamic table. So a header block is valid on any connection and in any order, and can be a constant.
import type { Hold } from "./buffers.ts";
import { ConnectionError } from "./errors.ts";
import { type Field, STATIC_TABLE } from "./hpack-tables.ts";
import { decodeHuffman } from "./huffman.ts";

/** The default, which the server keeps. */
const TABLE_BYTES_MAX = 4096;
/** The memory of an entry of the table, in addition to its size by the RFC. */
const ENTRY_BYTES = 80;
/** The most bits that follow the prefix of an integer. No valid length, index or size needs more. */
const INTEGER_BITS_MAX = 28;

// The highest set bit of its first byte tells the kind of an instruction. The lower bits begin an integer.
const INDEXED = 0x80;
const LITERAL_FOR_TABLE = 0x40;
const SIZE_UPDATE = 0x20;
const LITERAL_MASK = 0x0f;
const HUFFMAN = 0x80;
const CONTINUES = 0x80;

/** The instruction that sets the size of the dynamic table to 0. */
export const NO_TABLE: Buffer = Buffer.of(SIZE_UPDATE);

export const sizeOf = (field: Field): number => field[0].length + field[1].length + 32;

const invalid = (message: string): ConnectionError => new ConnectionError("COMPRESSION_ERROR", message);

export class HpackDecoder {
  readonly #hold: Hold;
  /** The dynamic table, oldest first. */
  readonly #table: Field[] = [];
  #bytes = 0;
  #bytesMax = TABLE_BYTES_MAX;

  constructor(hold: Hold) {
    this.#hold = hold;
  }

  /** Decodes a whole header block. Time and memory are linear in its size, because a field of a table is not copied. */
  decode(block: Buffer): Field[] {
    const reader = new BlockReader(block);
    const fields: Field[] = [];
    for (let first = reader.peek(); first !== undefined; first = reader.peek()) {
      if (first >= INDEXED) fields.push(this.#fieldAt(reader.integer(INDEXED - 1)));
      else if (first >= LITERAL_FOR_TABLE) fields.push(this.#add(this.#readLiteral(reader, LITERAL_FOR_TABLE - 1)));
      else if (first < SIZE_UPDATE) fields.push(this.#readLiteral(reader, LITERAL_MASK));
      else if (fields.length === 0) this.#resize(reader.integer(SIZE_UPDATE - 1));
      else throw invalid("a change of the table size must precede all fields");
    }
    return fields;
  }

  clear(): void {
    this.#resize(0);
  }

  #fieldAt(index: number): Field {
    const age = index - STATIC_TABLE.length;
    const field = age > 0 ? this.#table.at(-age) : STATIC_TABLE[index - 1];
    if (field === undefined) throw invalid(`the header table has no index ${index}`);
    return field;
  }

  #readLiteral(reader: BlockReader, mask: number): Field {
    const index = reader.integer(mask);
    return [index === 0 ? reader.string() : this.#fieldAt(index)[0], reader.string()];
  }

  #add(field: Field): Field {
    this.#table.push(field);
    this.#bytes += sizeOf(field);
    this.#hold(sizeOf(field) + ENTRY_BYTES - this.#evict());
    return field;
  }

  #resize(bytes: number): void {
    if (bytes > TABLE_BYTES_MAX) throw invalid(`the header table has ${bytes} bytes; use at most ${TABLE_BYTES_MAX}`);
    this.#bytesMax = bytes;
    if (this.#bytes > bytes) this.#hold(-this.#evict());
  }

  /** Removes the oldest entries until the others fit, and returns the freed memory. */
  #evict(): number {
    let freed = 0;
    while (this.#bytes > this.#bytesMax) {
      const size = sizeOf(this.#table.shift()!);
      this.#bytes -= size;
      freed += size + ENTRY_BYTES;
    }
    return freed;
  }
}

class BlockReader {
  readonly #block: Buffer;
  #at = 0;

  constructor(block: Buffer) {
    this.#block = block;
  }

  peek(): number | undefined {
    return this.#block[this.#at];
  }

  /** Reads an integer that begins in the bits `mask` of the next byte. */
  integer(mask: number): number {
    let value = this.#block[this.#advance(1)]! & mask;
    if (value < mask) return value;
    for (let shift = 0; shift < INTEGER_BITS_MAX; shift += 7) {
      const byte = this.#block[this.#advance(1)]!;
      value += (byte & ~CONTINUES) << shift;
      if (byte < CONTINUES) return value;
    }
    throw invalid("an integer in a header block is too long");
  }

  string(): string {
    const isHuffman = (this.peek() ?? 0) >= HUFFMAN;
    const start = this.#advance(this.integer(HUFFMAN - 1));
    return isHuffman ? decodeHuffman(this.#block, start, this.#at) : this.#block.toString("latin1", start, this.#at);
  }

  /** Passes `length` bytes, and returns the position of the first. */
  #advance(length: number): number {
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#block.length) throw invalid("a header block ends inside a field");
    return start;
  }
}

/** Encodes a header block. The caller must pass valid fields. */
export function encodeHeaders(headers: Readonly<Record<string, string>>): Buffer {
  let block = "";
  for (const [name, value] of Object.entries(headers)) {
    const index = STATIC_TABLE.findIndex((field) => field[0] === name) + 1;
    block += encodeInteger(index, LITERAL_MASK) + (index === 0 ? encodeString(name) : "") + encodeString(value);
  }
  // Unlike `Buffer.from`, this does not use the pool, which waiting trailers would keep.
  return Buffer.alloc(block.length, block, "latin1");
}

const encodeString = (text: string): string => encodeInteger(text.length, HUFFMAN - 1) + text;

function encodeInteger(value: number, mask: number): string {
  if (value < mask) return String.fromCharCode(value);
  const bytes = [mask];
  for (value -= mask; value >= CONTINUES; value >>= 7) bytes.push(CONTINUES + (value % CONTINUES));
  return String.fromCharCode(...bytes, value);
}
