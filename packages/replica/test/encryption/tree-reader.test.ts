// The cache of the inner nodes of an encrypted state.
import { randomBytes } from "node:crypto";
import type { ByteString, Entry } from "@quorate/machine";
import { temporaryDirectory } from "@quorate/test-kit";
import { open } from "lmdb";
import { expect, it, onTestFinished } from "vitest";
import { Cipher } from "../../src/crypto/cipher.ts";
import { encryptedFormat } from "../../src/disk/state/record-format.ts";
import { RECORD_ENCODING } from "../../src/disk/state/stored-record.ts";
import { TreeReader } from "../../src/disk/state/tree-reader.ts";

const FLUSHES = 500;
/** Returns the 500-byte key for a number. Long keys make the tree deep even with few records. */
const keyOf = (number: number): ByteString => String(number).padStart(3, "0").padEnd(500, "-");

it("a reader drops the nodes that flushes have replaced, and keeps the others", () => {
  const root = open({ path: temporaryDirectory("tree"), noSync: true });
  onTestFinished(() => root.close());
  const content = root.openDB<Buffer, ByteString>({ name: "a", ...RECORD_ENCODING });
  const cipher = new Cipher([randomBytes(32)]);
  const reader = new TreeReader(content, cipher);
  const flush = (entries: Entry[]): void => {
    root.transactionSync(() => encryptedFormat(cipher).filler(content)(entries));
    root.resetReadTxn();
  };
  flush(Array.from({ length: 200 }, (_, at) => [keyOf(at), "first"]));
  const firstRoot = reader.node(reader.head.root);
  const unchangedId = firstRoot.link(firstRoot.count - 1)!;
  const unchanged = reader.node(unchangedId);
  expect(unchanged.height).toBeGreaterThan(0);

  const replacedRoots: number[] = [];
  for (let count = 0; count < FLUSHES; count++) {
    replacedRoots.push(reader.head.root);
    flush([[keyOf(0), String(count)]]);
    expect(reader.get(keyOf(0))).toBe(String(count));
  }

  // The file no longer has these nodes.
  for (const id of replacedRoots.slice(0, -64)) expect(() => reader.node(id)).toThrow("is missing");
  expect(reader.node(unchangedId)).toBe(unchanged);
});
