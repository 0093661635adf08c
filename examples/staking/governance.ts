// Two owners for the contract `Validators`: a Safe, and the holders of stake.
import { type Address, concat, type Hex, keccak256, parseEventLogs, toHex, zeroAddress } from "viem";
import type { HDAccount } from "viem/accounts";
import { artifact, type Contract, callOf, deploy, read, send, until } from "./cluster.ts";

const SAFE = "@safe-global/safe-contracts/build/artifacts/contracts";
const [ACTIVE, SUCCEEDED] = [1, 4];

type Call = ReturnType<typeof callOf>;

export async function createSafe(owners: readonly HDAccount[], threshold: number): Promise<Contract> {
  const template = await deploy(artifact(`${SAFE}/SafeL2.sol/SafeL2.json`));
  const factory = await deploy(artifact(`${SAFE}/proxies/SafeProxyFactory.sol/SafeProxyFactory.json`));
  const addresses = owners.map(({ address }) => address);
  const setup = callOf(
    template,
    "setup",
    addresses,
    threshold,
    zeroAddress,
    "0x",
    zeroAddress,
    zeroAddress,
    0,
    zeroAddress,
  );
  const { logs } = await send(owners[0]!, callOf(factory, "createProxyWithNonce", template.address, setup.data, 0));
  const [created] = parseEventLogs({ abi: factory.abi, logs, eventName: "ProxyCreation" });
  return { abi: template.abi, address: (created!.args as { proxy: Address }).proxy };
}

export async function executeBySafe(safe: Contract, signers: readonly HDAccount[], { data, to }: Call): Promise<void> {
  const fields = [to, 0, data, 0, 0, 0, 0, zeroAddress, zeroAddress];
  const hash = await read<Hex>(safe, "getTransactionHash", ...fields, await read(safe, "nonce"));
  // A Safe takes the signatures in the order of their addresses.
  const sorted = signers.toSorted((a, b) => Number(BigInt(a.address) - BigInt(b.address)));
  const signatures = await Promise.all(sorted.map((signer) => signer.sign({ hash })));
  await send(signers[0]!, callOf(safe, "execTransaction", ...fields, concat(signatures)));
}

/** Real votes last for days. This one begins after a second, lasts 15 s, and waits 2 s in the timelock. It needs a third of all weight. */
export function createGovernor(validators: Contract): Promise<Contract> {
  return deploy(artifact("@quorate/ledger/artifacts/Governance.json"), validators.address, 1, 15, 2, 1, 33);
}

export async function executeByVote(
  governor: Contract,
  votes: readonly [HDAccount, boolean][],
  { data, to }: Call,
  title: string,
): Promise<void> {
  const [[proposer]] = votes as [[HDAccount, boolean]];
  const calls = [[to], [0], [data]];
  const proposal = [...calls, keccak256(toHex(title))];
  await send(proposer, callOf(governor, "propose", ...calls, title));
  const id = await read(governor, "hashProposal", ...proposal);
  const reach = (state: number) =>
    until(`the state ${state} of the proposal`, async () => (await read(governor, "state", id)) === state);
  await reach(ACTIVE);
  await Promise.all(votes.map(([voter, isFor]) => send(voter, callOf(governor, "castVote", id, isFor ? 1 : 0))));
  await reach(SUCCEEDED);
  await send(proposer, callOf(governor, "queue", ...proposal));
  const due = await read<bigint>(governor, "proposalEta", id);
  await until("the timelock", async () => (await read<number>(governor, "clock")) >= due);
  await send(proposer, callOf(governor, "execute", ...proposal));
}
