import { describe, expect, it } from "vitest";
import { parseDouble } from "./arguments.ts";

const DIGITS = "1".repeat(1_000_000);

describe("a double", () => {
  it.each(["1", "1.", "1.5", ".5", "1.e5", "1e5", "-1.5E-2", "+1"])("is read from %s", (text) => {
    expect(parseDouble(text)).toBe(Number(text));
  });

  it.each([".", "", "1.5.", "1e", "e5", "1x"])("is not read from '%s'", (text) => {
    expect(parseDouble(text)).toBeUndefined();
  });

  // A regular expression with backtracking would need an hour for one of these.
  it.each([`${DIGITS}x`, `${DIGITS}.${DIGITS}x`, `1e${DIGITS}x`, `0x${DIGITS}.${DIGITS}x`])(
    "is refused in one pass, however long its text (%#)",
    (text) => {
      expect(parseDouble(text)).toBeUndefined();
    },
  );
});
