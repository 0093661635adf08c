// The examples of appendices C.3 to C.6 of RFC 7541, and its tables, as the package hpack.js has them.
import { createRequire } from "node:module";
import { expect, it } from "vitest";
import { HpackDecoder } from "../../../src/http2/hpack.ts";
import { type Field, STATIC_TABLE } from "../../../src/http2/hpack-tables.ts";
import { decodeHuffman } from "../../../src/http2/huffman.ts";

interface Example {
  readonly id: string;
  readonly input: string;
  readonly output: readonly Field[];
  readonly table: readonly (readonly [name: string, value: string, size: number])[];
}

const require = createRequire(import.meta.url);
const EXAMPLES: readonly Example[] = require("hpack.js/test/fixtures.js").specExamples;
const CODES: readonly (readonly [bits: number, code: number])[] = require("hpack.js/lib/hpack/huffman.js").encode;
const ENTRIES: readonly { name: string; value: string }[] = require("hpack.js/lib/hpack/static-table.js").table;

const TABLE_OF_256_BYTES = Buffer.of(0x3f, 0xe1, 0x01);

it.each(["C.3", "C.4", "C.5", "C.6"])("the blocks of appendix %s give its fields and its tables", (appendix) => {
  const decoder = new HpackDecoder(() => {});
  if (appendix >= "C.5") decoder.decode(TABLE_OF_256_BYTES);
  const entryAt = (at: number) => decoder.decode(Buffer.of(0x80 + 62 + at))[0];
  const examples = EXAMPLES.filter(({ id }) => id.startsWith(appendix));
  expect(examples).toHaveLength(3);
  for (const { input, output, table } of examples) {
    expect(decoder.decode(Buffer.from(input.replaceAll(" ", ""), "hex"))).toEqual(output);
    expect(table.map((_, at) => entryAt(at))).toEqual(table.map(([name, value]) => [name, value]));
    expect(() => entryAt(table.length)).toThrow("no index");
  }
});

it("the static table is that of appendix A", () => {
  expect(STATIC_TABLE).toEqual(ENTRIES.map(({ name, value }) => [name, value]));
});

it("each code of appendix B gives its byte", () => {
  for (const [byte, [length, code]] of CODES.slice(0, 256).entries()) {
    const groups = code
      .toString(2)
      .padStart(length, "0")
      .match(/.{1,8}/g)!;
    const bytes = Buffer.from(groups.map((bits) => Number.parseInt(bits.padEnd(8, "1"), 2)));
    expect(decodeHuffman(bytes, 0, bytes.length)).toBe(String.fromCharCode(byte));
  }
});
