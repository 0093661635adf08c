import { expect, it } from "vitest";
import { assignMeta, type Meta, unpackMeta } from "./meta.ts";

it("assignMeta copies each field, so that a rollback restores it", () => {
  const copy = unpackMeta(undefined);
  const original = Object.fromEntries(Object.keys(copy).map((field) => [field, `the value of ${field}`]));
  assignMeta(copy, original as unknown as Meta);
  expect(copy).toEqual(original);
});
