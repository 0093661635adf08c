// The load generator. It is a separate process, so that it has its own event loop and can run in another network namespace.
// It ends when its parent ends.
import { writeFileSync } from "node:fs";
import { printHistory } from "../../../packages/sim/src/history/event.ts";
import { HistoryRecorder } from "../../../packages/sim/src/history/recorder.ts";
import { now, pause } from "./clock.ts";
import { etcd } from "./etcd.ts";
import type { ConnectOptions, LoadReport, Request, Response, Target } from "./messages.ts";
import type { Protocol, Reader } from "./protocol.ts";
import { RecordedClient } from "./recorded-client.ts";
import { redis } from "./redis.ts";
import { SessionClient } from "./session-client.ts";
import { reportWindow } from "./window-report.ts";
import { ErrorLog, Schedule, Writer } from "./writer.ts";

const RECORDED_CLIENTS_PER_REPLICA = 2;
/**
 * The longest wait at the end of a run for the answers to outstanding writes. It also limits for how long a rejected read is
 * retried.
 */
const DRAIN_MS = 10_000;
const READ_KEYS_MAX = 500;
const RETRY_MS = 100;
const LOST_NAMES_MAX = 5;

class Load {
  readonly #targets: readonly Target[];
  readonly #protocol: Protocol;
  readonly #errors = new ErrorLog();
  readonly #recorder = new HistoryRecorder();
  readonly #recordedKeys = new Set<string>();
  readonly #writers: readonly Writer[];
  readonly #schedule: Schedule;
  readonly #recordedClients: readonly RecordedClient[];
  readonly #sessionClients: readonly SessionClient[];
  #running: readonly Promise<void>[] = [];
  #refusedReads = 0;

  private constructor({ connections, isChecked, protocol, targets }: ConnectOptions) {
    this.#targets = targets;
    this.#protocol = { redis, etcd }[protocol];
    this.#writers = Array.from({ length: connections }, (_, index) => {
      const replica = index % targets.length;
      return new Writer({
        ...{ index, replica, target: targets[replica]! },
        ...{ protocol: this.#protocol, errors: this.#errors },
      });
    });
    this.#schedule = new Schedule(this.#writers);
    const startedAt = now();
    const replicas = isChecked ? targets : [];
    this.#recordedClients = Array.from({ length: RECORDED_CLIENTS_PER_REPLICA * replicas.length }, (_, index) =>
      this.#createRecordedClient(index, startedAt),
    );
    this.#sessionClients = replicas.map((_, index) => new SessionClient(index, replicas, this.#errors));
  }

  static async connect(options: ConnectOptions): Promise<Load> {
    const load = new Load(options);
    await Promise.all(load.#writers.map((writer) => writer.connect()));
    await Promise.all(load.#sessionClients.map((client) => client.open()));
    return load;
  }

  async warmUp(writes: number): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.flood(Math.ceil(writes / this.#writers.length))));
  }

  startSchedule(perSecond: number): void {
    this.#schedule.start(perSecond);
    this.#running = [...this.#recordedClients, ...this.#sessionClients].map((client) => client.run());
  }

  async waitUntilServed(replicas: readonly number[], ms: number): Promise<void> {
    const from = now();
    const writers = this.#writers.filter(({ replica }) => replicas.includes(replica));
    while (now() - from < ms && !writers.every(({ servedAt }) => servedAt > from)) await pause(20);
  }

  async findLeader(): Promise<number> {
    if (this.#protocol.leader === undefined) throw new Error("this system has no leader");
    return await this.#protocol.leader(this.#targets);
  }

  async finish({ history, windows }: Extract<Request, { kind: "finish" }>): Promise<LoadReport> {
    const endedAt = now();
    this.#schedule.end();
    const clients = [...this.#writers, ...this.#recordedClients, ...this.#sessionClients];
    for (const client of clients) client.stop();
    await Promise.race([Promise.all([...this.#running, this.#drain()]), pause(DRAIN_MS)]);
    const observed = {
      endedAt,
      windows,
      writers: this.#writers,
      errors: this.#errors.errors,
      stalls: this.#schedule.stalls,
    };
    const reports = windows.map((window) => reportWindow(window, observed));
    const lost = await this.#readBack();
    await this.#readRecordedKeys();
    for (const client of clients) client.close();
    if (history !== undefined) writeFileSync(history, printHistory(this.#recorder.events));
    const sum = (of: (client: SessionClient) => number): number =>
      this.#sessionClients.reduce((total, client) => total + of(client), 0);
    return {
      windows: reports,
      acknowledged: this.#writers.reduce((total, { acknowledged }) => total + acknowledged.length, 0),
      lost: lost.length,
      lostNames: lost.slice(0, LOST_NAMES_MAX),
      refusedReads: this.#refusedReads,
      session: {
        acknowledged: sum((client) => client.acknowledged),
        sentAgain: sum((client) => client.sentAgain),
        lost: sum((client) => client.lost),
        doubled: sum((client) => client.doubled),
      },
      recorded: this.#recorder.events.filter(({ type }) => type === "invoke").length,
    };
  }

  #createRecordedClient(index: number, startedAt: number): RecordedClient {
    const replica = index % this.#targets.length;
    return new RecordedClient({
      ...{ index, replica, target: this.#targets[replica]!, startedAt },
      ...{ recorder: this.#recorder, errors: this.#errors, keys: this.#recordedKeys },
    });
  }

  async #drain(): Promise<void> {
    while (this.#writers.some(({ unanswered }) => unanswered > 0)) await pause(10);
  }

  /**
   * Reads each acknowledged write back, through a different replica than the one that received the write, and returns the keys
   * with a wrong value. It also reads the counter of each client that writes through a session, so that this client can detect
   * increments that were lost or applied twice.
   */
  async #readBack(): Promise<readonly string[]> {
    const lost: string[] = [];
    const readers = this.#targets.map((target) => this.#protocol.reader(target));
    for (const writer of this.#writers) {
      const reader = readers[(writer.replica + 1) % readers.length]!;
      for (let from = 0; from < writer.acknowledged.length; from += READ_KEYS_MAX) {
        const numbers = writer.acknowledged.slice(from, from + READ_KEYS_MAX);
        const values = await this.#read(
          reader,
          numbers.map((number) => writer.keyOf(number)),
        );
        for (const [at, number] of numbers.entries())
          if (values[at] !== writer.valueOf(number)) lost.push(writer.keyOf(number));
      }
    }
    for (const [index, client] of this.#sessionClients.entries()) {
      const [value] = await this.#read(readers[(index + 2) % readers.length]!, [client.key]);
      client.checkCounter(Number(value ?? 0));
    }
    for (const reader of readers) reader.close();
    return lost;
  }

  /** Reads the values of `keys`. If the read fails, it counts the failure and tries again, for at most `DRAIN_MS`. */
  async #read(reader: Reader, keys: readonly string[]): Promise<readonly (string | null)[]> {
    const deadline = now() + DRAIN_MS;
    for (;;) {
      try {
        return await reader.read(keys);
      } catch (error) {
        if (now() > deadline) throw error;
        this.#refusedReads += 1;
        await pause(RETRY_MS);
      }
    }
  }

  /**
   * Reads once every key that appears in the operations recorded for the linearizability checker. These reads are recorded too,
   * as the last operations.
   */
  async #readRecordedKeys(): Promise<void> {
    const clients = this.#targets.map((_, at) => this.#createRecordedClient(1_000 * this.#targets.length + at, 0));
    for (const [at, key] of [...this.#recordedKeys].entries()) await clients[at % clients.length]!.read(key);
    for (const client of clients) client.close();
  }
}

let load: Load | undefined;

async function handle(request: Request): Promise<Response> {
  if (request.kind === "connect") {
    load = await Load.connect(request);
    return { kind: "done" };
  }
  if (load === undefined) throw new Error("the first request must be `connect`");
  switch (request.kind) {
    case "warm-up":
      await load.warmUp(request.writes);
      return { kind: "done" };
    case "start-schedule":
      load.startSchedule(request.perSecond);
      return { kind: "done" };
    case "wait-until-served":
      await load.waitUntilServed(request.replicas, request.ms);
      return { kind: "done" };
    case "find-leader":
      return { kind: "leader", index: await load.findLeader() };
    case "finish":
      return { kind: "finished", report: await load.finish(request) };
  }
}

process.on("disconnect", () => process.exit(1));
process.on("message", (request: Request) => {
  handle(request)
    .catch((error: unknown): Response => {
      return { kind: "failed", message: error instanceof Error ? String(error.stack) : String(error) };
    })
    .then((response) => process.send?.(response))
    .catch(() => process.exit(1));
});
