// Counters of a transport, and the reasons why connections are refused and links end. Reasons are metric labels and
// log fields. A refusal is also sent to the peer if it can read it.

import type { MemberNumber } from "@quorate/core";
import type { Channel, Peer } from "@quorate/engine";

// The index of a refusal is its number on the wire, so add new refusals at the end.
export const REFUSALS = [
  /** The TLS handshake failed. */
  "tls",
  "no-certificate",
  /** The key in the certificate does not belong to any peer. */
  "unknown-key",
  /** The replica that answered at a peer's address has a different key than that peer. */
  "wrong-key",
  /** The hello, which is the first frame of a connection, is invalid. */
  "malformed",
  "wrong-version",
  "wrong-cluster",
  /** The cluster id is the same, but the genesis differs. */
  "wrong-genesis",
  /** Both replicas dialed each other at the same time. This connection was closed, and the one in the other direction continues. */
  "crossed",
  /**
   * The replica refuses an inquiry (a single request that needs no link), because too many inquiries, or too many bytes of them,
   * have arrived in the current second.
   */
  "busy",
  /** The connection is out of date, because the peer has already made a newer attempt to connect. */
  "stale",
  /** The handshake took too long. */
  "timeout",
  /** The connection was dropped for a newer one, because too many handshakes were pending. */
  "crowded",
  /** The peer closed the connection during the handshake. */
  "abandoned",
  /**
   * The two replicas do not share a join secret, with which a replica proves that it may join the cluster: the peer has a
   * different one, or this replica has none.
   */
  "wrong-secret",
  /** This replica does not belong to a cluster yet. */
  "still-joining",
] as const;

export type Refusal = (typeof REFUSALS)[number];

/**
 * The text that explains why there is no link to a peer that has the expected key, but belongs to another cluster. Such a peer
 * must have continued as a new cluster, because only `quorate recover` moves a key to another cluster.
 */
export const RECOVERED = "it has continued as a new cluster";
export const RECOVERED_TODO =
  "if an operator has run quorate recover there, stop this replica, because the new cluster refuses it; to use its machine again, run quorate member add there, and quorate join with a new folder here";

export type LinkEnd =
  /** The peer closed the link. */
  | "closed"
  /** A connection failed, or could not be made. */
  | "failed"
  /** The peer announced a frame above the limit. */
  | "oversize"
  /** The peer sent an invalid copy on a lane. */
  | "malformed"
  | "silent"
  /** Too many bytes were queued for sending to the peer. */
  | "slow"
  /** The peer opened a newer link. */
  | "replaced"
  /** The key of one side has changed. */
  | "rekeyed"
  /** A link needs two connections, and the second one did not arrive in time. */
  | "timeout";

export type LaneEnd =
  /** The peer closed the lane, for example because it saw congestion, or the connection broke. */
  | "closed"
  /** The lane could not be opened. */
  | "failed"
  | "silent"
  /** The peer's copies waited in a queue. */
  | "congested";

export interface PeerFacts {
  readonly peer: MemberNumber;
  readonly name: string;
  readonly role: Peer["role"];
  readonly up: boolean;
  /** The number of links to the peer that have come up. All after the first are reconnects. */
  readonly links: number;
  /** The number of links that were up and then closed, by reason. */
  readonly ended: Readonly<Record<LinkEnd, number>>;
  /** The number of dial attempts that did not result in a link. */
  readonly failedDials: number;
  readonly framesIn: number;
  readonly framesOut: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
  /** The number of open lanes. */
  readonly lanes: number;
  /** The number of lanes that ended while their link stayed up, by reason. */
  readonly lanesEnded: Readonly<Record<LaneEnd, number>>;
  /** The number of frames that arrived on a lane before they arrived on the connection `blocks`. */
  readonly laneFramesFirst: number;
  readonly laneBytesIn: number;
  readonly laneBytesOut: number;
  /** The number of bytes that wait to be sent to the peer, by channel. */
  readonly queuedBytes: Readonly<Record<Channel, number>>;
  /** Reason why there is no link; undefined while there is one. */
  readonly problem: string | undefined;
}

export interface TransportFacts {
  readonly peers: readonly PeerFacts[];
  readonly refused: Readonly<Record<Refusal, number>>;
  /** The number of incoming connections with a pending handshake. */
  readonly handshakes: number;
}

type Count = "links" | "failedDials" | `${"frames" | "bytes" | "laneBytes"}${"In" | "Out"}` | "laneFramesFirst";

export type PeerCounters = Record<Count, number> & {
  readonly ended: Record<LinkEnd, number>;
  readonly lanesEnded: Record<LaneEnd, number>;
  problem: string | undefined;
};

export function newPeerCounters(): PeerCounters {
  return {
    links: 0,
    failedDials: 0,
    framesIn: 0,
    framesOut: 0,
    bytesIn: 0,
    bytesOut: 0,
    laneFramesFirst: 0,
    laneBytesIn: 0,
    laneBytesOut: 0,
    lanesEnded: { closed: 0, failed: 0, silent: 0, congested: 0 },
    ended: { closed: 0, failed: 0, oversize: 0, malformed: 0, silent: 0, slow: 0, replaced: 0, rekeyed: 0, timeout: 0 },
    problem: "not connected yet",
  };
}

export function newRefusalCounters(): Record<Refusal, number> {
  return Object.fromEntries(REFUSALS.map((refusal) => [refusal, 0])) as Record<Refusal, number>;
}

/**
 * Returns the link state and counters of each peer, by the peer's name. A replica may have the same name as the member that it
 * replaces; the map then holds the one that is a member now. Observers are left out, because there can be hundreds.
 */
export function peersByName(facts: TransportFacts | undefined): ReadonlyMap<string, PeerFacts> {
  const peers = new Map<string, PeerFacts>();
  for (const peer of facts?.peers ?? [])
    if (peer.role === "member" || (peer.role !== "observer" && !peers.has(peer.name))) peers.set(peer.name, peer);
  return peers;
}
