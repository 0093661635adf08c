import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createdAddress, encodeRlp, fromHex, type Hex, keccak, SortedTrie, toHex, trieRoot } from "@quorate/evm";
import { printReply } from "@quorate/machine";
import { atEnd, atScale, SEED, scaled, temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { Chance } from "../../../../packages/evm/test/chance.ts";
import { MemoryState } from "../../../../packages/evm/test/memory-state.ts";
import { Dump } from "../../src/dump/dump.ts";
import { SortedLines } from "../../src/dump/sorted-lines.ts";
import { readSettings } from "../../src/genesis.ts";
import { COUNTER, HISTORIAN, ledgerOf, STORE, Wallet, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const ALICE = new Wallet(1).address;
const { allocations: CONTRACTS } = ledgerOf([]) as { allocations: Record<Hex, { code: Hex }> };

function dumpOf(text: string): Dump {
  const path = join(temporaryDirectory("dump"), "dump.json");
  writeFileSync(path, text);
  const dump = new Dump(path, () => {});
  atEnd(() => dump.close());
  return dump;
}

/**
 * Builds the state of a chain to import, with this number of storage slots. Returns its state root, and the state both as a Besu
 * genesis and as the lines of a geth dump.
 */
function oldChain(slots: number) {
  const state = new MemoryState();
  const storage = Array.from({ length: slots }, (_, at) => [word(at), word(at + 1)] as const);
  state.put(ALICE, { nonce: 7n, balance: 10n ** 20n });
  for (const address of [STORE, HISTORIAN]) state.put(address, { nonce: 1n, code: fromHex(CONTRACTS[address]!.code) });
  for (const [slot, value] of storage) state.putSlot(STORE, BigInt(slot), BigInt(value));
  const alloc = {
    [ALICE.slice(2).toUpperCase()]: { comment: 'a "test" key\\', nonce: "0x7", balance: "0x56bc75e2d63100000" },
    [STORE]: { ...CONTRACTS[STORE], nonce: "0x1", storage: Object.fromEntries([...storage, [word(slots), word(0)]]) },
    [HISTORIAN]: { ...CONTRACTS[HISTORIAN], nonce: "0x1", balance: "0" },
  };
  const short = Object.fromEntries(storage.map(([slot, value]) => [slot, BigInt(value).toString(16)]));
  const lines = [
    { root: state.root() },
    { balance: "0", nonce: 1, ...CONTRACTS[HISTORIAN], address: HISTORIAN },
    { balance: "0", nonce: 1, ...CONTRACTS[STORE], storage: short, address: STORE, key: toHex(keccak(fromHex(STORE))) },
    { balance: `${10n ** 20n}`, nonce: 7, address: ALICE },
  ];
  const genesis = { config: { chainId: 1337, qbft: { validators: [[1], {}] } }, nonce: "0x0", alloc };
  return {
    root: state.root(),
    genesis: JSON.stringify(genesis, undefined, 1),
    lines: lines.map((line) => JSON.stringify(line)).join("\n"),
  };
}

describe("dumps", () => {
  it("a trie of sorted keys has the root of the whole trie", () => {
    const chance = new Chance(`${SEED}`);
    for (let round = 0; round < scaled({ small: 20, all: 100, long: 10_000 }); round++) {
      const key = () => chance.bytes(3).map((byte) => byte & 0x13);
      const entries = new Map(chance.some(40, () => [toHex(key()), chance.bytes(1 + chance.below(40))] as const));
      const trie = new SortedTrie();
      for (const key of [...entries.keys()].sort()) trie.add(key.slice(2), entries.get(key)!);
      expect(trie.root()).toEqual(trieRoot([...entries].map(([key, value]) => [fromHex(key), value])));
    }
  });

  it("lines of many runs come in order, also a second time", () => {
    const chance = new Chance(`${SEED}`);
    const sorted = new SortedLines(300);
    atEnd(() => sorted.close());
    const lines = [...chance.some(500, () => toHex(chance.bytes(chance.below(9)))), "0x7".repeat(50_000)];
    for (const line of lines) sorted.add(line);
    expect([[...sorted], [...sorted]]).toEqual([lines.sort(), lines]);
  });

  it("a genesis and a dump of one state have its root and the same chunks", () => {
    // With this size, the storage is longer than the piece that the reader keeps.
    const { root, genesis, lines } = oldChain(scaled({ small: 20, all: 8000 }));
    const one = dumpOf(genesis);
    const other = dumpOf(lines);
    expect([one.stateRoot, one.hasRoot, other.hasRoot]).toEqual([root, false, true]);
    expect(other.links).toEqual(one.links);
  });

  it("a dump with one changed digit, or without its end, is refused", () => {
    const chance = new Chance(`${SEED}`);
    const { lines, root } = oldChain(3);
    const digits = [...lines.matchAll(/\d/g)];
    for (let round = 0; round < scaled({ small: 5, all: 30, long: 1000 }); round++) {
      const { index, 0: digit } = chance.pick(digits);
      const changed = lines.slice(0, index) + ((Number(digit) + 1) % 10) + lines.slice(index + 1);
      for (const text of [changed, lines.slice(0, index)])
        expect(() => dumpOf(text).checkRoot(root), text).toThrow(expect.objectContaining({ name: "DumpError" }));
    }
    expect(() => dumpOf(`${lines}\n${lines}`)).toThrow("twice");
  });
});

it.runIf(atScale("all"))("a ledger takes only the next chunk of its dump, and then continues the old chain", () => {
  const dump = dumpOf(oldChain(4000).lines);
  const chunks = [...dump.chunks()];
  const { links } = dump;
  const ledger = new LedgerDriver({ allocations: {}, firstBlock: 5000, importHash: links[0] });
  const send = (at: number, chunk = chunks[at]!) => printReply(ledger.run("ETH.IMPORT", chunk, links[at + 1]!));
  const [old, next] = [6, 7].map((nonce) => ledger.alice.sign({ nonce, to: STORE, data: word(3) + word(9).slice(2) }));
  expect(chunks).toHaveLength(2);
  for (const reply of [send(1), send(0, chunks[0]!.replace('"0x1"', '"0x2"'))]) expect(reply).toContain("not the next");
  expect([send(0), send(0)]).toEqual(["OK", expect.stringContaining("not the next")]);
  expect(ledger.send(next!)[0]).toContain("waits for its first state");
  expect(() => ledger.balance(ALICE)).toThrow("waits for its first state");
  expect([send(1), send(1)]).toEqual(["OK", expect.stringContaining("waits for no import")]);
  expect(ledger.send(old!, next!)).toEqual([expect.stringContaining("nonce too low"), "success"]);
  expect([5000, 5001].map((block) => ledger.rpc("eth_getStorageAt", STORE, "0x3", block))).toEqual([word(4), word(9)]);
  expect(ledger.rpc("eth_call", { to: HISTORIAN, data: word(1) }, "earliest")).toBe(word(0));
  expect(() => readSettings(ledgerOf([], { importHash: links[0] }))).toThrow("exactly the state of its dump");
});

it("the pages of the state give no slot of a removed account to another account", () => {
  const dump = dumpOf(JSON.stringify({ alloc: { [STORE]: { balance: "0", storage: { "0x1": "0x2" } } } }));
  const ledger = new LedgerDriver({ allocations: {}, importHash: dump.links[0] });
  ledger.run("ETH.IMPORT", [...dump.chunks()][0]!, dump.links[1]!);
  ledger.send(ledger.alice.sign({ to: STORE }));
  expect([0, 1].map((block) => ledger.rpc("quorate_getState", block).accounts)).toMatchObject([
    [{ address: STORE, storage: { [word(1)]: word(2) } }],
    [{ address: ALICE }],
  ]);
});

describe("settings for contracts of other chains", () => {
  it("a genesis raises the limits of code and gas", () => {
    const results = [{}, { codeBytesMax: 100_000, transactionGasMax: 2 ** 25 }].map((settings) => {
      const ledger = new LedgerDriver(settings);
      const create = (size: string, gas: number) => ledger.send(ledger.alice.sign({ data: `0x62${size}5ff3`, gas }))[0];
      const statuses = [create("006001", 2 ** 24), create("0186a1", 2 ** 25), create("0186a0", 2 ** 25)];
      return [
        ...statuses.map((status) => status!.slice(0, 27)),
        ledger.rpc("eth_getCode", createdAddress(ALICE, 2n)).length,
      ];
    });
    const refused = "(error) ETH transaction gas";
    expect(results).toEqual([
      ["failed", refused, refused, 2],
      ["success", "failed", "success", 200_002],
    ]);
  });

  it("a transaction without a chain id runs only if the genesis allows it", () => {
    // As in a deployment without a key, the signature is a constant.
    const constant = BigInt(`0x${"22".repeat(32)}`);
    const raw = toHex(encodeRlp([0, 0, 100_000, fromHex(COUNTER), 0, "", 27, constant, constant]));
    expect(new LedgerDriver().send({ raw })[0]).toContain("only replay-protected");
    expect(new LedgerDriver({ requiresChainId: false }).send({ raw })).toEqual(["success"]);
  });
});
