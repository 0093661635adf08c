// A member can put any query into the log, where it runs on all replicas. So no parameter may cause a defect.
import type { Hex } from "@quorate/evm";
import { printReply } from "@quorate/machine";
import { atScale, SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../../../../packages/evm/test/chance.ts";
import { COUNTER, RELAY, REVERTER, Wallet, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const [CAROL, DAVE] = [3, 4].map((secret) => new Wallet(secret).address) as [Hex, Hex];
const WORD_MAX = 2n ** 256n - 1n;
const DEEP = `${"[".repeat(20_000)}${"]".repeat(20_000)}`;
/**
 * Returns the state overrides for a simulated call, such as `eth_call`. They give the test accounts CAROL and DAVE the highest
 * possible balance, and DAVE this code.
 */
const richWith = (code: string) => ({
  [CAROL]: { balance: word(WORD_MAX) },
  [DAVE]: { balance: word(WORD_MAX), code },
});
const PAYMENT = { from: CAROL, to: DAVE, value: "0x5" };

const inLog = (ledger: LedgerDriver, method: string, text: string) => ledger.run("ETH.QUERY", method, text);

it("a deeply nested tracer stops no replica", () => {
  const reply = inLog(new LedgerDriver(), "debug_traceCall", `[{},"latest",{"tracer":${DEEP}}]`);
  expect(printReply(reply)).toContain("the tracer must be callTracer or prestateTracer");
});

it("an error has only bytes when a parameter has a wider character", () => {
  expect(inLog(new LedgerDriver(), "eth_call", '[{"\\u1234":1}]')).toMatchObject({
    text: expect.stringMatching(/^ETHARGUMENT[ -~]*$/),
  });
});

it("a trace pays for the escapes in the reasons of reverts", () => {
  const ledger = new LedgerDriver({}, { config: { stepsPerQuery: 60_000 } });
  const data = `0x08c379a0${word(32).slice(2)}${word(1952).slice(2)}${"ff".repeat(1952)}`;
  const trace = (count: string) => {
    const code = `0x365f5f3760${count}5b5f5f365f73${REVERTER.slice(2)}5afa506001900380600657`;
    const options = { tracer: "callTracer", stateOverrides: { [DAVE]: { code } } };
    return ledger.rpc("debug_traceCall", { to: DAVE, data }, "latest", options);
  };
  expect(trace("02").calls[1].revertReason).toBe("\ufffd".repeat(1952));
  expect(() => trace("40").calls.length).toThrow("steps");
});

it("an overridden balance wraps at 256 bits, as in geth", () => {
  const returnsHalf = "0x4760011c5f5260205ff3";
  expect(new LedgerDriver().rpc("eth_call", PAYMENT, "latest", richWith(returnsHalf))).toBe(word(2));
});

it("parameters that contradict each other are an error", () => {
  const ledger = new LedgerDriver();
  const block = { blockHash: ledger.rpc("eth_getHeaderByNumber", "latest").hash, blockNumber: "0x7" };
  expect(() => ledger.balance(CAROL, block)).toThrow("give either blockHash or blockNumber");
  expect(() => ledger.rpc("eth_call", { gasPrice: "0x1", maxFeePerGas: "0x0" })).toThrow("give either gasPrice");
});

const CALL = {
  ...{ ...PAYMENT, to: RELAY, data: word(DAVE), nonce: "0x0", gas: "0x30000", maxFeePerGas: "0x0", chainId: "0x539" },
  accessList: [{ address: COUNTER, storageKeys: ["0x0"] }],
  authorizationList: [{ address: COUNTER, chainId: "0x0", nonce: "0x0", yParity: "0x0", r: "0x1", s: "0x1" }],
};
/**
 * The state overrides of a sample JSON-RPC query. They install code that feeds values which a caller can override into the EVM:
 * it uses the account's balance as the salt of a contract creation, and fields of the block as log topics.
 */
const stateOverrides = {
  ...richWith("0x475f5f5ff5434248455f5fa400"),
  [COUNTER]: { nonce: "0x1", state: { "0x0": "0x1" } },
};
const blockOverrides = { number: "0x3", time: "0xffffffffff", gasLimit: "0xffffff", baseFeePerGas: "0x0" };
const FLAGS = { traceTransfers: true, validation: false, returnFullTransactions: true };

const QUERIES: readonly (readonly [method: string, ...parameters: readonly unknown[]])[] = [
  ["eth_call", CALL, { blockNumber: "0x1" }, stateOverrides, blockOverrides],
  ["eth_estimateGas", CALL, "latest", stateOverrides, blockOverrides],
  ["eth_createAccessList", CALL, "0x0", stateOverrides],
  ["eth_simulateV1", { blockStateCalls: [{ stateOverrides, blockOverrides, calls: [CALL, CALL] }], ...FLAGS }, "0x1"],
  ["debug_traceCall", CALL, "latest", { stateOverrides, blockOverrides, enableMemory: true, limit: 50 }],
  ["debug_traceCall", CALL, "0x1", { stateOverrides, tracer: "prestateTracer", tracerConfig: { diffMode: true } }],
  ["debug_traceBlockByNumber", "0x1", { tracer: "callTracer", tracerConfig: { withLog: true } }],
  ["trace_block", "0x1"],
  ["eth_getLogs", { address: [COUNTER], topics: [[word(0)]], fromBlock: "0x0", toBlock: "0x1" }],
  ["eth_feeHistory", "0x2", "latest", [10, 90]],
  ["quorate_getState", "0x1", `0x61${COUNTER.slice(2)}`],
];

const WIDE = '"\\u1234"';
const VALUES = [WIDE, "null", "true", "-1", "1.5", "1e400", "[]", "{}", '"0x"', `"${DAVE}"`];

/**
 * Serializes a value as JSON, and lets a test corrupt any part of the text. `replace` is called with the text of each nested
 * value, innermost first and the whole value last, and returns the text to use instead.
 */
function jsonOf(value: unknown, replace: (text: string) => string): string {
  if (typeof value !== "object" || value === null) return replace(JSON.stringify(value));
  if (Array.isArray(value)) return replace(`[${value.map((item) => jsonOf(item, replace))}]`);
  return replace(`{${Object.entries(value).map(([name, item]) => `"${name}":${jsonOf(item, replace)}`)}}`);
}

it.runIf(atScale("all"))("no changed parameter causes a defect or a change of the ledger", () => {
  const chance = new Chance(`${SEED}`);
  const ledger = new LedgerDriver();
  ledger.send(ledger.alice.sign({ to: COUNTER }));
  const before = [ledger.keys, ledger.rpc("quorate_getState", "latest")];
  for (const [method, ...parameters] of QUERIES) {
    expect(ledger.rpc(method, ...parameters), method).not.toBeNull();
    const parts = 1 + JSON.stringify(parameters).match(/[[{,]/g)!.length;
    const random = () => (chance.once(2) ? chance.pick(VALUES) : `"0x${chance.word().toString(16)}"`);
    for (let round = 0; round < parts * scaled({ small: 3, all: 4, long: 200 }); round++) {
      // Each part gets the worst values once.
      const hostile = [DEEP, `{${WIDE}:1}`][Math.floor(round / parts)] ?? random();
      let left = round % parts;
      const text = jsonOf(parameters, (part) => (left-- === 0 ? hostile : part));
      const reply = inLog(ledger, method, text);
      const answer = reply.kind === "bulk" ? reply.value : printReply(reply);
      const isValid = /^(\(error\) (ETH|REVERTED)|[^(])/.test(answer) && !/[^\0-\xff]/.test(answer);
      expect(isValid, `${method} ${text.replace(DEEP, "DEEP")}: ${answer.slice(0, 200)}`).toBe(true);
    }
  }
  expect([ledger.keys, ledger.rpc("quorate_getState", "latest")]).toEqual(before);
});
