// The invariants of the pools, and the replay of all blocks on another implementation.
import assert from "node:assert/strict";
import { serializeTransaction, type TransactionSerializableEIP1559 } from "viem";
import { startAnvil } from "../shared/anvil.ts";
import { type Connection, type Contract, until } from "../shared/connection.ts";
import type { Treasury } from "../shared/treasury.ts";
import { isGoldFirst } from "../shared/uniswap.ts";

type Amounts = Record<"amount0" | "amount1", bigint>;

function holdings(ledger: Connection, treasury: Treasury, { address }: Contract): Promise<bigint[]> {
  const pair = isGoldFirst(treasury) ? [treasury.gold, treasury.usd] : [treasury.usd, treasury.gold];
  return Promise.all(pair.map((token) => ledger.read(token, "balanceOf", address)));
}

/**
 * Checks the invariants of a Uniswap v2 pool: each swap raises the product of the two reserves, and the pool's token balances
 * equal the reserves that it last reported. Returns the number of swaps.
 */
export async function checkV2(ledger: Connection, treasury: Treasury, pool: Contract): Promise<number> {
  const states = await ledger.events<Record<"reserve0" | "reserve1", bigint>>(pool, "Sync");
  const products = states.map(({ reserve0, reserve1 }) => reserve0 * reserve1);
  assert.ok(products.every((product, at) => at === 0 || product > products[at - 1]!));
  assert.deepEqual(await holdings(ledger, treasury, pool), [states.at(-1)!.reserve0, states.at(-1)!.reserve1]);
  return states.length - 1;
}

/**
 * Checks the invariants of a Uniswap v3 pool: each swap pays the pool at least what its price formula demands, and the pool's
 * token balances equal the sum of all deposits and swaps. Returns the number of swaps.
 */
export async function checkV3(ledger: Connection, treasury: Treasury, pool: Contract): Promise<number> {
  type State = Record<"sqrtPriceX96" | "liquidity", bigint>;
  const swaps = await ledger.events<Amounts & State>(pool, "Swap");
  let before = (await ledger.events<State>(pool, "Initialize"))[0]!.sqrtPriceX96;
  for (const { amount0, amount1, liquidity, sqrtPriceX96: after } of swaps) {
    assert.ok(amount1 << 96n >= liquidity * (after - before));
    assert.ok(amount0 * before * after >= (liquidity << 96n) * (before - after));
    before = after;
  }
  const payments = [...(await ledger.events<Amounts>(pool, "Mint")), ...swaps];
  const sum = (field: keyof Amounts) => payments.reduce((total, each) => total + each[field], 0n);
  assert.deepEqual(await holdings(ledger, treasury, pool), [sum("amount0"), sum("amount1")]);
  return swaps.length;
}

/**
 * Replays all blocks of the ledger on anvil, an independent implementation of Ethereum, and checks that each block has the same
 * receipt root there. A receipt root covers the result, the gas and the events of each transaction.
 */
export async function replay({ chainId, client }: Connection) {
  const flags = ["--no-mining", "--order", "fifo", "--timestamp", "1", "--gas-limit", `${2 ** 30}`];
  const anvil = await startAnvil(chainId, flags);
  const blocks = await client.getBlockNumber();
  for (let blockNumber = 1n; blockNumber <= blocks; blockNumber++) {
    const block = await until("a block", () => client.getBlock({ blockNumber, includeTransactions: true }));
    for (const { input, ...fields } of block.transactions) {
      const { gasPrice: _, ...signed } = { ...fields, data: input };
      const serializedTransaction = serializeTransaction(signed as TransactionSerializableEIP1559);
      await anvil.client.sendRawTransaction({ serializedTransaction });
    }
    await anvil.request("evm_mine", Number(block.timestamp));
    assert.equal(
      (await anvil.client.getBlock({ blockNumber })).receiptsRoot,
      block.receiptsRoot,
      `block ${blockNumber}`,
    );
  }
  return { anvil, blocks };
}
