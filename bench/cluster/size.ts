// Fills three replicas with strings, and measures operator tasks on that state, such as restart, backup and restore. Each stage
// ends with a check of the data.
//
// If `BENCH_DIR` names a folder, the data and the finished stages stay there, and a second run continues after them.
import { createHash, randomBytes, randomInt } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { StatusReport } from "@quorate/client/api";
import { beginScope, endScope, freePorts, pause, temporaryDirectory } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { countDiskWork } from "./disk-work.ts";
import { now } from "./load/clock.ts";
import type { RedisClient, Reply } from "./load/redis.ts";
import { HEAP_MIB, type Ports, SizedCluster } from "./sized-cluster.ts";

const INITIAL_MEMBERS = ["a", "b", "c"];
const MSET_BYTES = 500_000;
const FILLERS = 6;
/** While the benchmark writes its initial data, it sends at most this many commands beyond the oldest one that has no reply yet. */
const MAX_LEAD = 24;
const LEAD_POLL_MS = 10;
const CONNECTIONS = 64;
/**
 * The duration of the benchmark's random writes, for each gigabyte of values in the state. It is long enough for the measurement
 * to include many flushes of the store, even if the state is large.
 */
const WRITE_MS_PER_GB = 24_000;
const READ_MS_PER_GB = 4000;
/**
 * The number of random keys that one command of the background client overwrites. This client writes, with pauses between its
 * commands, while the benchmark measures an operation such as a restart or a backup.
 */
const STEADY_KEYS = 20;
const STEADY_PAUSE_MS = 200;
const CHECKED_KEYS = 1000;
const SAMPLE_MS = 500;
const RETRY_MS = 200;
const GB = 1e9;

interface Size {
  readonly keys: number;
  readonly valueBytes: number;
}

/**
 * The progress of the benchmark. It is saved to a file, so that a second run can continue after the stages that are already
 * finished.
 */
interface Progress extends Size {
  readonly ports: Readonly<Record<string, Ports>>;
  members: readonly string[];
  /**
   * The expected hash of the values of a fixed sample of keys, taken when these keys were last written. After each stage of the
   * benchmark, every running replica must have values with this hash.
   */
  hash: string;
  readonly stages: Record<string, object>;
  readonly loads: Record<string, object>;
  backupBytes: number;
}

const LETTERS = randomBytes(2 ** 20).toString("base64");
const keyOf = (nth: number): string => `key:${String(nth).padStart(12, "0")}`;

export async function benchSize(size: Size, kept = process.env["BENCH_DIR"]): Promise<Findings> {
  const { keys, valueBytes } = size;
  if (keys < 2 * CHECKED_KEYS || valueBytes > MSET_BYTES)
    throw new Error(`use at least ${2 * CHECKED_KEYS} keys, and values of at most ${MSET_BYTES} bytes`);
  beginScope();
  try {
    const directory = kept ?? temporaryDirectory("size");
    mkdirSync(directory, { recursive: true });
    const file = join(directory, "progress.json");
    const progress: Progress = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : await newProgress(size);
    if (progress.keys !== keys || progress.valueBytes !== valueBytes)
      throw new Error(`${directory} has data of another size; set another BENCH_DIR`);
    const cluster = new SizedCluster(directory, await quorateCommand(), progress.ports);
    await new Run(cluster, progress, file).all(join(directory, "size.backup"));
    const data = `${keys} keys of ${keyOf(0).length} bytes with values of ${valueBytes} bytes`;
    return {
      tables: { stages: Object.values(progress.stages), loads: Object.values(progress.loads) },
      notes: [`${data}; a heap of ${HEAP_MIB} MiB; the backup has ${(progress.backupBytes / GB).toFixed(2)} GB`],
    };
  } finally {
    await endScope();
  }
}

async function newProgress(size: Size): Promise<Progress> {
  const names = [...INITIAL_MEMBERS, "d"];
  const free = [...(await freePorts(3 * names.length))];
  const ports = names.map((name) => [name, { peer: free.pop(), redis: free.pop(), http: free.pop() }]);
  return {
    ...size,
    ports: Object.fromEntries(ports),
    members: INITIAL_MEMBERS,
    hash: "",
    stages: {},
    loads: {},
    backupBytes: 0,
  };
}

class Run {
  readonly #cluster: SizedCluster;
  readonly #progress: Progress;
  readonly #file: string;
  /**
   * The latency of the slowest write that a client made in the background during the current stage of the benchmark, such as a
   * restart or a backup. Undefined if no client writes in the background in this stage.
   */
  #longestWriteMs: number | undefined;

  constructor(cluster: SizedCluster, progress: Progress, file: string) {
    this.#cluster = cluster;
    this.#progress = progress;
    this.#file = file;
  }

  async all(backup: string): Promise<void> {
    const cluster = this.#cluster;
    const progress = this.#progress;
    const anyKey = (): string => keyOf(randomInt(progress.keys));
    const startAll = () => Promise.all(progress.members.map((name) => cluster.start(name)));
    const deleteCluster = async (): Promise<void> => {
      await Promise.all(cluster.running.map((name) => cluster.end(name, "SIGKILL")));
      rmSync(cluster.folder, { recursive: true, force: true });
    };
    if (!("fill" in progress.stages)) {
      await deleteCluster();
      await cluster.create(INITIAL_MEMBERS, "init");
    }
    if (!("replace a dead member" in progress.stages)) await startAll();
    await this.#stage("fill", () => this.#fill());
    await this.#stage("random writes", async () => {
      await this.#load("`SET`", WRITE_MS_PER_GB, () => ["SET", anyKey(), this.#newValue()]);
      progress.hash = await this.#hashAt("a");
    });
    await this.#stage("restart after `kill -9`", () => this.#whileWriting(() => this.#restart("SIGKILL")));
    await this.#stage("restart after SIGTERM", () => this.#whileWriting(() => this.#restart("SIGTERM")));
    await this.#stage("random reads", () => this.#load("`GET`", READ_MS_PER_GB, () => ["GET", anyKey()]));
    await this.#stage("backup", async () => {
      rmSync(backup, { force: true });
      await this.#whileWriting(() => cluster.run("backup", backup, "--url", cluster.url("a")));
      progress.backupBytes = statSync(backup).size;
    });
    await this.#stage("replace a dead member", () => this.#whileWriting(() => this.#replace()));
    // Delete the old cluster first, so that the disk need not hold two clusters.
    await deleteCluster();
    await this.#stage("restore", async () => {
      await cluster.create(progress.members, "restore", backup);
      await startAll();
    });
  }

  async #stage(stage: string, work: () => Promise<void>): Promise<void> {
    const cluster = this.#cluster;
    const progress = this.#progress;
    if (stage in progress.stages) return;
    let memory = 0;
    let disk = 0;
    const sample = (): void => {
      [memory, disk] = [Math.max(memory, cluster.memoryBytes()), Math.max(disk, cluster.diskBytes())];
    };
    const began = now();
    const cpuBefore = cluster.cpuSeconds();
    this.#longestWriteMs = undefined;
    const timer = setInterval(sample, SAMPLE_MS);
    await work().finally(() => clearInterval(timer));
    sample();
    const row = {
      stage,
      "time, s": Math.round((now() - began) / 1000),
      "CPU time, s": Math.round(cluster.cpuSeconds() - cpuBefore),
      "most memory, MiB": Math.round(memory / 2 ** 20),
      "most disk, GB": disk / GB,
      "disk at the end, GB": cluster.diskBytes() / GB,
      "longest write, ms": this.#longestWriteMs ?? "",
    };
    for (const name of cluster.running)
      if ((await this.#hashAt(name)) !== progress.hash) throw new Error(`${name} has other values after: ${stage}`);
    progress.stages[stage] = row;
    writeFileSync(this.#file, JSON.stringify(progress));
    console.error(JSON.stringify(row));
  }

  /**
   * Writes all keys in sorted order, because that is the cheapest way to fill the store. The load waits for the slowest replica.
   * Otherwise the two others would leave it behind, and the stage would measure a state transfer, which has its own stage.
   */
  async #fill(): Promise<void> {
    const { keys, valueBytes } = this.#progress;
    const keysPerCommand = Math.floor(MSET_BYTES / (keyOf(0).length + valueBytes)) || 1;
    /** The `MSET` commands that have no reply yet, each identified by the number of its first key. */
    const unanswered = new Set<number>();
    let next = 0;
    await this.#withClients(FILLERS, async (client) => {
      while (next < keys) {
        if (next - Math.min(next, ...unanswered) > MAX_LEAD * keysPerCommand) {
          await pause(LEAD_POLL_MS);
          continue;
        }
        const first = next;
        const names = Array.from({ length: Math.min(keysPerCommand, keys - next) }, () => keyOf(next++));
        unanswered.add(first);
        await this.#send(client, ["MSET", ...names.flatMap((key) => [key, this.#newValue()])]);
        unanswered.delete(first);
      }
    });
    this.#progress.hash = await this.#hashAt("a");
  }

  /**
   * Runs a closed-loop load, in which each connection sends its next command when it has a reply, and records its rate, its
   * latencies and the work of the disk.
   */
  async #load(command: string, msPerGb: number, next: () => readonly string[]): Promise<void> {
    const latencies: number[] = [];
    const began = now();
    const cpuBefore = this.#cluster.cpuSeconds();
    const workFor = countDiskWork(this.#cluster.folder, this.#cluster.pids);
    const end = began + (msPerGb * this.#progress.keys * this.#progress.valueBytes) / GB;
    await this.#withClients(CONNECTIONS, async (client) => {
      do {
        const sentAt = now();
        await this.#send(client, next());
        latencies.push(now() - sentAt);
      } while (now() < end);
    });
    latencies.sort((a, b) => a - b);
    this.#progress.loads[command] = {
      command,
      "commands/s": Math.round((1000 * latencies.length) / (now() - began)),
      "median ms": latencies[latencies.length >> 1],
      "p99 ms": latencies[Math.floor(0.99 * latencies.length)],
      "longest ms": latencies.at(-1),
      "CPU µs": Math.round((1e6 * (this.#cluster.cpuSeconds() - cpuBefore)) / latencies.length),
      ...workFor(latencies.length),
    };
    console.error(JSON.stringify(this.#progress.loads[command]));
  }

  /**
   * Runs `work` while a client writes random keys through the first replica in the background. The client avoids the fixed sample
   * of keys whose values the benchmark verifies after each stage.
   */
  async #whileWriting(work: () => Promise<unknown>): Promise<void> {
    const client = this.#cluster.client("a");
    const pair = (): readonly string[] => {
      const nth = randomInt(this.#progress.keys - 1);
      return [keyOf(nth % this.#checkedStep === 0 ? nth + 1 : nth), this.#newValue()];
    };
    let isWorking = true;
    const write = async (): Promise<void> => {
      for (; isWorking; await pause(STEADY_PAUSE_MS)) {
        const sentAt = now();
        await this.#send(client, ["MSET", ...Array.from({ length: STEADY_KEYS }, pair).flat()]);
        this.#longestWriteMs = Math.max(this.#longestWriteMs ?? 0, Math.round(now() - sentAt));
      }
    };
    await Promise.all([write().finally(() => client.close()), work().finally(() => (isWorking = false))]);
  }

  #newValue(): string {
    const { valueBytes } = this.#progress;
    const from = randomInt(LETTERS.length - valueBytes);
    return LETTERS.slice(from, from + valueBytes);
  }

  /** The benchmark verifies the data by reading every n-th key. This is that n. */
  get #checkedStep(): number {
    return Math.floor(this.#progress.keys / CHECKED_KEYS);
  }

  async #restart(signal: NodeJS.Signals): Promise<void> {
    await this.#cluster.end("b", signal);
    await this.#cluster.start("b");
  }

  async #replace(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.end("c", "SIGKILL");
    const output = await cluster.run("member", "replace", "c", "--as", "d", "--url", cluster.url("a"));
    await cluster.join("d", output.trim().split("\n").at(-1)!);
    for (; ; await pause(RETRY_MS)) {
      cluster.checkRunning();
      const { members } = (await (await fetch(`${cluster.url("a")}/v1/status`)).json()) as StatusReport;
      if (members.every(({ name }) => name !== "c")) break;
    }
    this.#progress.members = cluster.running;
  }

  /** Checks the number of keys at a replica, and returns a hash of the values of a fixed sample of keys. */
  async #hashAt(name: string): Promise<string> {
    const { keys } = this.#progress;
    const client = this.#cluster.client(name);
    const names = Array.from({ length: CHECKED_KEYS }, (_, nth) => keyOf(nth * this.#checkedStep));
    const count = await this.#send(client, ["DBSIZE"]);
    const values = await this.#send(client, ["MGET", ...names]);
    client.close();
    if (count !== keys || (values as readonly Reply[]).includes(null))
      throw new Error(`${name} lacks keys: it counts ${count} of ${keys}`);
    return createHash("sha256").update(JSON.stringify(values)).digest("hex");
  }

  async #withClients(count: number, use: (client: RedisClient) => Promise<void>): Promise<void> {
    const { running } = this.#cluster;
    const clients = Array.from({ length: count }, (_, nth) => this.#cluster.client(running[nth % running.length]!));
    await Promise.all(clients.map((client) => use(client).finally(() => client.close())));
  }

  /** Sends a command. An error fails the benchmark, because an overload must only slow a client down. */
  async #send(client: RedisClient, words: readonly string[]): Promise<Reply> {
    const reply = await client.run(words);
    if (reply === null || typeof reply !== "object" || Array.isArray(reply)) return reply as Reply;
    this.#cluster.checkRunning();
    throw new Error(`${words[0]} failed: ${JSON.stringify(reply)}`);
  }
}
