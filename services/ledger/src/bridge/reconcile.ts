// Compares the two ends of a token's bridge: which transfers are unsettled, which ones a restore has lost, and what the vault lacks.
// The figures are exact only while no transfer moves, so close the bridge first.
import {
  type Address,
  decodeAbi,
  encodeAbi,
  encodeCall,
  fromHex,
  type Hex,
  hashSignature,
  keccak,
  toHex,
} from "@quorate/evm";
import { type Chain, openSender, type Payer, quantity, view } from "./chain.ts";

export const TRANSFER = "(bytes32,uint64,address,address,uint256)";
export type TransferFields = [cluster: Hex, index: bigint, from: Address, to: Address, amount: bigint];
const PAID = 1n;
const READS_AT_ONCE = 32;
const RESEND_GAS = 500_000;

export interface TokenTransfer {
  /** The ID of the chain from which the transfer was sent. */
  readonly chainId: number;
  readonly index: number;
  readonly from: Address;
  readonly to: Address;
  readonly amount: bigint;
}

export interface Reconciliation {
  readonly locked: bigint;
  readonly minted: bigint;
  /**
   * The token transfers that one end of the bridge has sent and not refunded, and that the other end has not paid out. `isFormer`
   * means that the sending contract has switched to a new bridge since it sent the transfer, so the transfer must be sent again
   * with `resend`.
   */
  readonly unsettled: readonly (TokenTransfer & { readonly isFormer: boolean })[];
  /**
   * The transfers that the receiving ledger has paid, although the sending ledger has no such transfer or has refunded it. They
   * are found only in the blocks that the receiving ledger still keeps.
   */
  readonly lost: readonly TokenTransfer[];
  /**
   * The number of tokens that are missing in the vault, the contract that locks the original tokens. The vault must hold enough
   * to cover both the tokens that were minted on the other ledger, and the transfers that are neither paid nor refunded. Unlike
   * `lost`, this value is correct even if the ledgers have deleted old blocks.
   */
  readonly shortfall: bigint;
}

interface End {
  readonly chain: Chain;
  readonly chainId: number;
  readonly address: Address;
}

const idOf = (fields: TransferFields): Hex => toHex(keccak(encodeAbi(TRANSFER, fields)));

function transferOf({ chainId }: End, [, index, from, to, amount]: TransferFields): TokenTransfer {
  return { chainId, index: Number(index), from, to, amount };
}

async function endsOf([home, away]: readonly [Chain, Chain], vault: Address): Promise<readonly [End, End]> {
  const token = await view<Address>(home, vault, "counterpart()", "address");
  const endOf = async (chain: Chain, address: Address): Promise<End> => {
    return { chain, address, chainId: Number(await chain.request("eth_chainId")) };
  };
  return await Promise.all([endOf(home, vault), endOf(away, token)]);
}

/**
 * Compares the accounts at the two ends of a token's bridge, to find open transfers, lost transfers and missing funds. `vault` is
 * the contract that locks the original tokens, and must be on the first chain.
 */
export async function reconcile(chains: readonly [Chain, Chain], vault: Address): Promise<Reconciliation> {
  const [home, away] = await endsOf(chains, vault);
  const token = await view<Address>(home.chain, vault, "token()", "address");
  const locked = await view<bigint>(home.chain, token, "balanceOf(address)", "uint256", vault);
  const minted = await view<bigint>(away.chain, away.address, "totalSupply()", "uint256");
  const directions = [await compare(home, away), await compare(away, home)];
  const unsettled = directions.flatMap((each) => each.unsettled);
  const owed = unsettled.reduce((sum, { amount }) => sum + amount, minted);
  const lost = directions.flatMap((each) => each.lost);
  return { locked, minted, unsettled, lost, shortfall: owed > locked ? owed - locked : 0n };
}

async function compare(source: End, target: End): Promise<Pick<Reconciliation, "lost" | "unsettled">> {
  const { address, chain } = source;
  const count = Number(await view(chain, address, "sentCount()", "uint256"));
  const moves = await view<bigint>(chain, address, "moves()", "uint32");
  const charged = new Set<Hex>();
  const unsettled = [] as Reconciliation["unsettled"][number][];
  const read = async (index: number): Promise<void> => {
    const call = ["sent(uint256)", `(${TRANSFER},uint32,uint32,bool)`, index] as const;
    const [fields, , lastOn, isRefunded] = await view<[TransferFields, bigint, bigint, boolean]>(
      chain,
      address,
      ...call,
    );
    if (isRefunded) return;
    charged.add(idOf(fields));
    if ((await view(target.chain, target.address, "outcomeOf(bytes32)", "uint8", idOf(fields))) !== PAID)
      unsettled.push({ ...transferOf(source, fields), isFormer: lastOn < moves });
  };
  for (let first = 0; first < count; first += READS_AT_ONCE)
    await Promise.all(Array.from({ length: Math.min(READS_AT_ONCE, count - first) }, (_, at) => read(first + at)));
  const numberOf = async (tag: string): Promise<number> =>
    Number((await target.chain.request<{ number: Hex }>("eth_getHeaderByNumber", tag)).number);
  const paid = await paidIn(target, await numberOf("earliest"), await numberOf("latest"));
  const lost = paid.filter((fields) => !charged.has(idOf(fields))).map((fields) => transferOf(source, fields));
  return { lost, unsettled: unsettled.sort((a, b) => a.index - b.index) };
}

/**
 * Returns the transfers that one end of the bridge has paid out in the ledger blocks from `first` to `last`. If the request
 * fails, it asks for each half of the range separately, because a replica refuses a range with too many events.
 */
async function paidIn(end: End, first: number, last: number): Promise<readonly TransferFields[]> {
  const topics = [hashSignature(`TransferPaid(bytes32,${TRANSFER})`)];
  const filter = { address: end.address, topics, fromBlock: quantity(first), toBlock: quantity(last) };
  try {
    const logs = await end.chain.request<{ data: Hex }[]>("eth_getLogs", filter);
    return logs.map(({ data }) => decodeAbi<TransferFields>(TRANSFER, fromHex(data)));
  } catch (error) {
    if (first >= last) throw error;
    const middle = Math.floor((first + last) / 2);
    return [...(await paidIn(end, first, middle)), ...(await paidIn(end, middle + 1, last))];
  }
}

/**
 * Finds the token transfers that were sent over an earlier bridge and are neither paid nor refunded, and sends them again over
 * the current bridge. Returns the number of these transfers.
 */
export async function resendFormer(
  chains: readonly [Chain, Chain],
  vault: Address,
  { unsettled }: Reconciliation,
  payer: Payer,
): Promise<number> {
  const former = unsettled.filter(({ isFormer }) => isFormer);
  for (const { address, chain, chainId } of await endsOf(chains, vault)) {
    const sender = await openSender(chain, chainId, payer);
    for (const { index } of former.filter((each) => each.chainId === chainId)) {
      const data = encodeCall("resend(uint256)", [index]);
      await chain.request("eth_call", { to: address, data: toHex(data) }, "latest");
      await sender.send(address, data, RESEND_GAS);
    }
  }
  return former.length;
}
