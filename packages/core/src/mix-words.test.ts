import { expect, it } from "vitest";
import { mixWords } from "./mix-words.ts";

it("mixWords gives another hash for each length, and for each change of one or two bits", () => {
  const bytes = new Uint8Array(39);
  const hashes: string[] = [];
  const add = (length: number): void => {
    const hash = Int32Array.of(1, 2);
    mixWords(new DataView(bytes.buffer), length, hash);
    hashes.push(hash.join());
  };
  const flip = (bit: number): void => void (bytes[bit >> 3]! ^= 1 << (bit & 7));
  for (let length = 0; length <= bytes.length; length++) add(length);
  for (let first = 0; first < 8 * bytes.length; first++) {
    flip(first);
    add(bytes.length);
    for (let second = 0; second < first; second++) {
      flip(second);
      add(bytes.length);
      flip(second);
    }
    flip(first);
  }
  expect(new Set(hashes).size).toBe(hashes.length);
});
