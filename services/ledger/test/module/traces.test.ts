import { createdAddress } from "@quorate/evm";
import { atScale } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { CLOCK, COUNTER, FUNDS, HISTORIAN, LOGGER, RELAY, REVERTER, STORE, Wallet, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const CAROL = new Wallet(3).address;
const CALLS = { tracer: "callTracer" };
const via = (to: string, data = "0x") => ({ to: RELAY, data: word(to) + data.slice(2) });
const REASON = `0x08c379a0${word(32).slice(2)}${word(5).slice(2)}${Buffer.from("café").toString("hex").padEnd(64, "0")}`;

describe("traces", () => {
  it("a trace sees the state between the transactions of an old block", () => {
    const ledger = new LedgerDriver();
    const sent = [0, 1, 2].map(() => ledger.alice.sign(via(COUNTER, word(7))));
    ledger.send(...sent.slice(0, 2));
    ledger.send(sent[2]!);
    const { hash } = sent[1]!;
    const { gasUsed, logs } = ledger.rpc("eth_getTransactionReceipt", hash);
    const tree = ledger.rpc("debug_traceTransaction", hash, { ...CALLS, tracerConfig: { withLog: true } });
    const log = { address: COUNTER, topics: [word(7)], data: word(2), index: logs[0].logIndex };
    expect(tree).toMatchObject({ to: RELAY, gasUsed, calls: [{ from: RELAY, output: word(2), logs: [log] }] });
    const { structLogs } = ledger.rpc("debug_traceTransaction", hash);
    expect(structLogs.filter(({ op }: { op: string }) => op === "SSTORE")).toMatchObject([
      { depth: 2, gasCost: 2900, stack: ["0x2", "0x2", "0x0"], storage: { [word(0)]: word(2) } },
    ]);
    const difference = { tracer: "prestateTracer", tracerConfig: { diffMode: true } };
    expect(ledger.rpc("debug_traceTransaction", hash, difference).post).toEqual({
      [ledger.alice.address]: { nonce: 2 },
      [COUNTER]: { storage: { [word(0)]: word(2) } },
    });
    const ofBlock = ledger.rpc("debug_traceBlockByNumber", "0x1", CALLS);
    expect(ofBlock[1]).toEqual({ txHash: hash, result: ledger.rpc("debug_traceTransaction", hash, CALLS) });
    expect(ledger.rpc("trace_block", "0x1").slice(2)).toEqual(ledger.rpc("trace_transaction", hash));
  });

  it("a trace shows the call that has reverted, with its reason", () => {
    const ledger = new LedgerDriver();
    const sent = ledger.alice.sign(via(RELAY, via(REVERTER, REASON).data));
    ledger.send(sent);
    expect(ledger.rpc("debug_traceTransaction", sent.hash, CALLS).calls[0].calls).toMatchObject([
      { to: REVERTER, error: "execution reverted", revertReason: "café" },
    ]);
    expect(ledger.rpc("trace_transaction", sent.hash)).toMatchObject([
      { traceAddress: [], subtraces: 1 },
      { traceAddress: [0], subtraces: 1 },
      { traceAddress: [0, 0], subtraces: 0, error: "Reverted", action: { to: REVERTER }, result: { output: REASON } },
    ]);
  });

  it("a trace shows creations, calls without funds and SELFDESTRUCT", () => {
    const ledger = new LedgerDriver();
    const sent = ledger.alice.sign({ value: 1, data: "0x5f5f5f5f6002335af15033ff" });
    ledger.send(sent);
    const created = createdAddress(ledger.alice.address, 0n);
    expect(ledger.rpc("trace_transaction", sent.hash)).toMatchObject([
      { type: "create", subtraces: 2, result: { address: created } },
      { type: "call", traceAddress: [0], error: "insufficient balance for transfer", result: null },
      { type: "suicide", traceAddress: [1], action: { address: created, balance: "0x1" } },
    ]);
  });

  it.runIf(atScale("all"))("a trace that is too large is an error that names the remedy", () => {
    const ledger = new LedgerDriver();
    const call = { data: "0x5f620100005260015b600856" };
    expect(() => ledger.rpc("debug_traceCall", call, "latest", { enableMemory: true })).toThrow("use disableStack");
    expect(ledger.rpc("debug_traceCall", { ...call, gas: "0x20000" }, "latest", { limit: 5 }).structLogs).toHaveLength(
      5,
    );
  });
});

describe("simulations", () => {
  const ledger = new LedgerDriver({ minGasPrice: "2" });
  ledger.send(ledger.alice.sign({ to: COUNTER, price: 3 }), ledger.bob.sign({ to: CAROL, price: 9 }));
  const from = ledger.alice.address;

  it("overrides replace code, slots, balances and the block", () => {
    const counted = (override: object) => ledger.rpc("eth_call", { to: COUNTER }, "latest", { [COUNTER]: override });
    const overrides = [{}, { stateDiff: { "0x0": word(8) } }, { stateDiff: {} }, { state: {} }, { code: "0x" }];
    expect(overrides.map(counted)).toEqual([word(2), word(9), word(2), word(1), "0x"]);
    const payment = { from: CAROL, to: from, value: "0x5" };
    expect(ledger.rpc("eth_estimateGas", payment, "latest", { [CAROL]: { balance: "0x5" } })).toBe("0x5208");
    const later = { time: "0x7", number: "0x9" };
    expect(ledger.rpc("eth_call", { to: CLOCK }, "0x0", null, later)).toBe(word(7) + word(9).slice(2));
    expect(ledger.rpc("eth_call", { to: HISTORIAN, data: word(1) }, "0x1", null, { number: "0x102" })).toBe(word(0));
  });

  it.each<[string, ...unknown[]]>([
    ["eth_call", {}, "latest", null, null, {}],
    ["eth_call", { blobVersionedHashes: [] }],
    ["eth_call", {}, "latest", { [CAROL]: { movePrecompileToAddress: CAROL } }],
    ["eth_call", {}, "latest", { [`0x${"1".padStart(40, "0")}`]: { code: "0x00" } }],
    ["eth_call", {}, "latest", null, { blobBaseFee: "0x1" }],
    ["eth_getLogs", { limit: 1 }],
    ["eth_simulateV1", { blockStateCalls: [{ blockOverrides: { withdrawals: [] } }] }],
    ["debug_traceCall", {}, "latest", { tracer: "4byteTracer" }],
    ["debug_traceCall", {}, "latest", { txIndex: 0 }],
    ["debug_traceCall", {}, "latest", { ...CALLS, tracerConfig: { diffMode: true } }],
  ])("%s refuses a parameter that it does not implement (%#)", (method, ...parameters) => {
    expect(() => ledger.rpc(method, ...parameters)).toThrow("ETHARGUMENT");
  });

  it("eth_createAccessList names the inner contract and its slot, and their gas", () => {
    const call = { from, ...via(STORE, word(5) + word(1).slice(2)) };
    const { accessList, gasUsed } = ledger.rpc("eth_createAccessList", call);
    expect(accessList).toEqual([{ address: STORE, storageKeys: [word(5)] }]);
    expect(ledger.rpc("debug_traceCall", { ...call, accessList }, "latest", CALLS).gasUsed).toBe(gasUsed);
  });

  it("eth_simulateV1 keeps the state between calls and blocks, and changes nothing", () => {
    const first = {
      calls: [
        { from, value: "0x5", ...via(COUNTER) },
        { from, value: "0x1", ...via(REVERTER, "0xbeef") },
      ],
    };
    const second = { blockOverrides: { number: "0x4" }, calls: [{ to: COUNTER }, { to: HISTORIAN, data: word(1) }] };
    const blocks = ledger.rpc("eth_simulateV1", { blockStateCalls: [first, second], traceTransfers: true });
    const ether = { address: `0x${"e".repeat(40)}`, data: word(5) };
    expect(blocks).toMatchObject([
      {
        number: "0x2",
        calls: [{ logs: [ether, ether, { address: COUNTER }] }, { logs: [], error: { code: 3, data: "0xbeef" } }],
      },
      { number: "0x3", parentHash: blocks[0].hash, calls: [] },
      { number: "0x4", calls: [{ returnData: word(3) }, { returnData: blocks[1].hash }] },
    ]);
    expect(ledger.rpc("eth_getStorageAt", COUNTER, "0x0")).toBe(word(1));
  });

  it("eth_simulateV1 checks the nonce and the price only with validation, and has limits", () => {
    const simulate = (calls: readonly object[], validation = true) =>
      ledger.rpc("eth_simulateV1", { blockStateCalls: [{ calls }, { calls }], validation });
    expect(() => simulate([{ from, to: CAROL, gasPrice: "0x2", nonce: "0x1" }])).toThrow("nonce too low");
    expect(() => simulate([{ from, to: CAROL }])).toThrow("underpriced");
    expect(simulate([{ from, to: CAROL, nonce: "0x7" }], false)).toHaveLength(2);
    expect(() => simulate([{ from, to: CAROL, value: word(FUNDS) }], false)).toThrow("insufficient funds");
    expect(() => simulate(new Array(501).fill({ to: LOGGER, data: word(1) }), false)).toThrow("at most 256 blocks");
  });

  it("eth_feeHistory shows the gas and the tips of each block", () => {
    const { gasUsed } = ledger.rpc("eth_getHeaderByNumber", "0x1");
    expect(ledger.rpc("eth_feeHistory", 5, "latest", [10, 90])).toEqual({
      ...{ oldestBlock: "0x0", baseFeePerGas: ["0x0", "0x0", "0x0"], gasUsedRatio: [0, Number(gasUsed) / 2 ** 30] },
      reward: [
        ["0x2", "0x2"],
        ["0x3", "0x9"],
      ],
    });
  });
});

it("txpool_* shows the parked transactions, and which of them wait for a gap", () => {
  const ledger = new LedgerDriver();
  const { address } = ledger.alice;
  const [next, later, first] = [1, 300, 0].map((nonce) => ledger.alice.sign({ nonce, to: CAROL }));
  ledger.send(next!, later!);
  expect(ledger.rpc("txpool_status")).toEqual({ pending: "0x0", queued: "0x2" });
  ledger.send(first!);
  const content = { pending: { 1: { hash: next!.hash } }, queued: { 300: { hash: later!.hash } } };
  expect(ledger.rpc("txpool_contentFrom", address)).toMatchObject(content);
  expect(ledger.rpc("txpool_content").queued[address]).toMatchObject(content.queued);
  expect(ledger.rpc("txpool_inspect").queued[address][300]).toBe(`${CAROL}: 0 wei + 200000 gas * 0 wei`);
});
