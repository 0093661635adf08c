// Keeps a copy of the contract's candidates, and gives each of them an observer.
import type { EpochMember, MemberNumber } from "@quorate/core";
import { type Address, fromHex, toHex } from "@quorate/evm";
import { presentObservers, putObserver, removeObserver } from "@quorate/machine";
import type { Ledger } from "../ledger.ts";
import { Contract } from "./contract.ts";
import { answerOf, CANDIDATES, type Candidate } from "./records.ts";

export function copyCandidates(ledger: Ledger, accounts: readonly Address[]): void {
  if (accounts.length === 0) return;
  const contract = new Contract(ledger);
  const candidates = new Map(CANDIDATES.get(ledger).map((candidate) => [candidate.account, candidate]));
  for (const account of accounts)
    candidates.set(account, { ...contract.candidate(account).candidate, replica: candidates.get(account)?.replica });
  CANDIDATES.set(ledger, [...candidates.values()]);
}

/** The members and the observers. */
export function replicasOf({ context }: Ledger): readonly EpochMember[] {
  const { roster } = context.state.members;
  return [...roster.members, ...presentObservers(roster)];
}

export const hasKey = ({ publicKey }: EpochMember, { key }: Pick<Candidate, "key">): boolean =>
  toHex(publicKey) === key;

/** Adds, changes and removes observers. Members change only with a term. */
export function placeCandidates(ledger: Ledger): void {
  const before = CANDIDATES.get(ledger);
  // A name or a key that one candidate gives up is free for the others.
  const after = before
    .map((candidate) => ({ ...candidate, replica: keptReplica(ledger, candidate) }))
    .map((candidate, _, all) => ({ ...candidate, replica: candidate.replica ?? newReplica(ledger, candidate, all) }))
    .filter(({ isActive, replica }) => isActive || replica !== undefined);
  if (JSON.stringify(after) !== JSON.stringify(before)) CANDIDATES.set(ledger, after);
}

function keptReplica(ledger: Ledger, candidate: Candidate): MemberNumber | undefined {
  const { context } = ledger;
  const { roster } = context.state.members;
  const { address, isActive, name, replica } = candidate;
  if (replica === undefined || roster.members.some(({ number }) => number === replica)) return replica;
  const observer = presentObservers(roster).find(({ number }) => number === replica);
  if (observer !== undefined && isActive && hasKey(observer, candidate))
    return observer.address === address ? replica : putObserver(context, { ...observer, address }, replica);
  if (observer !== undefined) removeObserver(context, name);
  answerOf(replica).set(ledger, undefined);
  return undefined;
}

/** A member of the genesis belongs to the candidate with its name and its key. */
function newReplica(ledger: Ledger, candidate: Candidate, all: readonly Candidate[]): MemberNumber | undefined {
  const { address, isActive, key, name } = candidate;
  if (!isActive) return undefined;
  const rival = replicasOf(ledger).find((replica) => replica.name === name || hasKey(replica, candidate));
  if (rival === undefined) return putObserver(ledger.context, { name, address, publicKey: fromHex(key) });
  const isOwn = rival.name === name && hasKey(rival, candidate) && all.every(({ replica }) => replica !== rival.number);
  return isOwn ? rival.number : undefined;
}
