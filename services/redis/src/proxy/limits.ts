// The limits of a proxy. It measures times by counting its own checks, so a proxy that was frozen blames no replica.
import { HELD_BYTES_MAX } from "@quorate/server";
import { DEFAULT_REDIS_LIMITS, type RedisLimits } from "../server/limits.ts";

export interface ProxyLimits extends Pick<RedisLimits, "clientsMax" | "handshakeMs" | "stallMs"> {
  /** The time between two checks of the replicas and the clients. */
  readonly checkMs: number;
  /** The time without an answer after which a replica counts as silent. */
  readonly silenceMs: number;
  /** The time after which a silent link is given up, even if its replica answers, or if a switch would cause an error. */
  readonly patienceMs: number;
  /** The time for which requests wait for a replica with a quorum, and the proxy for its cluster before it adopts another. */
  readonly waitMs: number;
  /** The time that a failed replica has to answer again, before a read is blamed for the failure. */
  readonly blameMs: number;
  /**
   * The time for which a nearer replica must have been ready before clients move to it. A client waits that long after its first move
   * too, and twice as long after each further one.
   */
  readonly settleMs: number;
  /** The longest pause between two links of one client. */
  readonly backoffMs: number;
  /** The time without a write after which a client ends its session. */
  readonly sessionIdleMs: number;
  /** The time that received requests have to finish when the proxy stops. */
  readonly drainMs: number;
  /** The memory limit for all clients together. Above it, the user with the most memory loses its largest connection. */
  readonly heldBytesMax: number;
}

export const DEFAULT_PROXY_LIMITS: ProxyLimits = {
  checkMs: 200,
  silenceMs: 1000,
  patienceMs: 15_000,
  waitMs: 30_000,
  blameMs: 2000,
  settleMs: 5000,
  backoffMs: 1000,
  sessionIdleMs: 10_000,
  drainMs: 5000,
  clientsMax: DEFAULT_REDIS_LIMITS.clientsMax,
  handshakeMs: DEFAULT_REDIS_LIMITS.handshakeMs,
  stallMs: DEFAULT_REDIS_LIMITS.stallMs,
  heldBytesMax: HELD_BYTES_MAX,
};
