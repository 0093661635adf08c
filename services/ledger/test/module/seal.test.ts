import { expect, it } from "vitest";
import { LedgerDriver } from "./driver.ts";

const to = `0x${"c9".repeat(20)}`;

// The contracts use their remaining gas (5a) as topics, so that the topics of a transaction differ.
it.each([
  { load: "many transactions", count: 32, code: "00" },
  { load: "the logs of token transfers", count: 32, code: "5a5a5a60205fa3" },
  { load: "a large log", code: "620100005fa0" },
  { load: "many topics", code: "5a5a5a5a5f5fa4".repeat(200) },
  { load: "many empty logs", code: "5f5fa0".repeat(500) },
  { load: "a large transaction", code: "00", data: "00".repeat(50_000) },
])("no counter decides when a block with $load is sealed", ({ code, count = 1, data = "" }) => {
  const ledger = new LedgerDriver({ allocations: { [to]: { code: `0x${code}` } } });
  const sent = Array.from({ length: count }, () => ledger.alice.sign({ to, gas: 1_000_000, data: `0x${data}` }));
  expect(ledger.send(...sent)).toEqual(sent.map(() => "success"));
  expect(ledger.machine.counterDecidedAt).toBe(0);
});
