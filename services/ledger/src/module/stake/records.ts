// The records of stake. They are small and change seldom, so they are JSON.
import type { FaultBounds, MemberNumber, Millis } from "@quorate/core";
import type { Address, Committee, Domain, Handover, Hex } from "@quorate/evm";
import { type ByteString, u48 } from "@quorate/machine";
import type { Ledger } from "../ledger.ts";

/** As in the contract, at the end of the last block. Amounts are decimal. */
export interface Parameters {
  readonly seats: number;
  readonly isLottery: boolean;
  readonly requiresApproval: boolean;
  readonly restrictsSenders: boolean;
  readonly restrictsDeployers: boolean;
  readonly level: number;
  readonly periodSeconds: number;
  readonly minGasPrice: string;
  readonly minStake: string;
}

/** The contract's candidate, while it is active or has a seat. */
export interface Candidate {
  readonly account: Address;
  readonly name: string;
  readonly key: Hex;
  readonly attester: Address;
  readonly address: string;
  readonly isActive: boolean;
  readonly isSlashed: boolean;
  /** Its member or observer. Undefined while another replica has its name or its key. */
  readonly replica?: MemberNumber | undefined;
}

/** A member of the genesis may have a seat without being a candidate. */
export interface Seat extends Pick<Candidate, "address" | "attester" | "key"> {
  readonly replica: MemberNumber;
  readonly stake: number;
  /** From which the stake follows. A drawn seat does not have the weight of its candidate. */
  readonly weight: string;
}

export type Place = Pick<Seat, "replica" | "stake" | "weight">;

/** The positions on which stakes rest. */
export interface Basis {
  /** The timestamp at which their weights were read. */
  readonly weightsAt: number;
  /** As in the contract. */
  readonly revision: number;
}

/** The seats are the members of the epoch. Unlike an epoch, a term does not end when its rounds run out. */
export interface Term {
  readonly number: number;
  readonly seats: readonly Seat[];
  readonly basis: Basis;
}

/** The next term, which waits for the attestations of the present one. */
export interface NextTerm extends Term {
  readonly fault: FaultBounds;
  /** Of the new members' block logs. */
  readonly directories: Readonly<Record<MemberNumber, string>>;
  /** The first block that names the next term. Undefined until the commit ends. */
  readonly block?: { readonly number: number; readonly hash: Hex; readonly header: Hex };
  /** In the order of the present seats. A missing one is `0x`. */
  readonly signatures: readonly Hex[];
}

export interface Stage {
  readonly kind: "waiting" | "roll-call" | "confirming";
  /** Counts the calls of both kinds. */
  readonly call: number;
  /** The last roll call that is over; 0 before the first one. */
  readonly lastRollCall: number;
  /** The log time at which the last roll call began. */
  readonly openedAt: Millis;
  readonly closesAt: Millis;
  /** The replicas whose answer the call takes. */
  readonly asked: readonly MemberNumber[];
  /** Why the last roll call has given no new committee. */
  readonly obstacle?: Obstacle | undefined;
}

export type Obstacle = "too-few-answers" | "too-few-candidates" | "awaits-users";

export interface Entrant extends Pick<Candidate, "account" | "key">, Pick<Seat, "replica"> {
  readonly weight: string;
  /** It has missed a call, has left, or has replaced its replica. */
  readonly isAbsent?: true;
}

/** What a selection knows between its calls. */
export interface Ballot {
  readonly basis: Basis;
  /** The candidates as they were when the roll call began. */
  readonly entrants: readonly Entrant[];
  /** The members that have missed no call. */
  readonly answering: readonly MemberNumber[];
  readonly seed: Hex;
  readonly selected: readonly Place[];
}

/** The last answer of a replica. */
export interface Answer {
  readonly call: number;
  readonly key: Hex;
  readonly directory: string;
  /** The secret that its last roll call has revealed, and the hash of the one for its next roll call. */
  readonly revealed: Hex;
  readonly commitment: Hex;
  readonly committedIn: number;
}

class Stored<Value> {
  readonly #key: ByteString;

  constructor(key: ByteString) {
    this.#key = `S${key}`;
  }

  find(ledger: Ledger): Value | undefined {
    const record = ledger.get(this.#key);
    ledger.charge(0, record.length);
    return record === "" ? undefined : JSON.parse(record);
  }

  /** For a record that exists from commit 1 on. */
  get(ledger: Ledger): Value {
    return this.find(ledger)!;
  }

  set(ledger: Ledger, value: Value | undefined): void {
    ledger.set(this.#key, JSON.stringify(value) ?? "");
  }
}

export const PARAMETERS: Stored<Parameters> = new Stored("p");
export const CANDIDATES: Stored<readonly Candidate[]> = new Stored("c");
export const TERM: Stored<Term> = new Stored("t");
export const NEXT_TERM: Stored<NextTerm> = new Stored("n");
export const STAGE: Stored<Stage> = new Stored("s");
export const BALLOT: Stored<Ballot> = new Stored("b");
/** The hash of the committee that the next header names. */
export const NAMED: Stored<Hex> = new Stored("x");
export const answerOf = (replica: MemberNumber): Stored<Answer> => new Stored(`a${replica}`);
/** Of the end of this term. It is never removed. */
export const handoverOf = (term: number): Stored<Handover> => new Stored(`h${u48(term)}`);
/** `list` is as in the contract. */
export const allowed = (list: number, account: Address): Stored<true> => new Stored(`l${list}${account}`);

export function domainOf({ context, definition }: Ledger): Domain {
  return { cluster: `0x${context.cluster.padStart(64, "0")}`, chainId: definition.settings.chainId };
}

export function committeeOf({ number, seats }: Term): Committee {
  return { term: number, attesters: seats.map(({ attester }) => attester), stakes: seats.map(({ stake }) => stake) };
}
