// Rounds in which all replicas of a cluster lose power at the same time under load. Unsynced writes are lost or torn, states are
// those of an earlier flush, and the replicas start again. Problems are returned, not thrown, because a test with a disk that
// does not sync expects them.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeFiles } from "@quorate/replica";
import { NO_OBSERVER } from "@quorate/replica/internals";
import { type Logger, SILENT } from "@quorate/server";
import { createRng, type Rng } from "@quorate/sim";
import { type VolatileFiles, volatileFiles } from "../../../replica/test/disk/log/volatile-files.ts";
import { StateCopies, type StateLeft } from "../../../replica/test/disk/state/state-copies.ts";
import { createLocalCluster, type LocalCluster } from "../../src/run/local-cluster.ts";
import { Load } from "./load.ts";
import { within } from "./requests.ts";
import { type Slowness, slowFiles } from "./slow-files.ts";

export const POWER_KINDS = [
  { name: "three that may crash", replicas: 3, byzantine: 0 },
  { name: "five that may crash", replicas: 5, byzantine: 0 },
  { name: "four that tolerate one Byzantine member", replicas: 4, byzantine: 1 },
] as const;

export interface PowerOptions {
  readonly seed: number;
  readonly rounds: number;
  /**
   * Further rounds follow until power losses have left this many writes with an unknown outcome. A commit answers most clients at
   * once, so a power loss right after it interrupts no write.
   */
  readonly indeterminateMin?: number;
  readonly replicas: number;
  readonly byzantine: number;
  /** Whether the simulated disk confirms syncs without making the writes durable. */
  readonly ignoreSyncs?: boolean;
  /** The maximum number of commands between two simulated power losses. */
  readonly commandsMax?: number;
  /**
   * The conditions in which a simulated power loss may leave a replica's store: unchanged, as it was at an earlier flush, or
   * deleted. Default: all of them.
   */
  readonly states?: readonly StateLeft[];
  readonly readyWithinMs?: number;
  /** The delay of each sync of all block logs. Default: 0. */
  readonly syncMs?: number;
}

export interface PowerReport {
  readonly counts: Record<string, number>;
  readonly problems: readonly string[];
}

export async function runPowerRounds(options: PowerOptions): Promise<PowerReport> {
  const directory = await mkdtemp(join(tmpdir(), "quorate-power-"));
  const slowness: Slowness = { directory: "", syncMs: 0, otherSyncMs: options.syncMs ?? 0 };
  const disk = volatileFiles(slowFiles(nodeFiles, slowness));
  const lines: string[] = [];
  let riders = 0;
  let cluster: LocalCluster | undefined;
  try {
    const { byzantine, replicas } = options;
    const members = join(directory, "members");
    cluster = await createLocalCluster({
      replicas,
      byzantine,
      directory: members,
      files: disk,
      logger: collecting(lines),
      observer: { ...NO_OBSERVER, sentRider: () => void riders++ },
    });
    const { counts, problems } = await new Outages({ cluster, disk, slowness }, directory, options).run();
    // The replicas' warnings explain the problems.
    return { counts: { ...counts, riders }, problems: problems.length > 0 ? [...problems, ...lines] : [] };
  } finally {
    // With a disk that does not sync, replicas cannot stop in order.
    if (cluster !== undefined) await killAll(cluster);
    await rm(directory, { recursive: true, force: true });
  }
}

const LOAD_MS_MAX = 60_000;

/**
 * The duration of a sync of the block log at the member whose disk the test slows down. It is longer than the delay before a
 * flush of the store, so that the store is due for a flush while the log is not durable yet.
 */
const SLOW_SYNC_MS = 250;

interface Scene {
  readonly cluster: LocalCluster;
  readonly disk: VolatileFiles;
  readonly slowness: Slowness;
}

class Outages {
  readonly #cluster: LocalCluster;
  readonly #disk: VolatileFiles;
  readonly #slowness: Slowness;
  readonly #options: PowerOptions;
  readonly #rng: Rng;
  readonly #load: Load;
  readonly #copies: readonly StateCopies[];
  readonly #problems: string[] = [];
  readonly #left: Record<string, number> = {};
  #rounds = 0;
  /** The member whose block log syncs slowly until the next simulated power loss, if any. */
  #slow: number | undefined;

  constructor({ cluster, disk, slowness }: Scene, directory: string, options: PowerOptions) {
    this.#cluster = cluster;
    this.#disk = disk;
    this.#slowness = slowness;
    this.#options = options;
    this.#rng = createRng(options.seed);
    this.#load = new Load(cluster, this.#rng.fork("load"));
    this.#copies = cluster.replicas.map((_, index) => new StateCopies(join(directory, "copies", String(index))));
  }

  async run(): Promise<PowerReport> {
    const { commandsMax = 300, ignoreSyncs = false, indeterminateMin = 0, rounds } = this.#options;
    this.#disk.ignoreSyncs = ignoreSyncs;
    const needsMore = (): boolean => this.#rounds < rounds || this.#load.counts.indeterminate < indeterminateMin;
    while (needsMore() && this.#problems.length === 0) {
      await this.#loadFor(20 + this.#rng.integer(commandsMax));
      await this.#losePower();
      await this.#restart();
      this.#rounds += 1;
    }
    if (this.#problems.length === 0) this.#problems.push(...this.#load.checkHistory());
    const counts = { rounds: this.#rounds, ...this.#load.counts, ...this.#left };
    return { counts, problems: this.#problems.map((problem) => `round ${this.#rounds}: ${problem}`) };
  }

  /**
   * Runs the clients until `commands` more commands are acknowledged. Meanwhile it takes copies of the replicas' stores, to which
   * a simulated power loss can later set them back.
   */
  async #loadFor(commands: number): Promise<void> {
    const { counts } = this.#load;
    const until = counts.acknowledged + commands;
    this.#slow = this.#rng.chance(0.5) ? this.#rng.integer(this.#copies.length) : undefined;
    if (this.#slow !== undefined) {
      this.#slowness.directory = this.#cluster.directoryOf(this.#slow);
      this.#slowness.syncMs = SLOW_SYNC_MS;
    }
    this.#load.begin();
    const deadline = performance.now() + LOAD_MS_MAX;
    while (counts.acknowledged < until) {
      if (performance.now() > deadline) {
        this.#problems.push(`${until - counts.acknowledged} commands less than wanted were acknowledged in a minute`);
        break;
      }
      const index = this.#rng.integer(this.#cluster.replicas.length);
      await this.#copies[index]!.take(this.#cluster.directoryOf(index));
      await within(30, () => counts.acknowledged >= until);
    }
    // The outage may come at any turn of the event loop.
    for (let turns = this.#rng.integer(12); turns > 0; turns--) await new Promise((resolve) => setImmediate(resolve));
  }

  async #losePower(): Promise<void> {
    // Some outages lose all unsynced bytes, others a random part of each file.
    const takesAll = this.#rng.chance(0.4);
    this.#disk.losePower((bytes) => (takesAll ? 0 : this.#rng.integer(bytes + 1)));
    this.#slowness.syncMs = 0;
    await killAll(this.#cluster);
    await this.#load.end();
    for (const [index, copies] of this.#copies.entries()) {
      // A state that is ahead of its slow log is the case to test: keep it.
      const any: readonly StateLeft[] = this.#slow === index ? ["as it was"] : ["as it was", "earlier", "gone"];
      const wanted = this.#options.states ?? any;
      const left = copies.leave(this.#cluster.directoryOf(index), this.#rng.pick(wanted));
      this.#left[`states ${left}`] = (this.#left[`states ${left}`] ?? 0) + 1;
    }
  }

  async #restart(): Promise<void> {
    const { fault } = this.#cluster.genesis;
    const members = this.#rng.shuffle([...this.#cluster.replicas.keys()]);
    // Sometimes a quorum starts first, and the others later.
    const first = this.#rng.chance(0.3) ? members.slice(fault.crash + fault.byzantine) : members;
    if (!(await this.#bringUp(first, first))) return;
    const late = members.filter((index) => !first.includes(index));
    if (late.length > 0) await this.#bringUp(late, members);
  }

  /**
   * Starts the replicas in `some`, and checks the data on all replicas in `running`. Returns whether the replicas started and
   * became ready without a problem.
   */
  async #bringUp(some: readonly number[], running: readonly number[]): Promise<boolean> {
    try {
      await Promise.all(some.map((index) => this.#start(index)));
    } catch (error) {
      this.#problems.push(`a replica does not start again: ${String(error)}`);
      return false;
    }
    if (this.#problems.length > 0 || !(await this.#areReady(running))) return false;
    // Members whose disks forgot their signatures can be ready and still never agree.
    let found: readonly string[] | undefined;
    const checked = this.#load.check(running).then((problems) => void (found = problems));
    const limitMs = this.#options.ignoreSyncs === true ? 10_000 : LOAD_MS_MAX;
    await Promise.race([checked, within(limitMs, () => found !== undefined)]);
    this.#problems.push(...(found ?? ["the replicas are ready, but do not answer"]));
    return true;
  }

  /**
   * Starts a replica, and records a problem if the replica starts over as after a lost disk, which its status shows as a new
   * incarnation. If syncs work, a power loss must never cause that.
   */
  async #start(index: number): Promise<void> {
    const replica = await this.#cluster.start(index);
    if (replica.status().replica.incarnation > 1) this.#problems.push(`${replica.name} began a new incarnation`);
  }

  async #areReady(members: readonly number[]): Promise<boolean> {
    const replicas = members.map((index) => this.#cluster.replica(index));
    const { readyWithinMs = 30_000 } = this.#options;
    if (await within(readyWithinMs, () => replicas.every((replica) => replica.ready().ready))) return true;
    for (const replica of replicas)
      if (!replica.ready().ready) this.#problems.push(`${replica.name} does not serve again: ${replica.ready().why}`);
    return false;
  }
}

/** Returns a logger that appends warnings and errors to `lines`, and drops all other messages. */
function collecting(lines: string[]): Logger {
  const collect = (facts: object, text: string): void => void lines.push(`${text}: ${JSON.stringify(facts)}`);
  return { ...SILENT, warn: collect, error: collect };
}

async function killAll(cluster: LocalCluster): Promise<void> {
  await Promise.all(cluster.replicas.map((_, index) => cluster.kill(index)));
}
