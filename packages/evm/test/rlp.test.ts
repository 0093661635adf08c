import { type Input, RLP } from "@ethereumjs/rlp";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { keccak, toHex, typed } from "../src/index.ts";
import { encodeRlp, hashRlp, type RlpItem } from "../src/rlp.ts";

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 2 }),
  fc.constantFrom(55, 56, 255, 256, 20_000, 65_536).map((length) => new Uint8Array(length).fill(length % 251)),
);

/** Generates an RLP item in two forms: one for this package and one for the reference library. */
const { pair } = fc.letrec<{ pair: readonly [RlpItem, Input] }>((tie) => ({
  pair: fc.oneof(
    { maxDepth: 3 },
    bytes.map((each) => [each, each] as const),
    bytes.map((each) => [Buffer.from(each).toString("latin1"), each] as const),
    fc.oneof(fc.nat(300), fc.maxSafeNat(), fc.bigInt(0n, 2n ** 256n - 1n)).map((each) => [each, each] as const),
    fc
      .array(tie("pair"), { maxLength: 4 })
      .map((all) => [all.map(([own]) => own), all.map(([, other]) => other)] as const),
  ),
}));

it("encodeRlp and hashRlp agree with @ethereumjs/rlp", async () => {
  await fc.assert(
    fc.property(pair, fc.nat(4), ([own, other], type) => {
      const expected = typed(type, RLP.encode(other));
      expect(toHex(encodeRlp(own, type))).toBe(`0x${Buffer.from(expected).toString("hex")}`);
      expect(hashRlp(own, type)).toEqual(keccak(expected));
    }),
    { numRuns: 300 },
  );
});
