import { expect, it } from "vitest";
import { seal, unseal } from "./stored-record.ts";

it.each(["", "value\xff"])("a record with the value %j is corrupt after any bit of it or its key changes", (value) => {
  expect(unseal("key", seal("key", value))).toBe(value);
  const both = Buffer.concat([Buffer.from("key"), seal("key", value)]);
  for (let bit = 0; bit < 8 * both.length; bit++) {
    const changed = Buffer.from(both);
    changed[bit >> 3]! ^= 1 << (bit & 7);
    expect(() => unseal(changed.toString("latin1", 0, 3), changed.subarray(3))).toThrow("corrupt");
  }
});
