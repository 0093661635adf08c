// Samples of the last hour for the console: rates, latencies, memory and disk, and recent events.
// Longer history is the task of Prometheus.
import type { FigureName, FiguresReport, StatusReport } from "@quorate/client/api";
import type { Stats } from "@quorate/machine";
import { Durations } from "./durations.ts";
import { Events } from "./events.ts";
import type { ReplicaObserver } from "./observer.ts";

export const SAMPLE_MS = 2_000;
const SAMPLES_MAX = 1_800;

export interface FiguresSources {
  status(): StatusReport;
  /** Returns the statistics of the state machine, or undefined while there is no state. */
  stats(): Stats | undefined;
  /** Returns the free space on the disk of the data directory. Returns undefined without a data directory, or if its disk fails. */
  freeBytes(): number | undefined;
}

type Observed = Pick<ReplicaObserver, "answered" | "committed" | "read" | "synced">;
type Sample = Readonly<Record<FigureName, number | null>>;

export class Figures {
  readonly #samples: Sample[] = [];
  readonly #events = new Events(Date.now());
  readonly #writes = new Durations();
  readonly #reads = new Durations();
  readonly #syncs = new Durations();
  #commands = 0;
  #failed = 0;
  #backupTime = 0;
  #archiveLagMs: (() => number) | undefined;
  #sampledAt = performance.now();
  #cpuMicroseconds = cpuTime();
  #timer: NodeJS.Timeout | undefined;
  #sources: FiguresSources | undefined;

  readonly observer: Observed = {
    answered: (kind, tookMs) => {
      if (kind === "reply") this.#writes.add(tookMs);
      else this.#failed += 1;
    },
    read: (kind, tookMs) => {
      if (kind === "reply") this.#reads.add(tookMs);
      else this.#failed += 1;
    },
    synced: ({ tookMs }) => this.#syncs.add(tookMs),
    committed: ({ commands }) => {
      this.#commands += commands;
    },
  };

  start(sources: FiguresSources): void {
    this.#sources = sources;
    this.#timer = setInterval(() => this.#sample(), SAMPLE_MS).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  noteArchive(lagMs: () => number): void {
    this.#archiveLagMs = lagMs;
  }

  noteBackup(time: number): void {
    this.#backupTime = Math.max(this.#backupTime, time);
  }

  /** Returns the sampled metrics and the cluster events that are newer than `after`, a Unix time in milliseconds. */
  report(after: number): FiguresReport | undefined {
    if (this.#sources === undefined) return undefined;
    const { appliedIndex, mode, ready, replica, version } = this.#sources.status();
    const freeBytes = this.#sources.freeBytes();
    const first = this.#samples.findIndex(({ time }) => time! > after);
    const samples = first < 0 ? [] : this.#samples.slice(first);
    const column = (name: FigureName) => [name, samples.map((sample) => sample[name])] as const;
    const columns = Object.fromEntries(FIGURES.map(column)) as Record<FigureName, (number | null)[]>;
    return {
      member: replica.name,
      version,
      ...(freeBytes === undefined ? {} : { freeBytes }),
      ...(this.#backupTime === 0 ? {} : { backupTime: this.#backupTime }),
      ...(this.#archiveLagMs === undefined ? {} : { archiveLagMs: Math.round(this.#archiveLagMs()) }),
      events: this.#events.after(after),
      ready,
      mode,
      appliedIndex,
      sampleMs: SAMPLE_MS,
      samples: columns,
    };
  }

  #sample(): void {
    const now = performance.now();
    const seconds = (now - this.#sampledAt) / 1000;
    const cpu = cpuTime();
    const sources = this.#sources!;
    const time = Date.now();
    const status = sources.status();
    const stats = sources.stats();
    this.#events.observe(status, time);
    this.#events.observeSkip(stats?.skips.last, time);
    if (status.ready && stats !== undefined) this.#events.observeData(stats, time);
    this.#samples.push({
      time,
      writes: rate(this.#writes.count, seconds),
      writeMs: this.#writes.percentile(50),
      writeSlowMs: this.#writes.percentile(99),
      reads: rate(this.#reads.count, seconds),
      readMs: this.#reads.percentile(50),
      readSlowMs: this.#reads.percentile(99),
      failed: rate(this.#failed, seconds),
      commands: rate(this.#commands, seconds),
      syncMs: this.#syncs.percentile(50),
      syncSlowMs: this.#syncs.percentile(99),
      cpu: rate((cpu - this.#cpuMicroseconds) / 1e6, seconds),
      memoryBytes: process.memoryUsage.rss(),
      logBytes: status.storage.logBytes,
      keys: stats?.keys ?? null,
    });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
    for (const durations of [this.#writes, this.#reads, this.#syncs]) durations.clear();
    this.#commands = 0;
    this.#failed = 0;
    this.#sampledAt = now;
    this.#cpuMicroseconds = cpu;
  }
}

const FIGURES: readonly FigureName[] = [
  "time",
  "writes",
  "writeMs",
  "writeSlowMs",
  "reads",
  "readMs",
  "readSlowMs",
  "failed",
  "commands",
  "syncMs",
  "syncSlowMs",
  "cpu",
  "memoryBytes",
  "logBytes",
  "keys",
];

function rate(amount: number, seconds: number): number {
  return Math.round((amount / seconds) * 100) / 100;
}

function cpuTime(): number {
  const { system, user } = process.cpuUsage();
  return system + user;
}
