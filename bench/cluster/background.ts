// How long the writes of one client take while the cluster does work in the background. The benchmark writes three data sets
// once, and restarts the cluster from a copy for each case that destroys its data.
import { once } from "node:events";
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { StatusReport } from "@quorate/client/api";
import { beginScope, endScope, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand } from "@quorate/test-kit/process-cluster";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { now, pause } from "./load/clock.ts";
import { RedisClient, type Reply } from "./load/redis.ts";
import { medianOf } from "./median.ts";
import { SavedStates } from "./saved-states.ts";

const KEYS = 1_000_000;
/** The minimum time for which the client writes during each kind of background work. */
const WRITING_MS = 10_000;
const DAY_MS = 86_400_000;
const KEYS_PER_COMMAND = 500;
const PUTS_PER_COMMAND = 100;
const FILLERS = 6;
const LOAD_CONNECTIONS = 16;
const VALUE = "v".repeat(100);
/** The cluster counts as idle when it makes at most one commit in a period of this length. */
const QUIET_MS = 1500;
const QUIET_COMMITS_MAX = 1;

interface Figures {
  readonly longestMs: number;
  readonly p99Ms: number;
  /** The keys that the work has processed per second, if a command reports them. Work that starves causes no pauses either. */
  readonly keysPerSecond: number | undefined;
}

/**
 * Measures the write latency of one client during each kind of background work, such as a backup or an eviction. `entry` is the
 * path of another build of the `quorate` program, to be measured instead of this build. `keys` is the size of the data set; the
 * other sizes and the writing time are proportional to it.
 */
export async function benchBackground(runs: number, entry?: string, keys: number = KEYS): Promise<Findings> {
  const results = new Map<string, Figures[]>();
  const record = (work: string, figures: Figures): void => {
    results.set(work, [...(results.get(work) ?? []), figures]);
    console.error(work, JSON.stringify(figures));
  };
  beginScope();
  try {
    const command = entry === undefined ? await quorateCommand() : [process.execPath, entry];
    const states = await SavedStates.start({ entry: command[1]!, etcd: true, readyMs: 600_000 });
    const cases = new Cases(states, keys, record);
    await cases.prepare();
    for (let run = 0; run < runs; run++) await cases.measureAll(command);
  } finally {
    await endScope();
  }
  const rows = [...results].map(([work, all]) => ({
    work,
    "longest write, ms": Math.round(medianOf(all.map(({ longestMs }) => longestMs))),
    "in the worst run": Math.round(Math.max(...all.map(({ longestMs }) => longestMs))),
    "p99 ms": Math.round(medianOf(all.map(({ p99Ms }) => p99Ms))),
    "keys/s": all[0]!.keysPerSecond === undefined ? "" : Math.round(medianOf(all.map((each) => each.keysPerSecond!))),
  }));
  return { tables: { "": rows }, notes: [runs === 1 ? "one run" : `medians of ${runs} runs`] };
}

const counted = (count: number): string => count.toLocaleString("en");
const numbers = (from: number, count: number): number[] => Array.from({ length: count }, (_, at) => from + at);
const script = (body: string, from: number, count: number): string[] => [
  "EVAL",
  `for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do ${body} end`,
  ...[0, from, from + count - 1].map(String),
];

class Cases {
  readonly #states: SavedStates;
  readonly #cluster: ProcessCluster;
  readonly #keys: number;
  readonly #writingMs: number;
  readonly #record: (work: string, figures: Figures) => void;
  readonly #expiresAt = Date.now() + DAY_MS;
  /** How long before the expiry of the keys the cluster restarts. It grows if a restart takes longer. */
  #leadMs = 0;

  constructor(states: SavedStates, keys: number, record: (work: string, figures: Figures) => void) {
    this.#states = states;
    this.#cluster = states.cluster;
    this.#keys = keys;
    this.#writingMs = (WRITING_MS * keys) / KEYS;
    this.#record = record;
  }

  async prepare(): Promise<void> {
    const states = this.#states;
    const keys = this.#keys;
    const repeat = (times: number, body: string): Promise<void> =>
      this.#fill(times, KEYS_PER_COMMAND, (from, count) => script(body, from, count));
    await states.save("empty");

    await states.load("empty");
    await repeat(keys, `redis.call('SET', 'key:' .. i, '${VALUE}')`);
    await repeat(
      keys / 10,
      "redis.call('HSET', 'doc:' .. i, 'text', 'word' .. i % 1000 .. ' and word' .. i, 'price', i)",
    );
    await states.save("keys");

    await states.load("empty");
    await repeat(keys, `redis.call('SET', 'key:' .. i, '${VALUE}', 'PXAT', '${this.#expiresAt}')`);
    await states.save("expiring");

    await states.load("empty");
    await this.#fill(keys / 2, PUTS_PER_COMMAND, (from, count) => [
      "EVAL",
      `for i = 1, #ARGV do redis.call('ETCD.PUT', 'key:' .. ARGV[i], '${VALUE}') end`,
      "0",
      ...numbers(from, count).map((nth) => String(nth % 1000)),
    ]);
    await states.save("revisions");
  }

  async measureAll(command: readonly string[]): Promise<void> {
    const cluster = this.#cluster;
    const keys = this.#keys;
    await this.#load("keys");
    await this.#measure("none", async () => undefined);

    await this.#measure(`a backup of ${counted(keys)} keys`, async () => {
      const words = ["backup", join(temporaryDirectory("backup"), "file"), "--url", cluster.httpUrl(0)];
      const [code] = await once(
        startProcess([...command, ...words], { stdio: ["ignore", "ignore", "inherit"] }),
        "exit",
      );
      if (code !== 0) throw new Error(`quorate backup exited with code ${code}`);
    });

    await cluster.stop(2);
    rmSync(join(cluster.directoryOf(2), "data"), { recursive: true });
    await this.#measure("a state transfer to another member", () => cluster.start(2));

    await this.#measure(`none, but ${LOAD_CONNECTIONS} connections add keys`, () => this.#addKeys("more"));
    const used = await this.#info("used_memory_dataset");
    await this.#run("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
    await this.#measure(
      "eviction of a tenth of the data, under that load",
      async () => {
        await this.#run("CONFIG", "SET", "maxmemory", String(Math.floor(0.9 * used)));
        await this.#addKeys("evicting");
      },
      () => this.#info("evicted_keys"),
    );
    if (!((await this.#info("evicted_keys")) > 0)) throw new Error("the cluster has evicted no keys");

    await this.#load("keys");
    await this.#measure(
      `an index is built over ${counted(keys / 10)} documents`,
      () => this.#run(..."FT.CREATE docs ON HASH PREFIX 1 doc: SCHEMA text TEXT price NUMERIC".split(" ")),
      async () => Number(/num_docs,(\d+)/.exec(String(await this.#run("FT.INFO", "docs")))?.[1]),
    );

    const loadMs = await this.#load("keys");
    await this.#measure(`\`FLUSHALL\` of ${counted(keys)} keys`, () => this.#run("FLUSHALL"));

    await this.#loadBeforeExpiry(loadMs);
    await this.#measure(
      `${counted(keys)} keys expire at once`,
      async () => undefined,
      () => this.#info("expired_keys"),
    );
    if ((await this.#run("GET", "key:0")) !== null) throw new Error("the keys have not expired");

    await this.#load("revisions");
    await this.#measure(`a compaction of ${counted(keys / 2)} revisions`, () =>
      this.#run("ETCD.COMPACT", String(keys / 2)),
    );
  }

  /** Restarts the cluster from a saved state, and warms the code of a write up. Resolves with the time that this has taken. */
  async #load(state: string, aheadMs = 0): Promise<number> {
    const began = now();
    await this.#states.load(state, aheadMs);
    await this.#write(this.#writingMs / 3, () => "probe");
    return now() - began;
  }

  /** Resolves just before the keys expire. Clients write until then, as they do before the other cases. */
  async #loadBeforeExpiry(expectedMs: number): Promise<void> {
    for (let loadMs = expectedMs; ;) {
      this.#leadMs = Math.max(this.#leadMs, Math.ceil(1.5 * loadMs));
      loadMs = await this.#load("expiring", this.#expiresAt - Date.now() - this.#leadMs);
      const leftMs = this.#leadMs - loadMs - this.#writingMs / 20;
      if (leftMs > 0) return await this.#write(leftMs, () => "probe");
    }
  }

  async #measure(work: string, begin: () => Promise<unknown>, keysDone?: () => Promise<number>): Promise<void> {
    const client = this.#client(0);
    const began = now();
    const latencies: number[] = [];
    let isBeginning = true;
    const write = async (): Promise<void> => {
      while (isBeginning || now() < began + this.#writingMs) {
        const sentAt = now();
        await send(client, ["SET", "probe", VALUE]);
        latencies.push(now() - sentAt);
      }
    };
    await Promise.all([write().finally(() => client.close()), begin().finally(() => (isBeginning = false))]);
    latencies.sort((a, b) => a - b);
    this.#record(work, {
      longestMs: latencies.at(-1)!,
      p99Ms: latencies[Math.floor(0.99 * latencies.length)]!,
      keysPerSecond: keysDone && (1000 * (await keysDone())) / (now() - began),
    });
  }

  /** Waits until the cluster has no work left. */
  async #quiet(): Promise<void> {
    const commits = async (): Promise<number> => {
      const status = (await (await fetch(`${this.#cluster.httpUrl(0)}/v1/status`)).json()) as StatusReport;
      return status.commitIndex;
    };
    for (;;) {
      const before = await commits();
      await pause(QUIET_MS);
      if ((await commits()) - before <= QUIET_COMMITS_MAX) return;
    }
  }

  /**
   * Writes the data for a measurement. The clients wait for each other after each command. Otherwise two replicas would leave the
   * third one behind, and it would still catch up during the measurement.
   */
  async #fill(count: number, perCommand: number, command: (from: number, count: number) => string[]): Promise<void> {
    await this.#withClients(FILLERS, async (clients) => {
      for (let from = 0; from < count; from += FILLERS * perCommand) {
        const needed = clients.slice(0, Math.ceil((count - from) / perCommand));
        await Promise.all(needed.map((client, nth) => send(client, command(from + nth * perCommand, perCommand))));
      }
    });
    await this.#quiet();
  }

  #addKeys(prefix: string): Promise<void> {
    let next = 0;
    return this.#write(this.#writingMs, () => `${prefix}:${next++}`);
  }

  async #write(durationMs: number, nextKey: () => string): Promise<void> {
    const end = now() + durationMs;
    const write = async (client: RedisClient): Promise<void> => {
      while (now() < end) await send(client, ["SET", nextKey(), VALUE]);
    };
    await this.#withClients(LOAD_CONNECTIONS, (clients) => Promise.all(clients.map(write)));
  }

  async #withClients(count: number, use: (clients: readonly RedisClient[]) => Promise<unknown>): Promise<void> {
    const clients = numbers(0, count).map((nth) => this.#client(nth % this.#cluster.size));
    try {
      await use(clients);
    } finally {
      for (const client of clients) client.close();
    }
  }

  async #info(field: string): Promise<number> {
    return Number(new RegExp(`^${field}:(\\d+)`, "m").exec(String(await this.#run("INFO")))?.[1]);
  }

  #run(...words: readonly string[]): Promise<Reply> {
    const client = this.#client(1);
    return send(client, words).finally(() => client.close());
  }

  #client(replica: number): RedisClient {
    return new RedisClient({ host: "127.0.0.1", port: this.#cluster.redisPort(replica) });
  }
}

const send = async (client: RedisClient, words: readonly string[]): Promise<Reply> =>
  checked(words, await client.run(words));

function checked(words: readonly string[], reply: unknown): Reply {
  if (reply === null || typeof reply !== "object" || Array.isArray(reply)) return reply as Reply;
  throw new Error(`${words[0]} failed: ${JSON.stringify(reply)}`);
}
