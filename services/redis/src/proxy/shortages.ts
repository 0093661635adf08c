// The credentials for which the cluster has lately refused a session at a limit. Their clients take turns with the sessions that remain.
import { ByteMap, type ByteString } from "@quorate/machine";
import type { ProxyLimits } from "./limits.ts";

export class Shortages {
  readonly #limits: ProxyLimits;
  readonly #leftMs = new ByteMap<number>();

  constructor(limits: ProxyLimits) {
    this.#limits = limits;
  }

  /** Notes a refusal, and returns the time after which its client may ask again. The shortage lasts longer. */
  note(signIn: ByteString): number {
    const { backoffMs, checkMs } = this.#limits;
    this.#leftMs.set(signIn, 3 * (backoffMs + checkMs));
    return 2 * backoffMs * Math.random();
  }

  has(signIn: ByteString): boolean {
    return this.#leftMs.has(signIn);
  }

  check(): void {
    for (const [signIn, ms] of [...this.#leftMs])
      if (ms > 0) this.#leftMs.set(signIn, ms - this.#limits.checkMs);
      else this.#leftMs.delete(signIn);
  }
}
