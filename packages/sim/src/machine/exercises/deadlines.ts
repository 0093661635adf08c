// Exercises on deadlines: keys and fields that expire, and timers.
//
// A deadline starts at the later of log time and the timestamp of its block. It takes effect in the first later commit whose log
// time has reached it: not before, not after, and only once.
import type { CommitIndex, Millis } from "@quorate/core";
import type { Reply } from "@quorate/machine";
import { checkExpiry } from "../../checkers/expiry.ts";
import type { Value } from "../../history/event.ts";
import { pairOperations } from "../../history/operation.ts";
import { HistoryRecorder } from "../../history/recorder.ts";
import type { CommandLog, LoggedCommand } from "../command-log.ts";
import type { Change, Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, nested, replyValue, type Words } from "../words.ts";

interface Deadline {
  readonly key: string;
  readonly at: Millis;
  /** The commit that set the deadline. */
  readonly from: CommitIndex;
  /** The commit that cancelled or replaced the deadline, if any. */
  readonly until: CommitIndex | undefined;
}

/**
 * Checks that each of the expected `deadlines` has its event, such as `expired`, in the change log in exactly the commit in which
 * it was due, and that no other such event occurred. Returns a message for each difference. Only the commits that the change log
 * still retains are checked.
 */
function checkDeadlines(
  deadlines: readonly Deadline[],
  { events, prefix }: { readonly events: readonly string[]; readonly prefix: string },
  { changes, log }: { readonly changes: readonly Change[]; readonly log: CommandLog },
): readonly string[] {
  // The change log may have lost a part of its first commit.
  const first = changes[0] === undefined ? Number.POSITIVE_INFINITY : changes[0].index + 1;
  const due = new Map<string, Deadline>();
  for (const deadline of deadlines) {
    const { at, from, key, until } = deadline;
    const index = log.commitAt(at, from);
    // Within a commit, deadlines take effect before commands.
    if (index !== undefined && index >= first && (until === undefined || index <= until))
      due.set(`${key} in commit ${index}`, deadline);
  }
  const faults: string[] = [];
  for (const { event, index, key } of changes) {
    if (index < first || !events.includes(event) || !key.startsWith(prefix)) continue;
    if (!due.delete(`${key} in commit ${index}`))
      faults.push(`${key}: ${event} in commit ${index} (log time ${log.times.get(index)}), and was not due then`);
  }
  for (const [name, { at }] of due) faults.push(`${name} was due at ${at}, and nothing happened`);
  return faults;
}

const EXPIRING = "lent:";

const FIELD = ["FIELDS", 1, "value"];

/**
 * Returns whether a key of the expiry exercise holds a Redis hash, which is the case if its name ends with an odd number. In such
 * a key, the value that expires is one field of the hash, instead of the whole key.
 */
const isHash = (key: string): boolean => Number(key.slice(EXPIRING.length)) % 2 === 1;

function lend(key: string, value: number, ttlMs: Millis, isOneCommand: boolean): Words {
  if (!isHash(key)) {
    if (isOneCommand) return ["SET", key, value, "PX", ttlMs];
    return ["TXN", "THEN", ...nested("SET", key, value), ...nested("PEXPIRE", key, ttlMs)];
  }
  // If the hash has no other field, the whole key disappears when the value expires.
  const other = value % 2 === 0 ? nested("HSET", key, "other", 1) : nested("HDEL", key, "other");
  return ["TXN", "THEN", ...nested("HSET", key, "value", value), ...other, ...nested("HPEXPIRE", key, ttlMs, ...FIELD)];
}

/**
 * Creates an exercise that writes values with a time to live. Once a value has expired, it must be gone on every replica,
 * regardless of the replica's clock.
 */
export function expiringKeys(context: ExerciseContext): Exercise {
  const ttls = new Map<Value, Millis>();
  /**
   * The history of this exercise's operations. It is kept apart from the history of the other exercises, because the checkers of
   * that history do not know that keys can expire.
   */
  const history = new HistoryRecorder();
  const counts = { "values lent": 0, "found gone": 0 };

  function* run(client: MachineClient): Step {
    const key = `${EXPIRING}${client.rng.integer(context.spec.keys)}`;
    switch (client.rng.pick(["write", "read", "read", "ttl"] as const)) {
      case "write": {
        const value = context.unique();
        const ttlMs = 1 + client.rng.integer(context.spec.ttlMs);
        ttls.set(value, ttlMs);
        counts["values lent"] += 1;
        const words = lend(key, value, ttlMs, client.rng.chance(0.5));
        const operation = client.command(words, { raw: client.drawRaw() });
        yield* client.observe({ f: "write", key, value }, operation, () => ({ type: "ok" }), history);
        if (client.rng.chance(0.5)) return;
        yield* client.sleep(client.rng.next() * 2 * ttlMs);
        client.switchReplica();
        yield* read(client, key);
        return;
      }
      case "read":
        yield* read(client, key);
        return;
      case "ttl": {
        const result = yield* client.read(isHash(key) ? ["HPTTL", key, ...FIELD] : ["PTTL", key]);
        const [left] = result.kind === "reply" ? [replyValue(result.reply)].flat() : [];
        if (typeof left === "number" && left <= 0 && left !== -2) context.fail(`PTTL of ${key} is ${left}`);
      }
    }
  }

  function* read(client: MachineClient, key: string): Step {
    const found = (got: Reply): { type: "ok"; value: Value } => ({ type: "ok", value: replyValue(got) });
    const words = isHash(key) ? ["HGET", key, "value"] : ["GET", key];
    const reply = yield* client.observe({ f: "read", key, value: null }, client.read(words), found, history);
    if (reply?.kind === "null" && ttls.size > 0) counts["found gone"] += 1;
  }

  function check({ addVerdict, changes, clocksRight, expiryLateMs, fail, log }: ExerciseEnd): void {
    const set = log.commands.flatMap((command) => expiryOf(command));
    const deadlines = set.map(({ at, from, key }, place) => {
      const next = set.slice(place + 1).find((other) => other.key === key);
      return { key, at, from, until: next?.from };
    });
    for (const fault of checkDeadlines(
      deadlines,
      { events: ["expired", "hexpired"], prefix: EXPIRING },
      { changes, log },
    ))
      fail(fault);
    const { events } = history;
    const verdict = checkExpiry(pairOperations(events), events, ttls, { clocksRight, expiryLateMs });
    addVerdict("safety", "expiry", verdict);
  }

  return { run, check, counts };
}

/**
 * Returns the key and the expiry time that a logged write of the expiry exercise has set, as a list with one element. Returns an
 * empty list for any other command.
 */
function expiryOf({ index, start, words }: LoggedCommand): readonly Omit<Deadline, "until">[] {
  const [name, ...rest] = words;
  const key = name === "SET" ? rest[0] : rest[3];
  if (key?.startsWith(EXPIRING) !== true) return [];
  return [{ key, at: start + Number(words.at(isHash(key) ? -1 - FIELD.length : -1)), from: index }];
}

const FIRED = "fired";
const TIMER = "timer:";
const DELAYS_MS: readonly Millis[] = [1, 50, 400, 1_500];

interface Timer {
  readonly value: number;
  /** The earliest time at which the timer may run, by the client's clock. */
  readonly notBefore: Millis;
  state: "unknown" | "set" | "failed" | "cancelled";
}

/**
 * Creates an exercise with timers that append to a list. Each timer must run exactly once and not early, unless it was cancelled.
 */
export function timers(context: ExerciseContext): Exercise {
  const all = new Map<number, Timer>();
  const reads: { readonly at: Millis; readonly values: readonly Value[] }[] = [];

  function* run(client: MachineClient): Step {
    if (client.rng.chance(0.3)) {
      yield* read(client);
      return;
    }
    const value = context.unique();
    const delay = client.rng.pick(DELAYS_MS) + client.rng.integer(200);
    const timer: Timer = { value, notBefore: client.now + delay, state: "unknown" };
    all.set(value, timer);
    const words = ["TIMER.SET", `${TIMER}${value}`, delay, "RPUSH", FIRED, value];
    const set = yield* client.command(words, { raw: client.drawRaw() });
    if (set.kind === "reply") timer.state = "set";
    if (set.kind === "failed") timer.state = "failed";
    if (set.kind !== "reply" || client.rng.chance(0.5)) return;
    yield* client.sleep(client.rng.next() * 1.5 * delay);
    client.switchReplica();
    if (client.rng.chance(0.5)) {
      yield* read(client);
      return;
    }
    const cancelled = yield* client.command(["TIMER.CANCEL", `${TIMER}${value}`]);
    if (cancelled.kind === "reply" && replyValue(cancelled.reply) === 1) timer.state = "cancelled";
    else if (cancelled.kind === "unknown") timer.state = "unknown";
  }

  function* read(client: MachineClient): Step {
    const result = yield* client.read(["LRANGE", FIRED, 0, -1]);
    if (result.kind === "reply") reads.push({ at: client.now, values: listOf(result.reply) });
  }

  function check({ changes, clocksRight, fail, log, query }: ExerciseEnd): void {
    const last = listOf(query("LRANGE", FIRED, 0, -1));
    for (const { at, values } of [...reads, { at: Number.POSITIVE_INFINITY, values: last }]) {
      const seen = new Set<Value>();
      for (const value of values) {
        const timer = all.get(Number(value));
        if (seen.has(value)) fail(`timer ${value} ran twice`);
        seen.add(value);
        if (timer === undefined || timer.state === "failed") fail(`timer ${value} ran, and was never set`);
        else if (clocksRight && at < timer.notBefore)
          fail(`timer ${value} had run by ${at} ms, and was not due before ${timer.notBefore} ms`);
        if (timer?.state === "cancelled") fail(`timer ${value} ran after it was cancelled`);
      }
    }
    const ran = new Set(last);
    const deadlines = log.commands.flatMap(({ index, start, words }): readonly Deadline[] => {
      if (words[0] !== "TIMER.SET" || !words[1]!.startsWith(TIMER)) return [];
      const key = words[1] ?? "";
      const cancelled = log.commands.find((other) => other.words[0] === "TIMER.CANCEL" && other.words[1] === key);
      return [{ key, at: start + Number(words[2]), from: index, until: cancelled?.index }];
    });
    for (const { at, from, key, until } of deadlines) {
      const value = Number(key.slice(TIMER.length));
      if (until === undefined && log.commitAt(at, from) !== undefined && !ran.has(value))
        fail(`timer ${value} was due and has not run`);
    }
    const events = ["timer", "timer_rejected"];
    for (const fault of checkDeadlines(deadlines, { events, prefix: TIMER }, { changes, log })) fail(fault);
  }

  return {
    run,
    check,
    get counts() {
      return { "timers set": all.size };
    },
  };
}
