// Governance in which the holders of stake own the contract `Validators`, and change it by vote.
import { keccak256, toHex } from "viem";
import type { HDAccount } from "viem/accounts";
import { ownArtifact } from "../shared/artifacts.ts";
import { deployer } from "../shared/cluster.ts";
import { type Call, type Connection, type Contract, callOf, until } from "../shared/connection.ts";

const ACTIVE = 1;
const SUCCEEDED = 4;

/**
 * Deploys the `Governance` contract, through which the holders of stake vote on proposals. Its periods are short for the example;
 * real votes last for days. Voting begins a second after a proposal and lasts 15 s, and an accepted proposal waits 2 s in the
 * timelock. The quorum is a third of all voting weight.
 */
export function createGovernor(ledger: Connection, validators: Contract): Promise<Contract> {
  return ledger.deploy(deployer, ownArtifact("Governance"), validators.address, 1, 15, 2, 1, 33);
}

export async function executeByVote(
  ledger: Connection,
  governor: Contract,
  votes: readonly [HDAccount, boolean][],
  { data, to }: Call,
  title: string,
): Promise<void> {
  const [[proposer]] = votes as [[HDAccount, boolean]];
  const calls = [[to], [0], [data]];
  const proposal = [...calls, keccak256(toHex(title))];
  await ledger.send(proposer, callOf(governor, "propose", ...calls, title));
  const id = await ledger.read(governor, "hashProposal", ...proposal);
  const reach = (state: number) =>
    until(
      `the state ${state} of the proposal`,
      async () => (await ledger.read<number>(governor, "state", id)) === state,
    );
  await reach(ACTIVE);
  await Promise.all(votes.map(([voter, isFor]) => ledger.send(voter, callOf(governor, "castVote", id, isFor ? 1 : 0))));
  await reach(SUCCEEDED);
  await ledger.send(proposer, callOf(governor, "queue", ...proposal));
  const due = await ledger.read(governor, "proposalEta", id);
  await until("the timelock", async () => (await ledger.read<number>(governor, "clock")) >= due);
  await ledger.send(proposer, callOf(governor, "execute", ...proposal));
}
