// Broken rules without which a quorum does not recover.
import { CatchUp, EpochSupervisor, StateReceiver, StateSource, TargetSearch } from "@quorate/engine/internals";
import { randomOutageScenario } from "../src/scenario/random-outages.ts";
import { randomTransferScenario } from "../src/scenario/random-transfers.ts";
import { SCENARIOS } from "../src/scenario/registry.ts";
import { Replica } from "../src/world/replica.ts";
import { type Canary, replace } from "./canary.ts";

const named = (wanted: string) => () => SCENARIOS.find(({ name }) => name === wanted)!;

const STOPPED = { scenario: randomOutageScenario, verdict: "no-progress", report: /progress: replica/ } as const;

export const RECOVERY_CANARIES: readonly Canary[] = [
  {
    ...STOPPED,
    name: "flush-without-sync",
    about: "a replica flushes its state although its log lacks the votes for the last commit",
    sabotage: () => replace(Replica.prototype, "syncBeforeFlush", (write) => write()),
  },
  {
    ...STOPPED,
    name: "restore-without-point",
    about: "a replica installs a snapshot before the commit point of that snapshot is durable",
    scenario: named("outage-after-restore"),
    sabotage: () => replace(EpochSupervisor.prototype, "keepPoint", (_, done) => done()),
  },
  {
    ...STOPPED,
    name: "single-offer",
    about: "a source offers only one state for each request",
    scenario: randomTransferScenario,
    sabotage: offerOnce,
  },
  {
    ...STOPPED,
    name: "unearned-turn",
    about: "a source of blocks keeps its whole turn without a useful block",
    scenario: named("source-sends-only-proposals"),
    sabotage: () => replace(CatchUp.prototype, "earnedMs", Number.POSITIVE_INFINITY),
  },
  {
    ...STOPPED,
    name: "interrupted-turn-restarts",
    about: "an interrupted source of blocks begins again at the start of its answer",
    scenario: named("source-reads-known-blocks"),
    sabotage: () => replace(CatchUp.prototype, "interrupt", () => undefined),
  },
  {
    ...STOPPED,
    name: "scan-restarts",
    about: "a source of blocks begins again at the start of its answer in each turn",
    scenario: named("scan-longer-than-a-turn"),
    sabotage: () => replace(CatchUp.prototype, "continuesAnswer", () => false),
  },
  {
    ...STOPPED,
    name: "offer-without-point",
    about: "a source offers its state before it has read its log",
    scenario: named("source-starts-during-request"),
    sabotage: () => replace(StateSource.prototype, "awaitsPoint", () => false),
  },
  {
    ...STOPPED,
    name: "laggard-kept",
    about: "a receiver waits for each page of a slow signer, although other members could supply it",
    scenario: named("pages-just-in-time"),
    sabotage: () => replace(StateReceiver.prototype, "isManifestLate", () => false),
    report: /caught up after/,
  },
  {
    ...STOPPED,
    name: "reconnecting-signer-kept",
    about: "a receiver waits for a page for as long as its source renews the link",
    scenario: named("signer-reconnects"),
    sabotage: () => replace(StateReceiver.prototype, "isManifestLate", () => false),
    report: /caught up after/,
  },
  {
    ...STOPPED,
    name: "failed-signers-forgotten",
    about: "a receiver chooses the signers of a failed copy again",
    scenario: named("cosigned-false-page"),
    sabotage: () => replace(TargetSearch.prototype, "failed", () => undefined),
  },
];

function offerOnce(): void {
  replace(StateSource.prototype, "offersAgain", false);
  replace(TargetSearch.prototype, "staysOpen", () => false);
}
