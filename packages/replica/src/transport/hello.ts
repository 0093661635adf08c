// The first frame in each direction of a connection. TLS has proved the key of the peer; the hello adds cluster,
// format version, channel and attempt. It is sent inside TLS, so a recorded hello is useless.
//
// Further bytes at the end are ignored. So a later release can add fields, and still link to this one.

import { equalBytes, FORMAT_VERSION, Reader, Writer } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { REFUSALS, type Refusal } from "./facts.ts";

const VERSION = 1;
/**
 * The kind byte of an inquiry, which is a single request that needs no link. In the first frame of a connection, the kind byte
 * follows the version. It is 0 for a hello (the start of a link), `INQUIRY` or `SECRET_INQUIRY` for an inquiry, and any other
 * value for a refusal.
 */
const INQUIRY = 255;
/**
 * The byte that marks the first frame of a connection as an inquiry (a single request without a link) between two replicas that
 * have the join secret.
 */
const SECRET_INQUIRY = 254;
const MAGIC = Uint8Array.from("quorate peer", (letter) => letter.charCodeAt(0));
const CLUSTER_ID_BYTES = 16;
const HASH_BYTES = 32;

/** The maximum size of a frame before the peer is identified. Any hello, the frame that opens a connection, fits. */
export const HELLO_BYTES_MAX = 512;

export interface ClusterInfo {
  readonly clusterId: string;
  readonly genesisHash: Uint8Array;
}

export interface Hello {
  readonly channel: Channel;
  /**
   * A random id that the dialing replica chooses each time its process starts. Together with `attempt`, it identifies one attempt
   * to make a link. The answering replica repeats both in its own hello.
   */
  readonly boot: number;
  readonly attempt: number;
  /**
   * With `lane`, the connection is a lane of that attempt's link. In the answer to another hello, the answering replica says whether
   * the link may have lanes, and whether it wants them. By default it may have none.
   */
  readonly lanes?: LaneUse | undefined;
}

// The index is the byte on the wire.
const LANE_USES = [undefined, "allowed", "wanted", "lane"] as const;
export type LaneUse = NonNullable<(typeof LANE_USES)[number]>;

/**
 * The decoded first frame of a connection: a hello that opens a link, a refusal, or the start of an inquiry (a single request
 * without a link). If the inquiry is between two replicas with the join secret, `proof` shows that the sender knows the secret.
 */
export type Answer = Hello | { readonly refused: Refusal } | { readonly isInquiry: true; readonly proof?: Uint8Array };

export function encodeHello(hello: Hello, cluster: ClusterInfo): Uint8Array {
  const writer = new Writer(128);
  writer.raw(MAGIC);
  writer.varint(VERSION);
  writer.byte(0);
  writer.varint(FORMAT_VERSION);
  writer.hex(cluster.clusterId);
  writer.raw(cluster.genesisHash);
  writer.flag(hello.channel === "bulk");
  writer.varint(hello.boot);
  writer.varint(hello.attempt);
  writer.byte(LANE_USES.indexOf(hello.lanes));
  return writer.finish();
}

export function encodeRefusal(refusal: Refusal): Uint8Array {
  const writer = new Writer(32);
  writer.raw(MAGIC);
  writer.varint(VERSION);
  writer.byte(1 + REFUSALS.indexOf(refusal));
  return writer.finish();
}

/**
 * Encodes the first frame of an inquiry, which is a single request without a link. The request follows in the next frame. The
 * answering side sends the same first frame before its answer.
 */
export function encodeInquiryHello(genesisHash: Uint8Array): Uint8Array {
  return encodeInquiry(INQUIRY, genesisHash);
}

/**
 * Encodes the first frame of an inquiry (a single request without a link), with the proof that the sender knows the join secret.
 */
export function encodeSecretHello(proof: Uint8Array): Uint8Array {
  return encodeInquiry(SECRET_INQUIRY, proof);
}

function encodeInquiry(kind: number, hash: Uint8Array): Uint8Array {
  const writer = new Writer(64);
  writer.raw(MAGIC);
  writer.varint(VERSION);
  writer.byte(kind);
  writer.varint(FORMAT_VERSION);
  writer.raw(hash);
  return writer.finish();
}

/**
 * Decodes the first frame of a connection. The result is one of three things:
 * - the decoded frame, if it validly opens a link or an inquiry (a single request) for this cluster
 * - `{ refused }`, if the peer has refused the connection
 * - the reason why this replica must refuse the peer
 */
export function decodeAnswer(bytes: Uint8Array, cluster: ClusterInfo): Answer | Refusal {
  const reader = new Reader(bytes);
  const magic = reader.take(MAGIC.length);
  if (reader.failure !== undefined || magic.some((byte, index) => byte !== MAGIC[index])) return "malformed";
  const version = reader.varint();
  if (reader.failure === undefined && version !== VERSION) return "wrong-version";
  const kind = reader.byte();
  if (kind > 0 && kind < SECRET_INQUIRY) return { refused: REFUSALS[kind - 1] ?? "malformed" };
  const formatVersion = reader.varint();
  // The rest may differ in another version.
  if (reader.failure === undefined && formatVersion !== FORMAT_VERSION) return "wrong-version";
  if (kind > 0) return readInquiryHello(reader, kind, cluster);
  const clusterId = reader.hex(CLUSTER_ID_BYTES);
  const genesisHash = reader.take(HASH_BYTES);
  const hello: Hello = {
    channel: reader.flag() ? "bulk" : "blocks",
    boot: reader.varint(),
    attempt: reader.varint(),
    lanes: LANE_USES[reader.byte()],
  };
  if (reader.failure !== undefined) return "malformed";
  if (clusterId !== cluster.clusterId) return "wrong-cluster";
  return equalBytes(genesisHash, cluster.genesisHash) ? hello : "wrong-genesis";
}

function readInquiryHello(reader: Reader, kind: number, cluster: ClusterInfo): Answer | Refusal {
  const hash = reader.take(HASH_BYTES);
  if (reader.failure !== undefined) return "malformed";
  if (kind === SECRET_INQUIRY) return { isInquiry: true, proof: hash };
  return equalBytes(hash, cluster.genesisHash) ? { isInquiry: true } : "wrong-genesis";
}
