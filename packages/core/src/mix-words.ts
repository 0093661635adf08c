// A fast hash for long inputs. It detects accidental differences only.

/**
 * Mixes the first `length` bytes of `view` into `hash`, which consists of two 32-bit words. The input is spread over four
 * independent accumulators, which the CPU can update in parallel. Each update is reversible, so a difference in one input word
 * always changes the final value of its accumulator.
 */
export function mixWords(view: DataView, length: number, hash: Int32Array): void {
  let a = hash[0]!;
  let b = hash[1]!;
  let c = ~a;
  let d = b ^ length;
  let at = 0;
  for (; at + 16 <= length; at += 16) {
    a = step(a, view.getInt32(at, true));
    b = step(b, view.getInt32(at + 4, true));
    c = step(c, view.getInt32(at + 8, true));
    d = step(d, view.getInt32(at + 12, true));
  }
  for (; at < length; at++) a = step(a, view.getUint8(at));
  hash[0] = scramble(a + scramble(b + scramble(c + scramble(d))));
  hash[1] = scramble(d ^ scramble(c ^ scramble(b ^ scramble(~a))));
}

function step(lane: number, word: number): number {
  const sum = lane ^ Math.imul(word, 0xcc9e2d51);
  return Math.imul((sum << 15) | (sum >>> 17), 0x1b873593);
}

function scramble(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x7feb352d);
  value = Math.imul(value ^ (value >>> 15), 0x846ca68b);
  return value ^ (value >>> 16);
}
