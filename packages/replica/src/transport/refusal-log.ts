// Counts and logs refused connections.
//
// Connections that their own peer gave up are logged at level debug: this is normal when a link fails or a process was
// stopped for a while.
import type { Logger } from "@quorate/server";
import { newRefusalCounters, type Refusal } from "./facts.ts";

/** The reasons for a failed handshake that mean that the peer gave up the connection, not that this side refused it. */
const ABANDONED: ReadonlySet<Refusal> = new Set(["abandoned", "stale", "crossed"]);

export class RefusalLog {
  readonly counts: Record<Refusal, number> = newRefusalCounters();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  refused(
    refusal: Refusal,
    facts: { readonly address: string; readonly detail: string; readonly peer?: string },
  ): void {
    this.counts[refusal] += 1;
    if (ABANDONED.has(refusal)) this.#logger.debug({ refusal, ...facts }, "peer abandoned a connection");
    else this.#logger.warn({ refusal, ...facts }, "connection refused");
  }
}
