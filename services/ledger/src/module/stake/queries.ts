// The reading methods `quorate_*`. Amounts are decimal strings, and times are Unix seconds.
import type { MemberNumber } from "@quorate/core";
import {
  type Address,
  type Committee,
  type Domain,
  decodeAbi,
  type Handover,
  type Hex,
  listPath,
  type ReceiptProof,
  toHex,
} from "@quorate/evm";
import type { Accounts } from "../accounts.ts";
import { readBlock, readTransactions, type StoredBlock } from "../blocks.ts";
import { hexOf } from "../encoding.ts";
import { errors } from "../errors.ts";
import { encodeReceipts } from "../header.ts";
import type { Included } from "../json.ts";
import { type Ledger, removedHashKey } from "../ledger.ts";
import { hasKey, replicasOf, slashedSeats } from "./candidates.ts";
import { Contract } from "./contract.ts";
import {
  answerOf,
  CANDIDATES,
  type Candidate,
  committeeOf,
  domainOf,
  handoverOf,
  NEXT_TERM,
  type Obstacle,
  PARAMETERS,
  type Parameters,
  STAGE,
  type Stage,
  TERM,
} from "./records.ts";
import { endOf } from "./roll-call.ts";
import { chancesOf } from "./selection.ts";
import { VALIDATORS } from "./settings.ts";

export interface StakeAlert {
  readonly member: string;
  /** The member alone has a third of the stake, or more than two thirds; or it keeps its seat after a slash, for this reason. */
  readonly kind: "can-stop" | "can-certify" | `slashed-${Obstacle | "until-selection"}`;
}

export interface TermReport extends Domain {
  readonly committee: Committee;
  /** The numbers of the members, in the order of the committee. */
  readonly replicas: readonly MemberNumber[];
  readonly stage: Stage["kind"] | "handover";
  /** When the weights of the present stakes were read, and when the next roll call begins. */
  readonly weightsAt: number;
  readonly nextSelectionAt: number;
  readonly candidateCount: number;
  readonly alerts: readonly StakeAlert[];
}

export interface CandidateReport extends Omit<Candidate, "replica"> {
  /** `none`: the cluster has not taken its key yet. */
  readonly role: "member" | "observer" | "none";
  readonly bonded: string;
  readonly weight: string;
  readonly commission: number;
  readonly stake: number;
  /** Of the weight of all seats, as the last selection has counted it; from 0 to 1. */
  readonly seatedShare: number;
  /** Whether it has answered the last roll call that is over. */
  readonly isReady: boolean;
  /** Of a seat in the next selection, if the same candidates answer. For a draw, it is exact only if all answer. */
  readonly chance: number;
}

export interface ProposalReport {
  readonly id: string;
  readonly title: string;
  readonly state: string;
  readonly deadline: number;
  readonly votesFor: string;
  readonly votesAgainst: string;
}

export interface StakeReport extends TermReport {
  readonly contract: Address;
  readonly owner: Address;
  readonly parameters: Parameters;
  /** The cluster is in crash mode, and its users keep it from Byzantine mode. So no selection changes the seats. */
  readonly awaitsUsers: boolean;
  /** The heaviest first. */
  readonly candidates: readonly CandidateReport[];
  /** If the owner is the timelock of a `Governance`: that contract, and its newest proposals. */
  readonly governor: Address | null;
  readonly proposals: readonly ProposalReport[];
}

const HANDOVERS_MAX = 32;
const STATES = ["pending", "active", "canceled", "defeated", "succeeded", "queued", "expired", "executed"];
const FOREIGN_GAS_MAX = 3_000_000;
const FOREIGN_BYTES_MAX = 16 * 1024;
/** To encode a receipt, and to hash its part of both tries. */
const PATH_STEPS = 100;

/** Throws unless the ledger has stake, and has begun. */
export function withStake(ledger: Ledger): Ledger {
  if (ledger.definition.settings.stake === undefined) throw errors.noStake();
  if (STAGE.find(ledger) === undefined) throw errors.notBegun();
  return ledger;
}

export function termReport(ledger: Ledger): TermReport {
  const [term, stage] = [TERM.get(ledger), STAGE.get(ledger)];
  return {
    ...domainOf(ledger),
    committee: committeeOf(term),
    replicas: term.seats.map(({ replica }) => replica),
    stage: NEXT_TERM.find(ledger) === undefined ? stage.kind : "handover",
    weightsAt: term.basis.weightsAt,
    nextSelectionAt: Math.ceil(endOf(ledger, { ...stage, kind: "waiting" }) / 1000),
    candidateCount: CANDIDATES.get(ledger).filter(({ isActive }) => isActive).length,
    alerts: alertsOf(ledger, stage),
  };
}

function alertsOf(ledger: Ledger, { obstacle }: Stage): readonly StakeAlert[] {
  const { members } = ledger.context.membership.roster;
  const [total, slashed] = [members.reduce((sum, { stake }) => sum + stake, 0), slashedSeats(ledger)];
  return members.flatMap(({ name, number, stake }) => {
    const kinds: StakeAlert["kind"][] = [];
    if (3 * stake >= total) kinds.push(3 * stake > 2 * total ? "can-certify" : "can-stop");
    if (slashed.some(({ replica }) => replica === number)) kinds.push(`slashed-${obstacle ?? "until-selection"}`);
    return kinds.map((kind) => ({ member: name, kind }));
  });
}

export function stakeReport(ledger: Ledger, accounts: Accounts): StakeReport {
  const contract = new Contract(ledger, accounts);
  const owner = contract.view<Address>("owner()", "address");
  const foreign = <Value>(address: Address, signature: string, returns: string): Value | undefined =>
    viewForeign(new Contract(ledger, accounts, address), signature, returns);
  const governor = foreign<Address>(owner, "governor()", "address") ?? null;
  const [summaries = []] =
    (governor &&
      foreign<[Summary[]]>(governor, "recentProposals()", "((uint256,string,uint8,uint256,uint256,uint256)[])")) ??
    [];
  return {
    ...termReport(ledger),
    ...{ contract: VALIDATORS, owner, governor, parameters: PARAMETERS.get(ledger) },
    awaitsUsers: !ledger.context.membership.isByzantine && !ledger.context.membership.mayEnterByzantineMode,
    candidates: candidateReports(ledger, contract),
    proposals: summaries.map(proposalReport),
  };
}

function candidateReports(ledger: Ledger, contract: Contract): readonly CandidateReport[] {
  const [{ seats }, { lastRollCall }, replicas] = [TERM.get(ledger), STAGE.get(ledger), replicasOf(ledger)];
  const seated = seats.reduce((sum, { weight }) => sum + Number(weight), 0);
  const entries = CANDIDATES.get(ledger).map(({ replica, ...candidate }) => {
    const { bonded, commission, weight } = contract.candidate(candidate.account).pool;
    const seat = seats.find((each) => each.replica === replica);
    const [stake, seatedShare] = [seat?.stake ?? 0, Number(seat?.weight ?? 0) / (seated || 1)];
    const isTaken = replicas.some((each) => each.number === replica && hasKey(each, candidate));
    const role: CandidateReport["role"] = !isTaken ? "none" : stake > 0 ? "member" : "observer";
    const isReady = replica !== undefined && (answerOf(replica).find(ledger)?.call ?? 0) >= Math.max(1, lastRollCall);
    return { ...candidate, role, bonded: `${bonded}`, weight, commission, stake, seatedShare, isReady };
  });
  const eligible = entries.filter(({ isActive, isReady }) => isActive && (isReady || lastRollCall === 0));
  const parameters = PARAMETERS.get(ledger);
  const chances = chancesOf(eligible, parameters.seats, parameters.isLottery);
  return entries
    .toSorted((a, b) => Number(b.weight - a.weight))
    .map((entry) => ({ ...entry, weight: `${entry.weight}`, chance: chances[eligible.indexOf(entry)] ?? 0 }));
}

type Summary = [id: bigint, title: string, state: bigint, deadline: bigint, votesFor: bigint, votesAgainst: bigint];

function proposalReport([id, title, state, deadline, votesFor, votesAgainst]: Summary): ProposalReport {
  const votes = { votesFor: `${votesFor}`, votesAgainst: `${votesAgainst}` };
  return { id: `${id}`, title, state: STATES[Number(state)] ?? "unknown", deadline: Number(deadline), ...votes };
}

/** The owner can be any contract, or none. */
function viewForeign<Value>(contract: Contract, signature: string, returns: string): Value | undefined {
  const { output, status } = contract.run(signature, [], FOREIGN_GAS_MAX);
  try {
    return status === "success" && output.length <= FOREIGN_BYTES_MAX ? decodeAbi<Value>(returns, output) : undefined;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/** The first handovers from this term on. A restored cluster has those of the old one above its own term. */
export function handoversFrom(ledger: Ledger, term: number): readonly Handover[] {
  const length = Math.max(0, Math.min(HANDOVERS_MAX, TERM.get(ledger).number - term));
  return Array.from({ length }, (_, at) => handoverOf(term + at).get(ledger));
}

export interface RawHeader {
  readonly number: number;
  readonly blockHash: Hex;
  readonly header: Hex;
}

const rawHeader = ({ hash, header, number }: StoredBlock): RawHeader => ({
  number,
  blockHash: hexOf(hash),
  header: hexOf(header),
});

/** The header of a block that has left the history is `0x`. Members still attest its hash, which a slash needs. */
export function findRawHeader(ledger: Ledger, number: number): RawHeader | undefined {
  const block = readBlock(ledger, number);
  if (block !== undefined) return rawHeader(block);
  const hash = ledger.get(removedHashKey(number));
  return hash === "" ? undefined : { number, blockHash: hexOf(hash), header: "0x" };
}

export type ReceiptPath = Omit<ReceiptProof, "certificate" | "handovers"> & RawHeader;

export function receiptPath(ledger: Ledger, { block, index }: Included): ReceiptPath {
  ledger.charge(PATH_STEPS * block.count, block.storedBytes);
  const transactions = readTransactions(ledger, block);
  const pathIn = (values: readonly string[]): Hex[] => listPath(values, index).map(toHex);
  return {
    ...rawHeader(block),
    index,
    transactionPath: pathIn(transactions.map(({ raw }) => raw)),
    receiptPath: pathIn(encodeReceipts(transactions)),
  };
}
