// An epoch is a part of the log with one committee. The state machine decides the epochs, and the engine runs them.
import { decodeUtf8, encodeUtf8, equalBytes } from "../bytes.ts";
import type { Reader } from "../codec/reader.ts";
import type { Writer } from "../codec/writer.ts";
import type { CommitIndex, MemberNumber, Millis } from "../ids.ts";
import { MEMBERS_MAX, type Member } from "./committee.ts";
import type { FaultBounds } from "./quorum.ts";

export const PUBLIC_KEY_BYTES = 32;
/** Limit for the name, the address and the directory of a member. */
export const MEMBER_TEXT_BYTES_MAX = 255;

export const OBSERVERS_MAX = 500;

export interface EpochMember extends Member {
  readonly number: MemberNumber;
  /** `host:port` for the other members. Empty for a member of the genesis until a command sets it. */
  readonly address: string;
  /** The id of the member's block log. Empty for the first log of a member of the genesis. */
  readonly directory: string;
}

export interface Epoch {
  /** The number of the epoch, from 0. */
  readonly epoch: number;
  /** The last commit of the epoch before; 0 in epoch 0. */
  readonly start: CommitIndex;
  readonly fault: FaultBounds;
  /** In the order of their numbers. The position is the author index. */
  readonly members: readonly EpochMember[];
  /** The spares when the epoch began, and the observers if a module selects the members. A former member among them does not stop. */
  readonly spares: readonly MemberNumber[];
}

export interface LearnerMember extends EpochMember {
  /** For a spare: it takes the seat of a member that has been dead for so long. Otherwise 0. */
  readonly spareAfterMs: Millis;
}

/** A replica that follows the log and never votes. */
export interface Observer extends EpochMember {
  /** The observers that supply it with commits. If there is none, the members do. */
  readonly feeders: readonly MemberNumber[];
  /** The commit that has removed it; otherwise 0. It may follow the log up to there, so that it learns of its removal. */
  readonly removedAt: CommitIndex;
}

/** The newest epoch in a state. The directories of its members may have changed since the epoch began. */
export interface Membership extends Epoch {
  /** Replicas that follow the log, and become members when they have caught up. A spare also waits for a dead member. */
  readonly learners: readonly LearnerMember[];
  readonly observers: readonly Observer[];
}

/** The epoch of the genesis. */
export function firstEpoch({
  fault,
  members,
}: {
  readonly fault: FaultBounds;
  readonly members: readonly Member[];
}): Epoch {
  return {
    epoch: 0,
    start: 0,
    fault: { crash: fault.crash, byzantine: fault.byzantine },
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

/** Whether a key of the first committee has no seat in the second one: after a removal, a replacement or a rotation. */
export function removesKey(before: Pick<Epoch, "members">, after: Pick<Epoch, "members">): boolean {
  return before.members.some((old) => !after.members.some(({ publicKey }) => equalBytes(publicKey, old.publicKey)));
}

/** The canonical encoding. */
export function writeEpoch(writer: Writer, { epoch, fault, members, spares, start }: Epoch): void {
  for (const value of [epoch, start, fault.crash, fault.byzantine, members.length]) writer.varint(value);
  for (const member of members) writeMember(writer, member);
  for (const value of [spares.length, ...spares]) writer.varint(value);
}

export function readEpoch(reader: Reader): Epoch {
  return {
    epoch: reader.varint(),
    start: reader.varint(),
    fault: { crash: reader.varint(), byzantine: reader.varint() },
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
 * The bytes that a key signs for a command about members. `cluster` is the hash of the genesis in hex, so a signature is
 * valid in one cluster only. No other signed message has this prefix.
 */
export function memberStatement(cluster: string, words: readonly string[]): Uint8Array {
  return encodeUtf8(JSON.stringify(["quorate member 1", cluster, ...words]));
}
