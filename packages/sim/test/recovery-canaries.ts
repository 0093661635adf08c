// Broken rules without which a quorum does not recover. Random seeds must detect each one.
import { EpochSupervisor, StateSource, TargetSearch } from "@quorate/engine/internals";
import { randomOutageScenario } from "../src/scenario/random-outages.ts";
import { Replica } from "../src/world/replica.ts";
import { type Canary, replace } from "./canary.ts";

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
    sabotage: () => replace(EpochSupervisor.prototype, "keepPoint", (_, done) => done()),
  },
  {
    ...STOPPED,
    name: "single-offer",
    about: "a source offers only one state for each request",
    sabotage: offerOnce,
  },
];

function offerOnce(): void {
  replace(StateSource.prototype, "offersAgain", false);
  replace(TargetSearch.prototype, "staysOpen", () => false);
}
