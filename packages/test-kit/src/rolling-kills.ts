// Kills replicas in turn while programs run. Each serves again before the next one is killed, so there is always a quorum.
import { pause } from "./index.ts";
import type { ProcessCluster } from "./process-cluster.ts";

/** Long enough for the other replicas to notice. */
const DOWN_MS = 300;
/** Long enough for programs to connect again. */
const UP_MS = 300;
/** Starting a replica takes CPU time from the tests. */
const BACKGROUND_EVERY_MS = 5_000;

export class RollingKills {
  readonly #cluster: ProcessCluster;
  readonly #victims: readonly number[];
  readonly #everyMs: number;
  /** Replicas killed so far. */
  count = 0;
  #isStopping = false;
  #loop: Promise<void> = Promise.resolve();

  /** In the background, a replica is killed every `everyMs`, or as soon as the one before serves again. */
  constructor(cluster: ProcessCluster, victims: readonly number[], everyMs: number = BACKGROUND_EVERY_MS) {
    this.#everyMs = everyMs;
    this.#cluster = cluster;
    this.#victims = victims;
  }

  /** Kills each of the victims that many times. */
  async run(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) for (const victim of this.#victims) await this.#restart(victim, UP_MS);
  }

  /** Kills in the background until `stop`. */
  start(): void {
    this.#isStopping = false;
    this.#loop = this.#repeat();
    // `stop` reports the failure.
    this.#loop.catch(() => {});
  }

  /** Resolves when all replicas run; rejects if one did not start. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#loop;
  }

  async #repeat(): Promise<void> {
    for (let turn = 0; !this.#isStopping; turn++) {
      const every = pause(this.#everyMs);
      await this.#restart(this.#victims[turn % this.#victims.length]!, UP_MS);
      if (!this.#isStopping) await every;
    }
  }

  async #restart(victim: number, upMs: number): Promise<void> {
    await this.#cluster.kill(victim);
    this.count++;
    await pause(DOWN_MS);
    await this.#cluster.start(victim);
    await pause(upMs);
  }
}
