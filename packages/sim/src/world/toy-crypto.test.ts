import { toHex } from "@quorate/core";
import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { createRng, type Rng } from "../rng.ts";
import { createToyCrypto } from "./toy-crypto.ts";

const toys = [0, 1, 2].map((self) => createToyCrypto({ self, seed: 42 }));
const [toy, other] = toys as [(typeof toys)[0], (typeof toys)[0]];

const bytesOf = (rng: Rng, length: number) => Uint8Array.from({ length }, () => rng.integer(256));

describe("the crypto of simulations", () => {
  it("returns the same digests on every platform and for every member", () => {
    const text = Uint8Array.from({ length: 100 }, (_, index) => index);
    expect(toy.hash(text)).toEqual(other.hash(text));
    expect(toHex(toy.hash(text))).toMatchInlineSnapshot(
      `"9b86b33c8f4cb36fe0a46421975c76a45bafc40204356fef65b9d17a55c52047"`,
    );
    expect(toy.sign(text).length).toBe(64);
  });

  it("returns different digests for short texts and for texts that differ in one or two bits", () => {
    const rng = createRng(1);
    const texts = new Map<string, Uint8Array>();
    const add = (text: Uint8Array): unknown => texts.set(toHex(text), text);
    for (let length = 0; length < 70; length++) add(new Uint8Array(length));
    for (let first = 0; first < 256; first++) {
      add(Uint8Array.of(first));
      for (let second = 0; second < scaled({ small: 16, all: 256 }); second++) add(Uint8Array.of(first, second));
    }
    for (const length of [16, 33, 80]) {
      const base = bytesOf(rng, length);
      for (let left = 0; left < 8 * length; left++) {
        for (let right = left; right < Math.min(8 * length, left + scaled({ small: 9, all: 70 })); right++) {
          const text = base.slice();
          text[left >> 3]! ^= 1 << (left & 7);
          text[right >> 3]! ^= 1 << (right & 7);
          add(text);
        }
      }
    }
    const all = [...texts.values()];
    expect(new Set(all.map((text) => toHex(toy.hash(text)))).size).toBe(all.length);
  });

  it("changes about half of the output bits if one input bit changes", () => {
    const rng = createRng(2);
    for (const length of [1, 15, 16, 17, 60]) {
      let flipped = 0;
      const runs = 200;
      for (let run = 0; run < runs; run++) {
        const text = bytesOf(rng, length);
        const near = text.slice();
        near[rng.integer(length)]! ^= 1 << rng.integer(8);
        const left = toy.hash(text);
        const right = toy.hash(near);
        for (let at = 0; at < 32; at++) flipped += (left[at]! ^ right[at]!).toString(2).replaceAll("0", "").length;
      }
      expect(flipped / runs).toBeGreaterThan(120);
      expect(flipped / runs).toBeLessThan(136);
    }
  });

  it("signs for its own member only", () => {
    const text = Uint8Array.of(1, 2, 3);
    const signature = toy.sign(text);
    for (const verifier of toys) {
      expect(verifier.verify(0, text, signature)).toBe(true);
      expect(verifier.verify(1, text, signature)).toBe(false);
      expect(verifier.verify(0, Uint8Array.of(1, 2, 4), signature)).toBe(false);
      expect(verifier.verify(0, text, signature.subarray(1))).toBe(false);
    }
    expect(createToyCrypto({ self: 0, seed: 43 }).verify(0, text, signature)).toBe(false);
  });
});
