// Random transactions run on a ledger. geth traces each as a call on the same state, and both traces must be equal.
import { join } from "node:path";
import { type Address, toHex } from "@quorate/evm";
import { SEED, scaled, temporaryDirectory, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../../../../packages/evm/test/chance.ts";
import { RandomWorld } from "../../../../packages/evm/test/programs/random-world.ts";
import type { StatePage } from "../../src/module/state-pages.ts";
import { LedgerDriver } from "../module/driver.ts";
import { rpc } from "../rpc.ts";
import { word } from "../wallet.ts";
import { startGeth } from "./geth.ts";

const TRANSACTIONS = scaled({ small: 500, all: 500, long: 10_000 });
const PER_WORLD = 20;
/**
 * The number of the test ledger's first block. The random contracts run on both the ledger and geth, whose recent blocks have
 * different hashes. This number is so high that no random contract asks for the hash of a recent block.
 */
const FIRST_BLOCK = 1_000_000;

// biome-ignore lint/suspicious/noExplicitAny: JSON
type Json = any;

/**
 * Matches the EVM errors that count as "out of gas" when the ledger's traces are compared with those of geth. The two report
 * these errors differently, as docs/traces.md describes.
 */
const AS_OUT_OF_GAS = /^(write protection|return data out of bounds|gas uint64 overflow|contract creation code).*/;
const errorOf = (error: string | undefined) =>
  error?.replace(AS_OUT_OF_GAS, "out of gas").replace(/(: | \(| \d).*/, "");

function plainCall({ error, calls, ...call }: Json): Json {
  const isOfPrecompile = error !== undefined && error !== "out of gas" && BigInt(call.to ?? 0x101) <= 0x100;
  const logs = call.logs?.map(({ index: _, ...log }: Json) => log);
  return { ...call, logs, error: isOfPrecompile ? "failed" : errorOf(error), calls: calls?.map(plainCall) };
}

function plainOpcodes({ structLogs, ...result }: Json, own: Json): Json {
  const plain = ({ gasCost, error, storage, ...step }: Json, at: number) => ({
    ...step,
    ...(own.structLogs[at]?.error === undefined && { gasCost, error, storage }),
  });
  return { ...result, structLogs: structLogs.map(plain) };
}

/**
 * Compares the ledger's prestate trace of a transaction, which lists the accounts and storage that it touched, with geth's. The
 * traces may differ for the addresses in `listed`, which the transaction names without necessarily using them. They may also
 * differ if the execution has halted with an error. In any case, each storage value in the ledger's trace must match `state`.
 */
function comparePrestate(own: Json, theirs: Json, state: Json, hasHalted: boolean, listed: readonly string[]): void {
  for (const [address, { storage = {}, ...account }] of Object.entries<Json>(own)) {
    const { storage: other = {}, ...expected } = theirs[address] ?? {};
    if (address in theirs) expect(account).toEqual(expected);
    for (const [slot, value] of Object.entries<string>(storage))
      expect(BigInt(value)).toBe(BigInt(state[address].state[slot] ?? 0));
    if (!hasHalted && !listed.includes(address)) expect(storage).toEqual(other);
  }
  if (hasHalted) return;
  const unlisted = (trace: Json) =>
    Object.keys(trace)
      .filter((address) => !listed.includes(address))
      .sort();
  expect(unlisted(own)).toEqual(unlisted(theirs));
}

function ledgerOf({ state }: RandomWorld): LedgerDriver {
  const allocations = [...state.accounts].map(([address, { balance, codeHash }]) => {
    const slots = [...(state.storage.get(address) ?? [])].map(([slot, value]) => [`0x${slot}`, `${value}`]);
    const contract = codeHash && { code: toHex(state.code(codeHash).bytes), storage: Object.fromEntries(slots) };
    return [address, { balance: `${balance}`, ...contract }];
  });
  const feeRecipient = `0x${"fe".repeat(20)}`;
  return new LedgerDriver({
    chainId: 1,
    firstBlock: FIRST_BLOCK,
    feeRecipient,
    allocations: Object.fromEntries(allocations),
  });
}

async function compare(url: string, ledger: LedgerDriver, hash: string, seed: string): Promise<void> {
  const { from, to, gas, value, input, nonce, gasPrice, accessList, authorizationList } = ledger.rpc(
    "eth_getTransactionByHash",
    hash,
  );
  const fees = { maxFeePerGas: gasPrice, maxPriorityFeePerGas: gasPrice };
  const call = { from, to, gas, value, input, nonce, accessList, authorizationList, ...fees };
  const { number, timestamp: time, gasLimit, miner, mixHash } = ledger.rpc("eth_getHeaderByNumber", "latest");
  const blockOverrides = {
    number,
    time,
    gasLimit,
    feeRecipient: miner,
    prevRandao: mixHash,
    baseFeePerGas: "0x0",
    blobBaseFee: "0x1",
  };
  const { accounts }: StatePage = ledger.rpc("quorate_getState", Number(number) - 1);
  const stateOverrides = Object.fromEntries(
    accounts.map(({ address, storage, ...rest }) => [address, { ...rest, state: storage }]),
  );
  const both = async (options: object): Promise<readonly [own: Json, theirs: Json]> => [
    ledger.rpc("debug_traceTransaction", hash, options),
    await rpc(url, "debug_traceCall", call, "latest", { ...options, stateOverrides, blockOverrides }),
  ];
  const calls = await both({ tracer: "callTracer", tracerConfig: { withLog: true } });
  expect(plainCall(calls[0]), seed).toEqual(plainCall(calls[1]));
  const [own, theirs] = await both({ enableMemory: true, enableReturnData: true });
  expect(plainOpcodes(own, own), seed).toEqual(plainOpcodes(theirs, own));
  const differences = await both({ tracer: "prestateTracer", tracerConfig: { diffMode: true } });
  const post = Object.entries<Json>(differences[1].post).filter(([, { codeHash }]) => codeHash !== word(0));
  expect(differences[0], seed).toEqual({ ...differences[1], post: Object.fromEntries(post) });
  const hasHalted = own.structLogs.some(({ error }: Json) => error !== undefined);
  const listed: Address[] = (accessList ?? []).map(({ address }: Json) => address);
  comparePrestate(
    ...(await both({ tracer: "prestateTracer" })),
    stateOverrides,
    hasHalted || authorizationList !== undefined,
    listed,
  );
}

it.runIf(WITH_LARGE_PROGRAMS)(
  `the three tracers agree with geth in ${TRANSACTIONS} transactions`,
  { timeout: 7_200_000 },
  async () => {
    const { url } = await startGeth(join(temporaryDirectory("geth"), "chain"), 1, {});
    for (let count = 0, worlds = 0; count < TRANSACTIONS; worlds++) {
      const world = new RandomWorld(new Chance(`${SEED}/${worlds}`));
      const ledger = ledgerOf(world);
      for (let at = 0; at < PER_WORLD; at++) {
        const reply = ledger.run("ETH.SEND", toHex(world.transaction(true).raw));
        if (reply.kind !== "array" || reply.items[0]?.kind !== "bulk") continue;
        await compare(url, ledger, reply.items[0].value, `world ${worlds}, transaction ${at}`);
        count++;
        // In geth, an override of the balance of a precompile removes the precompile.
        if (BigInt(ledger.rpc("quorate_getState").accounts[0].address) <= 0x100) break;
        for (const address of world.state.accounts.keys())
          world.state.put(address, { nonce: BigInt(ledger.rpc("eth_getTransactionCount", address)) });
      }
    }
  },
);
