// Saves the data directories of a cluster, and starts the cluster from them again. A benchmark can then repeat work that destroys
// its data, without writing the data each time.
import { execFileSync } from "node:child_process";
import { cpSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import {
  type ProcessCluster,
  type ProcessClusterOptions,
  startProcessCluster,
} from "@quorate/test-kit/process-cluster";

const CLOCK_FILE = "clock.cjs";

/** A cluster of processes with named copies of its state. */
export class SavedStates {
  readonly cluster: ProcessCluster;
  readonly #directory: string;
  readonly #replicas: readonly number[];

  private constructor(cluster: ProcessCluster, directory: string) {
    this.cluster = cluster;
    this.#directory = directory;
    this.#replicas = cluster.serving;
  }

  /** Starts an empty cluster. */
  static async start(options: ProcessClusterOptions): Promise<SavedStates> {
    const directory = temporaryDirectory("states");
    const clock = join(directory, CLOCK_FILE);
    writeFileSync(clock, "");
    return new SavedStates(await startProcessCluster({ ...options, nodeFlags: ["--require", clock] }), directory);
  }

  /** Stops all replicas, and copies their data. */
  async save(name: string): Promise<void> {
    await Promise.all(this.#replicas.map((replica) => this.cluster.stop(replica)));
    // A replica that is killed during a slow stop leaves the socket that locks its directory, which cannot be copied.
    const filter = (path: string): boolean => !statSync(path).isSocket();
    for (const replica of this.#replicas)
      cpSync(this.#data(replica), this.#copy(name, replica), { recursive: true, filter });
  }

  /**
   * Starts all replicas from a saved state. Their clocks are `aheadMs` ahead of this process, so that keys with a distant expiry
   * time can expire in each run.
   */
  async load(name: string, aheadMs = 0): Promise<void> {
    await Promise.all(this.cluster.serving.map((replica) => this.cluster.kill(replica)));
    for (const replica of this.#replicas) {
      rmSync(this.#data(replica), { recursive: true });
      cpSync(this.#copy(name, replica), this.#data(replica), { recursive: true });
    }
    // Otherwise the first sync of each replica would have to write the whole copy.
    execFileSync("sync");
    writeFileSync(join(this.#directory, CLOCK_FILE), `const { now } = Date; Date.now = () => now() + ${aheadMs};`);
    await Promise.all(this.#replicas.map((replica) => this.cluster.start(replica)));
  }

  #data(replica: number): string {
    return join(this.cluster.directoryOf(replica), "data");
  }

  #copy(name: string, replica: number): string {
    return join(this.#directory, name, String(replica));
  }
}
