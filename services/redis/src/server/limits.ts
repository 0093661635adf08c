// Limits of the Redis server, for each client and for all clients together.
import { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS, HELD_BYTES_MAX, OPENING_MS } from "@quorate/server";
import { DEFAULT_REQUEST_LIMITS, type RequestLimits } from "./request-parser.ts";

export interface RedisLimits extends RequestLimits, ConnectionLimits {
  readonly clientsMax: number;
  /** Unread replies of a client. Beyond it, the server runs no more of the client's commands. */
  readonly unsentBytesSoft: number;
  /** Unread replies of a client. Beyond it, the client is disconnected. Must be more than the largest reply. */
  readonly unsentBytesMax: number;
  /** Requests and replies of all clients. Beyond it, the client with the largest buffers is disconnected. */
  readonly heldBytesMax: number;
  /** A client without requests for so long is disconnected; 0 means never, as in Redis. */
  readonly idleMs: number;
  /** A client that reads no replies, or does not finish a request, for so long is disconnected. */
  readonly stallMs: number;
  /** If messages wait for their delivery for so long without interruption, the subscribers are disconnected. */
  readonly deliveryMs: number;
  /**
   * For so long after its start, the server lets commands wait for a quorum instead of refusing them, so that clients see no
   * errors when a replica restarts. Must be less than the timeouts of client libraries.
   */
  readonly openingMs: number;
  /** When the server closes, running commands have this long to finish. */
  readonly drainMs: number;
  /** Time for a TLS handshake. */
  readonly handshakeMs: number;
}

export const DEFAULT_REDIS_LIMITS: RedisLimits = {
  ...DEFAULT_REQUEST_LIMITS,
  ...DEFAULT_CONNECTION_LIMITS,
  clientsMax: 10_000,
  unsentBytesSoft: 1024 * 1024,
  unsentBytesMax: 128 * 1024 * 1024,
  heldBytesMax: HELD_BYTES_MAX,
  idleMs: 0,
  stallMs: 60_000,
  deliveryMs: 10_000,
  openingMs: OPENING_MS,
  drainMs: 1000,
  handshakeMs: 10_000,
};
