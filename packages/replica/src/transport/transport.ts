// Links to the other replicas. Implementations: over TLS, and in memory for clusters in one process.
import type { KeyObject } from "node:crypto";
import type { MemberNumber } from "@quorate/core";
import type { Channel, Links, Peer, Role } from "@quorate/engine";

export interface LinkPeer extends Pick<Peer, "number" | "name" | "publicKey" | "address" | "role"> {
  /** If false, the peer may connect, but this replica does not connect to it. */
  readonly isDialed: boolean;
}

/** This replica, and the replicas that may have a link with it. */
export interface Roster {
  readonly name: string;
  /** Undefined until the replica learns it. */
  readonly number: MemberNumber | undefined;
  readonly role: Role;
  readonly privateKey: KeyObject;
  readonly peers: readonly LinkPeer[];
}

/** Sends one request to a replica without a link, and resolves with its answer. Both are JSON values. */
export type Inquire = (request: unknown) => Promise<unknown>;

export interface TransportEvents {
  /** `isLoopback`: the link is a connection to a loopback address, so the peer runs on this machine. */
  up(peer: MemberNumber, isLoopback: boolean): void;
  down(peer: MemberNumber): void;
  frame(from: MemberNumber, bytes: Uint8Array, channel: Channel): void;
  /** A replica has an unexpected key, or does not know the own one. One of the two may have missed an epoch. */
  stranger?(inquire: Inquire): void;
  /** Answers the request of any process that knows the hash of the genesis. */
  inquiry?(request: unknown): Promise<unknown>;
}

/** Peers are authenticated by their keys, never by their addresses. */
export interface Transport extends Links {
  /**
   * Call it before `open`, and after each change. It takes effect after this iteration of the event loop. A link ends, after its
   * queued frames, if the peer is dropped or one of the two keys changes.
   */
  setPeers(roster: Roster): void;
  /** Starts to connect to the peers. Calls `events` until `close`. */
  open(events: TransportEvents): Promise<void>;
  /** Tells the peers at once that this process may be silent for a while. Only for transports that end silent links. */
  announcePause?(): void;
  close(): Promise<void>;
}
