import { CODE_BYTES_PER_STEP, Code } from "@quorate/evm";
import { MemoryStore } from "@quorate/machine";
import { atEnd } from "@quorate/test-kit";
import { expect, it, vi } from "vitest";
import { codeAttacks, MeteredLedger } from "./step-attacks.ts";

const WHOLE_PRICE = 24_576 / CODE_BYTES_PER_STEP;

it("listed code saves most of its price, whatever the caches of a replica hold", () => {
  const ledger = new MeteredLedger();
  const [to = "", ...others] = ledger.deployMany(90, "00", "5b");
  const first = ledger.prepare({ to })();
  const snapshot = ledger.snapshot();
  const store = new MemoryStore();
  new MeteredLedger(store).machine.restore(snapshot.pieces, snapshot);
  const restarted = new MeteredLedger(store, ledger.time);
  const second = ledger.prepare({ to })();
  expect(first - second).toBeGreaterThan(0.9 * WHOLE_PRICE);
  // Queries clear the cache of code, and leave the list as it is.
  for (const other of others) restarted.rpc("eth_getCode", other, "latest");
  expect([restarted.prepare({ to })(), restarted.machine.digest]).toEqual([second, ledger.machine.digest]);
  // The automatic counters would raise the price again, and cause a flush.
  expect(ledger.machine.counterDecidedAt).toBe(0);
});

it.for(Object.entries(codeAttacks("00", "5b")))(
  "an attacker pays for three quarters of the code that a replica analyses: %s",
  ([, attack]) => {
    const analysed = new Set<Code>();
    const { get } = Object.getOwnPropertyDescriptor(Code.prototype, "targets")!;
    const targets = vi.spyOn(Code.prototype, "targets", "get").mockImplementation(function (this: Code) {
      analysed.add(this);
      return get!.call(this);
    });
    atEnd(() => targets.mockRestore());
    const round = attack(new MeteredLedger());
    analysed.clear();
    let steps = 0;
    for (let left = 8; left > 0; left--) for (const send of round()) steps += send();
    const bytes = [...analysed].reduce((sum, code) => sum + code.bytes.length, 0);
    expect(bytes).toBeGreaterThan(0);
    expect(steps).toBeGreaterThan((0.75 * bytes) / CODE_BYTES_PER_STEP);
  },
);
