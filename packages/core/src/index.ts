// The public interface of the package.

export { allocateBytes, concatBytes, decodeUtf8, encodeUtf8, equalBytes, fromHex, toHex } from "./bytes.ts";
export {
  checkCommand,
  commandBytesMax,
  decodeCommand,
  decodeCommandWith,
  encodeCommand,
  WORDS_MAX,
  writeCommand,
} from "./codec/command.ts";
export { Reader } from "./codec/reader.ts";
export { Writer } from "./codec/writer.ts";
export {
  availability,
  countMinimalQuorums,
  type MemberCount,
  minimalQuorums,
  type Tolerance,
  tolerance,
} from "./committee/availability.ts";
export {
  type Committee,
  type CommitteeOptions,
  createCommittee,
  MEMBERS_MAX,
  type Member,
} from "./committee/committee.ts";
export {
  activeStakeMin,
  ConfigurationError,
  defaultCrash,
  type FaultBounds,
  honestStake,
  STAKE_TOTAL_MAX,
  type Thresholds,
  thresholds,
  totalStake,
} from "./committee/quorum.ts";
export { isRegion, oneWayDelayMs, REGIONS, type RegionName } from "./committee/regions.ts";
export { FORMAT_VERSION, type Genesis, genesisHash, SERVICES_BYTES_MAX } from "./genesis.ts";
export {
  type AuthorIndex,
  authorName,
  type BlockRef,
  type CommitIndex,
  type Digest,
  type Millis,
  type Round,
} from "./ids.ts";
export { InvariantError, invariant, unreachable } from "./invariant.ts";
export { checkLimits, DEFAULT_LIMITS, FRAME_BYTES_MAX, type Limits, VALUE_BYTES_MAX } from "./limits.ts";
export {
  type AppliedCommit,
  type ApplyContext,
  type Command,
  type CommandGroup,
  type Crypto,
  isDigestDue,
  type MachineSnapshot,
  SIGNATURE_BYTES,
} from "./ports.ts";
export { isRejection, printRejection, type Rejection } from "./rejection.ts";
