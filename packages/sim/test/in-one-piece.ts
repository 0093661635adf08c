// The simulator as one module, for tests that run for minutes: they take a quarter less time than in hundreds of modules.
// Made before the first test (scripts/testing/global-setup.ts).
import type * as simulator from "./piece.ts";

const path = new URL("../.run/index.mjs", import.meta.url).href;

export const {
  CANARIES,
  committeeOf,
  crashDuringHandover,
  detect,
  distantLearner,
  distantMember,
  equalStakes,
  findScenario,
  fuzzFrames,
  interruptTransfer,
  randomFatalScenario,
  randomForgeryScenario,
  randomIncidentScenario,
  missedEvents,
  randomMachineScenario,
  randomMemberScenario,
  randomOutageScenario,
  randomScenario,
  randomTransferScenario,
  randomUpgradeScenario,
  randomWorkerScenario,
  runScenario,
  SCENARIOS,
  World,
} = (await import(path)) as typeof simulator;
