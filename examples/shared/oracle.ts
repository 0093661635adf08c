// A `MedianOracle` with four reporters, of which one may report false prices.
import { parseUnits } from "viem";
import { ownArtifact } from "./artifacts.ts";
import { accountOf, deployer } from "./cluster.ts";
import { type Connection, type Contract, callOf } from "./connection.ts";

/** The number of decimals of the oracle's prices, which is the same as in Aave. */
export const DECIMALS = 8;
const FAULTS = 1;
const MAX_AGE_SECONDS = 600;
/**
 * The accounts that sign price reports. They are sorted by address, because the reports must be in that order. They need no
 * ether.
 */
const REPORTERS = [100, 101, 102, 103].map(accountOf).sort((a, b) => Number(BigInt(a.address) - BigInt(b.address)));
const SUBMITTER = accountOf(4);

const types = {
  Report: [
    { name: "round", type: "uint64" },
    { name: "price", type: "uint128" },
    { name: "time", type: "uint64" },
  ],
} as const;

export function deployOracle(ledger: Connection): Promise<Contract> {
  const addresses = REPORTERS.map(({ address }) => address);
  return ledger.deploy(deployer, ownArtifact("MedianOracle"), addresses, FAULTS, MAX_AGE_SECONDS);
}

/**
 * Publishes one round of prices to the oracle. Each reporter signs one of the prices, and another account submits the reports,
 * which any account may do.
 */
export async function report(ledger: Connection, oracle: Contract, prices: readonly number[]): Promise<void> {
  const domain = { name: "MedianOracle", version: "1", chainId: ledger.chainId, verifyingContract: oracle.address };
  const round = (await ledger.read(oracle, "round")) + 1n;
  const time = BigInt(Math.floor(Date.now() / 1000));
  const reports = prices.map(async (price, at) => {
    const message = { round, price: parseUnits(price.toFixed(DECIMALS), DECIMALS), time };
    return {
      ...message,
      signature: await REPORTERS[at]!.signTypedData({ domain, types, primaryType: "Report", message }),
    };
  });
  await ledger.send(SUBMITTER, callOf(oracle, "submit", await Promise.all(reports)));
}
