// Keeps a copy of the contract's candidates, and gives each of them an observer.
import type { EpochMember, MemberNumber } from "@quorate/core";
import { type Address, fromHex, toHex } from "@quorate/evm";
import { presentObservers } from "@quorate/machine";
import type { Ledger } from "../ledger.ts";
import { Contract } from "./contract.ts";
import { answerOf, CANDIDATES, type Candidate, type Seat, TERM } from "./records.ts";

export function copyCandidates(ledger: Ledger, accounts: readonly Address[]): void {
  if (accounts.length === 0) return;
  const contract = new Contract(ledger);
  const candidates = new Map(CANDIDATES.get(ledger).map((candidate) => [candidate.account, candidate]));
  for (const account of accounts)
    candidates.set(account, { ...contract.candidate(account).candidate, replica: candidates.get(account)?.replica });
  CANDIDATES.set(ledger, [...candidates.values()]);
}

export function slashedSeats(ledger: Ledger): readonly Seat[] {
  const slashed = CANDIDATES.get(ledger).filter(({ isSlashed }) => isSlashed);
  return TERM.get(ledger).seats.filter((seat) => slashed.some(({ replica }) => replica === seat.replica));
}

/** Returns all replicas of the cluster: the members and the observers. */
export function replicasOf({ context }: Ledger): readonly EpochMember[] {
  const { roster } = context.membership;
  return [...roster.members, ...presentObservers(roster)];
}

export const hasKey = ({ publicKey }: EpochMember, { key }: Pick<Candidate, "key">): boolean =>
  toHex(publicKey) === key;

/**
 * Adds, changes and removes observers so that each active candidate without a seat has an observer with its key and address. The
 * function does not touch members, which change only when a new term begins.
 */
export function placeCandidates(ledger: Ledger): void {
  const before = CANDIDATES.get(ledger);
  // A name or a key that one candidate gives up is free for the others.
  const after = before
    .map((candidate) => ({ ...candidate, replica: keptReplica(ledger, candidate) }))
    .map((candidate, at, all) => {
      return { ...candidate, replica: candidate.replica ?? newReplica(ledger, candidate, all, before[at]!.replica) };
    })
    .filter(({ isActive, replica }) => isActive || replica !== undefined);
  if (JSON.stringify(after) !== JSON.stringify(before)) CANDIDATES.set(ledger, after);
}

function keptReplica(ledger: Ledger, candidate: Candidate): MemberNumber | undefined {
  const { context } = ledger;
  const { roster } = context.membership;
  const { address, isActive, name, replica } = candidate;
  if (replica === undefined || roster.members.some(({ number }) => number === replica)) return replica;
  const observer = presentObservers(roster).find(({ number }) => number === replica);
  if (observer !== undefined && isActive && hasKey(observer, candidate))
    return observer.address === address ? replica : context.membership.putObserver({ ...observer, address }, replica);
  if (observer !== undefined) context.membership.removeObserver(name);
  answerOf(replica).set(ledger, undefined);
  return undefined;
}

/**
 * Returns the number of the replica for an active candidate that has none yet. That is a newly added observer, or an initial
 * member that belongs to the candidate. Returns undefined if an unrelated replica has the candidate's name or key.
 *
 * An initial member belongs to a candidate if both have the same name, the same Ed25519 key and the same attestation key. The
 * Ed25519 key alone is not enough, because any account can register a public key that it does not own. The attestation key shows
 * that the member agrees, because that key has signed the address of the candidate's account.
 */
function newReplica(
  ledger: Ledger,
  candidate: Candidate,
  all: readonly Candidate[],
  replaced: MemberNumber | undefined,
): MemberNumber | undefined {
  const { address, attester, isActive, key, name } = candidate;
  if (!isActive) return undefined;
  const rival = replicasOf(ledger).find((replica) => replica.name === name || hasKey(replica, candidate));
  if (rival === undefined) {
    const number = ledger.context.membership.putObserver({ name, address, publicKey: fromHex(key) });
    // A member keeps its number with a new key, and so keeps its users. An observer gets a new number.
    if (replaced !== undefined) ledger.context.membership.passSeat(replaced, number);
    return number;
  }
  const hasKeys = hasKey(rival, candidate) && ledger.definition.settings.stake!.attesters[rival.number] === attester;
  const isOwn = rival.name === name && hasKeys && all.every(({ replica }) => replica !== rival.number);
  return isOwn ? rival.number : undefined;
}
