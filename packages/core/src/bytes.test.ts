import { expect, it } from "vitest";
import { allocateBytes, decodeUtf8, encodeUtf8 } from "./bytes.ts";

it("allocateBytes returns zeros that no other result shares", () => {
  const all = Array.from({ length: 250 }, (_, nth) => {
    const bytes = allocateBytes(nth * 11);
    expect(bytes.length).toBe(nth * 11);
    expect(bytes.some(Boolean)).toBe(false);
    return bytes.fill(nth);
  });
  expect(all.every((bytes, nth) => bytes.every((byte) => byte === nth))).toBe(true);
});

it.each([0, 1, 1024, 1025, 200_000])("a text of %i groups of characters survives UTF-8", (count) => {
  const text = "aä€😀".repeat(count);
  expect(decodeUtf8(encodeUtf8(text))).toBe(text);
});
