// The genesis: the settings that all members agree on before the first block. Its hash is part of every handshake, log
// segment, store and snapshot, so that data of two clusters cannot be mixed.

import { concatBytes, encodeUtf8 } from "./bytes.ts";
import { Writer } from "./codec/writer.ts";
import type { Member } from "./committee/committee.ts";
import type { FaultBounds } from "./committee/quorum.ts";
import { invariant } from "./invariant.ts";
import type { Level } from "./level.ts";
import type { Limits } from "./limits.ts";
import type { Crypto } from "./ports.ts";

/**
 * One version for the formats of blocks, messages, cursors, commands and the block log. Builds with different versions cannot work
 * together, so a released format changes with a feature level instead.
 */
export const FORMAT_VERSION = 8;

/** The keys whose vote changes the members in Byzantine mode. */
export interface Operators {
  /** Ed25519 public keys, as hex. */
  readonly keys: readonly string[];
  /** The number of keys that must approve. */
  readonly threshold: number;
}

/** The name of their panel. */
export const OPERATORS_PANEL = "system:operators";

/** The command that asks the operators to approve a command within a day. */
export function operatorsVote<Word>(subject: string, words: readonly Word[]): readonly (Word | string)[] {
  return ["VOTE.OPEN", OPERATORS_PANEL, subject, String(24 * 3_600_000), "THEN", String(words.length), ...words];
}

/** Size of `Genesis.services` as JSON. */
export const SERVICES_BYTES_MAX: number = 8 * 1024 * 1024;

/** The arguments of one `USER.SET` for each user. The genesis is public, so they contain no secret. */
export type FirstUsers = readonly (readonly string[])[];

export interface Genesis {
  /** Random, chosen when the cluster is created. 16 bytes as hex. */
  readonly clusterId: string;
  readonly formatVersion: number;
  /** The first feature level. */
  readonly level: Level;
  readonly members: readonly Member[];
  readonly fault: FaultBounds;
  /** Without them, the members of a Byzantine-tolerant cluster never change. */
  readonly operators?: Operators | undefined;
  readonly limits: Limits;
  /** Hash of the backup whose content the cluster starts with, as hex. */
  readonly initialState?: string | undefined;
  /** The Unix time at which that backup was restored, in milliseconds. The first fencing token follows from it. */
  readonly restoredAt?: number | undefined;
  /** The data that services start with, as JSON values by the name of the service. */
  readonly services?: Readonly<Record<string, unknown>> | undefined;
  /** The first commit creates them. No client is served before it. */
  readonly users?: FirstUsers | undefined;
}

/** Separates this hash from those of other inputs. */
const DOMAIN = encodeUtf8("quorate genesis 1\0");
const CLUSTER_ID_BYTES = 16;

// The order in which limits are encoded. A missing limit is a compile error.
const LIMITS = Object.keys({
  gcDepth: 0,
  weakDepth: 0,
  payloadBytesMax: 0,
  checkpointCommits: 0,
  valueBytesMax: 0,
  allocatedBytesPerCommand: 0,
} satisfies Record<keyof Limits, 0>) as (keyof Limits)[];

/** The canonical encoding. */
export function encodeGenesis(genesis: Genesis): Uint8Array {
  invariant(genesis.clusterId.length === 2 * CLUSTER_ID_BYTES, "a cluster id is 16 bytes as hex");
  const writer = new Writer(256);
  writer.hex(genesis.clusterId);
  writer.varint(genesis.formatVersion);
  writer.varint(genesis.level);
  writer.varint(genesis.members.length);
  for (const { name, stake, publicKey } of genesis.members) {
    writer.sized(encodeUtf8(name));
    writer.varint(stake);
    writer.sized(publicKey);
  }
  writer.varint(genesis.fault.crash);
  writer.varint(genesis.fault.byzantine);
  const { keys = [], threshold = 0 } = genesis.operators ?? {};
  writer.varint(threshold);
  writer.varint(keys.length);
  for (const key of keys) writer.hex(key);
  for (const limit of LIMITS) writer.varint(genesis.limits[limit]);
  if (genesis.initialState !== undefined) writer.hex(genesis.initialState);
  if (genesis.restoredAt !== undefined) writer.varint(genesis.restoredAt);
  if (genesis.services !== undefined) writer.sized(encodeUtf8(JSON.stringify(genesis.services)));
  // A JSON array, so it differs from the data of the services.
  if (genesis.users !== undefined) writer.sized(encodeUtf8(JSON.stringify(genesis.users)));
  return writer.finish();
}

/** 32 bytes that identify the cluster. */
export function genesisHash(genesis: Genesis, crypto: Pick<Crypto, "hash">): Uint8Array {
  return crypto.hash(concatBytes([DOMAIN, encodeGenesis(genesis)]));
}
