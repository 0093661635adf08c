// What a proxy shares with its clients.
import type { Socket } from "node:net";
import type { Address, ClientMemory, Logger } from "@quorate/server";
import type { Cluster } from "./cluster.ts";
import type { OpenSession } from "./requests.ts";

/** A client or an abandoned session. */
export interface ProxyTask {
  /** Called every `checkMs`. */
  check(): void;
  disconnect(): void;
}

export interface ProxyCounts {
  replies: number;
  switches: number;
  /** The number of links that the proxy has replaced with one to a nearer replica. */
  moves: number;
  /** The number of requests that the proxy has answered with an error of its own. */
  givenUp: number;
  /** The number of subscribers that the proxy has closed, because no replica could continue their messages. */
  closedSubscribers: number;
}

/** The reasons of the gate, and those of the proxy itself. */
export const DISCONNECT_REASONS = [
  "memory",
  "strangers",
  "tls",
  "key-updates",
  "heap",
  "too-many",
  "handshake",
  "reads-nothing",
  "unfinished-request",
] as const;

export type DisconnectReason = (typeof DISCONNECT_REASONS)[number];

export interface ProxyHost {
  readonly cluster: Cluster;
  readonly memory: ClientMemory;
  readonly counts: ProxyCounts;
  readonly logger: Logger;
  /** Returns the address that a client gets as the only node of a Redis Cluster; undefined without cluster mode. */
  nodeAddressFor(socket: Socket): Address | undefined;
  /** Counts a connection that the proxy has refused or closed at a limit. */
  countDisconnect(reason: DisconnectReason): void;
  abandon(session: OpenSession): void;
  closed(task: ProxyTask): void;
}
