// The public API of the simulator.

export { BEHAVIOURS, type Behaviour } from "./adversary/adversary.ts";
export { product, withOneChange } from "./adversary/variants.ts";
export { type HistoryModel, type HistoryResult, judgeHistory } from "./checkers/check-history.ts";
export { type Acquisition, checkLeases, type LeaseHistory, type LeaseUse } from "./checkers/leases.ts";
export {
  BUDGET_DEFAULT,
  checkLinearizable,
  type LinearizableEvidence,
  type LinearizableOptions,
} from "./checkers/linearizable.ts";
export {
  type AgreementEvidence,
  checkAgreement,
  checkDurability,
  checkLiveness,
  checkMemory,
  type DurabilityEvidence,
  type LivenessEvidence,
  type MemoryEvidence,
} from "./checkers/log-checkers.ts";
export { checkSerializable, type SerializableEvidence, type SerializableOptions } from "./checkers/serializable.ts";
export { drawTimeline, printOperation } from "./checkers/timeline.ts";
export {
  type AppliedCommand,
  type CommandName,
  type CommandResult,
  type DurabilityInput,
  type LivenessInput,
  type LogEntry,
  type MemoryInput,
  type MemorySample,
  type ObjectModel,
  type ReplicaLog,
  UnsuitableHistoryError,
  type Verdict,
} from "./checkers/types.ts";
export {
  type DagAnswer,
  type DagFile,
  DagFileError,
  decideDag,
  parseBlocks,
  parseDagFile,
  printLog,
  type SlotAnswer,
} from "./dag-file/dag-file.ts";
export { type BlockSpec, DagLog } from "./dag-file/dag-log.ts";
export { type Ending, FATES, type Fate, staysDown } from "./fault/ending.ts";
export type { Fault, FaultVerb, TimedFault } from "./fault/fault.ts";
export {
  type EventType,
  type HistoryEvent,
  type OperationName,
  type ProcessName,
  printEvent,
  printHistory,
  type Step,
  type Value,
  valueText,
} from "./history/event.ts";
export { HistoryError, type Operation, pairOperations } from "./history/operation.ts";
export { HistoryFormatError, type ParsedHistory, parseHistory } from "./history/parse.ts";
export { type Completion, HistoryRecorder, type Invocation } from "./history/recorder.ts";
export type { CommandLog, LoggedCommand } from "./machine/command-log.ts";
export {
  type Change,
  type Exercise,
  type ExerciseContext,
  type ExerciseEnd,
  type ExerciseFactory,
  LIST,
} from "./machine/exercise.ts";
export { EXERCISES } from "./machine/exercises/index.ts";
export { failingCommands, failingModule } from "./machine/failing.ts";
export { createActiveMachine, type LocalActivity } from "./machine/local-activity.ts";
export type { CommandOptions, MachineClient, Observation, Result } from "./machine/machine-client.ts";
export { type MachineWorkloadOptions, machineWorkload, type WeightedExercise } from "./machine/machine-workload.ts";
export { replyValue, type Words, wordsOf } from "./machine/words.ts";
export { createRng, type Rng } from "./rng.ts";
export { missedEvents, RUN_EVENTS } from "./run/event-counts.ts";
export { checkRun, type Outcome, type RunStats, runScenario } from "./run/run-scenario.ts";
export { type RunOptions, ScenarioRun } from "./run/scenario-run.ts";
export { randomFatalScenario } from "./scenario/fatal-work.ts";
export { interruptTransfer } from "./scenario/interrupted-transfers.ts";
export { distantLearner, distantMember } from "./scenario/named/distant.ts";
export { crashDuringHandover } from "./scenario/named/epochs.ts";
export { randomDistanceScenario } from "./scenario/random-distances.ts";
export { fuzzFrames, randomForgeryScenario } from "./scenario/random-forgeries.ts";
export { randomIncidentScenario } from "./scenario/random-incidents.ts";
export { randomLinkScenario } from "./scenario/random-links.ts";
export { randomMemberScenario } from "./scenario/random-members.ts";
export { randomOutageScenario } from "./scenario/random-outages.ts";
export { randomRiderScenario } from "./scenario/random-riders.ts";
export {
  type RandomOptions,
  randomMachineScenario,
  randomScenario,
  randomVoteScenario,
  randomWorkerScenario,
  randomWriterScenario,
} from "./scenario/random-scenario.ts";
export { randomTransferScenario } from "./scenario/random-transfers.ts";
export { randomWindowScenario } from "./scenario/random-windows.ts";
export { findScenario, RANDOM, RANDOM_SCENARIOS, SCENARIOS } from "./scenario/registry.ts";
export {
  committeeOf,
  defineScenario,
  equalStakes,
  regionDelays,
  type Scenario,
  type Violation,
} from "./scenario/scenario.ts";
export { randomUpgradeScenario } from "./scenario/upgrade.ts";
export {
  type Request as SimulatedRequest,
  type RequestHost,
  type RequestResult,
  RequestSender,
} from "./workload/request-sender.ts";
export {
  type CommandEffect,
  DEFAULT_WORKLOAD,
  type FinishedRun,
  type Workload,
  type WorkloadHost,
  type WorkloadSpec,
} from "./workload/workload.ts";
export * from "./world/index.ts";
