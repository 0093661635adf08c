// Sets up a bridge with `quorate bridge deploy`, a token that crosses it, and a relayer with `quorate bridge relay`.
import { type Address, concat, getContractAddress, type Hex, numberToBytes, parseEther, toHex } from "viem";
import { deployToken, ownArtifact } from "../shared/artifacts.ts";
import { accountOf, type Cluster, deployer } from "../shared/cluster.ts";
import { type Connection, type Contract, until } from "../shared/connection.ts";
import { collectWarnings, lineOf, quorate } from "../shared/processes.ts";

export interface End {
  readonly ledger: Connection;
  readonly gateway: Contract;
  /**
   * The contract that sends and receives tokens on this side of the bridge. On the ledger that issued the token, it is the vault
   * that locks tokens. On the other ledger, it is the token contract that mints their bridged equivalents.
   */
  readonly bridge: Contract;
}

const keyOf = (account: typeof deployer) => ({ QUORATE_ACCOUNT_KEY: toHex(account.getHdKey().privateKey!) });

/** Encodes an address together with its chain id, in the format of ERC-7930. */
export function addressOn({ chainId }: Connection, address: Address): Hex {
  const chain = numberToBytes(chainId);
  return concat(["0x00010000", toHex(chain.length, { size: 1 }), toHex(chain), "0x14", address]);
}

/** The rate limit of each end of the bridge: 10,000 tokens per day, as an amount and a period in seconds. */
const LIMIT = [parseEther("10000"), 86_400];

/**
 * Runs a `quorate` subcommand with the key of the account that deploys the example's contracts, and returns its parsed JSON
 * output.
 */
export async function run(...words: string[]) {
  const result = JSON.parse(await lineOf(quorate([...words, "--json"], keyOf(deployer))));
  if (result.error !== undefined) throw new Error(result.error.message);
  return result;
}

export async function deployGateways(a: Connection, b: Connection): Promise<[Contract, Contract]> {
  const { ends } = await run("bridge", "deploy", `${a.urls}`, `${b.urls}`);
  const gatewayOf = (at: number): Contract => ({ abi: ownArtifact("Gateway").abi, address: ends[at].gateway });
  return [gatewayOf(0), gatewayOf(1)];
}

export async function openBridge({ ledger: a }: Cluster, { ledger: b }: Cluster) {
  const [onA, onB] = await deployGateways(a, b);
  const token = await deployToken(a, "GOLD", deployer.address, parseEther("1000000"));
  // Each of the two contracts names the other one, so one address is computed from the nonce.
  const nonce = BigInt(await b.client.getTransactionCount(deployer));
  const counterpart = getContractAddress({ from: deployer.address, nonce });
  const vault = await a.deploy(deployer, ownArtifact("TokenVault"), token.address, onA.address, counterpart, ...LIMIT);
  const values = ["Bridged GOLD", "GOLD", onB.address, vault.address, ...LIMIT];
  const bridged = await b.deploy(deployer, ownArtifact("BridgedToken"), ...values);
  return {
    token,
    home: { ledger: a, gateway: onA, bridge: vault },
    away: { ledger: b, gateway: onB, bridge: bridged },
  };
}

export function startRelayer(a: End, b: End, account = accountOf(9)) {
  const gateways = `${a.gateway.address},${b.gateway.address}`;
  const words = ["bridge", "relay", `${a.ledger.urls}`, `${b.ledger.urls}`, "--gateways", gateways];
  const relayer = quorate(words, keyOf(account), "pipe");
  collectWarnings(relayer);
  relayer.stdout!.resume();
  return relayer;
}

export const sentAt = ({ gateway, ledger }: End) => ledger.read(gateway, "sentCount");
export const deliveredAt = ({ gateway, ledger }: End) => ledger.read(gateway, "deliveredCount");

export async function arrival(from: End, to: End): Promise<void> {
  for (let seen = await deliveredAt(to); seen < (await sentAt(from)); seen = await deliveredAt(to))
    await until("a delivery", async () => (await deliveredAt(to)) > seen);
}
