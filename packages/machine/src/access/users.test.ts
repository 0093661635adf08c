import { expect, it } from "vitest";
import { Batch } from "../store/batch.ts";
import { MemoryStore } from "../store/memory-store.ts";
import { NOTHING } from "./rules.ts";
import { CLOSED } from "./user-rules.ts";
import { Users } from "./users.ts";

it("no cache keeps a change of a user that was undone", () => {
  const batch = new Batch(new MemoryStore());
  const users = new Users(batch);
  const ann = { ...CLOSED, name: "ann", id: 1, stepsMax: 0, tenant: 0 };
  users.write(ann);
  batch.mark();
  users.write({ ...ann, stepsMax: 20_000 });
  expect(users.stepsMax("ann")).toBe(20_000);
  batch.rollback();
  expect(users.stepsMax("ann")).toBe(0);
});

it.each([
  [500, 60],
  [32, 1000],
  [500, 4],
  [20, 20],
])("all accepted users with %i rules of %i bytes stay decoded, because no budget counts a miss", (count, bytes) => {
  const users = new Users(new Batch(new MemoryStore()));
  const keys = Array.from({ length: count }, (_, at) => `~${at}`.padEnd(bytes, "k"));
  const write = (name: string): void =>
    users.write({ ...CLOSED, selectors: [{ ...NOTHING, keys }], name, id: 1, stepsMax: 0, tenant: 0 });
  const names: string[] = [];
  try {
    for (let at = 0; at < 1000; at++) {
      write(`user${at}`);
      names.push(`user${at}`);
    }
  } catch (error) {
    expect(String(error)).toContain("all users and their rules may take");
  }
  const decoded = names.map((name) => users.permissionsOf(name));
  expect(names.filter((name, at) => users.permissionsOf(name) !== decoded[at]).length).toBe(0);
  users.remove(names[0]!);
  expect(() => write("other")).not.toThrow();
});
