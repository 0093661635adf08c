// Checks progress after the faults: each member and observer that remains must commit a write, and then serve a linearizable read.
//
// The clients of a workload cannot show that, because they move on to another replica if one does not answer.
import { type AuthorIndex, encodeCommand, type Millis } from "@quorate/core";
import { wordsOf } from "../machine/words.ts";
import type { Answer, Replica } from "../world/replica.ts";

/** The interval at which a test write or read, which checks that a replica makes progress, is sent again while it has no reply. */
const REPEAT_MS: Millis = 250;

export interface ProgressHost {
  readonly now: Millis;
  /** Returns the replicas that must make progress: the honest members and observers that the scenario has not left faulty. */
  remaining(): readonly Replica[];
  after(delay: Millis, run: () => void): void;
}

export class ProgressProbes {
  readonly #host: ProgressHost;
  readonly #boundMs: Millis;
  /**
   * The time at which each replica was first sent the test write that checks its progress. A replica that joins after the faults
   * gets that write later than the others.
   */
  readonly #askedAt = new Map<AuthorIndex, Millis>();
  readonly #committed = new Set<AuthorIndex>();
  readonly #servedAt = new Map<AuthorIndex, Millis>();
  #writes = 0;

  constructor(host: ProgressHost, boundMs: Millis) {
    this.#host = host;
    this.#boundMs = boundMs;
  }

  get isDone(): boolean {
    return this.#host.remaining().every(({ self }) => this.#servedAt.has(self));
  }

  /** One message for each replica that did not commit a write and serve a read within the time limit. */
  get violations(): readonly string[] {
    return this.#host.remaining().flatMap(({ self }) => {
      const { now } = this.#host;
      const tookMs = (this.#servedAt.get(self) ?? now) - (this.#askedAt.get(self) ?? now);
      const lacks = this.#committed.has(self) && !this.#servedAt.has(self) ? "served no read" : "committed no write";
      return tookMs > this.#boundMs ? `replica ${self} ${lacks} within ${this.#boundMs} ms` : [];
    });
  }

  start(): void {
    for (const replica of this.#host.remaining()) this.#probe(replica);
    this.#host.after(REPEAT_MS, () => this.start());
  }

  #probe(replica: Replica): void {
    const { self } = replica;
    if (this.#servedAt.has(self)) return;
    if (!this.#askedAt.has(self)) this.#askedAt.set(self, this.#host.now);
    const served = ({ kind }: Answer): void => {
      if (kind === "reply" && !this.#servedAt.has(self)) this.#servedAt.set(self, this.#host.now);
    };
    const committed = ({ kind }: Answer): void => {
      if (kind !== "reply" || this.#committed.has(self)) return;
      this.#committed.add(self);
      this.#probe(replica);
    };
    if (this.#committed.has(self)) replica.read(wordsOf(["EXISTS", "probe"]), served);
    else replica.submit(this.#nextWrite(), committed);
  }

  /**
   * Returns the next command that tests whether a replica can commit a write. It deletes a key that does not exist, so it
   * disturbs no exercise.
   */
  #nextWrite(): Uint8Array {
    const words = wordsOf(["DEL", `probe ${++this.#writes}`]);
    const anonymous = { session: undefined, user: "", clientSignature: undefined };
    return encodeCommand({ words, notAfter: Number.MAX_SAFE_INTEGER, ...anonymous });
  }
}
