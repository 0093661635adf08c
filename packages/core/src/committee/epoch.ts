// An epoch is a part of the log with one committee. The state machine decides the epochs, and the engine runs them.
import { decodeUtf8, encodeUtf8, equalBytes } from "../bytes.ts";
import type { Reader } from "../codec/reader.ts";
import type { Writer } from "../codec/writer.ts";
import type { CommitIndex, MemberNumber, Millis, Round } from "../ids.ts";
import { type CommitteeOptions, MEMBERS_MAX, type Member } from "./committee.ts";
import type { FaultBounds } from "./quorum.ts";

export const PUBLIC_KEY_BYTES = 32;
/**
 * The maximum size, in UTF-8 bytes, of a member's name, of its address, and of its `directory`, which is the id of its block log.
 */
export const MEMBER_TEXT_BYTES_MAX = 255;

export const OBSERVERS_MAX = 500;

/** A member of an epoch, with its permanent number and its address. */
export interface EpochMember extends Member {
  readonly number: MemberNumber;
  /**
   * The `host:port` at which the other members reach this member. Empty for a member of the genesis until a command sets the
   * address.
   */
  readonly address: string;
  /** The id of the member's block log. Empty for the first log of a member of the genesis. */
  readonly directory: string;
}

/** The members, the fault bounds and the window of a cluster. Each change of them begins a new epoch. */
export interface Epoch {
  /** The number of the epoch, from 0. */
  readonly epoch: number;
  /** The last commit of the previous epoch; 0 in epoch 0. */
  readonly start: CommitIndex;
  readonly fault: FaultBounds;
  /** The number of open rounds. A number above 1 is a preview (docs/regions.md). */
  readonly window: Round;
  /** The members of the epoch, sorted by member number. A member's position in this list is its author index. */
  readonly members: readonly EpochMember[];
  /**
   * The replicas that were spares when the epoch began. If a module selects the members, as in proof of stake, the list also has
   * the observers. A replica that is no longer a member keeps running if it is in this list, instead of shutting down.
   */
  readonly spares: readonly MemberNumber[];
}

export interface LearnerMember extends EpochMember {
  /** The member that leaves when this learner is promoted. */
  readonly replaces: MemberNumber | undefined;
  /** For a spare: how long a member must have been dead before this spare takes its seat. 0 if the learner is not a spare. */
  readonly spareAfterMs: Millis;
}

/** A replica that follows the log and never votes. */
export interface Observer extends EpochMember {
  /** The observers that supply this observer with commits. If the list is empty, the members supply it. */
  readonly feeders: readonly MemberNumber[];
  /**
   * The commit that removed this observer, or 0 if it has not been removed. A removed observer may follow the log up to that
   * commit, so that it learns of its removal.
   */
  readonly removedAt: CommitIndex;
}

/**
 * The membership as the state machine stores it: the newest epoch, together with the learners and observers. A member's
 * `directory` (the id of its block log) may have changed since the epoch began.
 */
export interface Membership extends Epoch {
  /**
   * Replicas that follow the log, and become members when they have caught up. The list includes the spares, which become members
   * only when a member is dead.
   */
  readonly learners: readonly LearnerMember[];
  readonly observers: readonly Observer[];
}

/** Returns epoch 0, whose committee comes from the genesis. */
export function firstEpoch({ fault, members, window = 1 }: Omit<CommitteeOptions, "epoch">): Epoch {
  return {
    epoch: 0,
    start: 0,
    fault: { crash: fault.crash, byzantine: fault.byzantine },
    window,
    members: members.map(({ name, publicKey, stake }, number) => ({
      number,
      name,
      stake,
      publicKey,
      address: "",
      directory: "",
    })),
    spares: [],
  };
}

/**
 * Whether a public key of the committee `before` is missing from the committee `after`. That happens when a member is removed or
 * replaced, or rotates its key.
 */
export function removesKey(before: Pick<Epoch, "members">, after: Pick<Epoch, "members">): boolean {
  return before.members.some((old) => !after.members.some(({ publicKey }) => equalBytes(publicKey, old.publicKey)));
}

/** Writes the canonical encoding of an epoch. */
export function writeEpoch(writer: Writer, { epoch, fault, members, spares, start, window }: Epoch): void {
  for (const value of [epoch, start, fault.crash, fault.byzantine, window, members.length]) writer.varint(value);
  for (const member of members) writeMember(writer, member);
  for (const value of [spares.length, ...spares]) writer.varint(value);
}

export function readEpoch(reader: Reader): Epoch {
  return {
    epoch: reader.varint(),
    start: reader.varint(),
    fault: { crash: reader.varint(), byzantine: reader.varint() },
    window: reader.varint(),
    members: Array.from({ length: reader.count(MEMBERS_MAX, 1) }, () => readMember(reader)),
    spares: Array.from({ length: reader.count(OBSERVERS_MAX, 1) }, () => reader.varint()),
  };
}

export function writeMember(writer: Writer, member: EpochMember): void {
  writer.varint(member.number);
  writer.varint(member.stake);
  writer.sized(member.publicKey);
  for (const text of [member.name, member.address, member.directory]) writer.sized(encodeUtf8(text));
}

export function readMember(reader: Reader): EpochMember {
  const text = (): string => decodeUtf8(reader.sized(MEMBER_TEXT_BYTES_MAX)) ?? "";
  return {
    number: reader.varint(),
    stake: reader.varint(),
    publicKey: Uint8Array.from(reader.sized(PUBLIC_KEY_BYTES)),
    name: text(),
    address: text(),
    directory: text(),
  };
}

/**
 * Returns the bytes that are signed to authorize a membership command. `cluster` is the hash of the genesis in hex, so a
 * signature is valid in one cluster only. No other signed message has this prefix.
 */
export function memberStatement(cluster: string, words: readonly string[]): Uint8Array {
  return encodeUtf8(JSON.stringify(["quorate member 1", cluster, ...words]));
}
