// The tokens GOLD and USD, and the Safe that holds them at first. Two of its three owners sign each payment.
import { type Address, formatEther, parseEther } from "viem";
import { deployToken } from "./artifacts.ts";
import { accountOf } from "./cluster.ts";
import { type Call, type Connection, type Contract, callOf } from "./connection.ts";
import { createSafe, executeBySafe } from "./safe.ts";

export const OWNERS = [1, 2, 3].map(accountOf);
/** The initial price of one GOLD in USD. */
export const FIRST_PRICE = 2000n;

export type Treasury = Awaited<ReturnType<typeof createTreasury>>;

/** Converts a number of whole tokens to base units. Both GOLD and USD have 18 decimals. */
export const tokens = (count: number | bigint | string): bigint => parseEther(`${count}`);
export const print = (amount: bigint): string =>
  Number(formatEther(amount)).toLocaleString("en", { maximumFractionDigits: 2 });

export async function createTreasury(ledger: Connection) {
  const safe = await createSafe(ledger, OWNERS, 2);
  const gold = await deployToken(ledger, "GOLD", safe.address, tokens(1_000_000));
  const usd = await deployToken(ledger, "USD", safe.address, tokens(2_000_000_000));
  const execute = (call: Call) => executeBySafe(ledger, safe, OWNERS.slice(0, 2), call);
  const pay = (token: Contract, to: Address, amount: bigint) => execute(callOf(token, "transfer", to, amount));
  return { safe, gold, usd, execute, pay };
}
