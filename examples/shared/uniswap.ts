// A pool for GOLD and USD in Uniswap v2, and one in v3. The treasury supplies the liquidity.
import { type Address, maxUint256, zeroAddress } from "viem";
import { artifact } from "./artifacts.ts";
import { deployer } from "./cluster.ts";
import { type Connection, type Contract, callOf } from "./connection.ts";
import { FIRST_PRICE, type Treasury, tokens } from "./treasury.ts";

const GOLD = tokens(1000);
const USD = tokens(1000n * FIRST_PRICE);
/** The swap fee of the Uniswap v3 pool, in millionths. It is 0.3 %, as in v2. */
export const V3_FEE = 3000;
/** The tick spacing of the pool. Uniswap v3 divides prices into ticks of 0.01 %. */
const TICK_SPACING = 60;
/**
 * The number of tick spacings by which the example's liquidity extends below and above the initial price. The liquidity thus
 * covers the range from about a third of that price to three times that price.
 */
const TICKS = 180;

const v2 = (name: string) => artifact(`@uniswap/v2-${name}.json`);
const v3 = (part: string, name: string) => artifact(`@uniswap/v3-${part}/artifacts/contracts/${name}.sol/${name}.json`);

/** Returns whether GOLD is the first token of a pool. Uniswap orders the tokens of a pool by their addresses. */
export const isGoldFirst = ({ gold, usd }: Treasury): boolean => BigInt(gold.address) < BigInt(usd.address);

async function approve({ execute, gold, usd }: Treasury, { address }: Contract): Promise<void> {
  for (const token of [gold, usd]) await execute(callOf(token, "approve", address, maxUint256));
}

/**
 * Deploys Uniswap v2 with a pool for the tokens GOLD and USD, and returns the router and the pool. The router gets no address of
 * a wrapped-ether (WETH) contract, because no pool in the examples trades ether.
 */
export async function deployV2(ledger: Connection, treasury: Treasury) {
  const gold = treasury.gold.address;
  const usd = treasury.usd.address;
  const safe = treasury.safe.address;
  const factory = await ledger.deploy(deployer, v2("core/build/UniswapV2Factory"), safe);
  const router = await ledger.deploy(deployer, v2("periphery/build/UniswapV2Router02"), factory.address, zeroAddress);
  await approve(treasury, router);
  await treasury.execute(callOf(router, "addLiquidity", gold, usd, GOLD, USD, GOLD, USD, safe, maxUint256));
  const address = await ledger.read<Address>(factory, "getPair", gold, usd);
  return { router, pool: { abi: v2("core/build/UniswapV2Pair").abi, address } };
}

export async function deployV3(ledger: Connection, treasury: Treasury) {
  const factory = await ledger.deploy(deployer, v3("core", "UniswapV3Factory"));
  const periphery = (name: string, ...more: unknown[]) =>
    ledger.deploy(deployer, v3("periphery", name), factory.address, zeroAddress, ...more);
  const router = await periphery("SwapRouter");
  const positions = await periphery("NonfungiblePositionManager", zeroAddress);
  const ordered = <Value>(gold: Value, usd: Value) => (isGoldFirst(treasury) ? [gold, usd] : [usd, gold]);
  const key = [...ordered(treasury.gold.address, treasury.usd.address), V3_FEE];
  const amounts = ordered(GOLD, USD);
  const price = Number(amounts[1]) / Number(amounts[0]);
  const root = BigInt(Math.sqrt(price) * 2 ** 96);
  await ledger.send(deployer, callOf(positions, "createAndInitializePoolIfNecessary", ...key, root));
  const middle = Math.round(Math.log(price) / Math.log(1.0001) / TICK_SPACING);
  const range = [middle - TICKS, middle + TICKS].map((tick) => tick * TICK_SPACING);
  await approve(treasury, positions);
  await treasury.execute(
    callOf(positions, "mint", [...key, ...range, ...amounts, 0, 0, treasury.safe.address, maxUint256]),
  );
  const address = await ledger.read<Address>(factory, "getPool", ...key);
  return { router, positions, pool: { abi: v3("core", "UniswapV3Pool").abi, address } };
}
