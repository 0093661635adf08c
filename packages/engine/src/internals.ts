// For the simulator and for tests only: frames, so that Byzantine members can forge them, and the rules, so that they can be applied
// to a given DAG or broken on purpose.

export {
  type BlockSignature,
  CertificateForm,
  decodeSignatures,
  encodeSignatures,
  isFor,
} from "./byzantine/certificate.ts";
export { Certifier } from "./byzantine/certifier.ts";
export { PayloadPace } from "./byzantine/payload-pace.ts";
export { Signer } from "./byzantine/signer.ts";
export { WithheldBlocks } from "./byzantine/withheld.ts";
export { EpochCore } from "./core.ts";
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
} from "./dag/block.ts";
export { blocksIn } from "./dag/block-record.ts";
export { Dag } from "./dag/dag.ts";
export { graphOf, type SlotState } from "./dag/graph.ts";
export { Intake } from "./dag/intake.ts";
export { addMember, hasMember, makeMask } from "./dag/mask.ts";
export { isProvedBy, StrippedBlocks } from "./dag/stripped-blocks.ts";
export { statementOf } from "./epochs/attestations.ts";
export { Ends } from "./epochs/ends.ts";
export { cryptoOf, recordsOf } from "./epochs/epoch-ports.ts";
export { Follower } from "./epochs/follower.ts";
export {
  ATTEST,
  ATTESTATION,
  decodeFrame,
  END_CERTIFICATE,
  END_SIGNATURE,
  encodeFrame,
  FOLLOW,
  FORWARD,
  FORWARDED,
  type Frame,
  isSupervisorFrame,
  NO_OFFER,
  OFFER,
  PIECE,
  POSITION,
  READY,
} from "./epochs/frames.ts";
export { Handover } from "./epochs/handover.ts";
export { Health } from "./epochs/health.ts";
export { Prover } from "./epochs/prover.ts";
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
export { Forwarder } from "./observers/forwarder.ts";
export { decodeCheckpoint } from "./order/checkpoints.ts";
export type { CommitPoint, EngineCommit } from "./order/commit.ts";
export { CommitLog } from "./order/commit-log.ts";
export { Verdicts } from "./order/verdicts.ts";
export { OwnBlocks } from "./propose/own-blocks.ts";
export { EngineRuntime } from "./runtime.ts";
export { EpochSupervisor } from "./supervisor.ts";
export { Answers } from "./sync/answers.ts";
export { Recovery } from "./sync/recovery.ts";
export { StateReceiver } from "./sync/state-transfer.ts";
export { ClusterClock } from "./time/cluster-clock.ts";
