// The order of the work around the commands of a commit. Three groups of sources take turns (turns.ts), each with its own account:
//
// - Background work: deadlines that run no commands, derived indexes, eviction and garbage. pace.ts gives its steps.
// - Clock updates, which advance the clock of a module, such as that of etcd's leases. They get the same steps again, because the module
//   would mistake a wait behind other work for an outage.
// - Timers and other deadlines that run commands. The commit budget and the rate limits pace them.
import type { TimerQueue } from "../accounts/deadlines.ts";
import { TURNS_KEYS } from "../base/layout.ts";
import { EvictionSource, garbageSources, indexSources } from "./background-work.ts";
import { deadlineSources, dueQueues, kindOf } from "./due-deadlines.ts";
import type { KernelContext } from "./kernel-context.ts";
import { Pace, StepAccount } from "./pace.ts";
import { type Account, type Source, Turns } from "./turns.ts";

type Steps = Generator<undefined, void>;

/** The timers that a commit may run for each of its commands, in addition to `timersPerCommit`, and the most commands that count. */
const TIMERS_PER_COMMAND = 2;
const COMMANDS_MAX = 2000;
/**
 * The steps with which a commit may make room for the data that it has added, in addition to those that it has earned. They are
 * many, because one large value can displace thousands of small keys.
 */
const ROOM_STEPS = 3_200_000;

export class Schedule {
  readonly #context: KernelContext;
  readonly #pace: Pace;
  readonly #timersMax: number;
  readonly #background: StepAccount;
  readonly #clocks: StepAccount;
  readonly #backgroundTurns: Turns;
  readonly #clockTurns: Turns;
  /** The timer queues that were due when the commit began. Deadlines that its commands set wait for the next commit. */
  readonly #queues: readonly TimerQueue[];
  readonly #eviction: EvictionSource;
  #isSpentByTimers = false;

  /** `seed` is for the random choices of eviction. */
  constructor(context: KernelContext, commandCount: number, seed: string) {
    this.#context = context;
    this.#pace = new Pace(context, commandCount > 0);
    this.#timersMax = context.config.timersPerCommit + TIMERS_PER_COMMAND * Math.min(commandCount, COMMANDS_MAX);
    this.#background = new StepAccount(context);
    this.#clocks = new StepAccount(context);
    this.#backgroundTurns = new Turns(context, TURNS_KEYS.background);
    this.#clockTurns = new Turns(context, TURNS_KEYS.clocks);
    this.#queues = dueQueues(context);
    this.#eviction = new EvictionSource(context, seed);
  }

  *beforeCommands(): Steps {
    const { budget, meta } = this.#context;
    const { share } = this.#pace;
    // Only deadlines run now, with half of the share. The work of an index could use up the commit budget of the commands.
    this.#clocks.add(share);
    this.#background.add(Math.ceil(share / 2));
    if (this.#queues.length > 0) {
      yield* this.#runBackground([]);
      if (meta.timersLast === 0) yield* this.#runTimers(this.#queues);
    }
    this.#isSpentByTimers = budget.isSpent;
  }

  *afterCommands(hasPostponed: boolean): Steps {
    const context = this.#context;
    const { budget, meta } = context;
    // Large timers and large commands take turns. Otherwise a timer that sets itself again would stop a replica's writes
    // permanently.
    if (meta.timersLast !== 0) {
      const hadBudget = !budget.isSpent;
      yield* this.#runTimers(dueQueues(context));
      meta.timersLast = hadBudget && budget.isSpent ? 1 : 0;
    } else if (this.#isSpentByTimers && hasPostponed) meta.timersLast = 1;
    const earned = this.#pace.earn();
    this.#clocks.add(earned);
    this.#background.add(Math.floor(this.#pace.share / 2) + earned);
    const others = [...indexSources(context), ...this.#eviction.forOldData, ...garbageSources(context)];
    if (this.#queues.length + others.length > 0) yield* this.#runBackground(others);
    this.#clockTurns.save();
    this.#backgroundTurns.save();
  }

  /** Removes as many bytes as the commit has added beyond `maxmemory`. This work waits for no turn, and causes no gap. */
  *makeRoom(): Steps {
    const context = this.#context;
    const source = this.#eviction.forAddedData;
    if (source.hasWork()) {
      const account = new StepAccount(context);
      account.add(ROOM_STEPS + context.config.backgroundStepsPerStep * context.budget.usedSteps);
      yield* new Turns(context).run([source], account);
    }
    this.#eviction.end();
  }

  /** Begins the gap after the commit. Returns false if the commit has done too little background work for one. */
  end(): boolean {
    return this.#pace.end(this.#background.used + this.#clocks.used);
  }

  /** Lets the due deadlines that run no commands take turns with the sources in `others`. */
  *#runBackground(others: readonly Source[]): Steps {
    const context = this.#context;
    const queues = this.#queues.filter((queue) => kindOf(context, queue).runsCommands !== true);
    const clockQueues = queues.filter((queue) => kindOf(context, queue).isClockUpdate === true);
    const otherQueues = queues.filter((queue) => kindOf(context, queue).isClockUpdate !== true);
    yield* this.#clockTurns.run(deadlineSources(context, clockQueues), this.#clocks);
    const sources = [...deadlineSources(context, otherQueues), ...others];
    yield* this.#backgroundTurns.run(sources, this.#background);
  }

  *#runTimers(due: readonly TimerQueue[]): Steps {
    const context = this.#context;
    const { budget, config } = context;
    const queues = due.filter((queue) => kindOf(context, queue).runsCommands === true);
    // The commit keeps the records of its timers in memory.
    const bytesEnd = budget.recordBytes + config.writtenBytesPerCommit;
    let left = this.#timersMax;
    const account: Account = {
      grantFor: () => (left > 0 && !budget.isSpent && budget.recordBytes < bytesEnd ? config.stepsPerCommit : 0),
      pay: () => void left--,
    };
    const turns = new Turns(context, TURNS_KEYS.timers);
    yield* turns.run(deadlineSources(context, queues), account);
    turns.save();
  }
}
