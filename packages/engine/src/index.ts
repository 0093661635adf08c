// The public surface of the engine.
export { BLOCK_KIND, Block, DIGEST_BYTES, isProposal } from "./block.ts";
export { firstCheckpoint } from "./checkpoints.ts";
export { catchUpMs } from "./cluster-clock.ts";
export { type Divergence, divergenceIn } from "./divergence.ts";
export type { GraphBlock, GraphRound, SlotState } from "./graph.ts";
export { MARKS, type Mark, type MarkFacts, type MarkListener } from "./marks.ts";
export { decodeMessage, encodeMessage, FRONTIER, HEADS, type Message, RECOVERY, SIGNATURE } from "./messages.ts";
export {
  DEFAULT_RULES,
  DEFAULT_TUNING,
  type EngineOptions,
  type Rules,
  type Tuning,
} from "./options.ts";
export { commandsOf } from "./payload.ts";
export type {
  Channel,
  Commit,
  CommittedBlock,
  Crypto,
  Links,
  Log,
  LogRecord,
  Loop,
  Ports,
  Progress,
  Read,
  StateMachine,
  StateRestore,
  StateSnapshot,
  Ticket,
} from "./ports.ts";
export { createRuntime } from "./runtime.ts";
export type {
  Availability,
  CommandWriter,
  Counters,
  MemberStatus,
  Runtime,
  RuntimeStatus,
  Start,
} from "./runtime-interface.ts";
