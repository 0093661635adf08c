// Counters of a transport, and the reasons why connections are refused and links end. Reasons are metric labels and
// log fields. A refusal is also sent to the peer if it can read it.

import type { MemberNumber } from "@quorate/core";
import type { Channel, Peer } from "@quorate/engine";

// The index is the number on the wire: append new ones.
export const REFUSALS = [
  /** The TLS handshake failed. */
  "tls",
  "no-certificate",
  /** The key of the certificate is of no peer. */
  "unknown-key",
  /** Another key answers at the address of a peer. */
  "wrong-key",
  /** The hello is invalid. */
  "malformed",
  "wrong-version",
  "wrong-cluster",
  /** The cluster id is the same, but the genesis differs. */
  "wrong-genesis",
  /** Both sides dialed at the same time, and the other attempt goes on. */
  "crossed",
  /** Too many inquiries arrived in this second. */
  "busy",
  /** A newer attempt of the peer exists. */
  "stale",
  /** The handshake took too long. */
  "timeout",
  /** Replaced by a newer connection, because too many handshakes were pending. */
  "crowded",
  /** The peer closed the connection during the handshake. */
  "abandoned",
  /** The peer has another join secret, or this replica has none. */
  "wrong-secret",
  /** This replica does not belong to a cluster yet. */
  "still-joining",
] as const;

export type Refusal = (typeof REFUSALS)[number];

/** A peer with the expected key belongs to another cluster. Only `quorate recover` takes a key there. */
export const RECOVERED = "it has continued as a new cluster";
export const RECOVERED_TODO =
  "if an operator has run quorate recover there, stop this replica, because the new cluster refuses it; to use its machine again, run quorate member add there, and quorate join with a new folder here";

export type LinkEnd =
  /** Closed by the peer. */
  | "closed"
  /** A connection failed, or could not be made. */
  | "failed"
  /** The peer announced a frame above the limit. */
  | "oversize"
  | "silent"
  /** Too many bytes waited for the peer. */
  | "slow"
  /** The peer opened a newer link. */
  | "replaced"
  /** The key of one side has changed. */
  | "rekeyed"
  /** The second connection did not arrive. */
  | "timeout";

export interface PeerFacts {
  readonly peer: MemberNumber;
  readonly name: string;
  readonly role: Peer["role"];
  readonly up: boolean;
  /** Links that came up; all after the first are reconnects. */
  readonly links: number;
  /** Links that were up and ended, by reason. */
  readonly ended: Readonly<Record<LinkEnd, number>>;
  /** Attempts that did not result in a link. */
  readonly failedDials: number;
  readonly framesIn: number;
  readonly framesOut: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
  /** Bytes that wait to be sent. */
  readonly queuedBytes: Readonly<Record<Channel, number>>;
  /** Reason why there is no link; undefined while there is one. */
  readonly problem: string | undefined;
}

export interface TransportFacts {
  readonly peers: readonly PeerFacts[];
  readonly refused: Readonly<Record<Refusal, number>>;
  /** Incoming connections with a pending handshake. */
  readonly handshakes: number;
}

export type PeerCounters = {
  -readonly [key in "links" | "failedDials" | "framesIn" | "framesOut" | "bytesIn" | "bytesOut"]: PeerFacts[key];
} & { readonly ended: Record<LinkEnd, number>; problem: string | undefined };

export function newPeerCounters(): PeerCounters {
  return {
    links: 0,
    failedDials: 0,
    framesIn: 0,
    framesOut: 0,
    bytesIn: 0,
    bytesOut: 0,
    ended: { closed: 0, failed: 0, oversize: 0, silent: 0, slow: 0, replaced: 0, rekeyed: 0, timeout: 0 },
    problem: "not connected yet",
  };
}

export function newRefusalCounters(): Record<Refusal, number> {
  return Object.fromEntries(REFUSALS.map((refusal) => [refusal, 0])) as Record<Refusal, number>;
}

/** A replica may have the name of the member that it replaces. The name then stands for the one that is a member now. Hundreds of observers are left out. */
export function peersByName(facts: TransportFacts | undefined): ReadonlyMap<string, PeerFacts> {
  const peers = new Map<string, PeerFacts>();
  for (const peer of facts?.peers ?? [])
    if (peer.role === "member" || (peer.role !== "observer" && !peers.has(peer.name))) peers.set(peer.name, peer);
  return peers;
}
