// Programs that hand elements from producers to workers, as programs for Redis do it: with BLMOVE, with a consumer group of a
// stream, or with the numbered commands of sessions. Workers end while they have an element, connections break, and replies get
// lost. Each element must still be processed once.
import type { Millis } from "@quorate/core";
import type { Reply } from "@quorate/machine";
import { checkElements } from "../../checkers/elements.ts";
import type { Value } from "../../history/event.ts";
import type { Exercise, ExerciseContext, ExerciseEnd, ExerciseFactory } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, replyValue, type Words } from "../words.ts";

/** An element that a worker has taken. `id`: its name in the queue. */
interface Taken {
  readonly id: Value;
  readonly element: number;
}

/** `unique` is a number that makes the words of a command unique. */
interface Program {
  readonly name: string;
  /** Sent before the first element is taken. */
  readonly setUp?: { readonly words: Words; readonly expects: readonly string[] };
  add(element: number): Words;
  /** Waits for an element. */
  take(worker: string, waitMs: Millis, unique: number): Words;
  /** Processes an element. */
  finish(worker: string, taken: Taken, unique: number): Words;
  /** The elements in a reply to `take` or `held`. */
  taken(reply: Reply): readonly Taken[];
  /** Undefined: an element is removed when it is taken, so workers number their commands. */
  readonly recovery?: {
    /** Reads what a worker has taken and not finished. */
    held(worker: string, unique: number): Words;
    /** Gives a worker an element that an ended worker had. */
    adopt(ended: string, worker: string): Words;
  };
  /** All elements by place. */
  places(query: ExerciseEnd["query"], workers: readonly string[]): ReadonlyMap<string, readonly number[]>;
}

interface Worker {
  name: string;
  /** Whether it may have elements that it does not know of, because it did not get a reply. */
  isUncertain: boolean;
}

const WORKERS = 2;
const PAUSE_MS = 50;
/** The last one is longer than any run. */
const WAITS_MS: readonly Millis[] = [40, 400, 24 * 3_600_000];
const ENDS = 0.1;
const ADOPTS = 0.3;

/** A timeout in seconds. */
const secondsOf = (waitMs: Millis, unique: number): string => (waitMs / 1000 + unique / 1_000_000).toFixed(6);

function readLists(query: ExerciseEnd["query"], keys: readonly string[]): ReadonlyMap<string, readonly number[]> {
  return new Map(keys.map((key) => [key, listOf(query("LRANGE", key, 0, -1)).map(Number)]));
}

const FINISH_JOB = "return redis.call('LREM',KEYS[1],1,ARGV[1])>0 and redis.call('RPUSH',KEYS[2],ARGV[1])";

/** A worker moves each element to a list of its own, and removes it from there when it is processed. */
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
/** Another worker can take an entry after this time, although its worker may still process it. */
const IDLE_MS = 100;

type StreamEntry = readonly [id: string, fields: readonly [name: string, element: number]];

/** Workers are consumers of a group. They acknowledge an entry when it is processed, and claim the entries of ended workers. */
export const consumerGroup: ExerciseFactory = exercise({
  name: "events",
  setUp: { words: ["XGROUP", "CREATE", "events", "workers", 0, "MKSTREAM"], expects: ["BUSYGROUP"] },
  add: (element) => ["XADD", "events", "*", "n", element],
  take: (worker, waitMs, unique) => [
    // The last COUNT is valid.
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

/** A worker removes an element as it takes it. The session of the worker keeps the reply. */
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
  /** The workers, and a client that ends them. */
  readonly watchers: number = WORKERS + 1;
  readonly #program: Program;
  readonly #context: ExerciseContext;
  /** The elements that may have been added, and whether that was acknowledged. */
  readonly #added = new Map<number, boolean>();
  readonly #workers: string[] = [];
  /** Workers that ended while they had an element. */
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

  /** Returns whether the element was certainly added. */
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
    for (let isReady = setUp === undefined; !isReady; )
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

  /** Adds an element for each worker, which ends when it has processed one. The run reports a worker that is not woken. */
  *#endWorkers(client: MachineClient): Step {
    while (!this.#context.closing || this.#context.busy) yield* client.sleep(PAUSE_MS);
    for (let sent = 0; this.#working > 0; ) {
      // An element may be in a reply that no worker got.
      if (sent >= WORKERS + this.#tally["lost replies"]) {
        yield* client.sleep(PAUSE_MS);
        continue;
      }
      if (yield* this.#add(client)) sent += 1;
    }
  }
}
