// A Safe: an account that acts when enough of its owners have signed.
import { type Address, concat, type Hex, parseEventLogs, zeroAddress } from "viem";
import type { HDAccount } from "viem/accounts";
import { artifact } from "./artifacts.ts";
import { type Call, type Connection, type Contract, callOf } from "./connection.ts";

const SAFE = "@safe-global/safe-contracts/build/artifacts/contracts";

export async function createSafe(
  ledger: Connection,
  owners: readonly HDAccount[],
  threshold: number,
): Promise<Contract> {
  const first = owners[0]!;
  const addresses = owners.map(({ address }) => address);
  const none = zeroAddress;
  const template = await ledger.deploy(first, artifact(`${SAFE}/SafeL2.sol/SafeL2.json`));
  const factory = await ledger.deploy(first, artifact(`${SAFE}/proxies/SafeProxyFactory.sol/SafeProxyFactory.json`));
  const setup = callOf(template, "setup", addresses, threshold, none, "0x", none, none, 0, none);
  const { logs } = await ledger.send(first, callOf(factory, "createProxyWithNonce", template.address, setup.data, 0));
  const [created] = parseEventLogs({ abi: factory.abi, logs, eventName: "ProxyCreation" });
  return { abi: template.abi, address: (created!.args as { proxy: Address }).proxy };
}

/**
 * Executes a call from a Safe, which is a multisignature wallet contract, with the signatures of `signers`. The first signer
 * sends the transaction.
 */
export async function executeBySafe(
  ledger: Connection,
  safe: Contract,
  signers: readonly HDAccount[],
  { data, to }: Call,
) {
  const fields = [to, 0, data, 0, 0, 0, 0, zeroAddress, zeroAddress];
  const hash = await ledger.read<Hex>(safe, "getTransactionHash", ...fields, await ledger.read(safe, "nonce"));
  // A Safe takes the signatures in the order of their addresses.
  const sorted = signers.toSorted((a, b) => Number(BigInt(a.address) - BigInt(b.address)));
  const signatures = await Promise.all(sorted.map((signer) => signer.sign({ hash })));
  return await ledger.send(signers[0]!, callOf(safe, "execTransaction", ...fields, concat(signatures)));
}
