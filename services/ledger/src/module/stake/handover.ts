// Leads from one term to the next. A header names the next committee, and the epoch ends when the present one has attested that
// header. So each change of the members has a certificate in the state, and no certificate names a committee that never begins.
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

/** With the keys and the addresses that the contract has now. */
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

/** From now on, headers name these seats. That cannot be undone. */
export function announce(ledger: Ledger, next: Pick<NextTerm, "basis" | "directories" | "fault" | "seats">): void {
  const present = TERM.get(ledger);
  const term = { ...next, number: present.number + 1, signatures: present.seats.map((): Hex => "0x") };
  NEXT_TERM.set(ledger, term);
  NAMED.set(ledger, hashCommittee(domainOf(ledger), committeeOf(term)));
  openEmptyBlock(ledger);
}

/** Call it after the block of the commit is finished. The history may lose that block before it is attested. */
export function keepAnnouncement(ledger: Ledger): void {
  const next = NEXT_TERM.find(ledger);
  if (next === undefined || next.block !== undefined) return;
  const { hash, header, number } = readBlock(ledger, readHead(ledger).number)!;
  NEXT_TERM.set(ledger, { ...next, block: { number, hash: hexOf(hash), header: hexOf(header) } });
}

/** ETH.ATTEST. */
export function attest(ledger: Ledger, [replica, signature]: Arguments): Reply {
  const [term, next] = [TERM.get(ledger), NEXT_TERM.find(ledger)];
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

/** Returns false while attestations are missing. */
export function handOver(ledger: Ledger, next: NextTerm): boolean {
  const { block, directories, fault, signatures, ...term } = next;
  const committee = committeeOf(TERM.get(ledger));
  if (block === undefined || !isSupermajority(committee.stakes, (at) => signatures[at] !== "0x")) return false;
  const certificate = { committee, number: block.number, blockHash: block.hash, signatures };
  handoverOf(committee.term).set(ledger, { certificate, header: block.header, next: committeeOf(term) });
  NEXT_TERM.set(ledger, undefined);
  const [candidates, replicas] = [CANDIDATES.get(ledger), replicasOf(ledger)];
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

/** Also for a selection that has changed no seat. The contract distributes the fees, and frees unbonded tokens. */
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
