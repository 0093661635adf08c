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
  /**
   * The problem with the member:
   * - `can-stop`: the member alone has at least a third of the stake.
   * - `can-certify`: the member alone has more than two thirds.
   * - `slashed-…`: the member still has its seat after a slash. The suffix gives the reason.
   */
  readonly kind: "can-stop" | "can-certify" | `slashed-${Obstacle | "until-selection"}`;
}

export interface TermReport extends Domain {
  readonly committee: Committee;
  /** The member number of the replica in each seat of `committee`, in the order of the seats. */
  readonly replicas: readonly MemberNumber[];
  readonly stage: Stage["kind"] | "handover";
  /**
   * The time at which the candidates' weights were read to compute the current stakes, in Unix seconds. `nextSelectionAt` is the
   * time at which the next selection of members begins.
   */
  readonly weightsAt: number;
  readonly nextSelectionAt: number;
  readonly candidateCount: number;
  readonly alerts: readonly StakeAlert[];
}

export interface CandidateReport extends Omit<Candidate, "replica"> {
  /** The role of the candidate's replica. `none` means that the cluster has not accepted the candidate's key yet. */
  readonly role: "member" | "observer" | "none";
  readonly bonded: string;
  readonly weight: string;
  readonly commission: number;
  readonly stake: number;
  /**
   * The weight of the candidate's seat as a fraction of the weight of all seats, from 0 to 1. The weights are those of the last
   * selection of members.
   */
  readonly seatedShare: number;
  /** Whether the candidate's replica has answered the last completed roll call, and so has shown that it runs and has caught up. */
  readonly isReady: boolean;
  /**
   * The probability that the candidate gets a seat in the next selection of members, assuming that the same candidates answer the
   * roll call as last time. If the seats are drawn by lottery, the value is exact only if all candidates answer.
   */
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
  /**
   * Whether the cluster is in crash mode and its users do not meet the requirements of Byzantine mode, such as a key for each
   * user or a binding to a member. A committee selected by stake needs Byzantine mode, so the seats do not change while this is
   * true.
   */
  readonly awaitsUsers: boolean;
  /** The candidates, in descending order of weight. */
  readonly candidates: readonly CandidateReport[];
  /**
   * The address of the `Governance` contract that controls the staking contract through a timelock, or null if the staking
   * contract has another kind of owner. `proposals` lists the newest proposals of that `Governance` contract.
   */
  readonly governor: Address | null;
  readonly proposals: readonly ProposalReport[];
}

const HANDOVERS_MAX = 32;
const STATES = ["pending", "active", "canceled", "defeated", "succeeded", "queued", "expired", "executed"];
const FOREIGN_GAS_MAX = 3_000_000;
const FOREIGN_BYTES_MAX = 16 * 1024;
/**
 * The steps that a receipt proof costs for each transaction of the block. They pay for encoding the transaction's receipt, and
 * for hashing its part of the transaction trie and of the receipt trie.
 */
const PATH_STEPS = 100;

/** Returns the ledger after checking that it has stake and that its first term has begun. Otherwise it throws. */
export function withStake(ledger: Ledger): Ledger {
  if (ledger.definition.settings.stake === undefined) throw errors.noStake();
  if (STAGE.find(ledger) === undefined) throw errors.notBegun();
  return ledger;
}

export function termReport(ledger: Ledger): TermReport {
  const term = TERM.get(ledger);
  const stage = STAGE.get(ledger);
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
  const total = members.reduce((sum, { stake }) => sum + stake, 0);
  const slashed = slashedSeats(ledger);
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
  const { seats } = TERM.get(ledger);
  const { lastRollCall } = STAGE.get(ledger);
  const replicas = replicasOf(ledger);
  const seated = seats.reduce((sum, { weight }) => sum + Number(weight), 0);
  const entries = CANDIDATES.get(ledger).map(({ replica, ...candidate }) => {
    const { bonded, commission, weight } = contract.candidate(candidate.account).pool;
    const seat = seats.find((each) => each.replica === replica);
    const stake = seat?.stake ?? 0;
    const seatedShare = Number(seat?.weight ?? 0) / (seated || 1);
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

/**
 * Calls a view function of an untrusted contract, and returns undefined if the call fails or its output is invalid or too large.
 * It is used for the owner of the staking contract, which can be any contract or a plain account.
 */
function viewForeign<Value>(contract: Contract, signature: string, returns: string): Value | undefined {
  const { output, status } = contract.run(signature, [], FOREIGN_GAS_MAX);
  try {
    return status === "success" && output.length <= FOREIGN_BYTES_MAX ? decodeAbi<Value>(returns, output) : undefined;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/**
 * Returns up to `HANDOVERS_MAX` handovers, starting with the one that ended `term`. It stops at the current term. A cluster that
 * was restored from a backup begins again at term 0, so any stored handovers of later terms belong to the old cluster.
 */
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

/**
 * Returns the header and the hash of a ledger block. If the block has been pruned, the header is `0x`. The hash is still
 * returned, so that members can attest it: slashing the signers of a forged block needs an attestation of the true one.
 */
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
