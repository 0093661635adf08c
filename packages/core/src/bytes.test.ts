import { expect, it } from "vitest";
import { allocateBytes } from "./bytes.ts";

it("allocateBytes returns zeros that no other result shares", () => {
  const all = Array.from({ length: 250 }, (_, nth) => {
    const bytes = allocateBytes(nth * 11);
    expect(bytes.length).toBe(nth * 11);
    expect(bytes.some(Boolean)).toBe(false);
    return bytes.fill(nth);
  });
  expect(all.every((bytes, nth) => bytes.every((byte) => byte === nth))).toBe(true);
});
