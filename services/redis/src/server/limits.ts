// Limits of the Redis server. The gate limits the memory of all clients together.
import { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS, OPENING_MS } from "@quorate/server";
import { DEFAULT_REQUEST_LIMITS, type RequestLimits } from "./request-parser.ts";

export interface RedisLimits extends RequestLimits, ConnectionLimits {
  readonly clientsMax: number;
  /** The soft limit on a client's unread replies. Above it, the server runs no more of its commands, but still reads them. */
  readonly unsentBytesSoft: number;
  /**
   * The hard limit on a client's unread replies. Above it, the client is disconnected. It must exceed the size of the largest
   * reply.
   */
  readonly unsentBytesMax: number;
  /** The idle timeout: a client that sends no request for this long is disconnected. 0 means never, as in Redis. */
  readonly idleMs: number;
  /**
   * The timeout for stalled clients: a client that reads no replies, or does not finish a request, for this long is disconnected.
   */
  readonly stallMs: number;
  /**
   * The timeout for delivering pushed messages, such as those of PUBLISH. If the server is behind with their delivery for this
   * long without interruption, it disconnects the subscribers.
   */
  readonly deliveryMs: number;
  /**
   * The time after the server's start during which commands wait for a quorum instead of being refused, so that clients see no
   * errors when a replica restarts. It must be less than the timeouts of client libraries.
   */
  readonly openingMs: number;
  /** The time that running commands have to finish when the server closes. */
  readonly drainMs: number;
  /** The timeout for a TLS handshake. */
  readonly handshakeMs: number;
}

export const DEFAULT_REDIS_LIMITS: RedisLimits = {
  ...DEFAULT_REQUEST_LIMITS,
  ...DEFAULT_CONNECTION_LIMITS,
  clientsMax: 10_000,
  unsentBytesSoft: 1024 * 1024,
  unsentBytesMax: 128 * 1024 * 1024,
  idleMs: 0,
  stallMs: 60_000,
  deliveryMs: 10_000,
  openingMs: OPENING_MS,
  drainMs: 1000,
  handshakeMs: 10_000,
};
