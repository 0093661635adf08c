// `txpool_*`: the parked transactions. Those without a gap before their nonce are `pending`, and the others `queued`.
import type { Address } from "@quorate/evm";
import type { ByteString } from "@quorate/machine";
import { numberOf, packHex, quantity } from "./encoding.ts";
import { decode, pendingJson } from "./json.ts";
import { addressIn, type Ledger, parkedKey } from "./ledger.ts";
import { addressParameter } from "./parameters.ts";
import { pendingNonce, readParked } from "./parking.ts";
import type { Methods } from "./reader.ts";

type Pool<Item> = Record<"pending" | "queued", Record<Address, Record<string, Item>>>;

/**
 * Lists the parked transactions by status, sender and nonce. The result is bounded, because each member can park only a limited
 * number of bytes.
 */
function poolOf<Item>(ledger: Ledger, show: (key: ByteString) => Item, only?: Address): Pool<Item> {
  const pool: Pool<Item> = { pending: {}, queued: {} };
  const from = only === undefined ? "p" : parkedKey(only, 0n);
  const ends = new Map<Address, bigint>();
  for (const [key] of ledger.records.range({ from, to: from + "\xff".repeat(30), limit: Number.MAX_SAFE_INTEGER })) {
    const sender = addressIn(key);
    const nonce = numberOf(key.slice(parkedKey(sender, 0n).length));
    if (!ends.has(sender)) ends.set(sender, pendingNonce(ledger, sender));
    (pool[nonce < ends.get(sender)! ? "pending" : "queued"][sender] ??= {})[`${nonce}`] = show(key);
  }
  return pool;
}

export const parkedJson = (ledger: Ledger, key: ByteString): object =>
  pendingJson(ledger, { ...readParked(ledger, key)!, from: packHex(addressIn(key)) });

function summaryOf(ledger: Ledger, key: ByteString): string {
  const { to = "contract creation", value, gas, maxFeePerGas } = decode(ledger, readParked(ledger, key)!.raw);
  return `${to}: ${value} wei + ${gas} gas * ${maxFeePerGas} wei`;
}

export const POOL_METHODS: Methods = {
  txpool_content: ({ ledger }) => poolOf(ledger, (key) => parkedJson(ledger, key)),
  txpool_contentFrom({ ledger }, given) {
    const address = addressParameter(given, "the address");
    const { pending, queued } = poolOf(ledger, (key) => parkedJson(ledger, key), address);
    return { pending: pending[address] ?? {}, queued: queued[address] ?? {} };
  },
  txpool_inspect: ({ ledger }) => poolOf(ledger, (key) => summaryOf(ledger, key)),
  txpool_status({ ledger }) {
    const { pending, queued } = poolOf(ledger, () => true);
    const count = (part: typeof pending) => quantity(Object.values(part).flatMap(Object.keys).length);
    return { pending: count(pending), queued: count(queued) };
  },
};
