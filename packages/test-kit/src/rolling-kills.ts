// Kills replicas in turn while programs run. Each serves again before the next one is killed, so there is always a quorum.
import { pause } from "./index.ts";
import type { ProcessCluster } from "./process-cluster.ts";

/** How long a killed replica stays down. This is long enough for the other replicas to notice the failure. */
const DOWN_MS = 300;
/** The pause after a replica has restarted. This is long enough for client programs to reconnect. */
const UP_MS = 300;
/**
 * The default interval between two kills of a replica while kills run in the background. It is long because restarting a replica
 * takes CPU time away from the tests.
 */
const BACKGROUND_EVERY_MS = 5_000;

export class RollingKills {
  readonly #cluster: ProcessCluster;
  readonly #victims: readonly number[];
  readonly #everyMs: number;
  /** The number of kills so far. */
  count = 0;
  #isStopping = false;
  #loop: Promise<void> = Promise.resolve();

  /**
   * Prepares to kill and restart the replicas in `victims`. After `start`, a replica is killed every `everyMs`, but not before
   * the previous victim serves again.
   */
  constructor(cluster: ProcessCluster, victims: readonly number[], everyMs: number = BACKGROUND_EVERY_MS) {
    this.#everyMs = everyMs;
    this.#cluster = cluster;
    this.#victims = victims;
  }

  /** Kills and restarts each of the chosen replicas `rounds` times, one replica at a time. */
  async run(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) for (const victim of this.#victims) await this.#restart(victim, UP_MS);
  }

  /** Starts to kill and restart replicas in the background, until `stop` is called. */
  start(): void {
    this.#isStopping = false;
    this.#loop = this.#repeat();
    // `stop` reports the failure.
    this.#loop.catch(() => {});
  }

  /** Stops the background kills. Resolves when all replicas run again, and rejects if a replica failed to start. */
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
