// Programs that pass elements from producers to workers, as Redis applications do: with BLMOVE, with a consumer group of a
// stream, or with the numbered commands of sessions. Workers terminate while they hold an element, connections break, and replies
// get lost. Each element must still be processed once.
import type { Millis } from "@quorate/core";
import type { Reply } from "@quorate/machine";
import { checkElements } from "../../checkers/elements.ts";
import type { Value } from "../../history/event.ts";
import type { Exercise, ExerciseContext, ExerciseEnd, ExerciseFactory } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, replyValue, type Words } from "../words.ts";

/** An element that a worker has taken. `id` identifies the element in the queue. */
interface Taken {
  readonly id: Value;
  readonly element: number;
}

/**
 * The commands with which producers and workers use one kind of work queue. Some methods take a number `unique` to put into the
 * command, because the checkers identify a command without a session by its words.
 */
interface Program {
  readonly name: string;
  /**
   * The command that a worker sends before it takes its first element from the queue, and the error codes that this command may
   * return.
   */
  readonly setUp?: { readonly words: Words; readonly expects: readonly string[] };
  add(element: number): Words;
  /** Returns the command with which a worker waits for an element of the queue and takes it. */
  take(worker: string, waitMs: Millis, unique: number): Words;
  /** Returns the command that marks an element as processed. */
  finish(worker: string, taken: Taken, unique: number): Words;
  /**
   * Extracts the queue's elements from the reply to a command that takes an element (`take`), or that lists the elements that a
   * worker has taken and not finished (`recovery.held`).
   */
  taken(reply: Reply): readonly Taken[];
  /**
   * The commands with which a worker recovers elements that were taken from the queue, but not finished. It is undefined for a
   * queue that deletes an element when a worker takes it. The workers of such a queue use a session instead, so that they can get
   * a lost reply again.
   */
  readonly recovery?: {
    /** Returns the command that reads the elements that a worker has taken and not finished. */
    held(worker: string, unique: number): Words;
    /** Returns the command that transfers an element from the terminated worker `ended` to `worker`. */
    adopt(ended: string, worker: string): Words;
  };
  /**
   * Reads all elements at the end of the run, grouped by the place that holds them, such as the queue or the list of processed
   * elements.
   */
  places(query: ExerciseEnd["query"], workers: readonly string[]): ReadonlyMap<string, readonly number[]>;
}

interface Worker {
  name: string;
  /**
   * Whether the worker may have taken elements from the queue without knowing it, because it did not get the reply to a command.
   */
  isUncertain: boolean;
}

const WORKERS = 2;
const PAUSE_MS = 50;
/** The timeouts of the blocking commands with which workers wait for an element. The last timeout is longer than any run. */
const WAITS_MS: readonly Millis[] = [40, 400, 24 * 3_600_000];
const ENDS = 0.1;
const ADOPTS = 0.3;

/**
 * Formats the timeout of a blocking command in seconds. It adds `unique` microseconds, because the checkers identify a command
 * without a session by its words, which must therefore be unique in the run.
 */
const secondsOf = (waitMs: Millis, unique: number): string => (waitMs / 1000 + unique / 1_000_000).toFixed(6);

function readLists(query: ExerciseEnd["query"], keys: readonly string[]): ReadonlyMap<string, readonly number[]> {
  return new Map(keys.map((key) => [key, listOf(query("LRANGE", key, 0, -1)).map(Number)]));
}

const FINISH_JOB = "return redis.call('LREM',KEYS[1],1,ARGV[1])>0 and redis.call('RPUSH',KEYS[2],ARGV[1])";

/**
 * An exercise on a work queue in which a worker moves each element to its own list, and removes the element from that list after
 * processing it.
 */
export const reliableQueue: ExerciseFactory = exercise({
  name: "jobs",
  add: (element) => ["LPUSH", "jobs", element],
  take: (worker, waitMs, unique) => ["BLMOVE", "jobs", `jobs:${worker}`, "RIGHT", "LEFT", secondsOf(waitMs, unique)],
  finish: (worker, { element }, unique) => ["EVAL", FINISH_JOB, 2, `jobs:${worker}`, "jobs:done", element, unique],
  taken(reply) {
    const value = replyValue(reply);
    const elements = Array.isArray(value) ? value : value === null ? [] : [value];
    return elements.map((element) => ({ id: element, element: Number(element) }));
  },
  recovery: {
    held: (worker, unique) => ["LRANGE", `jobs:${worker}`, 0, 1_000 + unique],
    adopt: (ended, worker) => ["LMOVE", `jobs:${ended}`, `jobs:${worker}`, "LEFT", "RIGHT"],
  },
  places: (query, workers) => readLists(query, ["jobs", "jobs:done", ...workers.map((worker) => `jobs:${worker}`)]),
});

const FINISH_EVENT = `if redis.call('XACK',KEYS[1],'workers',ARGV[1])>0 then
redis.call('XDEL',KEYS[1],ARGV[1])
return redis.call('RPUSH',KEYS[2],ARGV[2])
end`;
/** The idle time after which another worker can claim a stream entry, even if the first worker is still processing it. */
const IDLE_MS = 100;

type StreamEntry = readonly [id: string, fields: readonly [name: string, element: number]];

/**
 * An exercise in which workers are consumers of a stream's consumer group. They acknowledge an entry after processing it, and
 * claim the entries of terminated workers.
 */
export const consumerGroup: ExerciseFactory = exercise({
  name: "events",
  setUp: { words: ["XGROUP", "CREATE", "events", "workers", 0, "MKSTREAM"], expects: ["BUSYGROUP"] },
  add: (element) => ["XADD", "events", "*", "n", element],
  take: (worker, waitMs, unique) => [
    // Only the last COUNT applies. The first one makes the words unique.
    ...["XREADGROUP", "GROUP", "workers", worker, "COUNT", unique, "COUNT", 1],
    ...["BLOCK", waitMs, "STREAMS", "events", ">"],
  ],
  finish: (_worker, { element, id }, unique) => [
    ...["EVAL", FINISH_EVENT, 2, "events", "events:done", String(id), element, unique],
  ],
  taken(reply) {
    const [stream] = listOf(reply) as readonly (readonly [string, readonly StreamEntry[]])[];
    return (stream?.[1] ?? []).map(([id, [, element]]) => ({ id, element }));
  },
  recovery: {
    held: (worker, unique) => [
      ...["XREADGROUP", "GROUP", "workers", worker, "COUNT", 1_000 + unique, "STREAMS", "events", 0],
    ],
    adopt: (_ended, worker) => ["XAUTOCLAIM", "events", "workers", worker, IDLE_MS, "-", "COUNT", 1],
  },
  places(query) {
    const entries = listOf(query("XRANGE", "events", "-", "+")) as readonly StreamEntry[];
    const groups = listOf(query("XINFO", "GROUPS", "events"));
    const [group] = groups as readonly (readonly Value[])[];
    const last = group === undefined ? "-" : `(${String(group[group.indexOf("last-delivered-id") + 1])}`;
    const waiting = listOf(query("XRANGE", "events", last, "+")) as readonly StreamEntry[];
    const pending = group === undefined ? [] : listOf(query("XPENDING", "events", "workers", "-", "+", 10_000));
    const ids = new Set((pending as readonly (readonly Value[])[]).map(([id]) => id));
    return new Map([
      ...readLists(query, ["events:done"]),
      ["the stream", waiting.map(([, [, element]]) => element)],
      ["the pending entries", entries.flatMap(([id, [, element]]) => (ids.has(id) ? [element] : []))],
    ]);
  },
});

/**
 * An exercise on a work queue in which a worker removes an element as it takes it. The worker's session keeps the reply, so that
 * the worker can get a lost reply again.
 */
export const numberedQueue: ExerciseFactory = exercise({
  name: "tasks",
  add: (element) => ["RPUSH", "tasks", element],
  take: (_worker, waitMs, unique) => ["BLPOP", "tasks", secondsOf(waitMs, unique)],
  finish: (_worker, { element }) => ["RPUSH", "tasks:done", element],
  taken(reply) {
    const [, element] = listOf(reply);
    return element === undefined ? [] : [{ id: element, element: Number(element) }];
  },
  places: (query) => readLists(query, ["tasks", "tasks:done"]),
});

export const WORKER_EXERCISES: readonly ExerciseFactory[] = [reliableQueue, consumerGroup, numberedQueue];

function exercise(program: Program): ExerciseFactory {
  return (context) => new HandOver(program, context);
}

class HandOver implements Exercise {
  /**
   * The number of additional simulated clients that this exercise needs: the workers, and one client that stops them at the end
   * of the run.
   */
  readonly watchers: number = WORKERS + 1;
  readonly #program: Program;
  readonly #context: ExerciseContext;
  /** The elements that producers may have added to the queue, each with whether the addition was acknowledged. */
  readonly #added = new Map<number, boolean>();
  readonly #workers: string[] = [];
  /** The names of the workers that terminated while they held an element. */
  readonly #ended: string[] = [];
  readonly #tally = { processed: 0, "lost replies": 0, "looked for elements of ended workers": 0 };
  #watchers = 0;
  #working = WORKERS;

  constructor(program: Program, context: ExerciseContext) {
    this.#program = program;
    this.#context = context;
  }

  get counts(): Readonly<Record<string, number>> {
    return Object.fromEntries(
      Object.entries(this.#tally).map(([name, count]) => [`${this.#program.name}: ${name}`, count]),
    );
  }

  *run(client: MachineClient): Step {
    yield* this.#add(client);
  }

  *watch(client: MachineClient): Step {
    this.#watchers += 1;
    yield* this.#watchers > WORKERS ? this.#endWorkers(client) : this.#work(client);
  }

  check({ addVerdict, query }: ExerciseEnd): void {
    const { name, places, recovery } = this.#program;
    const missingMax = recovery === undefined ? this.#tally["lost replies"] : 0;
    const found = places(query, this.#workers);
    addVerdict("safety", `elements of ${name}`, checkElements({ added: this.#added, places: found, missingMax }));
  }

  /** Adds a new element to the queue. Returns whether the element was certainly added. */
  *#add(client: MachineClient): Step<boolean> {
    const element = this.#context.unique();
    // The run may end before the command returns.
    this.#added.set(element, false);
    const result = yield* client.command(this.#program.add(element), { raw: client.drawRaw() });
    if (result.kind === "failed") this.#added.delete(element);
    else this.#added.set(element, result.kind === "reply");
    return result.kind === "reply";
  }

  *#work(client: MachineClient): Step {
    const { recovery, setUp } = this.#program;
    for (let isReady = setUp === undefined; !isReady;)
      isReady = (yield* client.command(setUp!.words, { expects: setUp!.expects })).kind === "reply";
    const worker: Worker = { name: this.#newWorker(), isUncertain: false };
    for (;;) {
      client.roam();
      for (const taken of yield* this.#take(client, worker)) {
        yield* client.sleep(client.rng.exponential(this.#context.spec.thinkMs));
        if (recovery !== undefined && !this.#context.closing && client.rng.chance(ENDS)) {
          this.#ended.push(worker.name);
          worker.name = this.#newWorker();
          break;
        }
        yield* this.#finish(client, worker, taken);
        if (this.#context.closing) {
          this.#working -= 1;
          return;
        }
      }
      yield* client.sleep(client.rng.exponential(this.#context.spec.thinkMs));
    }
  }

  *#take(client: MachineClient, worker: Worker): Step<readonly Taken[]> {
    const { recovery, take, taken } = this.#program;
    const unique = this.#context.unique();
    let words = take(worker.name, client.rng.pick(WAITS_MS), unique);
    if (recovery !== undefined && this.#ended.length > 0 && client.rng.chance(ADOPTS)) {
      const adopted = yield* client.command(recovery.adopt(client.rng.pick(this.#ended), worker.name));
      if (adopted.kind === "reply") this.#tally["looked for elements of ended workers"] += 1;
      worker.isUncertain = true;
    }
    if (recovery !== undefined && worker.isUncertain) words = recovery.held(worker.name, unique);
    const result = yield* client.command(words, { raw: recovery !== undefined });
    worker.isUncertain = result.kind !== "reply";
    if (result.kind === "unknown") this.#tally["lost replies"] += 1;
    return result.kind === "reply" ? taken(result.reply) : [];
  }

  *#finish(client: MachineClient, worker: Worker, taken: Taken): Step {
    const { finish, recovery } = this.#program;
    const words = finish(worker.name, taken, this.#context.unique());
    let result = yield* client.command(words, { raw: recovery !== undefined });
    if (recovery !== undefined) worker.isUncertain ||= result.kind !== "reply";
    else {
      while (result.kind === "failed") result = yield* client.command(words);
      if (result.kind === "unknown") this.#added.set(taken.element, false);
    }
    if (result.kind === "reply") this.#tally.processed += 1;
  }

  #newWorker(): string {
    const worker = `w${this.#context.unique()}`;
    this.#workers.push(worker);
    return worker;
  }

  /**
   * Stops the workers at the end of the run. From then on, a worker exits after it has processed one more element, so this adds
   * an element to the queue for each worker. If a blocked worker is not woken by these elements, the run reports it.
   */
  *#endWorkers(client: MachineClient): Step {
    while (!this.#context.closing || this.#context.busy) yield* client.sleep(PAUSE_MS);
    for (let sent = 0; this.#working > 0;) {
      // An element may be in a reply that no worker got.
      if (sent >= WORKERS + this.#tally["lost replies"]) {
        yield* client.sleep(PAUSE_MS);
        continue;
      }
      if (yield* this.#add(client)) sent += 1;
    }
  }
}
