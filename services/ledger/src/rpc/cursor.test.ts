import { expect, it } from "vitest";
import type { Caller } from "./caller.ts";
import { Cursor } from "./cursor.ts";

/** A replica whose snapshot begins with block 5. */
const caller = {
  queryLocally: async (_: string, [number]: readonly string[]) =>
    JSON.stringify(Number(number) < 5 ? null : { transactions: [number] }),
} as unknown as Caller;

it.each(["headers", "transactions"] as const)(
  "a cursor of %s fails instead of skipping a pruned block",
  async (kind) => {
    expect(await new Cursor({ kind }, 4).advance(caller, 7)).toHaveLength(3);
    await expect(new Cursor({ kind }, 3).advance(caller, 7)).rejects.toThrow("block 4 is no longer kept");
  },
);
