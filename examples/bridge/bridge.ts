// A bridge by `quorate bridge`, a token that crosses it, and `quorate relay`.
import { type Address, concat, getContractAddress, type Hex, numberToBytes, parseEther, toHex } from "viem";
import { deployToken, ownArtifact } from "../shared/artifacts.ts";
import { accountOf, type Cluster, founder } from "../shared/cluster.ts";
import type { Connection, Contract } from "../shared/connection.ts";
import { lineOf, quorate } from "../shared/processes.ts";

export interface End {
  readonly ledger: Connection;
  readonly gateway: Contract;
  /** The vault, or the bridged token. */
  readonly bridge: Contract;
}

const keyOf = (account: typeof founder) => ({ QUORATE_ACCOUNT_KEY: toHex(account.getHdKey().privateKey!) });

/** An address with its chain, by ERC-7930. */
export function addressOn({ chainId }: Connection, address: Address): Hex {
  const chain = numberToBytes(chainId);
  return concat(["0x00010000", toHex(chain.length, { size: 1 }), toHex(chain), "0x14", address]);
}

export async function openBridge({ ledger: a }: Cluster, { ledger: b }: Cluster) {
  const { ends, error } = JSON.parse(
    await lineOf(quorate(["bridge", `${a.urls}`, `${b.urls}`, "--json"], keyOf(founder))),
  );
  if (error !== undefined) throw new Error(error.message);
  const [onA, onB] = [0, 1].map((at) => ({ abi: ownArtifact("Gateway").abi, address: ends[at].gateway })) as [
    Contract,
    Contract,
  ];
  const token = await deployToken(a, "GOLD", founder.address, parseEther("1000000"));
  // Each of the two contracts names the other one, so one address is computed from the nonce.
  const nonce = BigInt(await b.client.getTransactionCount(founder));
  const counterpart = addressOn(b, getContractAddress({ from: founder.address, nonce }));
  const vault = await a.deploy(founder, ownArtifact("TokenVault"), token.address, [[onA.address, counterpart]]);
  const links = [[onB.address, addressOn(a, vault.address)]];
  const bridged = await b.deploy(founder, ownArtifact("BridgedToken"), "Bridged GOLD", "GOLD", links);
  return {
    token,
    home: { ledger: a, gateway: onA, bridge: vault },
    away: { ledger: b, gateway: onB, bridge: bridged },
  };
}

/** Its warnings appear in the output of the example. */
export function startRelayer(a: End, b: End, account = accountOf(9)) {
  const gateways = `${a.gateway.address},${b.gateway.address}`;
  const relayer = quorate(["relay", `${a.ledger.urls}`, `${b.ledger.urls}`, "--gateways", gateways], keyOf(account));
  relayer.stdout!.resume();
  return relayer;
}
