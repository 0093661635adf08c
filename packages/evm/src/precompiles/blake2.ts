// The compression function F of BLAKE2b (EIP-152, RFC 7693). Libraries fix its rounds at 12; here the caller chooses them.
import { viewOf } from "../bytes.ts";
import type { Precompile } from "./precompile.ts";

const INPUT_BYTES = 213;
// biome-ignore format: a table
const IV = [
  0x6a09e667f3bcc908n, 0xbb67ae8584caa73bn, 0x3c6ef372fe94f82bn, 0xa54ff53a5f1d36f1n,
  0x510e527fade682d1n, 0x9b05688c2b3e6c1fn, 0x1f83d9abfb41bd6bn, 0x5be0cd19137e2179n,
];
const digits = (text: string): number[] => [...text].map((digit) => Number.parseInt(digit, 16));
/** The order of the message's words in each round. */
// biome-ignore format: a table
const SIGMA = [
  "0123456789abcdef", "ea489fd61c02b753", "b8c052fdae367194", "7931dcbe265a40f8", "905724afe1bc683d",
  "2c6a0b834d75fe19", "c51fed4a0763928b", "db7ec13950f4862a", "6fe9b308c2d714a5", "a2847615fb9e3cd0",
].map(digits);
/** The columns and diagonals of the BLAKE2b state, as indexes into its array of 32-bit halves. */
const LANES = ["048c", "159d", "26ae", "37bf", "05af", "16bc", "278d", "349e"].flatMap(digits).map((word) => 2 * word);

const roundsOf = (input: Uint8Array): number => (input.length === INPUT_BYTES ? viewOf(input).getUint32(0) : 0);

/**
 * The precompile for the BLAKE2b compression function. It stores each 64-bit word as two numbers: the low half, then the high
 * half.
 */
export const blake2: Precompile = {
  gas: roundsOf,
  steps: (input) => 100 + 2 * roundsOf(input),
  run(input) {
    const isFinal = input[INPUT_BYTES - 1]!;
    if (input.length !== INPUT_BYTES || isFinal > 1) return undefined;
    const view = viewOf(input);
    const halves = (start: number, length: number): Int32Array =>
      Int32Array.from({ length }, (_, at) => view.getInt32(start + 4 * at, true));
    const hash = halves(4, 16);
    const message = halves(68, 32);
    const state = Int32Array.from([
      ...hash,
      ...IV.flatMap((word) => [Number(word & 0xffffffffn), Number(word >> 32n)]),
    ]);
    for (const [at, half] of [...halves(196, 4), -isFinal, -isFinal].entries()) state[24 + at]! ^= half;
    for (let round = 0, rounds = roundsOf(input); round < rounds; round++) {
      const order = SIGMA[round % SIGMA.length]!;
      for (let lane = 0; lane < 8; lane++)
        mix(state, 4 * lane, message, 2 * order[2 * lane]!, 2 * order[2 * lane + 1]!);
    }
    const output = new Uint8Array(64);
    for (const [at, half] of hash.entries()) viewOf(output).setInt32(4 * at, half ^ state[at]! ^ state[at + 16]!, true);
    return output;
  },
};

/**
 * Applies the mixing function G of BLAKE2b to four words of `state`. Their offsets are the four entries of `LANES` that begin at
 * `lane`. `x` and `y` are the offsets of the two words of `message` that are mixed in.
 */
function mix(state: Int32Array, lane: number, message: Int32Array, x: number, y: number): void {
  const a = LANES[lane]!;
  const b = LANES[lane + 1]!;
  const c = LANES[lane + 2]!;
  const d = LANES[lane + 3]!;
  for (let half = 0; half < 2; half++) {
    add(state, a, state, b);
    add(state, a, message, half === 0 ? x : y);
    xorAndRotate(state, d, a, half === 0 ? 32 : 16);
    add(state, c, state, d);
    xorAndRotate(state, b, c, half === 0 ? 24 : 63);
  }
}

function add(state: Int32Array, to: number, source: Int32Array, from: number): void {
  const low = (state[to]! + source[from]!) | 0;
  state[to + 1]! += source[from + 1]! + (low >>> 0 < state[to]! >>> 0 ? 1 : 0);
  state[to] = low;
}

function xorAndRotate(state: Int32Array, to: number, from: number, bits: number): void {
  // A rotation by 32 bits swaps the halves.
  const swap = bits >> 5;
  const low = state[to + swap]! ^ state[from + swap]!;
  const high = state[to + 1 - swap]! ^ state[from + 1 - swap]!;
  const shift = bits & 31;
  state[to] = shift === 0 ? low : (low >>> shift) | (high << (32 - shift));
  state[to + 1] = shift === 0 ? high : (high >>> shift) | (low << (32 - shift));
}
