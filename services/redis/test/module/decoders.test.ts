// Tests with small inputs that expand to much data, and with long inputs that once overflowed the stack of a regular expression.

import { DEFAULT_CONFIG, type Reply } from "@quorate/machine";
import { Driver, FEW_STEPS } from "@quorate/test-kit/driver";
import { describe, expect, it, vi } from "vitest";
import { littleEndian } from "../../src/module/rdb/compact.ts";
import { ByteReader } from "../../src/module/rdb/reader.ts";
import { sealed, unsealed } from "../../src/module/rdb/seal.ts";
import { dumpLength, dumpString } from "../../src/module/rdb/writer.ts";

const COPY_BYTES = 264;
const errorOf = (reply: Reply): string => (reply.kind === "error" ? reply.text.slice(0, 200) : reply.kind);

/**
 * Encodes an LZF-compressed string, as in the payload of Redis's RESTORE. It expands to `head`, then `unit`, then further
 * repetitions of `unit` that fill `copies` times 264 bytes, and then `tail`.
 */
function compressed(head: string, unit: string, copies: number, tail = ""): string {
  const literal = (text: string): string => (text === "" ? "" : String.fromCharCode(text.length - 1) + text);
  const codes = literal(head + unit) + `\xe0\xff${String.fromCharCode(unit.length - 1)}`.repeat(copies) + literal(tail);
  const size = head.length + unit.length + COPY_BYTES * copies + tail.length;
  return `\xc3${dumpLength(codes.length)}${dumpLength(size)}${codes}`;
}

describe("RESTORE", () => {
  const STEPS = 2000;
  const COPIES = 200;
  /** The number of elements to which a compressed test value expands. Each element takes two bytes. */
  const ELEMENTS = 1 + (COPIES * COPY_BYTES) / 2;
  const packed = (headBytes: number, element: string): string => {
    const head = littleEndian(headBytes + 2 * ELEMENTS + 1, 4).padEnd(headBytes, "\0");
    return compressed(head, element, COPIES, "\xff");
  };
  const listpack = packed(6, "\x01\x01");
  const ziplist = packed(10, "\x02\xf2");
  const integers = compressed(littleEndian(2, 4) + littleEndian(ELEMENTS, 4), "\x01\x01", COPIES);
  const stream = (node: string): string => `\x13\x01${dumpString("\0".repeat(16))}${node}`;

  it("decompresses no more bytes than DUMP can return", () => {
    const driver = new Driver({ config: { replyBytesMax: 1_000_000 } });
    const list = (count: number) => sealed(`\x01${dumpLength(count)}${compressed("", "x", COPIES).repeat(count)}`);
    expect(errorOf(driver.run("RESTORE", "k", "0", list(20)))).toContain("1000000 bytes after decompression");
    expect(errorOf(driver.run("RESTORE", "k", "0", list(2)))).toBe("simple");
  });

  it("accepts no changed byte of a stream with which later commands fail for a defect", () => {
    const driver = new Driver();
    for (const id of [1, 2, 3, 4, 5]) driver.cli(`XADD model ${id}-1 f v`);
    driver.cli("XGROUP CREATE model old 0");
    driver.cli("XREADGROUP GROUP old c COUNT 2 STREAMS model >");
    const dump = unsealed((driver.run("DUMP", "model") as Extract<Reply, { kind: "bulk" }>).value);
    const read = (group: string) => `XREADGROUP GROUP ${group} c COUNT 1 STREAMS s >`;
    const later = ["XGROUP CREATE s new 0", ...["new", "new", "old", "old"].map(read), "XINFO STREAM s FULL", "DUMP s"];
    let accepted = 0;
    for (let at = 1; at < dump.length; at++)
      for (const byte of ["\x00", "\x01", "\x3f"]) {
        const changed = sealed(dump.slice(0, at) + byte + dump.slice(at + 1));
        if (driver.run("RESTORE", "s", "0", changed, "REPLACE").kind === "error") continue;
        accepted++;
        for (const line of later) expect(driver.cli(line), `byte ${at}: ${line}`).not.toContain("was not applied");
      }
    expect(accepted).toBeGreaterThan(20);
  });

  it.each([
    ["a quicklist of listpacks", `\x12\x01\x02${listpack}`],
    ["a quicklist of ziplists", `\x0e\x01${ziplist}`],
    ["a hash in a listpack", `\x10${listpack}`],
    ["a sorted set in a ziplist", `\x0c${ziplist}`],
    ["a set of integers", `\x0b${integers}`],
    ["a stream", stream(listpack)],
    ["a list of empty strings", `\x01${dumpLength(ELEMENTS)}${"\0".repeat(ELEMENTS)}`],
  ])("stops reading %s when its steps are used", (_, value) => {
    const driver = new Driver({ config: { stepsPerCommand: STEPS } });
    const take = vi.spyOn(ByteReader.prototype, "take");
    const reply = driver.run("RESTORE", "k", "0", sealed(value));
    const reads = take.mock.calls.length;
    take.mockRestore();
    expect(errorOf(reply)).toContain(`exceeds the limit of ${STEPS} steps`);
    expect(reads).toBeLessThan(4 * STEPS);
  });
});

describe("a word of 8 MiB", () => {
  const { valueBytesMax } = DEFAULT_CONFIG;

  it("is refused as the first line of a library in FUNCTION RESTORE", () => {
    const dump = sealed(`\xf5${compressed("#!", "a", Math.floor((valueBytesMax - 3) / COPY_BYTES))}`);
    expect(errorOf(new Driver().run("FUNCTION", "RESTORE", dump))).toMatch(/^ERR the first line .* at most 4096 bytes/);
  });

  it("is refused as a password hash", () => {
    const hash = `a${"$a".repeat(valueBytesMax / 2 - 1)}`;
    expect(errorOf(new Driver().run("USER.SET", "ann", "HASH", hash))).toMatch(/^ERR a password hash/);
  });

  it("is cut short in an error", () => {
    const reply = new Driver().run("XCLAIM", "s", "\n".repeat(valueBytesMax), "c", "0", "1-1");
    expect(reply.kind === "error" && reply.text.length).toBeLessThan(5000);
  });

  it("is counted before PFADD hashes it", () => {
    expect(errorOf(new Driver({ config: FEW_STEPS }).run("PFADD", "h", "x".repeat(valueBytesMax)))).toContain("steps");
  });

  it("is refused as a stream ID before it becomes a number", () => {
    const parse = vi.spyOn(globalThis, "BigInt");
    const reply = new Driver().run("XRANGE", "s", "1".repeat(valueBytesMax), "+");
    const longest = Math.max(0, ...parse.mock.calls.map(([text]) => String(text).length));
    parse.mockRestore();
    expect(errorOf(reply)).toMatch(/^ERR Invalid stream ID/);
    expect(longest).toBeLessThan(128);
  });
});

it("RESTORE accepts the dump of a stream whose entry has the highest count of deliveries", () => {
  const driver = new Driver();
  const claim = "XCLAIM s g c 0 1-1";
  for (const line of ["XADD s 1-1 a b", "XGROUP CREATE s g 0", `${claim} FORCE RETRYCOUNT ${2 ** 53 - 1}`, claim])
    driver.cli(line);
  const dump = driver.run("DUMP", "s");
  expect(driver.run("RESTORE", "copy", "0", dump.kind === "bulk" ? dump.value : "").kind).toBe("simple");
});
