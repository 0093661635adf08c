// Two state machines with all modules apply the same random log, but have different histories: each has its own reads in the pauses of
// commits, flush times, cache size, restarts and snapshots. Their replies, counts and digests must be equal. After the last command,
// their background work must end.
import { type ApplyContext, type CommandGroup, DEFAULT_LIMITS } from "@quorate/core";
import {
  databasePrefix,
  type Machine,
  type MachineOptions,
  MemoryStore,
  POSTPONED,
  packReply,
  RESUME,
} from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import {
  createActiveMachine,
  createRng,
  type Exercise,
  type ExerciseContext,
  type LocalActivity,
  machineWorkload,
  type Rng,
  randomScenario,
  type Scenario,
  type Words,
} from "@quorate/sim";
import { clusterOf, encoded } from "@quorate/test-kit/driver";
import { COUNTER, LOGGER, SLOWEST, Wallet, word } from "../../../../services/ledger/test/wallet.ts";
import { carelessModule } from "./careless.ts";
import { COMMAND_BYTES_MAX, drawEnding, drawRead, drawSetting, drawWrites, tightConfig } from "./churn.ts";
import { EXAMPLES, subjectsOf, withWord } from "./examples.ts";
import { MODULES } from "./world.ts";

const COMMITS = 150;
/** The number of commits between two comparisons of the digests. Each comparison flushes both machines. */
const DIGEST_COMMITS = 50;
/** The pause before the last commands. It is longer than each time to live in churn.ts. */
const LAST_PAUSE_MS = 30_000;
/** A machine is idle if it needs no commit for this long. Work that waits, such as a full feed, checks again after a longer time. */
const IDLE_MS = 100;
/** The most commits that the remaining background work may take. */
const IDLE_COMMITS_MAX = 2000;
const CARELESS_COMMITS = 60;
const USERS = [
  "USER.SET root HASH scrypt$1 +@all",
  "TENANT.SET shop STEPS 2000000",
  "USER.SET ann +@all TENANT shop",
  "USER.SET eve +@all -@admin",
];
/** The examples that leave the members, the users and the limits as they are. */
const HARMLESS = EXAMPLES.filter(
  ({ lines }) => !lines.some(([name]) => /^(MEMBER|LEVEL|USER|TENANT|SETTING)/.test(name!)),
);
const SHARED_KEYS = ["list", "ranks", "log", "doc:fields", "doc:100", "large:0", "short:100", "lock:100", "docs"];

interface Commit {
  readonly context: ApplyContext;
  readonly groups: readonly CommandGroup[];
}

type Replies = ReturnType<Machine["apply"]>["replies"];

/** A state machine that restarts from time to time. Like a replica, it then applies the commits again that its store lacks. */
class Restarting {
  machine: Machine;
  readonly #options: Omit<MachineOptions, "store">;
  readonly #rng: Rng;
  readonly #activity: LocalActivity;
  readonly #restartChance: number;
  #store = new MemoryStore();

  constructor(options: Omit<MachineOptions, "store">, rng: Rng, activity: LocalActivity, restartChance = 1 / 60) {
    this.#restartChance = restartChance;
    this.#options = options;
    this.#rng = rng;
    this.#activity = activity;
    this.machine = this.#open();
  }

  /** Applies the last commit of the log, and returns its results as a text. */
  follow(log: readonly Commit[]): { readonly replies: Replies; readonly text: string } {
    if (this.#rng.chance(this.#restartChance)) this.machine = this.#open();
    else if (this.#rng.chance(1 / 200)) this.#copy();
    for (;;) {
      const { context, groups } = log[this.machine.index]!;
      const { nextDeadline, replies } = this.machine.apply(context, groups);
      if (context.index === log.length)
        return {
          replies,
          text: JSON.stringify([nextDeadline, replies.flat().map(packReply), this.machine.publication?.messages]),
        };
    }
  }

  #open(): Machine {
    return createActiveMachine({ ...this.#options, store: this.#store }, this.#rng, this.#activity);
  }

  #copy(): void {
    const snapshot = this.machine.snapshot();
    this.#store = new MemoryStore();
    this.machine = this.#open();
    this.machine.restore(snapshot.pieces, snapshot);
    snapshot.close();
  }
}

function drawExample(rng: Rng): readonly Words[] {
  const { lines } = rng.pick(HARMLESS);
  const [subject] = subjectsOf(lines.at(-1)!);
  return subject === undefined || rng.chance(0.6) ? lines : withWord(lines, subject, rng.pick(SHARED_KEYS));
}

function drawTransaction(rng: Rng, wallet: Wallet): Words {
  const call = { to: rng.pick([COUNTER, LOGGER, SLOWEST]), data: word(rng.integer(9)), gas: 60_000 };
  return ["ETH.SEND", wallet.sign({ ...call, nonce: rng.integer(6) }).raw, "PARK"];
}

export interface Compared {
  readonly counts: Readonly<Record<string, number>>;
  readonly problems: readonly string[];
}

/** Runs the log of one seed on two machines. Returns what has happened, and the first difference. */
export function compareHistories(seed: number, commits = COMMITS): Compared {
  const rng = createRng(`histories ${seed}`);
  const isByzantine = rng.chance(1 / 5);
  const users = isByzantine ? [""] : ["root", "root", "eve", "ann"];
  const cluster = isByzantine ? clusterOf(4, 1) : clusterOf(3);
  const options = { cluster, config: tightConfig(rng), digestsCounts: true, modules: [redisModule, ...MODULES] };
  const replicas = ["one", "other"].map((name) => new Restarting(options, rng.fork(name), { read: drawRead, users }));
  const wallet = new Wallet(1);
  const log = [] as Commit[];
  const postponed = new Set<number>();
  const counts: Record<string, number> = { seeds: 1, commands: 0, "commands that succeeded": 0 };

  function drawCommands(): readonly Uint8Array[] {
    const isAdministrator = rng.chance(1 / 30);
    const user = isAdministrator ? users[0]! : rng.pick(users);
    const prefix = user !== "ann" && rng.chance(1 / 10) ? [databasePrefix(1)] : [];
    let lines = rng.chance(0.4) ? drawWrites(rng) : drawExample(rng);
    if (isAdministrator) lines = [drawSetting(rng)];
    else if (rng.chance(1 / 100)) lines = [drawTransaction(rng, wallet)];
    return lines.map((words) => encoded([...prefix, ...words.map(String)], { user }));
  }

  /** Applies a commit on both machines. Returns its replies, or undefined if the machines differ. */
  function apply(time: number, groups: readonly CommandGroup[]): Replies | undefined {
    const index = log.length + 1;
    log.push({ context: { index, time, chainDigest: `chain ${index}` }, groups });
    const [one, other] = replicas.map((replica) => replica.follow(log));
    return one!.text === other!.text && (index % DIGEST_COMMITS !== 0 || haveEqualDigests()) ? one!.replies : undefined;
  }
  const haveEqualDigests = (): boolean => replicas[0]!.machine.digest === replicas[1]!.machine.digest;
  const failure = (text: string): Compared => ({ counts, problems: [`seed ${seed}: ${text} by commit ${log.length}`] });

  for (let index = 1, time = 1_000_000; index <= commits; index++, time += rng.pick([0, 1, 1, 3, 20, 90, 700])) {
    const setup = isByzantine ? undefined : USERS[index - 1];
    const groups = Array.from({ length: setup === undefined ? rng.pick([0, 1, 1, 1, 2, 2]) : 1 }, (_, author) => {
      const commands =
        setup === undefined
          ? Array.from({ length: 1 + rng.integer(6) }, drawCommands).flat()
          : [encoded(setup.split(" "), { user: index === 1 ? "" : "root" })];
      const payload = postponed.delete(author) ? [encoded([RESUME]), ...commands] : commands;
      return { author, timestamp: time, aheadMs: 0, payload };
    });
    const applied = apply(time, groups);
    if (applied === undefined) return failure("the machines differ");
    for (const [author, replies] of applied.entries()) {
      if (replies.includes(POSTPONED)) postponed.add(author);
      counts["commands"]! += replies.filter((reply) => reply !== POSTPONED).length;
      counts["commands that succeeded"]! += replies.filter(({ kind }) => kind !== "error").length;
    }
  }
  const { afterPause, beforePause } = drawEnding(rng);
  const ending = [...beforePause, ...afterPause];
  for (let { time } = replicas[0]!.machine; ;) {
    const words = ending.shift();
    if (words === afterPause[0]) time += LAST_PAUSE_MS;
    const payload = words && [encoded([RESUME]), encoded(words.map(String), { user: users[0]! })];
    if (apply(time, payload ? [{ author: 0, timestamp: time, aheadMs: 0, payload }] : []) === undefined)
      return failure("the machines differ");
    if (ending.length > 0) continue;
    const { nextDeadline = Infinity } = replicas[0]!.machine;
    if (nextDeadline >= time + IDLE_MS) break;
    if (log.length >= commits + IDLE_COMMITS_MAX) return failure("the machines are not idle");
    time = nextDeadline;
  }
  if (!haveEqualDigests()) return failure("the machines differ");
  const { machine } = replicas[0]!;
  const { data, suspended } = machine.stats;
  const problems = replicas.every((replica) => replica.machine.scrub()) ? [] : ["a state does not match its digest"];
  // The limit for allocations is far below the lowest that a cluster can have, so background work may exceed it.
  const listed = JSON.stringify(machine.query([Buffer.from("WORK.LIST")], 0, users[0]));
  if (suspended > listed.split("allocates more than").length - 1)
    problems.push(`background work has failed: ${listed}`);
  return {
    counts: { ...counts, "evicted keys": data.evicted, "commits until idle": log.length - commits },
    problems: problems.map((text) => `seed ${seed}: ${text}`),
  };
}

/**
 * Runs the commands of careless.ts on two machines, of which one restarts often. Returns the first difference. This log is separate,
 * because other modules cannot read the collections that these commands write, and because their background work may fail.
 */
export function compareCarelessHistories(seed: number): readonly string[] {
  const rng = createRng(`careless ${seed}`);
  const options = { cluster: seed % 2 === 0 ? clusterOf(4, 1) : clusterOf(3), modules: [carelessModule] };
  const replicas = [0, 1 / 2].map((chance) => new Restarting(options, rng.fork(String(chance)), {}, chance));
  const log: Commit[] = [];
  for (let index = 1; index <= CARELESS_COMMITS; index++) {
    const time = 1_000_000 + 100 * index;
    const writes = Array.from({ length: 20 }, () => ["CARELESS.WRITE", String(rng.integer(2 ** 30))]);
    const payload = [[RESUME], ["CARELESS.READ"], ...writes].map((words) => encoded(words));
    log.push({
      context: { index, time, chainDigest: "" },
      groups: [{ author: 0, timestamp: time, aheadMs: 0, payload }],
    });
    const [one, other] = replicas.map((replica) => replica.follow(log).text + replica.machine.digest);
    if (one !== other) return [`seed ${seed}: the machines with a careless module differ by commit ${index}`];
  }
  return [];
}

/** The errors of the generated commands, which do not know the state. */
const EXPECTED = ["ERR", "OOM", "WRONGTYPE", "PRECONDITION", "NOTFOUND", "OUTOFRANGE", "Index", "Unknown", "EXISTS"];

/** An exercise without checks of its own. The simulator compares the digests of the replicas. */
const churn = (context: ExerciseContext): Exercise => ({
  *run(client) {
    const { rng } = client;
    for (const words of rng.chance(1 / 12) ? [drawSetting(rng)] : drawWrites(rng))
      if (!context.closing) yield* client.command(words, { expects: EXPECTED });
  },
});

/** Returns the random scenario of a seed, with clients that keep all kinds of background work busy. */
export function randomChurnScenario(seed: number, rounds: number): Scenario {
  const config = {
    ...tightConfig(createRng(`churn ${seed}`)),
    backgroundStepsPerCommit: 50_000,
    timersPerCommit: 1024,
  };
  const scenario = randomScenario(seed, { rounds, replicas: 4 });
  const modules = MODULES.filter(({ name }) => name === "search" || name === "etcd");
  const activity = { read: drawRead };
  // Near members can make many rounds while one block of a distant member travels. With small depths, that block is too old to commit.
  const { gcDepth, weakDepth } = scenario.delays.kind === "places" ? DEFAULT_LIMITS : scenario.rules;
  // A simulated server does not split a large command into parts, so each command has to fit into a block.
  const payloadBytesMax = Math.max(COMMAND_BYTES_MAX, scenario.rules.payloadBytesMax!);
  return {
    ...scenario,
    name: "churn",
    rules: { ...scenario.rules, gcDepth: gcDepth!, weakDepth: weakDepth!, payloadBytesMax },
    uses: machineWorkload({ activity, config, exercises: [{ of: churn, weight: 1 }], modules }),
  };
}
