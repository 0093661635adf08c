// eth_feeHistory. The base fee is 0, so a transaction pays its tip.
import { watchWork } from "./block-list.ts";
import { readBlock, readTransaction, type StoredBlock } from "./blocks.ts";
import { quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { decode, headerJson } from "./json.ts";
import type { Ledger } from "./ledger.ts";
import { listParameter, quantityParameter } from "./parameters.ts";
import type { Reader } from "./reader.ts";
import { rulesOf } from "./stake/rules.ts";

const BLOCKS_MAX = 1024;
const PERCENTILES_MAX = 100;
const BLOCK_STEPS = 100;
/** The steps after which `eth_feeHistory` stops reading, and returns fewer blocks than requested. */
const STEPS_MAX = 500_000;

/**
 * Returns the priority fee (tip) that was paid at each given percentile of the gas used in a block. Wallets choose their tips
 * from these values, so each one is raised to at least `least`, the lowest tip that the ledger accepts.
 */
function rewardsOf(
  ledger: Ledger,
  block: StoredBlock,
  percentiles: readonly number[],
  least: bigint,
): readonly string[] {
  const paid = Array.from({ length: block.count }, (_, index) => {
    const { gasUsed, raw } = readTransaction(ledger, block.number, index);
    return { gasUsed, tip: decode(ledger, raw).maxPriorityFeePerGas };
  }).sort((one, other) => Number(one.tip - other.tip));
  const total = paid.reduce((sum, { gasUsed }) => sum + gasUsed, 0);
  let at = 0;
  let gas = paid[0]?.gasUsed ?? 0;
  return percentiles.map((percentile) => {
    while (at < paid.length - 1 && gas < (total * percentile) / 100) gas += paid[++at]!.gasUsed;
    const tip = paid[at]?.tip ?? 0n;
    return quantity(tip > least ? tip : least);
  });
}

export function feeHistory(reader: Reader, count: unknown, newest: unknown, given: unknown): object {
  const { head, ledger } = reader;
  const percentiles = listParameter(given ?? [], "the percentiles", PERCENTILES_MAX) as readonly number[];
  if (!percentiles.every((each, at) => typeof each === "number" && each >= (percentiles[at - 1] ?? 0) && each <= 100))
    throw errors.invalidArgument("the percentiles must be increasing numbers from 0 to 100");
  const last = reader.keptNumber(newest);
  const length = Math.min(Number(quantityParameter(count, "the count")), BLOCKS_MAX, last - head.firstBlock + 1);
  const isEnough = watchWork(ledger, STEPS_MAX);
  const { minGasPrice } = rulesOf(ledger);
  const gasUsedRatio: number[] = [];
  const reward: (readonly string[])[] = [];
  while (gasUsedRatio.length < length && !isEnough()) {
    ledger.charge(BLOCK_STEPS + percentiles.length);
    const block = readBlock(ledger, last - gasUsedRatio.length)!;
    const { gasUsed, gasLimit } = headerJson(block);
    gasUsedRatio.unshift(Math.min(1, Number(gasUsed) / Number(gasLimit)));
    if (percentiles.length > 0) reward.unshift(rewardsOf(ledger, block, percentiles, minGasPrice));
  }
  return {
    oldestBlock: quantity(last - gasUsedRatio.length + 1),
    baseFeePerGas: new Array(gasUsedRatio.length + 1).fill("0x0"),
    gasUsedRatio,
    reward: percentiles.length > 0 ? reward : undefined,
  };
}
