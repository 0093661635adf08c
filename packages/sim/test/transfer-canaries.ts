// Broken rules of catching up. Random seeds must detect each one.
import { memberStatement } from "@quorate/core";
import {
  type Claim,
  decodeFrame,
  EpochSupervisor,
  encodeFrame,
  isSupervisorFrame,
  NO_OFFER,
  pointOf,
  READY,
  Source,
  StateCopy,
  StateReceiver,
  TargetSearch,
} from "@quorate/engine/internals";
import { randomTransferScenario } from "../src/scenario/random-transfers.ts";
import { Replica } from "../src/world/replica.ts";
import { CLUSTER, toyKey, toyKeys } from "../src/world/toy-crypto.ts";
import { type Canary, replace } from "./canary.ts";

/**
 * Introduces a deliberate defect that lets a learner become a member too early. The learner believes that it has caught up as
 * soon as one source has no commits to offer. When it then asks to be promoted, the members ignore how far behind it is.
 */
function ignoreLag(): void {
  const { receive } = Replica.prototype;
  replace(Replica.prototype, "receive", function (this: Replica, from, bytes, channel) {
    let frame = isSupervisorFrame(bytes) ? decodeFrame(bytes) : undefined;
    if (frame?.kind === NO_OFFER) frame = { ...frame, ageMs: 0 };
    else if (frame?.kind === READY) {
      const key = toyKey(from, 0);
      const { index, membership, time } = this.machine;
      const numbers = [membership.epoch, index, time].map(String);
      const statement = memberStatement(CLUSTER, ["ready", `m${from}`, frame.directory, ...numbers]);
      frame = { ...frame, index, time, signature: toyKeys([key]).sign(key, statement) };
    }
    receive.call(this, from, frame === undefined ? bytes : encodeFrame(frame), channel);
  });
}

/**
 * Introduces a deliberate defect into the choice of a snapshot for a state transfer. The replica accepts the first offered
 * snapshot that is genuine, even if it is old and only one member offers it, instead of waiting until enough members confirm it.
 */
function takeOldState(): void {
  const { received } = TargetSearch.prototype;
  replace(TargetSearch.prototype, "patienceMs", () => 0);
  replace(TargetSearch.prototype, "isHonest", (_, members) => members.length > 0);
  replace(TargetSearch.prototype, "received", function (this: TargetSearch, from, answer) {
    return !("claim" in answer && isInvented(answer.claim)) && received.call(this, from, answer);
  });
}

/**
 * Whether a claim describes a snapshot that the simulated Byzantine member has invented. The simulator gives such snapshots the
 * log time 0.
 */
const isInvented = (claim: Claim): boolean => pointOf(claim)?.point.time === 0;

export const TRANSFER_CANARIES: readonly Canary[] = [
  {
    name: "unproven-state-kept",
    about: "a replica keeps a state that a member has supplied before it counted as Byzantine",
    scenario: randomTransferScenario,
    sabotage: () => replace(EpochSupervisor.prototype, "isStateProven", true),
    report: /\d+ false reads|the logs differ/,
  },
  {
    name: "old-state-taken",
    about: "a replica takes a true, old state that one member offers",
    scenario: randomTransferScenario,
    sabotage: takeOldState,
    report: /which no honest member has pinned/,
  },
  {
    name: "promotion-without-check",
    about: "a learner gets its seat however far it is behind",
    scenario: randomTransferScenario,
    sabotage: ignoreLag,
    report: /promotion: the learner/,
  },
  {
    name: "one-piece-in-flight",
    about: "a follower gets one piece in each round trip",
    scenario: randomTransferScenario,
    sabotage: () => replace(Source.prototype, "windowPieces", 1),
    verdict: "no-progress",
    report: /not quiet/,
  },
  {
    name: "copy-without-limit",
    about: "a replica continues a copy for ever although all of its sources may be Byzantine",
    scenario: randomTransferScenario,
    sabotage: () => replace(StateReceiver.prototype, "isLate", () => false),
    verdict: "no-progress",
    report: /not quiet|true reads/,
  },
  {
    name: "chunk-not-checked",
    about: "a replica writes the chunks of a source without their check",
    // A new observer copies small chunks, and a member forges snapshots. Only a few of the random scenarios have all of that.
    scenario: () => randomTransferScenario(201),
    sabotage: () => replace(StateCopy.prototype, "isChunk", () => true),
    report: /has written a false chunk/,
  },
];
