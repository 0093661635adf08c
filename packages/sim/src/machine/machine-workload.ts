// The workload of the machine: clients run exercises on it, and all results are checked. Custom modules and exercises can be added.
import type { Build } from "@quorate/core";
import {
  type ApplicationModule,
  assertModules,
  byteString,
  createMachine,
  type Digester,
  type Machine,
  type MachineConfig,
  MemoryStore,
  type Module,
  waitingTime,
} from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { checkLinearizable } from "../checkers/linearizable.ts";
import { checkDurability, checkRepetitions } from "../checkers/log-checkers.ts";
import { checkSerializable } from "../checkers/serializable.ts";
import { pairOperations } from "../history/operation.ts";
import type { CommandEffect, FinishedRun, Workload, WorkloadHost } from "../workload/workload.ts";
import { FIRST_BUILD } from "../world/builds.ts";
import type { Replica } from "../world/replica.ts";
import type { AppliedCommit } from "../world/state.ts";
import { CommandLog } from "./command-log.ts";
import {
  type Change,
  type Exercise,
  type ExerciseContext,
  type ExerciseEnd,
  type ExerciseFactory,
  LIST,
} from "./exercise.ts";
import { lists, registers, transactions } from "./exercises/data.ts";
import { EXERCISES } from "./exercises/index.ts";
import { failingModule } from "./failing.ts";
import { createActiveMachine, type LocalActivity } from "./local-activity.ts";
import { MachineClient } from "./machine-client.ts";
import { listOf, wordsOf } from "./words.ts";

export interface WeightedExercise {
  readonly of: ExerciseFactory;
  readonly weight: number;
}

export interface MachineWorkloadOptions {
  /** The exercises that the clients run, with their weights. Default: all exercises of the built-in machine, with equal weights. */
  readonly exercises?: readonly WeightedExercise[];
  /** The modules to load in addition to that of Redis, and that of the exercise `outcomes`. */
  readonly modules?: readonly ApplicationModule[];
  /** Returns further modules for a simulated replica that runs this build. */
  readonly modulesOf?: (build: Build) => readonly Module[];
  readonly config?: Partial<MachineConfig>;
  readonly digester?: Digester;
  readonly otherDigester?: Digester;
  /**
   * Whether the two Quorate versions of an upgrade scenario measure the work and allocation of a command differently. Unless this
   * is true, the state digests also cover these measurements, so that any difference between replicas is detected.
   */
  readonly countsDiffer?: boolean;
  /** A function that modifies each new state machine. Canaries use it to inject a defect. */
  readonly prepare?: (machine: Machine) => void;
  /** If set, each replica has its own random reads, flush times and cache size. */
  readonly activity?: LocalActivity;
}

/** The number of commits between two comparisons of the states, if the replicas flush at their own times. */
const DIGEST_COMMITS = 16;

export function machineWorkload(options: MachineWorkloadOptions = {}): Workload {
  return {
    digestCommits: options.activity === undefined ? 1 : DIGEST_COMMITS,
    createMachine(cluster, build = undefined, rng = undefined) {
      const { activity, config, digester, modules = [], modulesOf, otherDigester, prepare } = options;
      assertModules(modules);
      const settings = {
        store: new MemoryStore(),
        ...(cluster === undefined ? {} : { cluster }),
        ...(config === undefined ? {} : { config }),
        modules: [redisModule, failingModule, ...modules, ...(modulesOf?.(build ?? FIRST_BUILD) ?? [])],
        ...(build === undefined ? {} : { levelMax: build.level, counts: build.counts }),
        digestsCounts: options.countsDiffer !== true,
        ...(digester === undefined ? {} : { digester }),
        ...(otherDigester === undefined ? {} : { otherDigester }),
      };
      const machine = activity && rng ? createActiveMachine(settings, rng, activity) : createMachine(settings);
      prepare?.(machine);
      return machine;
    },
    open: (host) => new MachineClients(host, options.exercises ?? EXERCISES.map((of) => ({ of, weight: 1 }))),
  };
}

/**
 * A workload of registers, lists and transactions. It is enough to detect lost, repeated, reordered and stale operations, at a
 * low cost.
 */
export const BASIC_WORKLOAD: Workload = machineWorkload({
  exercises: [
    { of: registers, weight: 9 },
    { of: lists, weight: 4 },
    { of: transactions, weight: 1 },
  ],
});

export class MachineClients implements ExerciseContext {
  readonly #host: WorkloadHost;
  readonly #log: CommandLog;
  readonly #violations = new Set<string>();
  readonly #counts = new Map<string, number>();
  readonly #exercises: readonly Exercise[];
  /** The list from which clients pick an exercise at random. Each exercise appears as many times as its weight. */
  readonly #weighted: readonly Exercise[];
  readonly #clients: readonly MachineClient[];
  readonly #watchers: readonly { readonly client: MachineClient; readonly exercise: Exercise }[];
  #unique = 0;
  #moment = 0;

  constructor(host: WorkloadHost, exercises: readonly WeightedExercise[]) {
    this.#host = host;
    const { commands } = host.replicas[0]!.machine;
    const waits = (words: readonly Uint8Array[]): boolean => {
      const texts = words.map(byteString);
      const command = commands.get(texts[0]?.toLowerCase() ?? "");
      return command?.blocks !== undefined && waitingTime(command, texts) !== undefined;
    };
    this.#log = new CommandLog((text) => this.fail(text), waits);
    this.#exercises = exercises.map(({ of }) => of(this));
    this.#weighted = exercises.flatMap(({ weight }, at) => new Array<Exercise>(weight).fill(this.#exercises[at]!));
    const context = {
      waits,
      fail: (text: string) => this.fail(text),
      unique: () => this.unique(),
      count: (name: string) => void this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1),
      isClosing: () => this.closing,
    };
    const client = (number: number): MachineClient =>
      new MachineClient(host, context, number, host.rng.fork(`client ${number}`));
    this.#clients = Array.from({ length: host.spec.clients }, (_, number) => client(number));
    this.#watchers = this.#exercises
      .flatMap((exercise) => new Array<Exercise>(exercise.watchers ?? 0).fill(exercise))
      .map((exercise, at) => ({ exercise, client: client(host.spec.clients + at) }));
  }

  get now(): number {
    return this.#host.now;
  }

  get spec(): WorkloadHost["spec"] {
    return this.#host.spec;
  }

  get closing(): boolean {
    return !this.#host.open;
  }

  get busy(): boolean {
    return this.#clients.some(({ busy }) => busy);
  }

  /**
   * The number of simulated clients, including those that only watch, that are still in the middle of their work, for example
   * because a reply is missing.
   */
  get waiting(): number {
    return [...this.#clients, ...this.#watchers.map(({ client }) => client)].filter(({ busy }) => busy).length;
  }

  unique(): number {
    return ++this.#unique;
  }

  moment(): number {
    return ++this.#moment;
  }

  fail(text: string): void {
    this.#violations.add(text);
  }

  start(): void {
    for (const client of this.#clients) this.#next(client);
    for (const { client, exercise } of this.#watchers) {
      if (exercise.watch !== undefined) client.run(exercise.watch(client), () => undefined);
    }
  }

  /**
   * Records and checks a commit. Returns one entry for each of its commands, in order, with the command's name and whether the
   * command took effect here, as opposed to, for example, being a duplicate of an earlier one.
   */
  effects(commit: AppliedCommit): readonly CommandEffect[] {
    return this.#log.effects(commit, (author) => this.#host.replicas.some(({ self }) => self === author));
  }

  check(run: FinishedRun): void {
    const { addVerdict, checkHistories, isViolated, recorder, replicas, results } = run;
    const { applied } = recorder;
    addVerdict("safety", "repetitions", checkRepetitions(applied));
    addVerdict("safety", "durability", checkDurability({ results, applied }));
    const running = replicas.filter(({ isUp }) => isUp);
    for (const replica of running) this.scrub(replica, "at the end");
    // Not every commit has compared the states.
    const digests = new Map<number, string>();
    for (const { index, machine, self } of running) {
      // A run can end in the pause of a commit that a deadline has caused, and such a state has no digest.
      if (machine.isApplying) continue;
      if ((digests.get(index) ?? machine.digest) !== machine.digest)
        this.fail(`replica ${self} ends with another state after commit ${index}`);
      digests.set(index, machine.digest);
    }
    const furthest = running.sort((left, right) => right.index - left.index)[0];
    if (!isViolated && furthest !== undefined) this.#checkExercises(run, furthest);
    for (const text of this.#violations) run.add({ kind: "safety", text });
    // After another violation, a search of the histories would find nothing new.
    if (isViolated || !checkHistories || this.#violations.size > 0) return;
    const operations = pairOperations(this.#host.history.events);
    const single = operations.filter(({ f }) => f !== "txn");
    const isList = ({ key }: { readonly key: string }): boolean => key.startsWith(LIST);
    addVerdict("safety", "lists", checkLinearizable(single.filter(isList), { model: "list" }));
    const registerOperations = single.filter((operation) => !isList(operation));
    addVerdict("safety", "linearizability", checkLinearizable(registerOperations, { model: "register" }));
    addVerdict("safety", "serializability", checkSerializable(operations.filter(({ f }) => f === "txn")));
  }

  /** The number of times that each notable event occurred in the run, by event name. Coverage tables show these counts. */
  get counts(): Readonly<Record<string, number>> {
    const counts = new Map([
      ...this.#counts,
      ["repetitions recognised", this.#log.repetitions],
      ["late", this.#log.late],
      ...(this.#log.postponed > 0 ? [["postponed", this.#log.postponed] as const] : []),
    ]);
    for (const exercise of this.#exercises) {
      for (const [name, count] of Object.entries(exercise.counts ?? {}))
        counts.set(name, (counts.get(name) ?? 0) + count);
    }
    return Object.fromEntries([...counts].sort(([left], [right]) => (left < right ? -1 : left > right ? 1 : 0)));
  }

  #next(client: MachineClient): void {
    this.#host.after(client.rng.exponential(this.#host.spec.thinkMs), () => {
      if (this.closing) return;
      if (this.#host.isPaused) return this.#next(client);
      client.roam();
      client.run(client.rng.pick(this.#weighted).run(client), () => this.#next(client));
    });
  }

  #checkExercises({ addVerdict, checkHistories, clocksRight, expiryLateMs }: FinishedRun, replica: Replica): void {
    const query: ExerciseEnd["query"] = (...words) => {
      const answer = replica.machine.query(wordsOf(words), 0);
      if ("reply" in answer) return answer.reply;
      throw new Error(`${words.join(" ")} found a passed deadline at ${answer.deadline}, with a clock of 0`);
    };
    const end: ExerciseEnd = {
      clocksRight,
      expiryLateMs,
      checkHistories,
      addVerdict,
      log: this.#log,
      changes: readChanges(query),
      fail: (text) => this.fail(text),
      query,
    };
    for (const exercise of this.#exercises) exercise.check?.(end);
  }

  /**
   * Checks that the state digests of a replica match its actual data, and reports a violation otherwise. `when` is the moment of
   * the check, for the message.
   */
  scrub({ machine, self }: Replica, when: string): void {
    this.#counts.set("scrubs", (this.#counts.get("scrubs") ?? 0) + 1);
    if (!machine.scrub()) this.fail(`the state of replica ${self} does not match its digest ${when}`);
  }
}

function readChanges(query: ExerciseEnd["query"]): readonly Change[] {
  const [first, last] = listOf(query("CHANGES.RANGE")) as readonly [number, number];
  const changes: Change[] = [];
  for (let cursor = first; cursor <= last;) {
    // A larger page can exceed the limits of a scenario.
    const reply = query("CHANGES.READ", cursor, "COUNT", 50);
    if (reply.kind === "error") throw new Error(`CHANGES.READ ${cursor} has failed: ${reply.text}`);
    const [next, page] = listOf(reply) as readonly [
      number,
      readonly (readonly [number, string, string | number, number])[],
    ];
    changes.push(...page.map(([, event, key, index]) => ({ event, key: String(key), index })));
    if (!(next > cursor)) break;
    cursor = next;
  }
  return changes;
}
