// Deploys the two ends of a bridge.
import { type Address, createdAddress, encodeAbi, fromHex, hashCommittee, toHex } from "@quorate/evm";
import { readArtifact } from "../artifacts.ts";
import { type TermReport, VALIDATORS } from "../module/stake/index.ts";
import { BridgeError, type Chain, openSender, type Payer, view } from "./chain.ts";
import { GATEWAY_ARGUMENTS, type Trust } from "./gateway.ts";

const DEPLOY_GAS = 8_000_000;

/**
 * Returns the initial state for a light client of this chain, which makes the light client trust the chain's current committee.
 * The function does not verify the answers of the replica that it asks.
 */
export async function presentCheckpoint(chain: Chain, nowMs: number): Promise<Trust> {
  const { chainId, cluster, committee } = await chain.request<TermReport>("quorate_getTerm");
  const unbonding = await view<bigint>(chain, VALIDATORS, "unbondingSeconds()", "uint32");
  const times = { time: Math.floor(nowMs / 1000), trustSeconds: Number(unbonding / 2n) };
  return { cluster, chainId, term: committee.term, committee: hashCommittee({ cluster }, committee), ...times };
}

/**
 * Deploys a gateway (the contract at one end of a bridge) on each of two chains, and returns their addresses. `checkpoints[i]`
 * names the committee of `chains[i]` that the gateway on the other chain trusts at first.
 */
export async function deployGateways(
  chains: readonly [Chain, Chain],
  checkpoints: readonly [Trust, Trust],
  payer: Payer,
  guardian: Address,
): Promise<readonly [Address, Address]> {
  const [first, second] = checkpoints;
  if (first.chainId === second.chainId)
    throw new BridgeError(`both clusters have the chain id ${first.chainId}; a bridge needs two different ones`);
  const { bytecode } = readArtifact("Gateway");
  const senders = await Promise.all(chains.map((chain, at) => openSender(chain, checkpoints[at]!.chainId, payer)));
  // Each gateway names the other one, so the addresses are computed from the nonces.
  const addresses = senders.map(({ nonce }) => createdAddress(payer.signer.address, nonce));
  for (const [at, sender] of senders.entries()) {
    const { chainId, cluster, committee, term, time, trustSeconds } = checkpoints[1 - at]!;
    const remote = [cluster, chainId, term, committee, time, trustSeconds];
    const values = toHex(
      encodeAbi(GATEWAY_ARGUMENTS, [checkpoints[at]!.cluster, remote, addresses[1 - at]!, guardian]),
    );
    await sender.send(undefined, fromHex(bytecode + values.slice(2)), DEPLOY_GAS);
  }
  return addresses as [Address, Address];
}
