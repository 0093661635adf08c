import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { decodeUtf8, encodeUtf8, fromHex, toHex } from "../bytes.ts";
import type { Command } from "../ports.ts";
import { checkCommand, decodeCommand, encodeCommand, NAME_BYTES_MAX, WORDS_MAX } from "./command.ts";

const name = fc.string({ unit: "grapheme", maxLength: 12 });
const numbers = { id: name, sequence: fc.maxSafeNat(), acknowledgedUpTo: fc.maxSafeNat() };
const order = fc.record({ generation: fc.maxSafeNat(), after: fc.maxSafeNat() });
const commands: fc.Arbitrary<Command> = fc.record({
  words: fc.array(fc.uint8Array({ maxLength: 40 }), { minLength: 1, maxLength: 8 }),
  notAfter: fc.maxSafeNat(),
  session: fc.option(fc.oneof(fc.record(numbers), fc.record({ ...numbers, order })), { nil: undefined }),
  user: name,
  clientSignature: fc.option(fc.uint8Array({ minLength: 64, maxLength: 64 }), { nil: undefined }),
  stamp: fc.option(fc.record({ usersRevision: fc.nat(), isConfirmed: fc.boolean() }), { nil: undefined }),
});

const SET: Command = {
  words: ["SET", "a", "1"].map(encodeUtf8),
  notAfter: 300,
  session: undefined,
  user: "",
  clientSignature: undefined,
};

describe("a command", () => {
  it("is equal after encoding and decoding", async () => {
    await fc.assert(
      fc.property(commands, (command) => {
        expect(checkCommand(command)).toBeUndefined();
        expect(decodeCommand(encodeCommand(command))).toEqual(command);
      }),
    );
  });

  it("has one encoding", async () => {
    await fc.assert(
      fc.property(commands, fc.nat(), fc.nat(255), (command, at, byte) => {
        const bytes = encodeCommand(command);
        bytes[at % bytes.length] = byte;
        const read = decodeCommand(bytes);
        if ("words" in read) expect(encodeCommand(read)).toEqual(bytes);
      }),
      { numRuns: scaled({ small: 300, all: 2000 }) },
    );
  });

  it("has the encoding of format version 1", () => {
    expect(toHex(encodeCommand(SET))).toBe("10ac02" + "03035345540161" + "0131");
    const full: Command = {
      ...SET,
      session: { id: "s", sequence: 2, acknowledgedUpTo: 1 },
      user: "u",
      clientSignature: new Uint8Array(64).fill(7),
      stamp: { usersRevision: 2, isConfirmed: true },
    };
    expect(toHex(encodeCommand(full))).toBe(`1fac0205${"01730201"}${"0175"}${"07".repeat(64)}${"030353455401610131"}`);
  });

  it("is rejected before encoding if it exceeds the format's limits", () => {
    const long = "x".repeat(NAME_BYTES_MAX + 1);
    const session = { id: "s", sequence: 1, acknowledgedUpTo: 0 };
    const bad: readonly [Partial<Command>, string][] = [
      [{ words: [] }, "bad-number"],
      [{ words: Array.from({ length: WORDS_MAX + 1 }, () => new Uint8Array(0)) }, "too-large"],
      [{ notAfter: -1 }, "bad-number"],
      [{ notAfter: 0.5 }, "bad-number"],
      [{ user: long }, "too-large"],
      [{ session: { ...session, id: long } }, "too-large"],
      [{ session: { ...session, sequence: Number.NaN } }, "bad-number"],
      [{ clientSignature: new Uint8Array(63) }, "bad-signature"],
    ];
    for (const [change, code] of bad) {
      expect(checkCommand({ ...SET, ...change })?.code).toBe(code);
      expect(() => encodeCommand({ ...SET, ...change })).toThrow(code);
    }
  });

  it("is rejected with the matching code if its bytes are invalid", () => {
    const invalid: readonly [string, string][] = [
      ["", "truncated"],
      ["20ac020100", "bad-version"],
      ["90ac020100", "non-canonical"],
      ["18ac02", "truncated"],
      ["10ac0200", "bad-number"],
      ["10ac02010000", "trailing-bytes"],
      ["12ac02000100", "non-canonical"],
      ["12ac0202c0800100", "non-canonical"],
      ["10ac02ffffffff0f00", "too-large"],
    ];
    for (const [hex, code] of invalid) expect(decodeCommand(fromHex(hex)), hex).toMatchObject({ code });
  });
});

describe("UTF-8", () => {
  const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

  it("is encoded as by TextEncoder, lone surrogates included", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 0x10ffff })).map((points) => String.fromCodePoint(...points)),
        fc.string({ unit: fc.nat(0xffff).map((c) => String.fromCharCode(c)) }),
        (text, wild) => {
          expect(encodeUtf8(text)).toEqual(new TextEncoder().encode(text));
          expect(encodeUtf8(wild)).toEqual(new TextEncoder().encode(wild));
        },
      ),
    );
  });

  it("is decoded as by a strict TextDecoder", async () => {
    const near = fc.array(
      fc.constantFrom(0x41, 0x80, 0xbf, 0xc0, 0xc2, 0xe0, 0xa0, 0xed, 0xef, 0xf0, 0x90, 0xf4, 0x8f, 0xf8),
    );
    await fc.assert(
      fc.property(
        fc.oneof(
          fc.uint8Array({ maxLength: 8 }),
          near.map((bytes) => Uint8Array.from(bytes)),
        ),
        (bytes) => {
          let expected: string | undefined;
          try {
            expected = strict.decode(bytes);
          } catch {
            expected = undefined;
          }
          expect(decodeUtf8(bytes)).toBe(expected);
        },
      ),
      { numRuns: scaled({ small: 1_000, all: 10_000 }) },
    );
  });
});
