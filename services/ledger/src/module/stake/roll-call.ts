// The selection of each period. A seat goes only to a replica that has just shown that it runs and has caught up.
//
//   waiting ──period──► roll-call ──all have answered, or time is up──► confirming ──all selected have answered──► handover
//                                                                        └──time is up: select again without the silent ones──┘
//
// The weights are read before the roll call, whose answers reveal the seed. Otherwise one wei could choose the result of a draw.
// For the same reason, a draw waits for a seed that contains the secret of an honest member.
import { fromHex as bytesOfHex, type MemberNumber, type Millis, memberStatement } from "@quorate/core";
import { encodeAbi, fromHex, type Hex, isSupermajority, keccak, toHex } from "@quorate/evm";
import { type Arguments, OK, type Reply, rangedInteger } from "@quorate/machine";
import { errors } from "../errors.ts";
import type { Ledger } from "../ledger.ts";
import { replicasOf, slashedSeats } from "./candidates.ts";
import { note } from "./changes.ts";
import { Contract } from "./contract.ts";
import { announce, areEqual, beginTerm, seatsOf } from "./handover.ts";
import {
  type Answer,
  answerOf,
  BALLOT,
  type Ballot,
  type Basis,
  CANDIDATES,
  committeeOf,
  domainOf,
  type Entrant,
  type Obstacle,
  PARAMETERS,
  type Place,
  STAGE,
  type Stage,
  TERM,
} from "./records.ts";
import { draw, heaviest, isPresent, STAKE_TOTAL, type Weighted } from "./selection.ts";
import { SEATS_MIN } from "./settings.ts";

/**
 * The longest time that replicas have to answer when the selection of members asks whether they are ready. They get a quarter of
 * the selection period, up to this limit. A member that restarts and answers within that time keeps its seat.
 */
const CALL_MS_MAX: Millis = 300_000;
const FAULT = { crash: 0, byzantine: (STAKE_TOTAL - 1) / 3 };
export const NO_SECRET: Hex = `0x${"0".repeat(64)}`;

/**
 * Returns the statement that a replica signs with its Ed25519 key when it reports, with `ETH.READY`, that it is ready for a seat.
 */
export const answerStatement = (words: readonly string[]): readonly string[] => ["roll call", ...words];

const periodOf = (ledger: Ledger): Millis => 1000 * PARAMETERS.get(ledger).periodSeconds;

const callMsOf = (ledger: Ledger): Millis => Math.min(CALL_MS_MAX, periodOf(ledger) / 4);

/**
 * Returns the log time at which the current stage of the selection of members ends. The stage `waiting`, which lies between two
 * selections, normally lasts for the ledger's parameter `periodSeconds`. It is shorter while a slashed member (one that was
 * penalized for misbehaviour) still has a seat.
 */
export function endOf(ledger: Ledger, { closesAt, kind, openedAt }: Stage): Millis {
  if (kind !== "waiting") return closesAt;
  return openedAt + (slashedSeats(ledger).length > 0 ? callMsOf : periodOf)(ledger);
}

/** Returns the last `ETH.READY` answer of a replica, or undefined if the replica has not answered with its current key. */
export function lastAnswer(ledger: Ledger, replica: MemberNumber, key: Hex): Answer | undefined {
  const answer = answerOf(replica).find(ledger);
  return answer?.key === key ? answer : undefined;
}

export function isAsked(ledger: Ledger, { asked, call, closesAt }: Stage, replica: MemberNumber): boolean {
  return asked.includes(replica) && ledger.context.time < closesAt && answerOf(replica).find(ledger)?.call !== call;
}

/**
 * Runs `ETH.READY`: verifies and stores a replica's signed answer that it is ready for a seat in the current selection of
 * members.
 */
export function ready(ledger: Ledger, args: Arguments): Reply {
  const [word, call, directory = "", revealed = "", commitment = "", signature = ""] = args;
  const stage = STAGE.get(ledger);
  const number = rangedInteger(word!, 0, Number.MAX_SAFE_INTEGER);
  const replica = replicasOf(ledger).find((each) => each.number === number);
  if (replica === undefined || call !== String(stage.call) || !isAsked(ledger, stage, number)) throw errors.notAsked();
  const isHash = (text: string): text is Hex => /^0x[\da-f]{64}$/.test(text);
  if (
    !/^([\da-f]{32})?$/.test(directory) ||
    !isHash(revealed) ||
    !isHash(commitment) ||
    !/^[\da-f]{128}$/.test(signature)
  )
    throw errors.falseSignature();
  const { cluster, membership } = ledger.context;
  const statement = memberStatement(cluster, answerStatement(args.slice(0, -1)));
  if (!membership.verify(replica.publicKey, statement, bytesOfHex(signature))) throw errors.falseSignature();
  const key = toHex(replica.publicKey);
  const before = lastAnswer(ledger, number, key);
  let secrets = { revealed: before ? revealed : NO_SECRET, commitment, committedIn: stage.call };
  if (stage.kind === "confirming") secrets = before ?? secrets;
  else if (before !== undefined && toHex(keccak(fromHex(revealed))) !== before.commitment) throw errors.falseSecret();
  answerOf(number).set(ledger, { ...secrets, call: stage.call, key, directory });
  note(ledger);
  return OK;
}

/**
 * Moves the selection of members to its next stage, if all replicas that were asked have answered or the time of the current
 * stage is up. It advances by at most one stage.
 */
export function advanceSelection(ledger: Ledger): void {
  const stage = STAGE.get(ledger);
  const isOver = ledger.context.time >= endOf(ledger, stage);
  if (stage.kind === "waiting") {
    if (isOver) openRollCall(ledger, stage);
    return;
  }
  const silent = stage.asked.filter((replica) => answerOf(replica).find(ledger)?.call !== stage.call);
  if (silent.length > 0 && !isOver) return;
  const ballot = without(ledger, BALLOT.get(ledger), silent);
  const isKept = ({ replica }: Ballot["selected"][number]) =>
    ballot.entrants.some((each) => each.replica === replica && isPresent(each));
  if (stage.kind === "roll-call") closeRollCall(ledger, { ...stage, lastRollCall: stage.call }, ballot);
  else if (isOver || !ballot.selected.every(isKept)) select(ledger, stage, ballot);
  else confirm(ledger, stage, ballot);
}

function openRollCall(ledger: Ledger, stage: Stage): void {
  const contract = new Contract(ledger);
  const weights = contract.weights();
  const entrants = CANDIDATES.get(ledger).flatMap(({ account, key, replica }) =>
    replica === undefined || !weights.has(account) ? [] : { account, key, replica, weight: `${weights.get(account)}` },
  );
  const answering = TERM.get(ledger).seats.map(({ replica }) => replica);
  BALLOT.set(ledger, { basis: contract.basis(), entrants, answering, seed: NO_SECRET, selected: [] });
  const asked = [...new Set([...answering, ...entrants.map(({ replica }) => replica)])];
  ask(ledger, { ...stage, kind: "roll-call", openedAt: ledger.context.time, asked });
}

function closeRollCall(ledger: Ledger, stage: Stage, ballot: Ballot): void {
  const term = TERM.get(ledger);
  // Only members contribute to the seed. Withholding a secret gives a choice between two results, so it should cost a seat.
  const secrets = term.seats.map(({ replica }) =>
    ballot.answering.includes(replica) ? answerOf(replica).get(ledger).revealed : NO_SECRET,
  );
  // The first answer of a key reveals no secret. It only commits to a secret for the next roll call.
  const isPredictable = isSupermajority(committeeOf(term).stakes, (at) => secrets[at] === NO_SECRET);
  const seed = keccak(encodeAbi("(bytes32,uint64,bytes32[])", [domainOf(ledger).cluster, stage.call, secrets]));
  if (isPredictable && PARAMETERS.get(ledger).isLottery) openRollCall(ledger, stage);
  else select(ledger, stage, { ...ballot, seed: toHex(seed) });
}

function ask(ledger: Ledger, stage: Stage): void {
  const closesAt = ledger.context.time + callMsOf(ledger);
  STAGE.set(ledger, { ...stage, call: stage.call + 1, closesAt });
}

/**
 * Returns the state of the running selection of members (`ballot`) with some candidates marked as absent, so that they get no
 * seat. These are the candidates whose replicas have not answered (`silent`), and those that have withdrawn or replaced their
 * replica since the selection began.
 */
function without(ledger: Ledger, ballot: Ballot, silent: readonly MemberNumber[]): Ballot {
  const candidates = CANDIDATES.get(ledger).filter(({ isActive }) => isActive);
  const stays = ({ key, replica }: Entrant): boolean =>
    !silent.includes(replica) && candidates.some((each) => each.replica === replica && each.key === key);
  const entrants = ballot.entrants.map((each): Entrant => (stays(each) ? each : { ...each, isAbsent: true }));
  return { ...ballot, entrants, answering: ballot.answering.filter((replica) => !silent.includes(replica)) };
}

/**
 * Returns whether the cluster is in Byzantine mode or can enter it now. A committee that is selected by stake requires that mode.
 * As a side effect, a cluster in crash mode begins to switch to the cryptographic state digest that Byzantine mode needs. It does
 * not if the cluster has users that are not set up for signed-command mode yet (see `mayEnterByzantineMode`).
 */
function prepareByzantineMode({ context }: Ledger): boolean {
  return context.membership.isByzantine || context.membership.prepareByzantineMode();
}

function select(ledger: Ledger, stage: Stage, ballot: Ballot): void {
  const term = TERM.get(ledger);
  const { isLottery, seats } = PARAMETERS.get(ledger);
  // After an outage, the first replicas that return must not get all seats.
  if (!isSupermajority(committeeOf(term).stakes, (at) => ballot.answering.includes(term.seats[at]!.replica)))
    openRollCall(ledger, { ...stage, obstacle: "too-few-answers" });
  else if (ballot.entrants.filter(isPresent).length < SEATS_MIN) dropSlashed(ledger, stage, ballot);
  else if (!prepareByzantineMode(ledger)) keepSeats(ledger, stage, term.basis, "awaits-users");
  else {
    const entrants = ballot.entrants.map((entrant) => ({ ...entrant, weight: BigInt(entrant.weight) }));
    const selected = placesOf(ledger, isLottery ? draw(entrants, seats, ballot.seed) : heaviest(entrants, seats));
    BALLOT.set(ledger, { ...ballot, selected });
    // An attestation names its term, and so the staking positions that are liable for it. Therefore changed positions need a new
    // term.
    const isSame = ballot.basis.revision === term.basis.revision && areEqual(seatsOf(ledger, selected), term.seats);
    if (isSame) keepSeats(ledger, stage, ballot.basis);
    else ask(ledger, { ...stage, kind: "confirming", asked: selected.map(({ replica }) => replica) });
  }
}

function placesOf({ definition }: Ledger, seated: readonly (Weighted & Pick<Place, "replica">)[]): readonly Place[] {
  return definition
    .stakesOf(seated)
    .map((stake, at) => ({ replica: seated[at]!.replica, stake, weight: `${seated[at]!.weight}` }))
    .sort((a, b) => a.replica - b.replica);
}

/**
 * Handles a selection of members that has too few candidates for a new committee. The current members keep their seats, even
 * those that want to leave. Only members that were slashed (penalized for misbehaviour) lose their seats. Even that happens only
 * if enough other members have shown that they run, by answering the roll call of this selection.
 */
function dropSlashed(ledger: Ledger, stage: Stage, { answering }: Ballot): void {
  const { basis, seats } = TERM.get(ledger);
  const others = CANDIDATES.get(ledger).flatMap(({ account, isSlashed, replica }) => {
    const seat = seats.find((each) => each.replica === replica && each.weight !== "0");
    return seat && !isSlashed && answering.includes(seat.replica)
      ? { ...seat, account, weight: BigInt(seat.weight) }
      : [];
  });
  if (slashedSeats(ledger).length === 0 || others.length < SEATS_MIN || !prepareByzantineMode(ledger))
    keepSeats(ledger, stage, basis, "too-few-candidates");
  else {
    announce(ledger, { seats: seatsOf(ledger, placesOf(ledger, others)), basis, directories: {}, fault: FAULT });
    wait(ledger, stage);
  }
}

function keepSeats(ledger: Ledger, stage: Stage, basis: Basis, obstacle?: Obstacle): void {
  beginTerm(ledger, { ...TERM.get(ledger), basis });
  wait(ledger, stage, obstacle);
}

function confirm(ledger: Ledger, stage: Stage, { basis, selected }: Ballot): void {
  const { seats } = TERM.get(ledger);
  const newcomers = selected.filter(({ replica }) => seats.every((seat) => seat.replica !== replica));
  const directories = Object.fromEntries(
    newcomers.map(({ replica }) => [replica, answerOf(replica).get(ledger).directory]),
  );
  announce(ledger, { seats: seatsOf(ledger, selected), basis, directories, fault: FAULT });
  wait(ledger, stage);
}

export function wait(
  ledger: Ledger,
  stage: Pick<Stage, "call" | "lastRollCall" | "openedAt">,
  obstacle?: Obstacle,
): void {
  BALLOT.set(ledger, undefined);
  STAGE.set(ledger, { ...stage, kind: "waiting", closesAt: 0, asked: [], obstacle });
}
