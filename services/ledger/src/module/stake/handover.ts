// The handover from one term to the next. A header names the next committee, and the epoch ends when the current committee has
// attested that header. So each change of the members has a certificate in the state, and no certificate names a committee that
// never begins.
import type { EpochMember } from "@quorate/core";
import { fromHex, type Hex, hashAttestation, hashCommittee, isSupermajority, signerOf, toHex } from "@quorate/evm";
import { type Arguments, OK, type Reply, rangedInteger, SIGNATURE_STEPS } from "@quorate/machine";
import { readBlock, readHead } from "../blocks.ts";
import { hexOf } from "../encoding.ts";
import { errors } from "../errors.ts";
import type { Ledger } from "../ledger.ts";
import { openEmptyBlock } from "../seal.ts";
import { hasKey, replicasOf } from "./candidates.ts";
import { note } from "./changes.ts";
import { Contract } from "./contract.ts";
import {
  answerOf,
  CANDIDATES,
  type Candidate,
  committeeOf,
  domainOf,
  handoverOf,
  NAMED,
  NEXT_TERM,
  type NextTerm,
  type Place,
  type Seat,
  TERM,
  type Term,
} from "./records.ts";

const NO_ACCOUNT = `0x${"0".repeat(40)}`;

/**
 * Builds the seats of a committee from the selected replicas and their stakes (`places`). It adds the keys and the network
 * address that each replica currently has in the staking contract.
 */
export function seatsOf(ledger: Ledger, places: readonly Place[]): readonly Seat[] {
  const holders = [...CANDIDATES.get(ledger), ...TERM.get(ledger).seats];
  const owners = new Map(replicasOf(ledger).map(({ number, publicKey }) => [toHex(publicKey), number]));
  return places.map(({ replica, stake, weight }) => {
    // After a restore, a member without a candidate may have the key that a candidate has registered.
    const isOwn = (holder: Candidate | Seat) =>
      holder.replica === replica && (owners.get(holder.key) ?? replica) === replica;
    const { address, attester, key } = holders.find(isOwn)!;
    return { replica, stake, weight, attester, key, address };
  });
}

export const areEqual = (a: readonly Seat[], b: readonly Seat[]): boolean => JSON.stringify(a) === JSON.stringify(b);

/** Announces the next term: from now on, block headers name its committee. An announcement cannot be undone. */
export function announce(ledger: Ledger, next: Pick<NextTerm, "basis" | "directories" | "fault" | "seats">): void {
  const present = TERM.get(ledger);
  const term = { ...next, number: present.number + 1, signatures: present.seats.map((): Hex => "0x") };
  NEXT_TERM.set(ledger, term);
  NAMED.set(ledger, hashCommittee(domainOf(ledger), committeeOf(term)));
  openEmptyBlock(ledger);
}

/**
 * Saves the number, hash and header of the first ledger block that names the committee of the next term. The members must attest
 * that block, and the ledger may prune the original before they have done so. Call it after the ledger block that the current
 * commit builds is finished.
 */
export function keepAnnouncement(ledger: Ledger): void {
  const next = NEXT_TERM.find(ledger);
  if (next === undefined || next.block !== undefined) return;
  const { hash, header, number } = readBlock(ledger, readHead(ledger).number)!;
  NEXT_TERM.set(ledger, { ...next, block: { number, hash: hexOf(hash), header: hexOf(header) } });
}

/** Runs `ETH.ATTEST`: verifies and stores a member's attestation of the block that names the next committee. */
export function attest(ledger: Ledger, [replica, signature]: Arguments): Reply {
  const term = TERM.get(ledger);
  const next = NEXT_TERM.find(ledger);
  const number = rangedInteger(replica!, 0, Number.MAX_SAFE_INTEGER);
  const at = term.seats.findIndex((seat) => seat.replica === number);
  if (next?.block === undefined || next.signatures[at] !== "0x") throw errors.notAsked();
  ledger.charge(SIGNATURE_STEPS);
  const attestation = { term: term.number, number: next.block.number, blockHash: next.block.hash };
  const signer = signerOf(hashAttestation(domainOf(ledger), attestation), signature, ledger.definition.recover);
  if (signer !== term.seats[at]!.attester) throw errors.falseSignature();
  NEXT_TERM.set(ledger, { ...next, signatures: next.signatures.with(at, signature as Hex) });
  note(ledger);
  return OK;
}

/**
 * Completes the handover to the next term: stores the attestations as its certificate, seats the new members, and begins the
 * term. Returns false and changes nothing unless members with more than two thirds of the stake have attested the block that
 * names the new committee.
 */
export function handOver(ledger: Ledger, next: NextTerm): boolean {
  const { block, directories, fault, signatures, ...term } = next;
  const committee = committeeOf(TERM.get(ledger));
  if (block === undefined || !isSupermajority(committee.stakes, (at) => signatures[at] !== "0x")) return false;
  const certificate = { committee, number: block.number, blockHash: block.hash, signatures };
  handoverOf(committee.term).set(ledger, { certificate, header: block.header, next: committeeOf(term) });
  NEXT_TERM.set(ledger, undefined);
  const candidates = CANDIDATES.get(ledger);
  const replicas = replicasOf(ledger);
  const members = term.seats.map(({ address, key, replica, stake }): EpochMember => {
    const { directory, name } = replicas.find(({ number }) => number === replica)!;
    return {
      number: replica,
      name,
      stake,
      address,
      publicKey: fromHex(key),
      directory: directories[replica] ?? directory,
    };
  });
  const stays = (member: EpochMember): boolean =>
    candidates.some((each) => each.replica === member.number && each.isActive && hasKey(member, each));
  ledger.context.membership.seatMembers(members, fault, stays);
  for (const { replica } of TERM.get(ledger).seats)
    if (replicasOf(ledger).every(({ number }) => number !== replica)) answerOf(replica).set(ledger, undefined);
  beginTerm(ledger, term);
  return true;
}

/**
 * Stores the term as the current one, and reports its seats to the staking contract, which then distributes the fees and releases
 * unbonded tokens. A new term also begins if the selection of members has left all seats unchanged.
 */
export function beginTerm(ledger: Ledger, term: Term): void {
  const candidates = CANDIDATES.get(ledger);
  const hash = hashCommittee(domainOf(ledger), committeeOf(term));
  const seats = term.seats.map(({ replica, stake }) => [
    candidates.find((candidate) => candidate.replica === replica)?.account ?? NO_ACCOUNT,
    stake,
  ]);
  TERM.set(ledger, term);
  NAMED.set(ledger, hash);
  new Contract(ledger).transact("seat(bytes32,(address,uint32)[],uint48)", hash, seats, term.basis.revision);
}
