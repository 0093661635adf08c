import { expect, it } from "vitest";
import type { Cursor } from "./cursor.ts";
import { Filters } from "./filters.ts";

const cursor = {} as Cursor;

it("a user that has all filters of a replica loses its unused ones to another user, down to an equal share", () => {
  const filters = new Filters();
  const [used, unused] = Array.from({ length: 1024 }, () => filters.add(cursor, "eve"));
  expect(() => filters.add(cursor, "eve")).toThrow("this replica has 1024 filters");
  filters.use(used);
  const own = Array.from({ length: 512 }, () => filters.add(cursor, "root"));
  for (const user of ["eve", "root"]) expect(() => filters.add(cursor, user)).toThrow("this replica has 1024 filters");
  expect(() => filters.use(unused)).toThrow("filter not found");
  for (const id of [used, ...own]) expect(filters.use(id)).toBe(cursor);
});
