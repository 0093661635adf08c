// Links to the other members. Implementations: over TLS, and in memory for clusters in one process.
import type { AuthorIndex } from "@quorate/core";
import type { Links } from "@quorate/engine";

export interface TransportEvents {
  /** `isLoopback`: the link is a connection to a loopback address, so the peer runs on this machine. */
  up(peer: AuthorIndex, isLoopback: boolean): void;
  down(peer: AuthorIndex): void;
  frame(from: AuthorIndex, bytes: Uint8Array): void;
}

/** Peers are authenticated by their keys, never by their addresses. */
export interface Transport extends Links {
  /** Starts to connect to all peers. Calls `events` until `close`. */
  open(events: TransportEvents): Promise<void>;
  /** Tells the peers at once that this process may be silent for a while. Only for transports that end silent links. */
  announcePause?(): void;
  close(): Promise<void>;
}
