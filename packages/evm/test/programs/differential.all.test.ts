// Random transactions have the same results here and in EthereumJS.
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { type Address, decodeTransaction, execute, recoverKey, senderOf, toBigInt, toHex } from "../../src/index.ts";
import { OPCODES } from "../../src/opcodes.ts";
import { Chance } from "../chance.ts";
import { PRECOMPILE_INPUTS } from "../precompile-inputs.ts";
import { BLOCK, dump, Oracle } from "./oracle.ts";
import { RandomWorld } from "./random-world.ts";

/** The maximum number of opcodes and precompiles that the random transactions may leave unused. */
const UNUSED_MAX = scaled({ small: 30, all: 30, long: 0 });
const TRANSACTIONS = scaled({ small: 300, all: 300, long: 100_000 });
const PER_WORLD = 20;
const HOURS = 3_600_000;

interface Sent {
  readonly raw: Uint8Array;
  readonly from: Address | undefined;
}

function runOwn({ state }: RandomWorld, { raw, from }: Sent) {
  const transaction = decodeTransaction(raw);
  if (typeof transaction === "string") return undefined;
  const result = execute(transaction, from ?? senderOf(transaction, recoverKey)!, BLOCK, state);
  if (result.kind === "invalid") return undefined;
  state.apply(result.changes);
  const logs = result.logs.map(({ address, topics, data }) => ({ address, topics, data: toHex(data) }));
  return { succeeded: result.status === "success", gas: result.gasUsed, logs };
}

async function runOracle(oracle: Oracle, { raw, from }: Sent) {
  try {
    const { execResult, receipt, totalGasSpent } = await oracle.run(oracle.decode(raw, from));
    const logs = receipt.logs.map(([address, topics, data]) => {
      return { address: toHex(address), topics: topics.map(toBigInt), data: toHex(data) };
    });
    return { succeeded: execResult.exceptionError === undefined, gas: Number(totalGasSpent), logs };
  } catch {
    return undefined;
  }
}

async function compare(world: RandomWorld, oracle: Oracle, sent: Sent, label: string) {
  const own = runOwn(world, sent);
  const expected = await runOracle(oracle, sent);
  if (oracle.hasMetDefect) return undefined;
  expect(own, `${label}: ${toHex(sent.raw)}`).toEqual(expected);
  expect(dump(world.state), label).toEqual(oracle.dump());
  return own;
}

it("random transactions give the gas, logs and writes of EthereumJS", { timeout: 2 * HOURS }, async () => {
  const unusedOpcodes = new Set(OPCODES.map(({ code }) => code));
  const unusedPrecompiles = new Set(Object.keys(PRECOMPILE_INPUTS).map(BigInt));
  let compared = 0;
  let succeeded = 0;
  for (let index = 0; compared < TRANSACTIONS; index++) {
    const world = new RandomWorld(new Chance(`${SEED}/${index}`));
    const oracle = await Oracle.open(world.state);
    const events = oracle.vm.evm.events!;
    let target: bigint | undefined;
    // The listener makes the oracle several times slower.
    if (unusedOpcodes.size > 0) events.on("step", ({ opcode }) => void unusedOpcodes.delete(opcode.code));
    events.on("beforeMessage", ({ to }) => void (target = to && BigInt(to.toString())));
    events.on("afterMessage", ({ execResult }) => {
      if (execResult.exceptionError === undefined && execResult.returnValue.length > 0)
        unusedPrecompiles.delete(target!);
      target = undefined;
    });
    for (let at = 0; at < PER_WORLD; at++) {
      const result = await compare(world, oracle, world.transaction(), `world ${index}, transaction ${at}`);
      if (oracle.hasMetDefect) break;
      compared++;
      if (compared % 10_000 === 0) console.log(`${compared} transactions are equal, of which ${succeeded} succeed`);
      if (result?.succeeded) succeeded++;
    }
  }
  expect(succeeded).toBeGreaterThanOrEqual(compared / 2);
  const unused = [...unusedOpcodes, ...unusedPrecompiles];
  expect(unused.length, `unused: ${unused}`).toBeLessThanOrEqual(UNUSED_MAX);
});

it("each precompile accepts a valid input, and returns the output of EthereumJS", async () => {
  const chance = new Chance(`${SEED}`);
  const world = new RandomWorld(chance);
  const oracle = await Oracle.open(world.state);
  for (const [address, input] of Object.entries(PRECOMPILE_INPUTS)) {
    const result = await compare(world, oracle, world.precompileCall(Number(address), input(chance)), address);
    expect(result?.logs[0]?.topics, address).toEqual([1n]);
  }
});

it("each number of products on BLS12-381 costs the gas of EthereumJS", async () => {
  const world = new RandomWorld(new Chance(`${SEED}`));
  const oracle = await Oracle.open(world.state);
  for (const [address, bytes] of [
    [12, 160],
    [14, 288],
  ] as const)
    for (let count = 0; count <= 130; count += scaled({ small: 43, all: 43, long: 1 }))
      await compare(world, oracle, world.precompileCall(address, new Uint8Array(count * bytes)), `${address} ${count}`);
});
