// The records of stake. They are small and change seldom, so they are JSON.
import type { FaultBounds, MemberNumber, Millis } from "@quorate/core";
import type { Address, Committee, Domain, Handover, Hex } from "@quorate/evm";
import { type ByteString, u48 } from "@quorate/machine";
import type { Ledger } from "../ledger.ts";

/** A copy of the parameters of the staking contract, as of the end of the last ledger block. Amounts are decimal strings. */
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

/** A copy of a candidate's entry in the staking contract. The ledger keeps the copy while the candidate is active or has a seat. */
export interface Candidate {
  readonly account: Address;
  readonly name: string;
  readonly key: Hex;
  readonly attester: Address;
  readonly address: string;
  readonly isActive: boolean;
  readonly isSlashed: boolean;
  /**
   * The number of the replica, a member or an observer, that the candidate runs. It is undefined while an unrelated replica has
   * the candidate's name or key.
   */
  readonly replica?: MemberNumber | undefined;
}

/**
 * The seat of one member in the committee of a term. Normally the member is a candidate, but a member of the genesis may have a
 * seat without being one.
 */
export interface Seat extends Pick<Candidate, "address" | "attester" | "key"> {
  readonly replica: MemberNumber;
  readonly stake: number;
  /**
   * The weight from which the seat's stake is computed. Usually it is the candidate's weight, which follows from its bonded
   * tokens. A seat that was drawn by lottery has a weight that the draw assigns instead.
   */
  readonly weight: string;
}

export type Place = Pick<Seat, "replica" | "stake" | "weight">;

/**
 * Identifies the data from which the members' stakes for a term were computed: the time at which the bonded tokens were read from
 * the staking contract, and their version at that time.
 */
export interface Basis {
  /** The block timestamp at which the candidates' weights were read from the staking contract. */
  readonly weightsAt: number;
  /** The version number of the staking positions (the bonded tokens) in the contract. It changes with each change of a position. */
  readonly revision: number;
}

/**
 * A period with a fixed committee, whose seats are the members of the current epoch. A term can span several epochs, because an
 * epoch also ends when it reaches its maximum number of rounds.
 */
export interface Term {
  readonly number: number;
  readonly seats: readonly Seat[];
  readonly basis: Basis;
}

/**
 * The next term, whose committee has been selected and announced, but does not hold the seats yet. It waits until the members of
 * the current committee have signed the ledger block that names it.
 */
export interface NextTerm extends Term {
  readonly fault: FaultBounds;
  /** The IDs of the block logs that the new members of this term use, by member number. */
  readonly directories: Readonly<Record<MemberNumber, string>>;
  /**
   * The first ledger block that names the committee of the next term. It is undefined until the end of the commit that announces
   * the term.
   */
  readonly block?: { readonly number: number; readonly hash: Hex; readonly header: Hex };
  /**
   * The signatures with which the members of the current committee have so far attested `block`, one entry for each seat in the
   * order of the seats. The entry of a member that has not signed is `0x`.
   */
  readonly signatures: readonly Hex[];
}

export interface Stage {
  readonly kind: "waiting" | "roll-call" | "confirming";
  /**
   * The number of the latest call, in which the cluster asks replicas to show that they are ready for a seat. The counter covers
   * both roll calls, which ask all candidates, and confirming calls, which ask the selected ones again.
   */
  readonly call: number;
  /**
   * The number of the last completed roll call, or 0 if there was none yet. A roll call asks the replicas of all candidates to
   * show that they are ready for a seat.
   */
  readonly lastRollCall: number;
  /**
   * The log time at which the last roll call began. A roll call asks the replicas of all candidates to show that they are ready
   * for a seat.
   */
  readonly openedAt: Millis;
  readonly closesAt: Millis;
  /** The replicas that the cluster is currently asking to show, with `ETH.READY`, that they are ready for a seat. */
  readonly asked: readonly MemberNumber[];
  /** The reason why the last selection of members has produced no new committee. */
  readonly obstacle?: Obstacle | undefined;
}

export type Obstacle = "too-few-answers" | "too-few-candidates" | "awaits-users";

export interface Entrant extends Pick<Candidate, "account" | "key">, Pick<Seat, "replica"> {
  readonly weight: string;
  /**
   * Whether this candidate has dropped out of the running selection of members, and so gets no seat. That happens if its replica
   * does not answer in time, if it stops being a candidate, or if it replaces its replica.
   */
  readonly isAbsent?: true;
}

/**
 * The state of a running selection of members. It is kept from the roll call, which asks all candidates whether they are ready,
 * until the selected candidates have confirmed.
 */
export interface Ballot {
  readonly basis: Basis;
  /** The candidates that take part in this selection of members, with the keys and weights that they had when it began. */
  readonly entrants: readonly Entrant[];
  /**
   * The current members that have answered every request of this selection so far, such as its roll call. The list starts with
   * all current members, and a member is removed when it fails to answer.
   */
  readonly answering: readonly MemberNumber[];
  readonly seed: Hex;
  readonly selected: readonly Place[];
}

/** A replica's last `ETH.READY` answer, with which it showed that it runs and is ready for a seat. */
export interface Answer {
  readonly call: number;
  readonly key: Hex;
  readonly directory: string;
  /**
   * The secret that the replica revealed in its last answer to a roll call, which is the request that each candidate must answer
   * when a committee is selected. These secrets make up the random seed with which the seats are drawn. `commitment` is the hash
   * of the secret that the replica must reveal in its next roll call.
   */
  readonly revealed: Hex;
  readonly commitment: Hex;
  readonly committedIn: number;
}

/** How many times the bytes of a record are charged. That pays for converting its JSON, and for the caller's loops over it. */
const PASSES = 4;

class Stored<Value> {
  readonly #key: ByteString;

  constructor(key: ByteString) {
    this.#key = `S${key}`;
  }

  find(ledger: Ledger): Value | undefined {
    const record = ledger.get(this.#key);
    ledger.charge(0, PASSES * record.length);
    return record === "" ? undefined : JSON.parse(record);
  }

  /** Returns the value of a record that must exist. Use it for records that exist from commit 1 on. */
  get(ledger: Ledger): Value {
    return this.find(ledger)!;
  }

  set(ledger: Ledger, value: Value | undefined): void {
    const record = JSON.stringify(value) ?? "";
    ledger.charge(0, PASSES * record.length);
    ledger.set(this.#key, record);
  }
}

export const PARAMETERS: Stored<Parameters> = new Stored("p");
export const CANDIDATES: Stored<readonly Candidate[]> = new Stored("c");
export const TERM: Stored<Term> = new Stored("t");
export const NEXT_TERM: Stored<NextTerm> = new Stored("n");
export const STAGE: Stored<Stage> = new Stored("s");
export const BALLOT: Stored<Ballot> = new Stored("b");
/** The record with the hash of the committee that the header of the next ledger block will name. */
export const NAMED: Stored<Hex> = new Stored("x");
export const answerOf = (replica: MemberNumber): Stored<Answer> => new Stored(`a${replica}`);
/** Returns the record of the handover that ended this term. The record is never removed. */
export const handoverOf = (term: number): Stored<Handover> => new Stored(`h${u48(term)}`);
/** Returns the record that exists if an account is on an allow-list. `list` is `SENDERS` or `DEPLOYERS`, as in the contract. */
export const allowed = (list: number, account: Address): Stored<true> => new Stored(`l${list}${account}`);

export function domainOf({ context, definition }: Ledger): Domain {
  return { cluster: `0x${context.cluster.padStart(64, "0")}`, chainId: definition.settings.chainId };
}

export function committeeOf({ number, seats }: Term): Committee {
  return { term: number, attesters: seats.map(({ attester }) => attester), stakes: seats.map(({ stake }) => stake) };
}
