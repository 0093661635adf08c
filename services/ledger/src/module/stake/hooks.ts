// Initializes stake in a new cluster, and advances the selection at the end of each commit that has recorded a change.
import { type Address, toHex } from "@quorate/evm";
import type { Ledger } from "../ledger.ts";
import { seal } from "../seal.ts";
import { copyCandidates, placeCandidates } from "./candidates.ts";
import { type Change, note, PARAMETERS_TYPE, takeChanges } from "./changes.ts";
import { Contract, REPLICA_TYPE } from "./contract.ts";
import { announce, areEqual, beginTerm, handOver, keepAnnouncement, seatsOf } from "./handover.ts";
import { allowed, answerOf, CANDIDATES, domainOf, NEXT_TERM, PARAMETERS, STAGE, TERM } from "./records.ts";
import { advanceSelection, endOf, wait } from "./roll-call.ts";
import { DEPLOYERS, SENDERS } from "./rules.ts";
import type { StakeSettings } from "./settings.ts";

/**
 * The kind of the deadline that moves the selection of members by stake to its next stage. It does no harm if such a deadline
 * fires when the stage has already ended.
 */
export const STAKE_DEADLINE = "ledger.stake";
const ALLOWED_AT_ONCE = 200;

/**
 * Initializes proof of stake in a new or restored cluster, and begins term 0. A cluster that was restored from a backup already
 * has the staking contract and its candidates. But it has different members, so its terms begin at 0 again.
 */
export function begin(ledger: Ledger, settings: StakeSettings): void {
  if (PARAMETERS.find(ledger) === undefined) initialize(ledger, settings);
  const { time } = ledger.context;
  for (const { replica } of [...CANDIDATES.get(ledger), ...(TERM.find(ledger)?.seats ?? [])])
    if (replica !== undefined) answerOf(replica).set(ledger, undefined);
  CANDIDATES.set(
    ledger,
    CANDIDATES.get(ledger).map((candidate) => ({ ...candidate, replica: undefined })),
  );
  NEXT_TERM.set(ledger, undefined);
  copy(ledger, takeChanges(ledger));
  placeCandidates(ledger);
  const contract = new Contract(ledger);
  const candidates = CANDIDATES.get(ledger);
  const weights = contract.weights();
  const seats = ledger.context.membership.roster.members.map(({ number: replica, publicKey, stake }) => {
    const { account, address = "" } = candidates.find((candidate) => candidate.replica === replica) ?? {};
    const weight = `${(account && weights.get(account)) ?? 0}`;
    return { replica, stake, weight, attester: settings.attesters[replica]!, key: toHex(publicKey), address };
  });
  contract.transact("begin(bytes32)", domainOf(ledger).cluster);
  beginTerm(ledger, { number: 0, seats, basis: contract.basis() });
  wait(ledger, { call: 0, lastRollCall: 0, openedAt: time });
  note(ledger);
}

function initialize(ledger: Ledger, stake: StakeSettings): void {
  const { deployers, minGasPrice, senders } = ledger.definition.settings;
  const contract = new Contract(ledger);
  const flags = [stake.isLottery, stake.requiresApproval, senders !== undefined, deployers !== undefined];
  const parameters = [stake.seats, ...flags, 0, stake.periodSeconds, minGasPrice, stake.minStake];
  const constants = [stake.owner, stake.unbondingSeconds, stake.longestLockSeconds];
  contract.transact(`initialize(address,uint32,uint32,${PARAMETERS_TYPE})`, ...constants, parameters);
  const allow = (list: number, accounts: readonly Address[] = []): void => {
    for (let at = 0; at < accounts.length; at += ALLOWED_AT_ONCE)
      contract.transact("allow(uint8,address[],bool)", list, accounts.slice(at, at + ALLOWED_AT_ONCE), true);
  };
  allow(SENDERS, senders);
  allow(DEPLOYERS, deployers);
  const enroll = `enroll(address,string,${REPLICA_TYPE},uint128,uint32,uint16)`;
  for (const { account, address, amount, attester, commission, key, lockSeconds, name } of stake.candidates)
    contract.transact(enroll, account, name, [key, attester, address], amount, lockSeconds, commission);
  CANDIDATES.set(
    ledger,
    stake.candidates.map(({ account }) => contract.candidate(account).candidate),
  );
}

export function endCommit(ledger: Ledger): void {
  const changes = takeChanges(ledger);
  if (changes.length > 0) {
    copy(ledger, changes);
    advance(ledger);
  }
  seal(ledger);
  if (changes.length > 0) keepAnnouncement(ledger);
}

function copy(ledger: Ledger, changes: readonly Change[]): void {
  const contract = new Contract(ledger);
  for (const change of changes) {
    if (change.kind === "parameters") PARAMETERS.set(ledger, contract.parameters());
    if (change.kind !== "allowed") continue;
    const isAllowed = contract.view<boolean>("isAllowed(uint8,address)", "bool", change.list, change.account);
    allowed(change.list, change.account).set(ledger, isAllowed || undefined);
  }
  copyCandidates(
    ledger,
    changes.flatMap((change) => (change.kind === "candidate" ? change.account : [])),
  );
}

function advance(ledger: Ledger): void {
  // A member that leaves could not apply a commit that also raises the level.
  if (ledger.context.membership.isLevelRaised) {
    ledger.records.setDeadline(STAKE_DEADLINE, "", 0);
    return;
  }
  const next = NEXT_TERM.find(ledger);
  if (next !== undefined && !handOver(ledger, next)) return;
  placeCandidates(ledger);
  const { basis, seats } = TERM.get(ledger);
  const wanted = seatsOf(ledger, seats);
  if (areEqual(wanted, seats)) advanceSelection(ledger);
  else announce(ledger, { seats: wanted, basis, directories: {}, fault: ledger.context.membership.roster.fault });
  raiseLevel(ledger);
  ledger.records.setDeadline(STAKE_DEADLINE, "", endOf(ledger, STAGE.get(ledger)));
}

/**
 * Raises the feature level to the one that the owner of the staking contract has set. The level rises only when all members
 * support it. It also does not rise while newly selected replicas wait for their seats, because they might not support it.
 */
function raiseLevel(ledger: Ledger): void {
  const { index, membership } = ledger.context;
  const { level } = PARAMETERS.get(ledger);
  const { start } = membership.roster;
  const isCalm = start !== index && STAGE.get(ledger).kind !== "confirming" && NEXT_TERM.find(ledger) === undefined;
  if (isCalm) membership.raiseLevel(level);
}
