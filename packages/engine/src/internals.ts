// For the simulator and for tests only: frames, so that Byzantine members can forge them, and the rules, so that they can be applied
// to a given DAG or broken on purpose.
export { Answers } from "./answers.ts";
export {
  BLOCK_KIND,
  Block,
  type BlockHeader,
  FIXED_BYTES,
  headerBytesMax,
  isBlock,
  isProposal,
  NO_DIGEST,
  readWord,
  withoutSignatures,
  withSignatures,
  writeHeader,
} from "./block.ts";
export { Certifier } from "./certifier.ts";
export { ClusterClock } from "./cluster-clock.ts";
export type { EngineCommit } from "./commit.ts";
export { CommitLog } from "./commit-log.ts";
export { EngineCore } from "./core.ts";
export { CoveredBlocks, isCoveredBy } from "./covered-blocks.ts";
export { Dag } from "./dag.ts";
export { graphOf, type SlotState } from "./graph.ts";
export { Intake } from "./intake.ts";
export { addMember, hasMember, makeMask } from "./mask.ts";
export {
  ALL,
  DIGEST,
  DIGEST_REQUEST,
  decodeMessage,
  END,
  encodeMessage,
  FETCH,
  FRONTIER,
  FRONTIER_REQUEST,
  GONE,
  HEADS,
  type Message,
  RECOVERY,
  RECOVERY_REQUEST,
  REFUSAL,
  SIGNATURE,
  STATE,
  STATE_REQUEST,
  WANT,
} from "./messages.ts";
export { OwnBlocks } from "./own-blocks.ts";
export { Recovery } from "./recovery.ts";
export { type BlockSignature, encodeSignatures, isFor, Signatures } from "./signatures.ts";
export { Signer } from "./signer.ts";
export { StateReceiver } from "./state-transfer.ts";
export { Verdicts } from "./verdicts.ts";
