// Broken rules of the state machine: a command or the machine is changed, never the production code.

import { decodeCommand, encodeCommand, isRejection } from "@quorate/core";
import { ClusterClock } from "@quorate/engine/internals";
import { type DeclaredError, KeyWaiters, type Machine, type TableEntry } from "@quorate/machine";
import type { TimedFault } from "../src/fault/fault.ts";
import type { ExerciseFactory } from "../src/machine/exercise.ts";
import { audit } from "../src/machine/exercises/audit.ts";
import { changes } from "../src/machine/exercises/changes.ts";
import { accounts, lists, once, queues, registers, transactions } from "../src/machine/exercises/data.ts";
import { expiringKeys, timers } from "../src/machine/exercises/deadlines.ts";
import { feeds } from "../src/machine/exercises/feeds.ts";
import { elections, locks } from "../src/machine/exercises/leases.ts";
import { limits } from "../src/machine/exercises/limits.ts";
import { ordered } from "../src/machine/exercises/ordered.ts";
import { outcomes } from "../src/machine/exercises/outcomes.ts";
import { polls } from "../src/machine/exercises/polls.ts";
import { retries } from "../src/machine/exercises/retries.ts";
import { tenants } from "../src/machine/exercises/tenants.ts";
import { consumerGroup, numberedQueue, reliableQueue, WORKER_EXERCISES } from "../src/machine/exercises/workers.ts";
import { machineWorkload } from "../src/machine/machine-workload.ts";
import { listOf } from "../src/machine/words.ts";
import { createRng } from "../src/rng.ts";
import { randomFaults } from "../src/scenario/random-faults.ts";
import { defineScenario } from "../src/scenario/scenario.ts";
import { DEFAULT_WORKLOAD } from "../src/workload/workload.ts";
import { type Canary, replace } from "./canary.ts";

type Prepare = (machine: Machine) => void;

interface Parts extends Pick<Canary, "name" | "about" | "report" | "sabotage" | "verdict"> {
  readonly exercises: readonly ExerciseFactory[];
  readonly prepare?: Prepare;
  /** The faults to inject in this canary's scenario. Default: random faults. */
  readonly faults?: readonly TimedFault[];
}

function canary({ about, exercises: factories, faults, prepare, ...parts }: Parts): Canary {
  const exercises = factories.map((of) => ({ of, weight: 1 }));
  return {
    ...parts,
    about,
    broken: prepare === undefined ? {} : { uses: machineWorkload({ exercises, prepare }) },
    scenario: (seed) =>
      defineScenario({
        name: "machine-canary",
        about,
        delays: { kind: "even", from: 1, to: 6 },
        noticeMs: [30, 80],
        workload: { ...DEFAULT_WORKLOAD, clients: 6, keys: 1, thinkMs: 3, timeoutMs: 100, roam: 0.5 },
        faults:
          faults ?? randomFaults({ members: 3, count: 5, withinMs: 900, lastsMs: 300 }, createRng(seed).fork("faults")),
        chaosMs: [1_200, 1_200],
        uses: machineWorkload({ exercises }),
      }),
  };
}

/**
 * Returns a function that replaces the implementation of the command `name` in a state machine, to introduce a deliberate defect.
 * `change` gets the original definition, and returns the new implementation.
 */
function redefine(name: string, change: (definition: TableEntry) => TableEntry["run"]): Prepare {
  return ({ commands }) => {
    const definition = commands.get(name.toLowerCase())!;
    (commands as unknown as Map<string, TableEntry>).set(name.toLowerCase(), {
      ...definition,
      run: change(definition),
    });
  };
}

const reorder = (change: { readonly after?: number; readonly generation?: number }): Prepare =>
  rewrite(({ session, ...command }) => ({
    ...command,
    session: session?.order === undefined ? session : { ...session, order: { ...session.order, ...change } },
  }));

/**
 * Returns a function that introduces a deliberate defect into a state machine: every command of the log passes through `change`
 * before it is applied.
 */
function rewrite(
  change: (command: Parameters<typeof encodeCommand>[0]) => Parameters<typeof encodeCommand>[0],
): Prepare {
  const rewritten = (bytes: Uint8Array): Uint8Array => {
    const command = decodeCommand(bytes);
    return isRejection(command) ? bytes : encodeCommand(change(command));
  };
  return (machine) => {
    const { applyInSteps } = machine;
    machine.applyInSteps = (context, groups) =>
      applyInSteps.call(
        machine,
        context,
        groups.map(({ payload, ...group }) => ({ ...group, payload: payload.map(rewritten) })),
      );
  };
}

/**
 * Returns a deliberate defect that alters the time to live of each `SET key value PX ttl`. `change` returns the new time to live,
 * or undefined for no expiry.
 */
function setTtl(change: (ttlMs: number) => number | undefined): Prepare {
  return redefine("SET", ({ run }) => (context, args) => {
    if (args[2] !== "PX") return run(context, args);
    const ttlMs = change(Number(args[3]));
    return run(context, ttlMs === undefined ? args.slice(0, 2) : [...args.slice(0, 3), String(ttlMs)]);
  });
}

/** A deliberate defect that makes `FENCE` run its command without checking the fencing token. */
export const ignoreFence: Prepare = redefine(
  "FENCE",
  () =>
    (context, [, , ...words]) =>
      context.call(words),
);

/**
 * Returns a deliberate defect that makes the replicas diverge: `SET` appends "0" to its value on every second state machine, and
 * "1" on the others.
 */
function storeDifferently(): Prepare {
  let machines = 0;
  return (machine) => {
    const suffix = String(machines++ % 2);
    redefine(
      "SET",
      ({ run }) =>
        (context, [key, value, ...options]) =>
          run(context, [key!, value! + suffix, ...options]),
    )(machine);
  };
}

/**
 * A deliberate defect: a ballot for a vote that is already approved runs the vote's commands again, although it only repeats an
 * earlier ballot.
 */
const runCommandsAgain: Prepare = redefine("VOTE.CAST", ({ run }) => (context, args) => {
  const before = listOf(context.call(["VOTE.GET", args[0]!]));
  const field = (name: string): unknown => before[before.indexOf(name) + 1];
  const reply = run(context, args);
  if (field("state") === "approved") for (const words of field("onApproval") as string[][]) context.call(words);
  return reply;
});

export const MACHINE_CANARIES: readonly Canary[] = [
  canary({
    name: "vote-runs-twice",
    about: "a repeated ballot runs the commands of its vote again",
    exercises: [polls],
    prepare: runCommandsAgain,
    report: /vote \d+ ran the commands \["then","then"/,
  }),
  canary({
    name: "audit-misses-scripts",
    about: "the audit log does not see the writes of scripts",
    exercises: [audit],
    faults: [],
    prepare: redefine("EVAL", ({ run }) => (context, args) => {
      const { log } = context;
      const { observer } = log;
      log.observer = undefined;
      try {
        return run(context, args);
      } finally {
        log.observer = observer;
      }
    }),
    report: /the audit log has \d+ entries for \d+ changes/,
  }),
  canary({
    name: "predecessor-ignored",
    about: "an ordered command does not wait for its predecessor",
    exercises: [ordered],
    report: /the ordered commands of/,
    prepare: reorder({ after: 0 }),
  }),
  canary({
    name: "generation-ignored",
    about: "a session stays in its first generation",
    exercises: [ordered],
    report: /the ordered commands of/,
    prepare(machine) {
      reorder({ generation: 1 })(machine);
      redefine(
        "SESSION.ATTACH",
        ({ run }) =>
          (context, args) =>
            run(context, args.with(1, "1")),
      )(machine);
    },
  }),
  canary({
    name: "once-forgets",
    about: "ONCE keeps an id for one millisecond",
    exercises: [retries],
    report: /ONCE id\d+ returned \d+, and then/,
    prepare: redefine(
      "ONCE",
      ({ run }) =>
        (context, args) =>
          run(context, args.with(2, "1")),
    ),
  }),
  canary({
    name: "feed-keeps-undone",
    about: "a feed records the changes of a transaction that was undone",
    exercises: [feeds],
    report: /the copy of the feed shows half a transaction/,
    prepare: redefine("TXN", ({ run }) => (context, args) => {
      context.derivedIndexes.undoChangeRecords = () => undefined;
      return run(context, args);
    }),
  }),
  canary({
    name: "feed-forgets-deferred",
    about: "a feed never copies a key that it has deferred",
    exercises: [feeds],
    report: /the copy of the feed answers MGET/,
    prepare: redefine("SETRANGE", ({ run }) => (context, args) => {
      context.derivedIndexes.schedule = () => undefined;
      return run(context, args);
    }),
  }),
  canary({
    name: "feed-forged",
    about: "clients may write the stream of a feed",
    exercises: [feeds],
    report: /a client has forged the feed/,
    prepare: redefine("FEED.CREATE", ({ run }) => (context, args) => {
      context.keys.reservations = [];
      return run(context, args);
    }),
  }),
  canary({
    name: "fence-ignored",
    about: "FENCE accepts every token",
    exercises: [locks],
    report: /the token does not hold it|got in after one with token/,
    prepare: ignoreFence,
  }),
  canary({
    name: "expires-early",
    about: "a key expires in half of its time to live",
    exercises: [expiringKeys],
    report: /was not due then|but lent until/,
    prepare: setTtl((ttlMs) => Math.ceil(ttlMs / 2)),
  }),
  canary({
    name: "never-expires",
    about: "a key with a time to live never expires",
    exercises: [expiringKeys],
    report: /nothing happened|but lent until/,
    prepare: setTtl(() => undefined),
  }),
  canary({
    name: "expires-by-reader-clock",
    about: "a replica hides a key that is expired only by its own clock",
    exercises: [expiringKeys],
    report: /after it was gone/,
    sabotage: () => replace(ClusterClock.prototype, "estimate", (_, wall) => wall),
    faults: [
      { at: 100, fault: { verb: "jump", member: 0, by: 300 } },
      { at: 100, fault: { verb: "jump", member: 2, by: -300 } },
    ],
    prepare: (machine) => {
      const { query } = machine;
      machine.query = (words, wall) => {
        const answer = query.call(machine, words, wall);
        return "deadline" in answer ? { reply: { kind: "null" } } : answer;
      };
    },
  }),
  canary({
    name: "session-ignored",
    about: "a repeated command of a session is applied again",
    exercises: [once, registers],
    report: /applied 2 times/,
    prepare: rewrite((command) => ({ ...command, session: undefined })),
  }),
  canary({
    name: "timer-repeats",
    about: "a timer applies its command twice",
    exercises: [timers],
    report: /ran twice/,
    prepare: redefine(
      "TIMER.SET",
      ({ run }) =>
        (context, args) =>
          run(context, [...args, args.at(-1)!]),
    ),
  }),
  canary({
    name: "timer-early",
    about: "a timer runs after half of its delay",
    exercises: [timers],
    report: /was not due then/,
    prepare: redefine(
      "TIMER.SET",
      ({ run }) =>
        (context, [name, ms, ...words]) =>
          run(context, [name!, String(Math.ceil(Number(ms) / 2)), ...words]),
    ),
  }),
  canary({
    name: "transaction-not-atomic",
    about: "a failed transaction keeps the changes before the failure",
    exercises: [accounts],
    report: /the accounts hold/,
    prepare: redefine("TXN", ({ run }) => (context, args) => {
      try {
        return run(context, args);
      } catch (error) {
        return (error as DeclaredError).declared;
      }
    }),
  }),
  canary({
    name: "watch-ignored",
    about: "TXN.EXEC ignores changes of watched keys",
    exercises: [transactions],
    report: /not strictly serializable/,
    prepare: redefine(
      "TXN.EXEC",
      ({ run }) =>
        (context, [watched, ...args]) =>
          run(context, ["0", ...args.slice(2 * Number(watched))]),
    ),
  }),
  canary({
    name: "lock-queue-order",
    about: "a client that repeats LOCK.WAIT moves to the end of the queue",
    exercises: [locks],
    report: /place \d+ in line was due|it was the turn of|it was not its turn/,
    prepare: redefine("LOCK.WAIT", ({ run }) => (context, args) => {
      const reply = run(context, args);
      const waits = reply.kind === "array" && reply.items[0]?.kind === "null";
      if (!waits) return reply;
      context.call(["LOCK.LEAVE", args[0]!, args[1]!]);
      return run(context, args);
    }),
  }),
  canary({
    name: "lease-short",
    about: "a lease ends after half of its time",
    exercises: [elections],
    report: /the token holds it|it was not its turn|it was the turn of|place \d+ in line/,
    prepare: redefine(
      "ELECTION.STAND",
      ({ run }) =>
        (context, [key, owner, ms]) =>
          run(context, [key!, owner!, String(Math.ceil(Number(ms) / 2))]),
    ),
  }),
  canary({
    name: "not-after-ignored",
    about: "a command is applied after its `notAfter` time",
    exercises: [registers, once, lists],
    report: /ms after its time/,
    prepare: rewrite((command) => ({ ...command, notAfter: Number.MAX_SAFE_INTEGER })),
  }),
  canary({
    name: "change-missing",
    about: "CHANGES.READ leaves out a change",
    exercises: [changes, lists],
    report: /came where \d+ was due|goes on at/,
    prepare: redefine("CHANGES.READ", ({ run }) => (context, args) => {
      const reply = run(context, args);
      const [next, page] = reply.kind === "array" ? reply.items : [];
      if (next === undefined || page?.kind !== "array" || page.items.length < 3) return reply;
      return { kind: "array", items: [next, { kind: "array", items: page.items.toSpliced(1, 1) }] };
    }),
  }),
  canary({
    name: "counter-unbounded",
    about: "COUNTER.ADD ignores its minimum",
    exercises: [limits],
    report: /left of 20/,
    prepare: redefine(
      "COUNTER.ADD",
      ({ run }) =>
        (context, [key, amount]) =>
          run(context, [key!, amount!]),
    ),
  }),
  canary({
    name: "rate-unlimited",
    about: "RATE.TAKE does not count what it allows",
    exercises: [limits],
    report: /were taken within/,
    prepare: redefine(
      "RATE.TAKE",
      ({ run }) =>
        (context, args) =>
          run(context, [...args, "COUNT", "0"]),
    ),
  }),
  canary({
    name: "queue-order",
    about: "RPOP returns the newest element of a queue",
    exercises: [queues],
    report: /explains what came out/,
    prepare: redefine("RPOP", () => (context, args) => context.call(["LPOP", ...args])),
  }),
  canary({
    name: "move-copies",
    about: "BLMOVE leaves the element in the queue",
    exercises: [reliableQueue],
    report: /is doubled/,
    prepare: redefine("BLMOVE", ({ run }) => (context, args) => {
      const reply = run(context, args);
      if (reply.kind === "bulk") context.call(["RPUSH", args[0]!, reply.value]);
      return reply;
    }),
  }),
  canary({
    name: "group-forgets",
    about: "a consumer group forgets the entries that a worker has received",
    exercises: [consumerGroup],
    report: /elements of events: .* lost/,
    prepare: redefine(
      "XREADGROUP",
      ({ run }) =>
        (context, args) =>
          run(context, [...args.slice(0, 3), "NOACK", ...args.slice(3)]),
    ),
  }),
  canary({
    name: "session-ignored-by-workers",
    about: "the repeated commands of producers and workers are applied again",
    exercises: [numberedQueue],
    report: /elements of tasks: .* is doubled/,
    prepare: rewrite((command) => ({ ...command, session: undefined })),
  }),
  canary({
    name: "effect-forgotten",
    about: "a script that fails after a write is reported as rejected",
    exercises: [outcomes],
    report: /was reported as rejected, but is committed/,
    prepare: redefine("EVAL", ({ run }) => (context, args) => {
      const { count } = context.effects;
      const reply = run(context, args);
      context.effects.resetTo(count);
      return reply;
    }),
  }),
  canary({
    name: "effect-invented",
    about: "a module's command that fails before its write is reported as committed",
    exercises: [outcomes],
    report: /was reported as committed, but is rejected/,
    prepare: redefine("FAILING.RUN", ({ run }) => (context, args) => ({ ...run(context, args), effect: "kept" })),
  }),
  canary({
    name: "not-woken",
    about: "commands that wait for a key are not woken",
    exercises: WORKER_EXERCISES,
    verdict: "no-progress",
    report: /operations without a reply/,
    sabotage: () => replace(KeyWaiters.prototype, "wakeFor", () => undefined),
  }),
  canary({
    name: "tenant-flushes-all",
    about: "FLUSHALL of a tenant removes the keys of other users",
    exercises: [registers, tenants],
    report: /linearizable/,
    prepare: redefine(
      "FLUSHALL",
      ({ run }) =>
        (context, args) =>
          context.databases.visit(0, () => run(context, args)),
    ),
  }),
  canary({
    name: "state-diverges",
    about: "replicas store different values for the same command",
    exercises: [registers],
    report: /state|digest/,
    prepare: storeDifferently(),
  }),
];
