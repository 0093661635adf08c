// Exercises on data: registers, lists, queues, transactions, transfers between accounts, and repeated commands. Every written
// value is unique, so that a checker can tell which write a read returned.
import { QueueModel, type QueueOperation, queueIntervals } from "../../checkers/queue-model.ts";
import { type Interval, search } from "../../checkers/search.ts";
import type { Step as HistoryStep, Value } from "../../history/event.ts";
import { type Exercise, type ExerciseContext, type ExerciseEnd, type ExerciseFactory, LIST } from "../exercise.ts";
import type { MachineClient, Result, Step } from "../machine-client.ts";
import { errorCode, listOf, listRead, nested, numberOf, replyValue, type Words } from "../words.ts";

type RegisterOperation = "read" | "logged read" | "write" | "cas" | "once";

export const registers: ExerciseFactory = (context) =>
  registerExercise(context, ["read", "read", "read", "logged read", "write", "write", "cas", "cas", "once"]);

/**
 * An exercise of reads and writes of single keys, in which most operations are reads that bypass the log. Few clients then get
 * stuck in a write, so the clients of an isolated replica continue to read.
 */
export const readMostly: ExerciseFactory = (context) => registerExercise(context, ["read", "read", "write"]);

function registerExercise(context: ExerciseContext, operations: readonly RegisterOperation[]): Exercise {
  /**
   * The value that the exercise's clients last saw in each key. A compare-and-set expects this value, so that it has a chance to
   * succeed.
   */
  const seen = new Map<string, Value>();

  function* run(client: MachineClient): Step {
    const key = `r${client.rng.integer(context.spec.keys)}`;
    switch (client.rng.pick(operations)) {
      case "read":
        yield* read(client, key, false);
        return;
      case "logged read":
        yield* read(client, key, true);
        return;
      case "write": {
        const value = context.unique();
        const raw = client.drawRaw();
        yield* client.observe({ f: "write", key, value }, client.command(["SET", key, value], { raw }), (reply) =>
          replyValue(reply) === "OK" ? { type: "ok" } : { type: "fail" },
        );
        seen.set(key, value);
        return;
      }
      case "once": {
        // SET NX, on keys that are deleted again.
        const own = `n${key}`;
        const value = context.unique();
        const held = seen.get(own) ?? null;
        if (held === null)
          yield* compareAndSet(client, own, null, value, ["SET", own, value, "NX"], (reply) => reply === "OK");
        else {
          const words = ["TXN", "IF", "VALUE", own, "=", String(held), "THEN", ...nested("DEL", own)];
          yield* compareAndSet(client, own, held, null, words, holds);
        }
        return;
      }
      case "cas": {
        const expected = seen.get(key) ?? null;
        const next = context.unique();
        const condition = expected === null ? ["MISSING", key] : ["VALUE", key, "=", String(expected)];
        const words = ["TXN", "IF", ...condition, "THEN", ...nested("SET", key, next)];
        yield* compareAndSet(client, key, expected, next, words, holds);
      }
    }
  }

  function* read(client: MachineClient, key: string, logged: boolean): Step {
    const operation = logged ? client.command(["GET", key]) : client.read(["GET", key]);
    const reply = yield* client.observe({ f: "read", key, value: null }, operation, (got) => ({
      type: "ok",
      value: replyValue(got),
    }));
    if (reply !== undefined) seen.set(key, replyValue(reply));
  }

  function* compareAndSet(
    client: MachineClient,
    key: string,
    expected: Value,
    next: Value,
    words: Words,
    isDone: (reply: Value) => boolean,
  ): Step {
    const raw = next !== null && client.drawRaw();
    const reply = yield* client.observe(
      { f: "cas", key, value: [expected, next] },
      client.command(words, { raw }),
      (got) => (isDone(replyValue(got)) ? { type: "ok" } : { type: "fail" }),
    );
    if (reply === undefined) seen.delete(key);
    else if (isDone(replyValue(reply))) seen.set(key, next);
    else yield* read(client, key, false);
  }

  return { run };
}

function holds(reply: Value): boolean {
  return Array.isArray(reply) && reply[0] === 1;
}

/** Creates an exercise that appends to lists and reads whole lists. The order of the elements shows the order of the appends. */
export function lists(context: ExerciseContext): Exercise {
  function* run(client: MachineClient): Step {
    const key = `${LIST}${client.rng.integer(context.spec.keys)}`;
    if (client.rng.chance(0.5)) {
      const value = context.unique();
      const raw = client.drawRaw();
      yield* client.observe({ f: "append", key, value }, client.command(["RPUSH", key, value], { raw }), () => ({
        type: "ok",
      }));
      return;
    }
    const words = ["LRANGE", key, 0, -1];
    const operation = client.rng.chance(0.2) ? client.command(words) : client.read(words);
    yield* client.observe({ f: "read", key, value: null }, operation, (reply) => ({
      type: "ok",
      value: listRead(reply),
    }));
  }

  return { run };
}

const QUEUE = "queue";
const QUEUE_BUDGET = 200_000;

/** Creates an exercise on a queue with several producers and consumers. Each element must be popped only once, and in order. */
export function queues(context: ExerciseContext): Exercise {
  const operations: (QueueOperation & Interval)[] = [];
  const record = (f: QueueOperation["f"], value: number | undefined, start: number, result: Result): void => {
    if (result.kind === "failed") return;
    const end = result.kind === "unknown" ? Number.POSITIVE_INFINITY : context.moment();
    const popped = result.kind === "unknown" ? undefined : (numberOf(result.reply) ?? null);
    operations.push({ f, value: f === "push" ? value : popped, start, end });
  };

  function* run(client: MachineClient): Step {
    const start = context.moment();
    if (client.rng.chance(0.5)) {
      const value = context.unique();
      record("push", value, start, yield* client.command(["LPUSH", QUEUE, value], { raw: client.drawRaw() }));
    } else record("pop", undefined, start, yield* client.command(["RPOP", QUEUE]));
  }

  function check({ addVerdict, checkHistories, fail }: ExerciseEnd): void {
    const popped = operations.flatMap(({ f, value }) => (f === "pop" && value != null ? [value] : []));
    const repeated = popped.find((value, at) => popped.indexOf(value) !== at);
    if (repeated !== undefined) fail(`${repeated} came out of the queue twice`);
    if (!checkHistories || repeated !== undefined) return;
    const kept = queueIntervals(operations);
    const result = search(kept, new QueueModel(kept), QUEUE_BUDGET);
    if (result.kind === "impossible")
      fail(`no order of ${kept.length} pushes and pops explains what came out: ${popped.join(", ")}`);
    else if (result.kind === "exhausted") {
      const report = `${kept.length} operations, gave up after ${result.steps} steps`;
      addVerdict("safety", "queue", { kind: "unknown", report });
    }
  }

  return {
    run,
    check,
    get counts() {
      return { "queue operations": operations.length };
    },
  };
}

/**
 * Creates an exercise of transactions over several lists. Some transactions first read keys and watch them, as with Redis's
 * WATCH, and must fail if one of these keys has changed. The history records these reads as part of the transaction, as if they
 * had happened at its EXEC.
 */
export function transactions(context: ExerciseContext): Exercise {
  const counts = { "watched transactions that failed": 0, "watched transactions": 0 };
  const keyOf = ({ rng }: MachineClient): string => `t${rng.integer(context.spec.keys)}`;

  function* run(client: MachineClient): Step {
    yield* client.rng.chance(0.4) ? watched(client) : plain(client);
  }

  function* plain(client: MachineClient): Step {
    const steps = Array.from({ length: 1 + client.rng.integer(3) }, (): HistoryStep => {
      const key = keyOf(client);
      return client.rng.chance(0.5) ? ["r", key, null] : ["append", key, context.unique()];
    });
    const raw = steps.some(([f]) => f === "append") && client.drawRaw();
    const operation = client.command(["TXN.EXEC", 0, ...steps.flatMap(commandOf)], { raw });
    yield* client.observe({ f: "txn", value: steps }, operation, (reply) => {
      const replies = listOf(reply);
      const value = steps.map(
        ([f, key, argument], at): HistoryStep => [f, key, f === "r" ? (replies[at] ?? null) : argument],
      );
      return { type: "ok", value };
    });
  }

  function* watched(client: MachineClient): Step {
    const keys = [...new Set([keyOf(client), keyOf(client)])];
    const append: HistoryStep = ["append", client.rng.pick(keys), context.unique()];
    const reads = keys.map((key): HistoryStep => ["r", key, null]);
    const seen: HistoryStep[] = [];
    const operation = function* (): Step<Result> {
      const range = yield* client.read(["CHANGES.RANGE"]);
      if (range.kind !== "reply") return { kind: "failed" };
      const revision = Number(listOf(range.reply)[1]);
      for (const key of keys) {
        client.roam();
        const read = yield* client.read(["LRANGE", key, 0, -1]);
        if (read.kind !== "reply") return { kind: "failed" };
        seen.push(["r", key, listOf(read.reply)]);
      }
      client.roam();
      const watching = keys.flatMap((key) => [key, revision]);
      return yield* client.command(["TXN.EXEC", keys.length, ...watching, ...commandOf(append)], {
        raw: client.drawRaw(),
      });
    };
    counts["watched transactions"] += 1;
    yield* client.observe({ f: "txn", value: [...reads, append] }, operation(), (reply) => {
      if (reply.kind === "array") return { type: "ok", value: [...seen, append] };
      counts["watched transactions that failed"] += 1;
      return { type: "fail" };
    });
  }

  return { run, counts };
}

function commandOf([f, key, value]: HistoryStep): Words {
  return f === "r" ? nested("LRANGE", key, 0, -1) : nested("RPUSH", key, Number(value));
}

const ACCOUNTS = ["money:0", "money:1", "money:2", "money:3"];
const BALANCE = 100;

/**
 * Creates an exercise of transfers between accounts, in which the sum of all accounts must never change. Some transfers contain a
 * command that fails, and must have no effect.
 */
export function accounts(context: ExerciseContext): Exercise {
  const counts = { transfers: 0, "transfers taken back": 0, audits: 0 };

  function* run(client: MachineClient): Step {
    const words = ["MGET", ...ACCOUNTS];
    const read = client.rng.chance(0.3)
      ? yield* client.command(["TXN", "THEN", ...nested(...words)])
      : yield* client.read(words);
    if (read.kind !== "reply") return;
    const found = replyValue(read.reply) as readonly Value[];
    const isNested = found.length !== ACCOUNTS.length;
    const balances = (isNested ? (found[1] as readonly Value[])[0] : found) as readonly (number | null)[];
    if (balances.every((balance) => balance === null)) {
      yield* client.command(["MSETNX", ...ACCOUNTS.flatMap((account) => [account, BALANCE])]);
      return;
    }
    audit(balances);
    if (client.rng.chance(0.3)) return;
    const [from, to] = client.rng.shuffle(ACCOUNTS.map((_, at) => at)) as [number, number, number, number];
    const balance = balances[from] ?? 0;
    const amount = client.rng.integer(Math.max(1, balance)) + 1;
    const mustFail = client.rng.chance(0.2);
    const result = yield* client.command(
      [
        ...["TXN", "IF", "VALUE", ACCOUNTS[from]!, "=", balance, "THEN"],
        ...nested("DECRBY", ACCOUNTS[from]!, amount),
        ...(mustFail ? nested("LPUSH", ACCOUNTS[to]!, amount) : []),
        ...nested("INCRBY", ACCOUNTS[to]!, amount),
        ...["ELSE", ...nested("MGET", ...ACCOUNTS)],
      ],
      { expects: ["ABORTED"] },
    );
    if (result.kind !== "reply") return;
    if (errorCode(result.reply) === "ABORTED") {
      counts["transfers taken back"] += 1;
      if (!mustFail) context.fail(`a valid transfer was aborted: ${replyValue(result.reply)}`);
    } else if (listOf(result.reply)[0] === 1) {
      counts.transfers += 1;
      if (mustFail) context.fail("a transfer with an invalid command was applied");
    } else audit((listOf(result.reply)[1] as readonly Value[])[0] as readonly number[]);
  }

  function audit(balances: readonly (number | null)[]): void {
    counts.audits += 1;
    const sum = balances.reduce<number>((total, balance) => total + (balance ?? Number.NaN), 0);
    if (sum !== BALANCE * ACCOUNTS.length) context.fail(`the accounts hold ${balances.join(", ")}: ${sum} together`);
  }

  return { run, counts };
}

const COUNTS = "once";

/**
 * Creates an exercise that sends each command of a session several times, to several replicas. Each command must increment its
 * own counter only once.
 */
export function once(context: ExerciseContext): Exercise {
  const answered = new Set<string>();
  const failed = new Set<string>();

  function* run(client: MachineClient): Step {
    const field = `n${context.unique()}`;
    const result = yield* client.command(["HINCRBY", COUNTS, field, 1], { echo: 0.7 });
    if (result.kind === "failed") failed.add(field);
    if (result.kind !== "reply") return;
    answered.add(field);
    const count = numberOf(result.reply);
    if (count !== 1) context.fail(`one command of a session was applied ${count} times`);
  }

  function check({ fail, query }: ExerciseEnd): void {
    const fields = listOf(query("HGETALL", COUNTS));
    const found = new Map<string, number>();
    for (let at = 0; at < fields.length; at += 2) found.set(String(fields[at]), Number(fields[at + 1]));
    for (const [field, count] of found) {
      if (count !== 1) fail(`${field}, a command of a session, was applied ${count} times`);
      if (failed.has(field)) fail(`${field} was applied after its client got a final rejection`);
    }
    for (const field of answered) if (!found.has(field)) fail(`${field} was acknowledged and is missing`);
  }

  return {
    run,
    check,
    get counts() {
      return { "numbers counted": answered.size };
    },
  };
}
