// Aave lends against a price that four parties report. One of them lies, and a replica is killed.
import assert from "node:assert/strict";
import { formatUnits, maxUint256 } from "viem";
import { deployAave } from "../shared/aave.ts";
import { accountOf, kill, startCluster } from "../shared/cluster.ts";
import { callOf } from "../shared/connection.ts";
import { DECIMALS, deployOracle, report } from "../shared/oracle.ts";
import { runExample } from "../shared/processes.ts";
import { createTreasury, print, tokens } from "../shared/treasury.ts";

const borrower = accountOf(5);
const liquidator = accountOf(6);
const VARIABLE_RATE = 2;

await runExample(async () => {
  const cluster = await startCluster();
  const { ledger } = cluster;
  const treasury = await createTreasury(ledger);
  const oracle = await deployOracle(ledger);
  const { gold, usd } = treasury;
  const pool = await deployAave(ledger, treasury, oracle);
  console.log("the Safe supplies 1,000,000 USD to Aave");
  const health = async () => (await ledger.read<bigint[]>(pool, "getUserAccountData", borrower.address))[5]!;
  const publish = async (honest: readonly number[], lie: number): Promise<void> => {
    await report(ledger, oracle, [lie, ...honest]);
    const price = Number(formatUnits(await ledger.read(oracle, "latestAnswer"), DECIMALS));
    assert.ok(Math.min(...honest) <= price && price <= Math.max(...honest));
    console.log(`three parties report ${honest.join(", ")}, and a false one ${lie}: the price is ${price}`);
  };
  const borrow = (count: number) =>
    callOf(pool, "borrow", usd.address, tokens(count), VARIABLE_RATE, 0, borrower.address);
  const liquidate = callOf(pool, "liquidationCall", gold.address, usd.address, borrower.address, tokens(7000), false);

  await treasury.pay(gold, borrower.address, tokens(10));
  await treasury.pay(usd, liquidator.address, tokens(7000));
  await ledger.send(borrower, callOf(gold, "approve", pool.address, maxUint256));
  await ledger.send(liquidator, callOf(usd, "approve", pool.address, maxUint256));
  await ledger.send(borrower, callOf(pool, "supply", gold.address, tokens(10), borrower.address, 0));
  await publish([1998, 2000, 2001], 1_000_000);
  assert.equal((await ledger.attempt(borrower, borrow(16_000))).status, "reverted");
  await ledger.send(borrower, borrow(14_000));
  console.log(`  10 GOLD secure a loan of 14,000 USD, but not of 16,000; its health is ${print(await health())}`);

  await publish([1995, 1999, 2002], 1);
  assert.equal((await ledger.attempt(liquidator, liquidate)).status, "reverted");
  console.log("  a liquidation is refused");
  kill(cluster, "r1");
  console.log("r1 is killed");

  await publish([1698, 1700, 1703], 2000);
  const before = await health();
  await ledger.send(liquidator, liquidate);
  const taken = await ledger.read(gold, "balanceOf", liquidator.address);
  const after = await health();
  assert.ok(before < tokens(1) && after > tokens(1) && taken > tokens(7000) / 1703n);
  console.log(
    `  a liquidator pays 7,000 USD for ${print(taken)} GOLD; the health rises from ${print(before)} to ${print(after)}`,
  );
});
