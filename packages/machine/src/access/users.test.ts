import { expect, it } from "vitest";
import { Batch } from "../store/batch.ts";
import { MemoryStore } from "../store/memory-store.ts";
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
