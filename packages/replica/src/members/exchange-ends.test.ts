import { expect, it } from "vitest";
import { endsMessage } from "./exchange-ends.ts";

it("a message with 100,000 invalid certificates is refused before its items are checked", () => {
  const messageWith = (ends: readonly unknown[]) => endsMessage.safeParse({ kind: "ends", epoch: 0, ends });
  expect(messageWith(Array(100_000).fill(1)).error?.issues).toHaveLength(1);
  expect(messageWith([1]).success).toBe(false);
  expect(messageWith(Array(64).fill("AA==")).success).toBe(true);
});
