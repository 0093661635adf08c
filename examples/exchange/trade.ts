// Sixteen traders swap through all replicas while one is killed.
import assert from "node:assert/strict";
import { maxUint256 } from "viem";
import { accountOf, deployer, kill, startCluster } from "../shared/cluster.ts";
import { callOf } from "../shared/connection.ts";
import { executeBySafe } from "../shared/safe.ts";
import { createTreasury, FIRST_PRICE, OWNERS, print, tokens } from "../shared/treasury.ts";
import { deployV2, deployV3, V3_FEE } from "../shared/uniswap.ts";
import { checkV2, checkV3, replay } from "./checks.ts";

const TRADERS = 16;
/** The minimum number of successful swaps that each trader makes in each pool. */
const SWAPS_PER_POOL = 6;

export async function trade(): Promise<void> {
  const cluster = await startCluster();
  const { ledger } = cluster;
  const treasury = await createTreasury(ledger);
  const { gold, safe, usd } = treasury;
  const theft = callOf(gold, "transfer", OWNERS[0]!.address, 1);
  await assert.rejects(executeBySafe(ledger, safe, OWNERS.slice(0, 1), theft), /has failed/);
  console.log("a Safe holds all GOLD and USD; one of its three owners cannot pay alone");
  const v2 = await deployV2(ledger, treasury);
  const v3 = await deployV3(ledger, treasury);
  console.log("two owners add liquidity to Uniswap v2 and v3");
  const traders = Array.from({ length: TRADERS }, (_, at) => accountOf(10 + at));
  for (const { address } of traders) {
    await ledger.send(deployer, { to: address, value: tokens(1) });
    await treasury.pay(gold, address, tokens(50));
    await treasury.pay(usd, address, tokens(50n * FIRST_PRICE));
  }

  let tried = 0;
  let slipped = 0;
  const trading = traders.map(async (trader, at) => {
    const own = ledger.through(at);
    for (const token of [gold, usd])
      for (const { router } of [v2, v3]) await own.send(trader, callOf(token, "approve", router.address, maxUint256));
    const made = [0, 0];
    for (let turn = at; Math.min(...made) < SWAPS_PER_POOL; turn++) {
      const isSale = turn % 4 < 2;
      const path = isSale ? [gold.address, usd.address] : [usd.address, gold.address];
      const amount = tokens(BigInt(1 + (turn % 3)) * (isSale ? 1n : FIRST_PRICE));
      // Other swaps can come first, so each trader accepts at most 2 % less than v2 quotes now.
      const least = ((await own.read<bigint[]>(v2.router, "getAmountsOut", amount, path))[1]! * 98n) / 100n;
      const swap =
        turn % 2 === 0
          ? callOf(v2.router, "swapExactTokensForTokens", amount, least, path, trader.address, maxUint256)
          : callOf(v3.router, "exactInputSingle", [...path, V3_FEE, trader.address, maxUint256, amount, least, 0]);
      if ((await own.attempt(trader, swap)).status === "success") made[turn % 2]!++;
      else slipped++;
      if (++tried !== TRADERS * SWAPS_PER_POOL) continue;
      console.log(`r3 is killed after ${tried} swaps`);
      kill(cluster, "r3");
    }
  });
  await Promise.all(trading);
  console.log(`${TRADERS} traders have made ${tried - slipped} swaps; ${slipped} more have met their slippage limit`);

  const swaps = [await checkV2(ledger, treasury, v2.pool), await checkV3(ledger, treasury, v3.pool)] as const;
  assert.equal(swaps[0] + swaps[1], tried - slipped);
  assert.ok(Math.min(...swaps) >= TRADERS * SWAPS_PER_POOL);
  const holders = [safe, v2.pool, v3.pool, ...traders].map(({ address }) => address);
  const balancesOn = (chain: typeof ledger) =>
    Promise.all([gold, usd].map((token) => Promise.all(holders.map((each) => chain.read(token, "balanceOf", each)))));
  const balances = await balancesOn(ledger);
  for (const [at, token] of [gold, usd].entries())
    assert.equal(
      balances[at]!.reduce((sum, each) => sum + each),
      await ledger.read(token, "totalSupply"),
    );
  console.log(
    `the invariants of both pools hold; v2 has ${print(balances[0]![1]!)} GOLD and ${print(balances[1]![1]!)} USD`,
  );
  const { anvil, blocks } = await replay(ledger);
  assert.deepEqual(await balancesOn(anvil), balances);
  console.log(`anvil replays ${blocks} blocks: the same receipt roots, and the same balances`);
}
