// The files that the build does not count. Neither their results nor their prices may depend on the native functions of a platform.
import { runInNewContext } from "node:vm";
import { keccak_256 } from "@noble/hashes/sha3.js";
import { buildSync } from "esbuild";
import { expect, it } from "vitest";
import type * as Keccak from "../src/keccak.ts";
import type * as Words from "../src/words.ts";
import { Chance } from "./chance.ts";

type Functions = typeof Keccak & typeof Words;

/** Lengths around the sizes of a word, of a block of Keccak, and of the reused buffers. */
const LENGTHS = [0, 1, 12, 13, 31, 32, 33, 135, 136, 137, 4096, 4097, 70_000];

const stdin = {
  contents: 'export * from "./keccak.ts"; export * from "./words.ts";',
  resolveDir: `${import.meta.dirname}/../src`,
};
const { text } = buildSync({ stdin, bundle: true, format: "cjs", external: ["@quorate/counters"], write: false })
  .outputFiles[0]!;

/** Loads both files with these globals. The result calls a function, and returns its value and its price. */
function load(globals: object) {
  const price = { ops: 0, bytes: 0 };
  const counters = { spend: (ops: number) => (price.ops += ops), allocate: (bytes: number) => (price.bytes += bytes) };
  const module = { exports: {} as Functions };
  runInNewContext(text, { ...globals, module, require: () => counters, Uint8Array });
  return <Value>(call: (functions: Functions) => Value) => {
    Object.assign(price, { ops: 0, bytes: 0 });
    return { value: call(module.exports), ...price };
  };
}

const native = load({ Buffer, process });
const portable = load({});

it.for(LENGTHS)("Node.js and a browser give the right values for the same price, which covers %i bytes", (length) => {
  const bytes = new Chance(`${length}`).bytes(length);
  const binary = Buffer.from(bytes).toString("latin1");
  const hex = `0x${bytes.toHex()}`;
  const hash = Buffer.from(keccak_256(bytes));
  const framed = Uint8Array.from([1, ...bytes, 2]);
  const cases: readonly [call: (functions: Functions) => unknown, value: unknown, bytesPerOp: number][] = [
    [({ readText }) => readText(framed, 1, length + 1), binary, 4],
    [({ readHex }) => readHex(framed, 1, length + 1), hex, 2],
    [({ hexOf }) => hexOf(binary), hex, 2],
    [({ packHex }) => packHex(hex), binary, 1],
    [({ numberOf }) => numberOf(binary), BigInt(`0x0${hex.slice(2)}`), 2],
    [({ keccakOfText }) => keccakOfText(binary), hash.toString("latin1"), 1.1],
    [({ keccak }) => keccak(framed, 1, length + 1), Uint8Array.from(hash), 1.1],
    [({ newBytes }) => newBytes(length), new Uint8Array(length), 64],
  ];
  for (const [call, value, bytesPerOp] of cases) {
    const result = native(call);
    expect(result.value, `${call}`).toEqual(value);
    expect(result.ops, `${call}`).toBeGreaterThanOrEqual(length / bytesPerOp);
    expect(portable(call), `${call}`).toEqual(result);
  }
});

it("Node.js's latin1Write gets no array that lies in V8's heap", () => {
  const lengths: number[] = [];
  const prototype = {
    latin1Write(this: Uint8Array) {
      lengths.push(this.length);
    },
  };
  const watched = load({ Buffer: { prototype } });
  for (const length of [32, 64, 65]) watched(({ writeText }) => writeText("x".repeat(32), new Uint8Array(length), 0));
  expect(lengths).toEqual([65]);
});

it("new bytes are zero, and share no byte with earlier ones", () => {
  const all = LENGTHS.flatMap((length) => Array.from({ length: 20 }, () => native(({ newBytes }) => newBytes(length))));
  for (const { bytes, value } of all) {
    expect([value.includes(0xff), bytes >= value.length]).toEqual([false, true]);
    value.fill(0xff);
  }
});

it("words survive each conversion", () => {
  for (let bits = 0n; bits <= 256n; bits++)
    for (const word of [2n ** bits - 1n, 2n ** bits % 2n ** 256n]) {
      const { value } = native(({ numberOf, packNumber, packWord, toNumber }) => {
        const short = packNumber(word);
        return [numberOf(short), numberOf(packWord(word)), toNumber(word), short.startsWith("\0")];
      });
      expect(value).toEqual([word, word, Number(word), false]);
    }
});
