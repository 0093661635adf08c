import { describe, expect, it } from "vitest";
import { parseCursor } from "./scan.ts";

const DIGITS = "1".repeat(1_000_000);

describe("a cursor", () => {
  it("may have leading zeros and must fit into 64 bits", () => {
    expect(parseCursor(`${"0".repeat(200_000)}18446744073709551615`)).toBe(2 ** 64);
    expect(parseCursor("-01")).toBe(2 ** 64);
    expect(parseCursor("+7")).toBe(7);
    expect(parseCursor("0")).toBe(0);
    for (const text of ["18446744073709551616", "-18446744073709551616", "-1", "", DIGITS, `${DIGITS}x`, "+", "1 "])
      expect(() => parseCursor(text)).toThrow(/invalid cursor/);
  });
});
