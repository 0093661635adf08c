// All named scenarios. If a random scenario finds a bug, add it here with explicit faults.

import { FATAL_WORK, randomFatalScenario } from "./fatal-work.ts";
import { FATAL_WORK_REPAIRS } from "./fatal-work-repairs.ts";
import { ABSENCES } from "./named/absences.ts";
import { ATTACKS } from "./named/attacks.ts";
import { BYZANTINE } from "./named/byzantine.ts";
import { CERTIFICATES } from "./named/certificates.ts";
import { DEAD_LINKS } from "./named/dead-links.ts";
import { DISTANT } from "./named/distant.ts";
import { DURABILITY } from "./named/durability.ts";
import { EPOCHS } from "./named/epochs.ts";
import { EXPIRY } from "./named/expiry.ts";
import { FALSE_STATES } from "./named/false-states.ts";
import { forgedUsers } from "./named/forged-users.ts";
import { fullBlocks, fullBlocksInTurn } from "./named/full-blocks.ts";
import { hastyChanges } from "./named/hasty-changes.ts";
import { IDLE } from "./named/idle.ts";
import { LARGE_LOGS } from "./named/large-logs.ts";
import { LATE_OWNERS } from "./named/late-owners.ts";
import { LINKS_AND_CLOCKS } from "./named/links-and-clocks.ts";
import { LONE_SOURCES } from "./named/lone-sources.ts";
import { MACHINE } from "./named/machine.ts";
import { OBSERVERS } from "./named/observers.ts";
import { OLD_SNAPSHOTS } from "./named/old-snapshots.ts";
import { OUTAGES } from "./named/outages.ts";
import { PARTIAL_COPIES } from "./named/partial-copies.ts";
import { rateLimitBytes, rateLimitRefusals, rateLimitTurns } from "./named/rate-limits.ts";
import { RECEIPTS } from "./named/receipts.ts";
import { REMOVED_KEYS } from "./named/removed-keys.ts";
import { RIDERS } from "./named/riders.ts";
import { unseatedMemberAnswers } from "./named/selected-members.ts";
import { SIGNATURE_COSTS } from "./named/signature-costs.ts";
import { SLOW_MEMBERS } from "./named/slow-members.ts";
import { STALLS } from "./named/stalls.ts";
import { STOLEN_KEYS } from "./named/stolen-keys.ts";
import { SUBSCRIBERS } from "./named/subscribers.ts";
import { TRANSITIONS } from "./named/transitions.ts";
import { WINDOWS } from "./named/windows.ts";
import { PATCHES } from "./patches.ts";
import { randomDistanceScenario } from "./random-distances.ts";
import { randomForgeryScenario } from "./random-forgeries.ts";
import { randomIncidentScenario } from "./random-incidents.ts";
import { randomLinkScenario } from "./random-links.ts";
import { randomMemberScenario } from "./random-members.ts";
import { randomOutageScenario } from "./random-outages.ts";
import { randomRiderScenario } from "./random-riders.ts";
import {
  type RandomOptions,
  randomMachineScenario,
  randomScenario,
  randomVoteScenario,
  randomWorkerScenario,
  randomWriterScenario,
} from "./random-scenario.ts";
import { randomSlowScenario } from "./random-slow-members.ts";
import { randomTransferScenario } from "./random-transfers.ts";
import { randomWindowScenario } from "./random-windows.ts";
import type { Scenario } from "./scenario.ts";
import { randomUpgradeScenario, UPGRADES } from "./upgrade.ts";

export const SCENARIOS: readonly Scenario[] = [
  ...IDLE,
  ...EXPIRY,
  ...LINKS_AND_CLOCKS,
  ...DEAD_LINKS,
  ...DURABILITY,
  ...RIDERS,
  ...WINDOWS,
  ...LATE_OWNERS,
  ...DISTANT,
  ...PARTIAL_COPIES,
  ...ABSENCES,
  ...LARGE_LOGS,
  ...SLOW_MEMBERS,
  ...TRANSITIONS,
  ...EPOCHS,
  ...REMOVED_KEYS,
  ...STOLEN_KEYS,
  ...STALLS,
  ...FALSE_STATES,
  ...OLD_SNAPSHOTS,
  ...LONE_SOURCES,
  ...OUTAGES,
  hastyChanges,
  unseatedMemberAnswers,
  ...UPGRADES,
  ...PATCHES,
  ...FATAL_WORK,
  ...FATAL_WORK_REPAIRS,
  ...OBSERVERS,
  ...RECEIPTS,
  ...BYZANTINE,
  ...ATTACKS,
  ...CERTIFICATES,
  ...SIGNATURE_COSTS,
  forgedUsers,
  fullBlocks,
  fullBlocksInTurn,
  rateLimitTurns,
  rateLimitBytes,
  rateLimitRefusals,
  ...MACHINE,
  ...SUBSCRIBERS,
];

/** The name of the default scenario. */
export const RANDOM = "random";

interface RandomKind {
  readonly name: string;
  readonly about: string;
  create(seed: number | string, options?: RandomOptions): Scenario;
}

/** The kinds of scenario that are generated at random from the seed, each with its name and the function that generates it. */
export const RANDOM_SCENARIOS: readonly RandomKind[] = [
  { name: RANDOM, about: "the seed draws everything", create: randomScenario },
  { name: "machine", about: "the same with all operations of the machine", create: randomMachineScenario },
  {
    name: "workers",
    about: "the same with workers that use reliable queues (BLMOVE), consumer groups and sessions",
    create: randomWorkerScenario,
  },
  { name: "votes", about: "the same with votes that run commands", create: randomVoteScenario },
  { name: "writers", about: "the same with a lone writer that changes, and lost disks", create: randomWriterScenario },
  { name: "members", about: "the same while members join, leave and change", create: randomMemberScenario },
  {
    name: "transfers",
    about: "a replica catches up under load, with limited links and attackers",
    create: randomTransferScenario,
  },
  {
    name: "outages",
    about: "a quorum recovers from an outage while the other members stay faulty, with the default limits",
    create: randomOutageScenario,
  },
  {
    name: "forgeries",
    about: "Byzantine members forge authors and certificates, and send fuzzed frames",
    create: randomForgeryScenario,
  },
  { name: "upgrade", about: "the same while replicas change between two builds", create: randomUpgradeScenario },
  { name: "fatal", about: "the same with commands and timers that end replicas", create: randomFatalScenario },
  {
    name: "incidents",
    about: "the same with fatal work, two builds and changes of the members together",
    create: randomIncidentScenario,
  },
  {
    name: "riders",
    about: "crash mode, with faults directly after a member has sent a rider",
    create: randomRiderScenario,
  },
  {
    name: "distances",
    about: "the owners of slots lie far from the members that get the writes",
    create: randomDistanceScenario,
  },
  {
    name: "windows",
    about: "one of the other kinds in crash mode, with a window of open rounds that changes",
    create: randomWindowScenario,
  },
  { name: "links", about: "one of the other kinds, in which single links fail for good", create: randomLinkScenario },
  {
    name: "slow",
    about: "one of the other kinds, with members that apply commits too slowly",
    create: randomSlowScenario,
  },
];

export function findScenario(name: string, seed: number | string, options: RandomOptions = {}): Scenario | undefined {
  const random = RANDOM_SCENARIOS.find((kind) => kind.name === name);
  return random?.create(seed, options) ?? SCENARIOS.find((scenario) => scenario.name === name);
}
