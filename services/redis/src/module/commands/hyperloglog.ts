// HyperLogLog: an estimate of the number of different elements, in at most 12 KiB. The value is a string in the format of
// Redis: a header, and 16,384 registers, run-length encoded (sparse) or with 6 bits each (dense).
//
// The estimate is that of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
import {
  ALL_KEYS,
  type Arguments,
  ByteSet,
  type ByteString,
  byteString,
  type CommandContext,
  type CommandFamily,
  FIRST_KEY,
  integer,
  OK,
} from "@quorate/machine";
import { errors } from "../errors.ts";

const MAGIC = "HYLL";
const HEADER_BYTES = 16;
const INDEX_BITS = 14n;
const REGISTERS = 16_384;
const DENSE_BYTES: number = HEADER_BYTES + (REGISTERS * 6) / 8;
/**
 * The bytes of a HyperLogLog's header that say that it has no valid cached estimate. Redis caches the estimated cardinality in
 * these bytes.
 */
const NO_ESTIMATE = "\0\0\0\0\0\0\0\x80";
/** The maximum size of the sparse encoding. A larger HyperLogLog is converted to the dense encoding. */
const SPARSE_BYTES_MAX = 3000;
const SPARSE_VALUE_MAX = 32;
const SPARSE_RUN_MAX = 4;
const SHORT_GAP_MAX = 64;

/** The steps for reading or writing all registers of a HyperLogLog. */
const SKETCH_STEPS = 700;
/**
 * The steps for one pass over the registers of the HyperLogLog that PFCOUNT or PFMERGE merges from its keys. They are charged
 * even if none of the keys exists.
 */
const RESULT_STEPS = 80;
const ELEMENT_STEPS = 7;
/** The bytes of elements that are hashed in one step. Hashing is slow because it computes with bigints. */
const HASHED_BYTES_PER_STEP = 2;

interface Sketch {
  readonly registers: Uint8Array;
  readonly isDense: boolean;
}

const emptySketch = (): Sketch => ({ registers: new Uint8Array(REGISTERS), isDense: false });

export function unpackSketch(value: ByteString): Sketch {
  const encoding = value.charCodeAt(4);
  const isDense = encoding === 0;
  const isValid =
    value.startsWith(MAGIC) &&
    value.length >= HEADER_BYTES &&
    encoding <= 1 &&
    (!isDense || value.length === DENSE_BYTES);
  if (!isValid) throw errors.notAHyperLogLog();
  return { registers: isDense ? unpackDense(value) : unpackSparse(value), isDense };
}

function unpackDense(value: ByteString): Uint8Array {
  const registers = new Uint8Array(REGISTERS);
  // Three bytes contain four registers, the lowest bits first.
  for (let at = HEADER_BYTES, index = 0; index < REGISTERS; at += 3, index += 4) {
    const bits = value.charCodeAt(at) | (value.charCodeAt(at + 1) << 8) | (value.charCodeAt(at + 2) << 16);
    registers[index] = bits & 63;
    registers[index + 1] = (bits >>> 6) & 63;
    registers[index + 2] = (bits >>> 12) & 63;
    registers[index + 3] = bits >>> 18;
  }
  return registers;
}

/**
 * Decodes the registers from the sparse encoding. A run of zeros is `00` and 6 bits of length, or `01` and 14 bits of length. A
 * run of another value is `1`, 5 bits of value and 2 bits of length.
 */
function unpackSparse(value: ByteString): Uint8Array {
  const registers = new Uint8Array(REGISTERS);
  let index = 0;
  for (let at = HEADER_BYTES; at < value.length && index <= REGISTERS; at++) {
    const code = value.charCodeAt(at);
    if (code >= 0x80) {
      const end = index + (code & 3) + 1;
      registers.fill(((code >>> 2) & 31) + 1, index, end);
      index = end;
    } else if (code >= 0x40) index += (((code & 63) << 8) | value.charCodeAt(++at)) + 1;
    else index += code + 1;
  }
  if (index !== REGISTERS) throw errors.corruptHyperLogLog();
  return registers;
}

function packSketch({ registers, isDense }: Sketch): ByteString {
  const sparse = isDense ? undefined : packSparse(registers);
  if (sparse !== undefined) return `${MAGIC}\x01\0\0\0${NO_ESTIMATE}${sparse}`;
  return `${MAGIC}\0\0\0\0${NO_ESTIMATE}${packDense(registers)}`;
}

function packDense(registers: Uint8Array): ByteString {
  const bytes = new Uint8Array(DENSE_BYTES - HEADER_BYTES);
  for (let at = 0, index = 0; index < REGISTERS; at += 3, index += 4) {
    const bits =
      registers[index]! | (registers[index + 1]! << 6) | (registers[index + 2]! << 12) | (registers[index + 3]! << 18);
    bytes[at] = bits;
    bytes[at + 1] = bits >>> 8;
    bytes[at + 2] = bits >>> 16;
  }
  return byteString(bytes);
}

/** Encodes the registers in the sparse encoding. Returns undefined if they do not fit into that encoding. */
function packSparse(registers: Uint8Array): ByteString | undefined {
  let text = "";
  for (let index = 0; index < REGISTERS;) {
    const value = registers[index]!;
    let end = index + 1;
    while (end < REGISTERS && registers[end] === value && (value === 0 || end - index < SPARSE_RUN_MAX)) end++;
    const more = end - index - 1;
    if (value > SPARSE_VALUE_MAX) return undefined;
    if (value > 0) text += String.fromCharCode(0x80 | ((value - 1) << 2) | more);
    else if (more < SHORT_GAP_MAX) text += String.fromCharCode(more);
    else text += String.fromCharCode(0x40 | (more >>> 8), more & 0xff);
    if (text.length > SPARSE_BYTES_MAX - HEADER_BYTES) return undefined;
    index = end;
  }
  return text;
}

const FACTOR = 0xc6a4a7935bd1e995n;
const SEED = 0xadc83b19n;
const SHIFT = 47n;

const product = (value: bigint): bigint => BigInt.asUintN(64, value * FACTOR);

/** Hashes an element with MurmurHash64A. */
function hashOf(element: ByteString): bigint {
  let hash = SEED ^ product(BigInt(element.length));
  for (let at = 0; at < element.length; at += 8) {
    let word = 0n;
    for (let byte = Math.min(at + 8, element.length) - 1; byte >= at; byte--)
      word = (word << 8n) | BigInt(element.charCodeAt(byte));
    if (at + 8 <= element.length) {
      word = product(word);
      word = product(word ^ (word >> SHIFT));
    }
    hash = product(hash ^ word);
  }
  hash = product(hash ^ (hash >> SHIFT));
  return hash ^ (hash >> SHIFT);
}

/** Adds an element. Returns whether a register has changed. */
function addElement(registers: Uint8Array, element: ByteString): boolean {
  const hash = hashOf(element);
  const index = Number(hash & BigInt(REGISTERS - 1));
  // Find the position of the lowest 1 bit after the index. A top bit is set, so that such a bit always exists.
  let rest = (hash >> INDEX_BITS) | (1n << (64n - INDEX_BITS));
  let position = 1;
  for (; (rest & 1n) === 0n; rest >>= 1n) position++;
  if (position <= registers[index]!) return false;
  registers[index] = position;
  return true;
}

const VALUE_MAX = 64 - Number(INDEX_BITS) + 1;
const SCALE = 0.7213475204444817;

function estimate(registers: Uint8Array): number {
  const counts = new Uint32Array(64);
  for (const value of registers) counts[value]!++;
  let sum = REGISTERS * highCorrection(1 - counts[VALUE_MAX]! / REGISTERS);
  for (let value = VALUE_MAX - 1; value >= 1; value--) sum = (sum + counts[value]!) / 2;
  sum += REGISTERS * lowCorrection(counts[0]! / REGISTERS);
  // A client can SET registers that no number of elements would give.
  return Math.min(Math.round((SCALE * REGISTERS * REGISTERS) / sum), Number.MAX_SAFE_INTEGER);
}

/**
 * Computes the function σ of the HyperLogLog estimator in Otmar Ertl's paper (see the top of this file). It corrects the estimate
 * for the registers that are still 0, and `part` is their fraction of all registers.
 */
function lowCorrection(part: number): number {
  if (part === 1) return Infinity;
  let power = part;
  let weight = 1;
  let sum = part;
  let before = -1;
  while (sum !== before) {
    before = sum;
    power *= power;
    sum += power * weight;
    weight *= 2;
  }
  return sum;
}

/**
 * Computes the correction of the HyperLogLog estimate for registers that have the highest value. It is the function τ in the
 * paper by Otmar Ertl that the header of this file cites.
 */
function highCorrection(part: number): number {
  if (part === 0 || part === 1) return 0;
  let root = part;
  let weight = 1;
  let sum = 1 - part;
  let before = -1;
  while (sum !== before) {
    before = sum;
    root = Math.sqrt(root);
    weight /= 2;
    sum -= (1 - root) * (1 - root) * weight;
  }
  return sum / 3;
}

/** Merges the HyperLogLogs of several keys by taking the maximum of each register. Missing keys count as empty. */
function merged({ meter, keys }: CommandContext, names: Arguments): Sketch {
  meter.step(RESULT_STEPS);
  const { registers } = emptySketch();
  let isDense = false;
  for (const name of new ByteSet(names)) {
    const value = keys.readString(name);
    if (value === undefined) continue;
    meter.step(SKETCH_STEPS);
    const other = unpackSketch(value);
    isDense ||= other.isDense;
    for (let index = 0; index < REGISTERS; index++)
      if (other.registers[index]! > registers[index]!) registers[index] = other.registers[index]!;
  }
  return { registers, isDense };
}

export const hyperLogLogCommands: CommandFamily = {
  name: "hyperloglog",
  title: "HyperLogLog",
  commands: [
    {
      name: "PFADD",
      arity: -2,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary: "Adds elements to a HyperLogLog. Returns 1 if the estimate may have changed.",
      syntax: "PFADD key [element [element ...]]",
      examples: [
        { run: "PFADD visitors ann bob ann", reply: "(integer) 1" },
        { run: "PFADD visitors bob", reply: "(integer) 0" },
        { run: "PFCOUNT visitors", reply: "(integer) 2" },
      ],
      run({ meter, keys }, [key, ...elements]) {
        meter.step(SKETCH_STEPS + ELEMENT_STEPS * elements.length);
        meter.chargeScan(
          elements.reduce((bytes, { length }) => bytes + length, 0),
          HASHED_BYTES_PER_STEP,
        );
        const entry = keys.readAs(key!, "string");
        const sketch = entry === undefined ? emptySketch() : unpackSketch(entry.body);
        let isChanged = entry === undefined;
        for (const element of elements) if (addElement(sketch.registers, element)) isChanged = true;
        if (isChanged) keys.writeString(key!, packSketch(sketch), "pfadd", entry?.expireAt);
        return integer(isChanged ? 1 : 0);
      },
    },
    {
      name: "PFCOUNT",
      arity: -2,
      flags: ["readonly"],
      keys: ALL_KEYS,
      summary: "Returns the estimated number of different elements in one or several HyperLogLogs.",
      syntax: "PFCOUNT key [key ...]",
      examples: [
        { run: "PFADD monday ann bob", reply: "(integer) 1" },
        { run: "PFADD tuesday bob cas", reply: "(integer) 1" },
        { run: "PFCOUNT monday tuesday", reply: "(integer) 3" },
      ],
      run: (context, names) => integer(estimate(merged(context, names).registers)),
    },
    {
      name: "PFMERGE",
      arity: -2,
      flags: ["write", "grows"],
      keys: ALL_KEYS,
      summary: "Adds the elements of other HyperLogLogs to the first one.",
      syntax: "PFMERGE destkey [sourcekey [sourcekey ...]]",
      examples: [
        { run: "PFADD monday ann bob", reply: "(integer) 1" },
        { run: "PFADD tuesday bob cas", reply: "(integer) 1" },
        { run: "PFMERGE week monday tuesday", reply: "OK" },
        { run: "PFCOUNT week", reply: "(integer) 3" },
      ],
      run(context, names) {
        const { keys } = context;
        const sketch = merged(context, names);
        keys.writeString(names[0]!, packSketch(sketch), "pfadd", keys.read(names[0]!)?.expireAt);
        return OK;
      },
    },
  ],
};
