// Exercises on locks, elections and semaphores. Clients continue to write after their lease has expired. Every write is fenced
// and appends to a list, which shows whether a write with an older token came after a write with a newer token.
import type { CommitIndex, Millis } from "@quorate/core";
import { type Acquisition, checkLeases, type LeaseUse } from "../../checkers/leases.ts";
import type { Value } from "../../history/event.ts";
import type { LoggedCommand } from "../command-log.ts";
import { type Exercise, type ExerciseContext, type ExerciseEnd, LIST } from "../exercise.ts";
import type { MachineClient, Result, Step } from "../machine-client.ts";
import { errorCode, listOf, listRead, numberOf, replyValue, type Words } from "../words.ts";

const BUDGET = 200_000;
/** The time for which a client waits in the queue of a lock or semaphore. It is longer than any run. */
const WAIT_MS = 24 * 3_600_000;
const LEASES_MS = [30, 150, 600, 3_000];
const FENCED = { expects: ["FENCED"] };

/** A type of lease (lock, election or semaphore), with the commands that operate on it. */
interface LeaseType {
  readonly key: string;
  readonly permits: number;
  acquire(owner: string, leaseMs: number, waits: boolean): Words;
  extend(token: number, leaseMs: number): Words;
  release(owner: string, token: number): Words;
  leave(owner: string): Words;
  readonly holder: Words;
}

const LOCK: LeaseType = {
  key: "lock",
  permits: 1,
  acquire: (owner, leaseMs, waits) =>
    waits ? ["LOCK.WAIT", "lock", owner, leaseMs, WAIT_MS] : ["LOCK.TRY", "lock", owner, leaseMs],
  extend: (token, leaseMs) => ["LOCK.EXTEND", "lock", token, leaseMs],
  release: (_owner, token) => ["LOCK.RELEASE", "lock", token],
  leave: (owner) => ["LOCK.LEAVE", "lock", owner],
  holder: ["LOCK.HOLDER", "lock"],
};

const ELECTION: LeaseType = {
  key: "office",
  permits: 1,
  acquire: (owner, leaseMs) => ["ELECTION.STAND", "office", owner, leaseMs],
  extend: (token, leaseMs) => ["ELECTION.KEEP", "office", token, leaseMs],
  release: (owner) => ["ELECTION.RESIGN", "office", owner],
  leave: (owner) => ["ELECTION.RESIGN", "office", owner],
  holder: ["ELECTION.WINNER", "office"],
};

const PERMITS = 2;
const SEMAPHORE: LeaseType = {
  key: "permits",
  permits: PERMITS,
  acquire: (owner, leaseMs, waits) =>
    waits
      ? ["SEMAPHORE.WAIT", "permits", PERMITS, owner, leaseMs, WAIT_MS]
      : ["SEMAPHORE.TRY", "permits", PERMITS, owner, leaseMs],
  extend: (token, leaseMs) => ["SEMAPHORE.EXTEND", "permits", token, leaseMs],
  release: (_owner, token) => ["SEMAPHORE.RELEASE", "permits", token],
  leave: (owner) => ["SEMAPHORE.LEAVE", "permits", owner],
  holder: ["SEMAPHORE.HOLDERS", "permits"],
};

export const locks = (context: ExerciseContext): Exercise => leases(context, LOCK);
export const elections = (context: ExerciseContext): Exercise => leases(context, ELECTION);
export const semaphores = (context: ExerciseContext): Exercise => leases(context, SEMAPHORE);

function leases(context: ExerciseContext, type: LeaseType): Exercise {
  const { key: lease, permits } = type;
  const guarded = `${LIST}guarded by ${lease}`;
  const acquisitions: Acquisition[] = [];
  const uses: LeaseUse[] = [];
  /** For each value that a client has written under a lease, the fencing token that it sent with the write. */
  const tokenOf = new Map<Value, number>();
  const tally = { grants: 0, "handed over": 0, "fenced off": 0, "fenced writes": 0, "found taken": 0 };

  function* run(client: MachineClient): Step {
    if (client.rng.chance(0.2)) {
      yield* read(client);
      return;
    }
    const acquired = yield* acquire(client);
    if (acquired === undefined) return;
    tally.grants += 1;
    const { owner, token } = acquired;
    for (let times = client.rng.integer(4); times > 0 && !context.closing; times--) {
      // The pause is often longer than the lease.
      if (client.rng.chance(0.5)) yield* client.sleep(client.rng.next() * 1.5 * acquired.leaseMs);
      client.roam();
      if (client.rng.chance(0.25)) {
        yield* use(client, "use", token, type.extend(token, client.rng.pick(LEASES_MS)));
      } else yield* write(client, token);
    }
    if (client.rng.chance(0.4)) return;
    yield* use(client, "release", token, type.release(owner, token));
    // A write may still be on its way after the release.
    if (client.rng.chance(0.3)) yield* write(client, token);
  }

  function* acquire(client: MachineClient): Step<(Acquisition & { readonly token: number }) | undefined> {
    const owner = `o${context.unique()}`;
    const waits = type === ELECTION || client.rng.chance(0.6);
    const leaseMs = client.rng.pick(LEASES_MS);
    const acquisition: Acquisition = {
      lease,
      permits,
      owner,
      leaseMs,
      start: context.moment(),
      startAt: client.now,
    };
    acquisitions.push(acquisition);
    for (let attempt = 0; ; attempt++) {
      const start = context.moment();
      const raw = attempt === 0 && client.drawRaw();
      const result = yield* client.command(type.acquire(owner, leaseMs, waits), { raw });
      if (result.kind === "reply") {
        const reply = replyValue(result.reply);
        const token = waits ? (reply as readonly Value[])[0] : reply;
        if (typeof token === "number") {
          if (acquisition.queued !== undefined) tally["handed over"] += 1;
          return Object.assign(acquisition, { token, learned: context.moment(), learnedAt: client.now });
        }
        tally["found taken"] += 1;
        uses.push({ lease, f: "busy", token: 0, start, end: context.moment(), endAt: client.now, queued: waits });
        if (!waits) {
          acquisition.refused = true;
          return undefined;
        }
        acquisition.queued ??= context.moment();
      } else if (result.kind === "failed" && attempt === 0) {
        acquisition.refused = true;
        return undefined;
      } else if (result.kind === "unknown" && !waits) return undefined;
      if (context.closing || client.rng.chance(0.05)) {
        acquisition.left = true;
        yield* client.command(type.leave(owner));
        return undefined;
      }
      yield* client.sleep(client.rng.exponential(context.spec.timeoutMs / 2));
      client.roam();
    }
  }

  function* write(client: MachineClient, token: number): Step {
    const value = context.unique();
    tokenOf.set(value, token);
    const words = ["FENCE", lease, token, "RPUSH", guarded, value];
    const start = context.moment();
    let result: Result = { kind: "unknown" };
    const operation = function* (): Step<Result> {
      result = yield* client.command(words, { ...FENCED, raw: client.drawRaw() });
      return result;
    };
    yield* client.observe({ f: "append", key: guarded, value }, operation(), (reply) =>
      errorCode(reply) === "FENCED" ? { type: "fail" } : { type: "ok" },
    );
    record("use", token, start, result, client.now);
  }

  function* use(client: MachineClient, f: "use" | "release", token: number, words: Words): Step {
    const start = context.moment();
    record(f, token, start, yield* client.command(words, FENCED), client.now);
  }

  function record(f: "use" | "release", token: number, start: number, result: Result, endAt: number): void {
    if (result.kind === "failed") return;
    if (result.kind === "unknown") {
      // The lease may have ended at any time since, so later refusals are correct.
      const acquisition = acquisitions.find((one) => one.token === token);
      if (f === "release" && acquisition !== undefined) acquisition.left = true;
      return;
    }
    const isFenced = errorCode(result.reply) === "FENCED" || numberOf(result.reply) === 0;
    if (isFenced) tally["fenced off"] += 1;
    else if (f === "use") tally["fenced writes"] += 1;
    uses.push({ lease, f: isFenced ? "refused" : f, token, start, end: context.moment(), endAt });
  }

  function* read(client: MachineClient): Step {
    if (client.rng.chance(0.3)) {
      const result = yield* client.read(type.holder);
      if (result.kind === "reply" && result.reply.kind !== "null") {
        const holders = listOf(result.reply)[0] as readonly (readonly Value[])[];
        if (holders.length > permits) context.fail(`${lease} has ${holders.length} holders, and ${permits} permits`);
        for (const [owner, , left] of holders)
          if (!(Number(left) > 0)) context.fail(`${owner} holds ${lease} for ${left} ms`);
      }
      return;
    }
    const operation = client.read(["LRANGE", guarded, 0, -1]);
    yield* client.observe({ f: "read", key: guarded, value: null }, operation, (reply) => {
      checkOrder(listOf(reply));
      return { type: "ok", value: listRead(reply) };
    });
  }

  /**
   * Checks the list to which lease holders append, each with its fencing token. If the lease allows only one holder at a time,
   * all values that were written with one token must come before those with a newer token.
   */
  function checkOrder(values: readonly Value[]): void {
    let last = 0;
    for (const value of permits === 1 ? values : []) {
      const token = tokenOf.get(value) ?? 0;
      if (token < last) context.fail(`a write with token ${token} of ${lease} got in after one with token ${last}`);
      last = Math.max(last, token);
    }
  }

  function check({ addVerdict, clocksRight, fail, log, query }: ExerciseEnd): void {
    const commands = log.commands.filter(({ words }) => words[1] === lease);
    for (const fault of checkReplies(commands, log.times).slice(0, 3)) fail(fault);
    checkOrder(listOf(query("LRANGE", guarded, 0, -1)));
    addVerdict("safety", "leases", checkLeases({ acquisitions, uses, clocksRight, budget: BUDGET }));
  }

  return {
    run,
    check,
    get counts() {
      return Object.fromEntries(Object.entries(tally).map(([name, count]) => [`${lease}: ${name}`, count]));
    },
  };
}

// A simple model of leases. From the log and the time of every commit it computes the reply of each command. This checks rules
// that no client can observe: a lease expires in the first commit whose log time has reached its deadline, the first owner in the
// queue gets the lease in the same commit, and nothing else ends a lease.

interface Holder {
  readonly owner: string;
  endsAt: Millis;
  /**
   * The holder's fencing token. The checker cannot predict which token the cluster chooses, so it is undefined until a reply
   * shows it.
   */
  token: number | undefined;
}

/**
 * The current time for the reference model of leases. `time` is the log time of the current commit. `start` is the time from
 * which the lease durations and timeouts of the current command count.
 */
interface Now {
  readonly time: Millis;
  readonly start: Millis;
}

interface Lease {
  readonly permits: number;
  holders: Holder[];
  queue: { readonly owner: string; leaseMs: Millis; until: Millis }[];
}

/**
 * Replays the lease commands of the log on a simple reference model of leases. Returns a message for each logged reply that
 * differs from the model's, in order.
 */
function checkReplies(commands: readonly LoggedCommand[], times: ReadonlyMap<CommitIndex, Millis>): readonly string[] {
  const all = new Map<string, Lease>();
  const faults: string[] = [];
  let next = 0;
  for (const [index, time] of [...times].sort(([left], [right]) => left - right)) {
    for (const lease of all.values()) advance(lease, { time, start: time });
    for (; commands[next]?.index === index; next++) {
      const { reply, start, words } = commands[next]!;
      const value = errorCode(reply) ?? replyValue(reply);
      const fault = applyCommand(all, words, value, { time, start });
      if (fault !== undefined)
        faults.push(`${words.join(" ")} in commit ${index} was answered ${JSON.stringify(value)}: ${fault}`);
    }
  }
  return faults;
}

/**
 * Advances the checker's model of a lock or semaphore to the given time. It removes expired holders and waiters, and grants the
 * free permits to the waiters at the front of the queue.
 */
function advance(lease: Lease, { start, time }: Now): void {
  lease.holders = lease.holders.filter(({ endsAt }) => endsAt > time);
  lease.queue = lease.queue.filter(({ until }) => until > time);
  while (lease.holders.length < lease.permits && lease.queue.length > 0) {
    const { leaseMs, owner } = lease.queue.shift()!;
    lease.holders.push({ owner, endsAt: start + leaseMs, token: undefined });
  }
}

/**
 * Applies a lease command to the reference model of leases. Returns a message if `reply`, the cluster's actual reply, differs
 * from the model's, and otherwise undefined.
 */
function applyCommand(
  all: Map<string, Lease>,
  [name = "", key = "", ...args]: readonly string[],
  reply: Value,
  now: Now,
): string | undefined {
  const hasPermits = name === "SEMAPHORE.TRY" || name === "SEMAPHORE.WAIT";
  const rest = hasPermits ? args.slice(1) : args;
  const lease = all.get(key) ?? { permits: hasPermits ? Number(args[0]) : 1, holders: [], queue: [] };
  const [first = "", second = "", third = ""] = rest;
  switch (name) {
    case "LOCK.TRY":
    case "SEMAPHORE.TRY":
      all.set(key, lease);
      return compareToken(grant(lease, first, now.start + Number(second)), reply);
    case "LOCK.WAIT":
    case "SEMAPHORE.WAIT":
    case "ELECTION.STAND": {
      all.set(key, lease);
      const [token, place] = reply as readonly Value[];
      const holder = grant(lease, first, now.start + Number(second));
      if (holder === undefined) {
        const until = third === "" ? Number.POSITIVE_INFINITY : now.start + Number(third);
        const queued = lease.queue.find(({ owner }) => owner === first);
        if (queued === undefined) lease.queue.push({ owner: first, leaseMs: Number(second), until });
        else Object.assign(queued, { leaseMs: Number(second), until });
      }
      const due = holder === undefined ? lease.queue.findIndex(({ owner }) => owner === first) + 1 : 0;
      return place === due ? compareToken(holder, token ?? null) : `place ${due} in line was due`;
    }
    case "LOCK.EXTEND":
    case "ELECTION.KEEP":
    case "SEMAPHORE.EXTEND":
    case "FENCE": {
      const holder = lease.holders.find(({ token }) => token === Number(first));
      if (holder !== undefined && name !== "FENCE") holder.endsAt = Math.max(holder.endsAt, now.start + Number(second));
      return compareFenced(holder !== undefined, reply);
    }
    case "LOCK.RELEASE":
    case "SEMAPHORE.RELEASE": {
      const holder = lease.holders.find(({ token }) => token === Number(first));
      lease.holders = lease.holders.filter((other) => other !== holder);
      if (holder !== undefined) advance(lease, now);
      return compareFenced(holder !== undefined, reply);
    }
    case "LOCK.LEAVE":
    case "SEMAPHORE.LEAVE":
    case "ELECTION.RESIGN": {
      const isKnown = [...lease.holders, ...lease.queue].some(({ owner }) => owner === first);
      lease.holders = lease.holders.filter(({ owner }) => owner !== first);
      lease.queue = lease.queue.filter(({ owner }) => owner !== first);
      advance(lease, now);
      return reply === (isKnown ? 1 : 0) ? undefined : `${isKnown ? 1 : 0} was due`;
    }
    default:
      return undefined;
  }
}

/**
 * Applies an attempt to acquire a lock or semaphore to the checker's model. If `owner` is already a holder, its lease is extended
 * to `endsAt`; otherwise it becomes a holder if a permit is free and the queue is empty. Returns the holder, or undefined if
 * `owner` must wait.
 */
function grant(lease: Lease, owner: string, endsAt: Millis): Holder | undefined {
  const own = lease.holders.find((holder) => holder.owner === owner);
  if (own !== undefined) own.endsAt = Math.max(own.endsAt, endsAt);
  if (own !== undefined || lease.holders.length >= lease.permits || lease.queue.length > 0) return own;
  const holder = { owner, endsAt, token: undefined };
  lease.holders.push(holder);
  return holder;
}

function compareToken(holder: Holder | undefined, reply: Value): string | undefined {
  if (holder === undefined) return reply === null ? undefined : "it was not its turn";
  if (typeof reply !== "number") return `it was the turn of ${holder.owner}`;
  holder.token ??= reply;
  return holder.token === reply ? undefined : `its token was ${holder.token}`;
}

function compareFenced(holds: boolean, reply: Value): string | undefined {
  if (holds) return reply === "FENCED" ? "the token holds it" : undefined;
  return reply === "FENCED" ? undefined : "the token does not hold it";
}
