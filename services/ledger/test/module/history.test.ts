import { MemoryStore } from "@quorate/machine";
import { atScale, SEED, scaled } from "@quorate/test-kit";
import { clusterOf, encoded } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Chance } from "../../../../packages/evm/test/chance.ts";
import type { StatePage } from "../../src/module/state-pages.ts";
import { COUNTER, LOGGER, STORE, Wallet, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const CAROL = new Wallet(3).address;
/**
 * The keys of the contract storage slots that the test writes. They are chosen so that the bytes of one key are often a prefix of
 * the bytes of another.
 */
const SLOTS = [0n, 1n, 0x100n, 0x1ffn, 0x10000n, 2n ** 248n, 2n ** 256n - 1n];

function stateAt(ledger: LedgerDriver, block: unknown): Readonly<Record<string, string>> {
  const values: Record<string, string> = {};
  for (let page: StatePage | undefined; page?.next !== null;) {
    page = ledger.rpc("quorate_getState", block, page?.next) as StatePage;
    for (const { address, storage, ...fields } of page.accounts)
      for (const [name, value] of Object.entries({ ...fields, ...storage })) values[`${address} ${name}`] = value;
  }
  return values;
}

/**
 * Adds blocks of random transactions until the ledger has this height. Returns, for each block, the state as it was read while
 * that block was the newest.
 */
function grow(ledger: LedgerDriver, chance: Chance, blocks: number): readonly Readonly<Record<string, string>>[] {
  const states = [stateAt(ledger, "latest")];
  const write = () => ({ to: STORE, data: word(chance.pick(SLOTS)) + word(chance.below(3)).slice(2) });
  const pay = () => ({ to: new Wallet(3 + chance.below(9)).address, value: chance.below(3) });
  const sign = () => chance.pick([ledger.alice, ledger.bob]).sign(chance.pick([write, write, pay])());
  while (ledger.height < blocks) {
    ledger.time += 86_400_000;
    ledger.send(sign(), ...chance.some(3, sign));
    states.push(stateAt(ledger, "latest"));
  }
  return states;
}

it("each old balance and slot equals the value of its time, also after a restart", () => {
  const chance = new Chance(`${SEED}`);
  const store = new MemoryStore();
  const before = new LedgerDriver({}, { store });
  const states = grow(before, chance, scaled({ small: 20, all: 60, long: 1000 }));
  before.machine.flush();
  const ledger = new LedgerDriver({}, { store });
  for (let round = 0; round < 1000; round++) {
    const block = chance.below(states.length);
    const slot = word(chance.pick(SLOTS));
    const { address } = new Wallet(1 + chance.below(11));
    expect(ledger.rpc("eth_getStorageAt", STORE, slot, block)).toBe(states[block]![`${STORE} ${slot}`] ?? word(0));
    expect(ledger.rpc("eth_getBalance", address, block)).toBe(states[block]![`${address} balance`] ?? "0x0");
  }
  expect(states.map((_, block) => stateAt(ledger, block))).toEqual(states);
  expect(() => ledger.balance(CAROL, states.length)).toThrow("header not found");
});

it("a call at an old block needs no more steps after many later blocks", () => {
  const fits = (stepsPerQuery: number, height: number): boolean => {
    const ledger = new LedgerDriver({}, { config: { stepsPerQuery } });
    while (ledger.height < height) ledger.send(ledger.alice.sign({ to: COUNTER }));
    const reply = ledger.query(["ETH.QUERY", "eth_call", JSON.stringify([{ to: COUNTER }, "0x2"])]);
    return "value" in reply && reply.value === `"${word(3)}"`;
  };
  let low = 100;
  let high = 1000;
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (fits(middle, 3)) high = middle;
    else low = middle;
  }
  expect([fits(low, 100), fits(high, 100)]).toEqual([false, true]);
});

it("historyBytes removes the old values with their block", () => {
  const ledger = new LedgerDriver({ historyBytes: 12_000 });
  const states = grow(ledger, new Chance(`${SEED}`), 20);
  const { firstBlock, bytes } = ledger.rpc("quorate_getHistory");
  expect(bytes).toBeLessThanOrEqual(12_000);
  for (let block = firstBlock; block <= 20; block++) expect(stateAt(ledger, block)).toEqual(states[block]);
  expect(() => ledger.balance(CAROL, firstBlock - 1)).toThrow(`the oldest block is ${firstBlock}`);
  const placesOf = (kind: string) => new Set(ledger.keys.flatMap((key) => (key[0] === kind ? key.slice(-12) : [])));
  expect(placesOf("v")).toEqual(placesOf("t"));
});

it.runIf(atScale("all"))("a block with more events than one query can return is read in parts", () => {
  const ledger = new LedgerDriver({}, { cluster: clusterOf(3) });
  let secret = 500;
  const send = (count: number) => {
    const { raw } = new Wallet(secret++).sign({ to: LOGGER, data: word(count), gas: 16_000_000 });
    return ["ETH.SEND", Buffer.from(raw.slice(2), "hex").toString("latin1")];
  };
  const time = (ledger.time += 10_000);
  const groups = [[14_000, 26_000], new Array(1500).fill(13), new Array(1500).fill(13)].map((counts, author) => {
    return { author, timestamp: time, payload: [["RESUME"], ...counts.map(send)].map((words) => encoded(words)) };
  });
  ledger.machine.apply({ index: ledger.machine.index + 1, time, chainDigest: "c" }, groups);
  const logs: { logIndex: string }[] = ledger.rpc("eth_getLogs", { address: LOGGER });
  expect(logs.length).toBeGreaterThan(70_000);
  expect(logs.every(({ logIndex }, at) => Number(logIndex) === at)).toBe(true);
  const receipts: { logs: unknown[] }[] = ledger.rpc("eth_getBlockReceipts", "latest");
  expect(receipts.flatMap((receipt) => receipt.logs)).toHaveLength(logs.length);
  expect(ledger.rpc("eth_getBlockByNumber", "latest", true).transactions).toHaveLength(receipts.length);
  expect(ledger.rpc("eth_getLogs", { address: LOGGER, topics: [word(1)] })).toEqual([]);
  expect(() => ledger.rpc("eth_getLogs", { fromBlock: "0x0" })).toThrow("use a smaller block range");
});
