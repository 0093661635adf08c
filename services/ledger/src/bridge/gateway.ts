// The contracts `Gateway` and `LightClient` at one end of a bridge.
import {
  type AbiValue,
  type Address,
  type CertifiedHeader,
  type Committee,
  decodeAbi,
  fromBigInt,
  fromHex,
  type Hex,
  toHex,
  unlessRefused,
} from "@quorate/evm";
import { BridgeError, type Chain, quantity, view } from "./chain.ts";

const COMMITTEE = "(uint64,address[],uint32[])";
const CERTIFIED = `((${COMMITTEE},uint64,bytes32,bytes[]),bytes)`;
export const CHECKPOINT = "(bytes32,uint64,uint64,bytes32,uint64,uint64)";
export const GATEWAY_ARGUMENTS: string = `(bytes32,${CHECKPOINT},address,address)`;
export const DELIVER: string = `deliver(uint256,${CERTIFIED},uint256,bytes[])`;
export const HAND_OVER: string = `handOver(${CERTIFIED},${COMMITTEE})`;
export const RENEW: string = `renew(${CERTIFIED})`;

export const committeeValue = ({ attesters, stakes, term }: Committee): AbiValue => [term, attesters, stakes];

export function certifiedValue({ certificate, header }: CertifiedHeader): AbiValue {
  const { blockHash, committee, number, signatures } = certificate;
  return [[committeeValue(committee), number, blockHash, signatures], header];
}

/** Decodes the error `RecipientFailed`: the recipient, and the data with which the recipient has reverted. */
export const recipientFailureIn = (revert: Hex): readonly [Address, Hex] | undefined =>
  unlessRefused(() => decodeAbi<[Address, Hex]>("(address,bytes)", fromHex(revert).subarray(4)));

/** The state of a light client: the committee that it trusts, since when, and for how long. Times are Unix seconds. */
export interface Trust {
  readonly cluster: Hex;
  readonly chainId: number;
  readonly term: number;
  readonly committee: Hex;
  readonly time: number;
  readonly trustSeconds: number;
}

export class Gateway {
  readonly chain: Chain;
  readonly chainId: number;
  readonly address: Address;
  readonly lightClient: Address;

  constructor(chain: Chain, chainId: number, address: Address, lightClient: Address) {
    this.chain = chain;
    this.chainId = chainId;
    this.address = address;
    this.lightClient = lightClient;
  }

  async count(of: "sent" | "delivered"): Promise<number> {
    return Number(await view(this.chain, this.address, `${of}Count()`, "uint256"));
  }

  async trust(): Promise<Trust> {
    type Fields = [Hex, bigint, bigint, Hex, bigint, bigint];
    const fields = await view<Fields>(this.chain, this.lightClient, "checkpoint()", CHECKPOINT);
    const [cluster, chainId, term, committee, time, seconds] = fields;
    const times = { time: Number(time), trustSeconds: Number(seconds) };
    return { cluster, chainId: Number(chainId), term: Number(term), committee, ...times };
  }

  /**
   * Finds up to `limit` messages that have not been delivered to this gateway, among the sequence numbers from `first` to `last`.
   * The result's `next` is the sequence number at which a further search should continue.
   */
  async undelivered(first: number, last: number, limit: number): Promise<{ found: number[]; next: number }> {
    if (first > last) return { found: [], next: first };
    const call = ["undelivered(uint256,uint256,uint256)", "(uint256[],uint256)", first, last, limit] as const;
    const [found, next] = await view<[bigint[], bigint]>(this.chain, this.address, ...call);
    return { found: found.slice(0, limit).map(Number), next: Math.min(Number(next), last + 1) };
  }

  /**
   * Returns the hash of the transaction that most recently emitted the event for a message that this gateway has sent. `sequence`
   * is the number of the message.
   */
  async transactionOf(sequence: number): Promise<Hex> {
    const { address, chain } = this;
    const [, number] = await view<[Hex, bigint]>(chain, address, "sent(uint256)", "(bytes32,uint256)", sequence);
    const topics = [null, toHex(fromBigInt(BigInt(sequence)))];
    const filter = { address, topics, fromBlock: quantity(number), toBlock: quantity(number) };
    const logs = await chain.request<{ topics: Hex[]; transactionHash: Hex }[]>("eth_getLogs", filter);
    // `MessageDelivered`, of the other direction, has a third topic.
    const log = logs.findLast(({ topics }) => topics.length === 2);
    if (log === undefined) throw new BridgeError(`block ${number} has no event of the message`);
    return log.transactionHash;
  }
}

/**
 * Creates the objects for accessing the gateway contracts at the given addresses, one on each chain. Throws unless the contracts
 * are the two ends of one bridge.
 */
export async function openGateways(
  chains: readonly [Chain, Chain],
  addresses: readonly [Address, Address],
): Promise<readonly [Gateway, Gateway]> {
  const open = async (at: 0 | 1): Promise<Gateway> => {
    const chain = chains[at];
    const address = addresses[at];
    const other = addresses[1 - at]!;
    const chainId = Number(await chain.request("eth_chainId"));
    const remedy = "give the gateways in the order of the clusters, as quorate bridge deploy has printed them";
    if ((await chain.request("eth_getCode", address, "latest")) === "0x")
      throw new BridgeError(`chain ${chainId} has no contract at ${address}; ${remedy}`);
    if ((await view(chain, address, "remoteGateway()", "address")) !== other)
      throw new BridgeError(`the gateway ${address} of chain ${chainId} is not linked to ${other}; ${remedy}`);
    const gateway = new Gateway(chain, chainId, address, await view(chain, address, "lightClient()", "address"));
    const { cluster } = await chains[1 - at]!.request<{ cluster: Hex }>("quorate_getTerm");
    if ((await gateway.trust()).cluster !== cluster)
      throw new BridgeError(
        `the gateway of chain ${chainId} follows another cluster; check the URLs. After a restore, follow docs/bridge.md`,
      );
    return gateway;
  };
  return await Promise.all([open(0), open(1)]);
}
