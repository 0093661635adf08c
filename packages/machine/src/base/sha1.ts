// Computes the SHA-1 of a byte string, in hex, which is how scripts are named. Scripts can call it too. It is implemented here so that
// the build counts its work, which it does not do for a library.
import type { ByteString } from "./byte-string.ts";

const BLOCK_BYTES = 64;
const words = new Int32Array(80);

export function sha1(text: ByteString): string {
  const blocks = Math.ceil((text.length + 9) / BLOCK_BYTES);
  let a = 0x67452301;
  let b = 0xefcdab89 | 0;
  let c = 0x98badcfe | 0;
  let d = 0x10325476;
  let e = 0xc3d2e1f0 | 0;
  for (let block = 0; block < blocks; block++) {
    for (let word = 0; word < 16; word++) words[word] = readWord(text, block * BLOCK_BYTES + 4 * word);
    if (block === blocks - 1) {
      words[14] = Math.floor(text.length / 0x2000_0000);
      words[15] = text.length << 3;
    }
    for (let word = 16; word < 80; word++)
      words[word] = rotate(words[word - 3]! ^ words[word - 8]! ^ words[word - 14]! ^ words[word - 16]!, 1);
    const before = [a, b, c, d, e] as const;
    for (let round = 0; round < 80; round++) {
      const next = (rotate(a, 5) + mixed(round, b, c, d) + e + words[round]!) | 0;
      [e, d, c, b, a] = [d, c, rotate(b, 30), a, next];
    }
    a = (a + before[0]) | 0;
    b = (b + before[1]) | 0;
    c = (c + before[2]) | 0;
    d = (d + before[3]) | 0;
    e = (e + before[4]) | 0;
  }
  return [a, b, c, d, e].map((word) => (word >>> 0).toString(16).padStart(8, "0")).join("");
}

/**
 * Returns the four bytes at the offset `at` of the text with SHA-1's padding, as a big-endian word. The message length at the end
 * of the padding is left as zeros; the caller fills it in.
 */
function readWord(text: ByteString, at: number): number {
  let word = 0;
  for (let index = at; index < at + 4; index++) {
    const byte = index < text.length ? text.charCodeAt(index) : index === text.length ? 0x80 : 0;
    word = (word << 8) | byte;
  }
  return word;
}

function mixed(round: number, b: number, c: number, d: number): number {
  if (round < 20) return ((b & c) | (~b & d)) + 0x5a827999;
  if (round < 40) return (b ^ c ^ d) + 0x6ed9eba1;
  if (round < 60) return ((b & c) | (b & d) | (c & d)) + 0x8f1bbcdc;
  return (b ^ c ^ d) + 0xca62c1d6;
}

function rotate(word: number, by: number): number {
  return (word << by) | (word >>> (32 - by));
}
