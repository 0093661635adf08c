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
export { cryptoOf, firstRoundOf, recordsOf } from "./epochs/epoch-ports.ts";
export { Follower } from "./epochs/follower.ts";
export {
  ATTEST,
  ATTESTATION,
  CHUNK_REQUEST,
  CHUNKS,
  type Claim,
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
  OFFERS_MAX,
  PAGE,
  PAGE_CHUNKS,
  PAGE_REQUEST,
  PIECE,
  POSITION,
  READY,
  RELEASE,
  TARGET,
  TARGET_REQUEST,
} from "./epochs/frames.ts";
export { Handover } from "./epochs/handover.ts";
export { Health } from "./epochs/health.ts";
export { decodeCommits, encodePoint, pointOf } from "./epochs/history.ts";
export { Prover } from "./epochs/prover.ts";
export { Source } from "./epochs/source.ts";
export {
  ALL,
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
export { CatchUp } from "./sync/catch-up.ts";
export { Recovery } from "./sync/recovery.ts";
export { ClusterClock } from "./time/cluster-clock.ts";
export { FIRST_PLACE, type Place, SnapshotReader } from "./transfer/snapshot-reader.ts";
export { StateCopy } from "./transfer/state-copy.ts";
export { StateReceiver } from "./transfer/state-receiver.ts";
export { StateSource } from "./transfer/state-source.ts";
export { TargetSearch, targetStatement } from "./transfer/target-search.ts";
