// Links to the other replicas. Implementations: over TLS, and in memory for clusters in one process.
import type { KeyObject } from "node:crypto";
import type { MemberNumber } from "@quorate/core";
import type { Channel, Links, Peer, Role } from "@quorate/engine";

export interface LinkPeer extends Pick<Peer, "number" | "name" | "publicKey" | "address" | "role"> {
  /** Whether this replica dials the peer. If false, the peer may still connect to this replica. */
  readonly isDialed: boolean;
}

/** This replica, and the replicas that may have a link with it. */
export interface Roster {
  readonly name: string;
  /** This replica's member number; undefined until the replica learns it. */
  readonly number: MemberNumber | undefined;
  readonly role: Role;
  readonly privateKey: KeyObject;
  readonly peers: readonly LinkPeer[];
}

/**
 * A function that sends one request to another replica, without needing a link, and resolves with the answer. The request and the
 * answer are JSON values.
 */
export type Inquire = (request: unknown) => Promise<unknown>;

export interface TransportEvents {
  /**
   * Called when the link to a peer comes up. `isLoopback` means that the link goes to a loopback address, so the peer runs on the
   * same host.
   */
  up(peer: MemberNumber, isLoopback: boolean): void;
  down(peer: MemberNumber): void;
  frame(from: MemberNumber, bytes: Uint8Array, channel: Channel): void;
  /**
   * Called when another replica has an unexpected key, or does not know this replica's key. One of the two may have missed an
   * epoch. `inquire` sends a request to that replica.
   */
  stranger?(inquire: Inquire): void;
  /**
   * Answers an inquiry, which is a single JSON request on a short connection. The sender need not be a peer; it only has to know
   * the hash of the genesis.
   */
  inquiry?(request: unknown): Promise<unknown>;
}

/** The links from this replica to its peers. Peers are authenticated by their keys, never by their addresses. */
export interface Transport extends Links {
  /**
   * Sets this replica's identity and its peers. Call it before `open`, and after each change. It takes effect after this
   * iteration of the event loop. A link closes, after its queued frames, if the peer is dropped or one of the two keys changes.
   */
  setPeers(roster: Roster): void;
  /** Starts to connect to the peers. Calls `events` until `close`. */
  open(events: TransportEvents): Promise<void>;
  /**
   * Tells the peers immediately that this process may be silent for a while. Only transports that close silent links implement
   * it.
   */
  announcePause?(): void;
  close(): Promise<void>;
}
