// Drives several connections with random pipelines over a replica that groups, delays, refuses and loses commands, and checks
// the guarantees of connections. The caller must install fake timers.
import { performance } from "node:perf_hooks";
import { encodeCommand } from "@quorate/core";
import { byteString, bytesOf, locatedWords, OK, printReply, type Reply } from "@quorate/machine";
import { type CommitListener, Connection, type Ending, type Outcome, type Submission } from "@quorate/server";
import { createRng, type Rng } from "@quorate/sim";
import { createTestAccess } from "@quorate/test-kit/access";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { vi } from "vitest";
import { RedisHandler } from "../../src/connection/handler.ts";

const NOW = 1_000_000;
const DEADLINE_MS = 1000;
const STEPS = 120;
const POPPED_TYPES: Readonly<Record<string, string>> = { BLPOP: "list", BZPOPMIN: "zset" };

interface Job {
  readonly submission: Submission;
  readonly isRead: boolean;
  answer(outcome: Outcome): void;
}

interface Sent {
  readonly id: number;
  readonly words: readonly string[];
}

/**
 * What the test remembers about one APPEND command that it has sent. Each APPEND adds its id to a key of its client, so the value
 * of that key shows which of these commands were applied, and in which order.
 */
interface Mark {
  readonly id: number;
  readonly database: number;
  ending: Ending;
}

const wordsOf = (line: string, database = 0) => locatedWords(database, line.split(" ")).map(bytesOf);
const idsIn = (reply: Reply): number[] => (reply.kind === "bulk" ? reply.value.split(",").slice(1).map(Number) : []);

/**
 * Runs one random test, determined by the seed, in which several connections send pipelines of commands to a replica that delays,
 * refuses and loses commands. In the result, `problems` lists the violated guarantees, and `trace` lists all commands and
 * answers.
 */
export async function runModel(seed: number): Promise<Pick<World, "problems" | "trace">> {
  const world = new World(seed);
  const { now } = performance;
  performance.now = () => Date.now() + world.busyMs;
  try {
    await world.run();
  } finally {
    performance.now = now;
    vi.clearAllTimers();
  }
  return world;
}

class World {
  readonly problems: string[] = [];
  readonly trace: string[] = [];
  readonly rng: Rng;
  /**
   * The kinds of commands that the clients send in this random run. Most runs are limited to a few kinds, because a race
   * condition shows only among many commands of the same kind.
   */
  readonly focus: "all" | "types" | "lists" | "transactions";
  readonly replica = createSoloReplica({ clock: () => NOW });
  readonly access: ReturnType<typeof createTestAccess>;
  /**
   * The commits in which a command from another replica changed the key that the test's clients WATCH, each with the database of
   * that key.
   */
  readonly conflicts: { readonly database: number; readonly index: number }[] = [];
  /**
   * The number of elements that the state machine has popped from collections, minus the number of answers to clients that
   * contain such an element or report an unknown outcome. If it is positive at the end, a popped element has reached no client.
   */
  lostElements = 0;
  /** The simulated time that slow commands have spent in the server. It is added to `performance.now`. */
  busyMs = 0;
  nextId = 1;
  readonly #jobs: Job[] = [];
  readonly #listeners = new Set<CommitListener>();
  readonly #clients: Client[] = [];

  constructor(seed: number) {
    this.rng = createRng(seed);
    this.focus = this.rng.pick(["all", "types", "lists", "transactions"] as const);
    const { replica } = this;
    replica.submit = (submission, answer) => void this.#jobs.push({ submission, isRead: false, answer });
    replica.read = (words, answer, user = "") =>
      void this.#jobs.push({ submission: { words, user, notAfter: NOW }, isRead: true, answer });
    replica.onCommit = (listener) => {
      this.#listeners.add(listener);
      return () => void this.#listeners.delete(listener);
    };
    for (const [at, rules] of ["root +@all", "ann +@all -@list", "bob +@all"].entries())
      this.foreign(`USER.SET ${rules} TOKENHASH ${String(at).repeat(64)}`);
    this.access = createTestAccess(replica);
  }

  check(holds: boolean, problem: string): void {
    if (holds) return;
    this.problems.push(problem);
    this.trace.push(`PROBLEM ${problem}`);
  }

  query(line: string, database: number): Reply {
    return this.#read({ words: wordsOf(line, database), user: "", notAfter: NOW });
  }

  /** Commits a command as if a client of another replica had sent it, and returns its reply. */
  foreign(line: string, database = 0, user = ""): Reply {
    this.trace.push(`foreign ${database}: ${line}`);
    const submission = { words: wordsOf(line, database), user, notAfter: NOW };
    return this.#commit([{ submission, isRead: false, answer() {} }], false)[0]!;
  }

  /** Returns a random write command that changes the keys on which clients are blocked. */
  change(): string {
    const key = this.rng.pick(["x", "y"]);
    const id = this.nextId++;
    const push = `RPUSH ${key} ${id}`;
    const both = `TXN THEN 3 RPUSH x ${id} 3 RPUSH y ${id}`;
    if (this.focus === "lists") return this.rng.pick([push, both, "DEL x y"]);
    return this.rng.pick([push, push, both, both, `ZADD ${key} 1 ${id}`, `SET ${key} 1`, `DEL ${key}`, "DEL x y"]);
  }

  async run(): Promise<void> {
    const { rng } = this;
    const listeners = this.#listeners.size;
    const active = [0, 1, 2, 3].map(() => this.#connect());
    for (let step = 0; step < STEPS; step++) {
      const at = rng.integer(active.length);
      if (active[at]!.connection.isClosed) active[at] = this.#connect();
      const choice = rng.integer(100);
      if (choice < 5 && this.focus === "lists") await this.#race(active);
      else if (choice < 50) active[at]!.act();
      else if (choice < 70) this.#process(1 + rng.integer(4), "none");
      else if (choice < 75)
        this.#process(1 + rng.integer(2), rng.pick(["refuse", "overload", "blur", "lose"] as const));
      else if (choice < 92) this.#disturb();
      else if (choice < 95) vi.advanceTimersByTime(rng.pick([5, 60, DEADLINE_MS + 1]));
      else await this.#checkIdle();
      if (this.focus !== "all" && choice >= 85) await this.#checkIdle();
      await this.#turn();
    }
    await this.#checkIdle();
    for (const client of active) client.connection.close();
    await this.#checkIdle();
    for (const client of this.#clients) client.checkEnd();
    this.check(this.lostElements <= 0, "a popped element reached no client");
    this.check(this.replica.connections.openWrites === 0, "open writes remain");
    this.check(this.#listeners.size === listeners, "commit listeners remain");
    this.check(vi.getTimerCount() === 0, "timers remain");
  }

  #connect(): Client {
    const client = new Client(this, `c${this.#clients.length}`);
    this.#clients.push(client);
    return client;
  }

  /**
   * Provokes a race condition. It deletes the test's keys, and lets each client send a command while they are missing. It then
   * commits a write to these keys from another replica, before the clients' commands reach the log.
   */
  async #race(clients: readonly Client[]): Promise<void> {
    this.foreign("DEL x y");
    for (const client of clients) client.act();
    this.foreign(this.change());
    await this.#checkIdle();
  }

  #disturb(): void {
    const { rng } = this;
    const choice = rng.integer(20);
    const database = rng.pick([0, 0, 0, 1]);
    if (this.focus === "types" || this.focus === "lists") this.foreign(this.change());
    else if (this.focus === "all" && choice < 11) this.foreign(this.change(), database);
    else if (this.focus === "transactions" || choice < 16) {
      this.foreign("INCR watched", database);
      this.conflicts.push({ database, index: this.replica.appliedIndex });
    } else if (rng.chance(0.5)) this.replica.press(rng.pick(["none", "none", "soft"] as const));
    else for (const state of ["OFF", "ON"]) this.foreign(`USER.SET bob ${state}`);
  }

  async #turn(): Promise<void> {
    vi.advanceTimersByTime(0);
    for (let hops = 0; hops < 4; hops++) await undefined;
  }

  async #checkIdle(): Promise<void> {
    for (let idle = 0, rounds = 0; idle < 2; rounds++) {
      if (rounds === 1000) throw new Error("the connections submit commands without end");
      const events = this.trace.length;
      this.#process(this.#jobs.length, "none");
      vi.advanceTimersByTime(2);
      await this.#turn();
      const isBusy = this.trace.length > events || this.#jobs.length > 0;
      idle = isBusy || this.#clients.some((client) => client.isInServer) ? 0 : idle + 1;
    }
    for (const client of this.#clients) client.checkIdle();
  }

  #process(count: number, fault: "none" | "refuse" | "overload" | "blur" | "lose"): void {
    const jobs = this.#jobs.splice(0, count);
    if (jobs.length === 0) return;
    this.trace.push(`${fault}: ${jobs.map(({ submission }) => submission.words.map(byteString).join(" ")).join("; ")}`);
    if (fault === "none" || fault === "blur") {
      const writes = jobs.filter(({ isRead }) => !isRead);
      if (writes.length > 0) this.#commit(writes, fault === "blur");
      // A read may see the writes that were submitted after it.
      for (const job of jobs) if (job.isRead) job.answer(this.#outcome(this.#read(job.submission)));
      return;
    }
    for (const { answer } of jobs) {
      if (fault === "lose") answer({ kind: "indeterminate", why: "lost" });
      else answer({ kind: "refused", reason: fault === "refuse" ? "no-quorum" : "overloaded" });
    }
  }

  #read({ words, user }: Submission): Reply {
    const answer = this.replica.machine.query(words, NOW, user);
    if ("reply" in answer) return answer.reply;
    throw new Error("a deadline has passed, although the log time is constant");
  }

  #outcome(reply: Reply): Outcome {
    return { kind: "reply", reply, index: this.replica.appliedIndex, block: undefined };
  }

  /**
   * Applies the submitted commands in `jobs` as one commit, and returns their replies. As in a real replica, the commands are
   * answered before the listeners for commits are called. With `isBlurred`, each command is answered as having an unknown
   * outcome, although it was applied.
   */
  #commit(jobs: readonly Job[], isBlurred: boolean): readonly Reply[] {
    const { machine } = this.replica;
    const payload = jobs.map(({ submission }) =>
      encodeCommand({ ...submission, session: submission.session, clientSignature: undefined }),
    );
    const index = machine.index + 1;
    const context = { index, time: NOW, chainDigest: `${index}` };
    const replies = machine.apply(context, [{ author: 0, timestamp: NOW, payload }]).replies[0]!;
    for (const [at, { answer, submission }] of jobs.entries()) {
      const isPop = submission.words.slice(0, 2).some((word) => byteString(word) in POPPED_TYPES);
      if (isPop && replies[at]!.kind === "array") this.lostElements++;
      answer(isBlurred ? { kind: "indeterminate", why: "blurred" } : this.#outcome(replies[at]!));
    }
    for (const listener of [...this.#listeners]) listener(index, machine.commandCount);
    return replies;
  }
}

class Client {
  readonly connection: Connection;
  readonly #world: World;
  readonly #name: string;
  readonly #user: string;
  readonly #unanswered: Sent[] = [];
  readonly #marks: Mark[] = [];
  /**
   * The database that this connection must have selected. This field and the following ones are the test's model of the
   * connection's state, which it derives from the answers to the commands.
   */
  #database = 0;
  #queued: Mark[] | undefined;
  #watches: World["conflicts"] = [];
  readonly #session: string | undefined;
  #sequence = 0;

  constructor(world: World, name: string) {
    const { access, replica, rng } = world;
    this.#world = world;
    this.#name = name;
    this.#user = rng.pick(["root", "root", "bob", "ann"]);
    this.connection = new Connection({
      replica,
      access,
      deadlineMs: DEADLINE_MS,
      onBroken: () => world.trace.push(`${name} broken`),
      onDefect: (error) => world.check(false, `defect: ${String(error)}`),
    });
    this.connection.user = this.#user;
    const opened = rng.chance(0.4) ? world.foreign("SESSION.OPEN", 0, this.#user) : undefined;
    this.#session = opened?.kind === "bulk" ? opened.value : undefined;
  }

  /**
   * Whether this client's oldest unanswered command is, or may contain, one that the server runs itself instead of sending it to
   * the state machine: the test's `LOCAL`, or `EXEC`.
   */
  get isInServer(): boolean {
    return ["LOCAL", "EXEC"].includes(this.#unanswered[0]?.words[0] ?? "");
  }

  act(): void {
    const world = this.#world;
    const { rng } = world;
    const choice = rng.integer(100);
    const keys = rng.pick(["x", "y", "x y", "y x"]);
    const timeout = rng.pick([0, 0, 0.05]);
    const isIdle = this.#unanswered.length === 0;
    if (world.focus === "transactions") {
      if (isIdle && choice < 70) this.#send(`GET ${this.#name}`);
      if (isIdle) this.#transact();
    } else if (world.focus !== "all") {
      const name = world.focus === "lists" ? "BLPOP" : rng.pick(["BLPOP", "BZPOPMIN"]);
      // A client that waits for long would leave few histories in which commands start together.
      if (!isIdle && choice < 30) this.connection.close();
      else if (!isIdle) return;
      else if (choice < 25 && world.focus === "lists") this.#append();
      else if (choice < 25) this.#send(world.change());
      else if (choice < 40 && world.focus === "types") this.#send(`XREAD BLOCK ${timeout * 1000} STREAMS x 0`);
      else if (choice < 50 && world.focus === "types") this.#send("CHANGES.SIZES x");
      else this.#send(`${name} ${keys} ${timeout}`);
    } else if (choice < 12) this.#append();
    else if (choice < 22) this.#send(`GET ${this.#name}`);
    else if (choice < 30) this.#send(world.change());
    else if (choice < 50) this.#send(`${rng.pick(["BLPOP", "BLPOP", "BZPOPMIN"])} ${keys} ${timeout}`);
    else if (choice < 52) this.#send(`XREAD BLOCK ${timeout * 1000} STREAMS x 0`);
    else if (choice < 62) this.#watch();
    else if (choice < 74) this.#transact();
    else if (choice < 80) this.#send(rng.pick(["MULTI", "EXEC", "EXEC 1", "DISCARD", "UNWATCH", "GET", "NONSENSE"]));
    else if (choice < 84) this.#send(rng.pick(["LLEN x", "CHANGES.SIZES x"]));
    else if (choice < 89) this.#local();
    else if (choice < 92) this.#select();
    else {
      const action = rng.pick(["close", "close", "unblock", "unblock", "leave", "stale"] as const);
      world.trace.push(`${this.#name} ${action}`);
      if (action === "close") this.connection.close();
      else if (action === "stale") this.connection.stale = !this.connection.stale;
      else RedisHandler.of(this.connection).blocking[action]();
    }
  }

  /**
   * Checks this client once the replica has answered all commands that it was sent. The client may then wait only for a blocking
   * command, such as BLPOP, that has no element to pop.
   */
  checkIdle(): void {
    const world = this.#world;
    const [name, ...args] = this.#unanswered[0]?.words ?? [];
    if (name === undefined || name === "XREAD") return;
    const wanted = POPPED_TYPES[name];
    world.check(wanted !== undefined, `${this.#name}: ${name} has no answer`);
    if (wanted === undefined) return;
    const types = args.slice(0, -1).map((key) => printReply(world.query(`TYPE ${key}`, this.#database)));
    world.check(types.find((type) => type !== "none") !== wanted, `${this.#name}: ${name} sleeps beside an element`);
  }

  checkEnd(): void {
    const world = this.#world;
    const { connection } = this;
    world.check(this.#unanswered.length === 0 && connection.pendingBytes === 0, `${this.#name}: commands remain`);
    world.check(!RedisHandler.of(connection).hasOpenWrites, "woken commands remain");
    const { abandoned, dueOutcomes } = world.replica.connections;
    world.check(abandoned.isEmpty && dueOutcomes === 0, "finished commands still count");
    for (const database of [0, 1]) {
      const applied = idsIn(world.query(`GET ${this.#name}`, database));
      const expected = this.#marks
        .filter((mark) => mark.database === database)
        .filter(({ id, ending }) => ending === "done" || (ending === "indeterminate" && applied.includes(id)))
        .map(({ id }) => id);
      world.check(`${applied}` === `${expected}`, `${this.#name}: applied ${applied}, acknowledged ${expected}`);
    }
  }

  #append(): void {
    this.#send(`APPEND ${this.#name} ,${this.#world.nextId}`);
  }

  #watch(): void {
    this.#send("WATCH watched");
    if (!this.#world.rng.chance(0.2)) return;
    this.#select();
    this.#send("WATCH watched");
  }

  #transact(): void {
    const { rng } = this.#world;
    if (rng.chance(0.4)) this.#watch();
    this.#send("MULTI");
    if (rng.chance(0.3)) this.#local();
    this.#append();
    if (rng.chance(0.3)) this.#send(rng.pick(["BLPOP x 0", "GET", "WATCH watched", "UNWATCH", "RPUSH y 0"]));
    this.#send("EXEC");
  }

  #select(): void {
    const database = this.#world.rng.integer(2);
    const select = (): Reply => {
      this.connection.selected = database;
      return OK;
    };
    this.connection.local(select, this.#expect(`SELECT ${database}`), { inTransaction: "refuse" });
  }

  #local(): void {
    const world = this.#world;
    const kind = world.rng.pick(["fast", "slow", "later"]);
    const make = (): Reply | Promise<Reply> => {
      if (kind === "slow") world.busyMs += 60;
      return kind === "later" ? new Promise((resolve) => setTimeout(resolve, 3, OK)) : OK;
    };
    this.connection.local(make, this.#expect(`LOCAL ${kind}`), { when: world.rng.pick(["now", "answered"] as const) });
  }

  #send(line: string): void {
    const id = this.#session;
    const isNumbered = id !== undefined && /^(B|WATCH|APPEND|EXEC)/.test(line);
    const options = isNumbered ? { session: { id, sequence: ++this.#sequence, acknowledgedUpTo: 0 } } : {};
    this.connection.run(wordsOf(line), this.#expect(line), options);
  }

  #expect(line: string): (reply: Reply, ending: Ending, index: number) => void {
    const world = this.#world;
    const sent = { id: world.nextId++, words: line.split(" ") };
    world.trace.push(`${this.#name} > ${line}`);
    this.#unanswered.push(sent);
    return (reply, ending, index) => {
      world.trace.push(`${this.#name} < ${line}: ${ending} ${index} ${printReply(reply)}`);
      world.check(this.#unanswered.shift() === sent, `${this.#name}: ${line} was answered out of order`);
      this.#observe(sent, reply, ending, index);
    };
  }

  #observe({ id, words }: Sent, reply: Reply, ending: Ending, index: number): void {
    const world = this.#world;
    const [name = ""] = words;
    const database = this.#database;
    const isQueued = reply.kind === "simple" && reply.text === "QUEUED";
    if (name === "APPEND") {
      const mark: Mark = { id, database, ending: isQueued ? "refused" : ending };
      this.#marks.push(mark);
      if (isQueued) this.#queued?.push(mark);
    } else if (name === "EXEC") this.#observeExec(reply, ending, index);
    else if (name in POPPED_TYPES && (reply.kind === "array" || ending === "indeterminate")) world.lostElements--;
    if (ending !== "done" || isQueued) return;
    if (name === "SELECT") this.#database = Number(words[1]);
    else if (name === "MULTI") this.#queued = [];
    else if (name === "WATCH") this.#watches.push({ database, index });
    else if (name === "DISCARD" || name === "UNWATCH") [this.#queued, this.#watches] = [undefined, []];
    else if (name === "GET") {
      const seen = idsIn(reply);
      const earlier = this.#marks.filter((mark) => mark.database === database && mark.ending === "done");
      const isInOrder = seen.every((each) => each < id) && earlier.every((mark) => seen.includes(mark.id));
      world.check(isInOrder, `${this.#name}: the read ${id} saw the writes ${seen}`);
    } else if (this.#user === "ann" && (name === "LLEN" || name === "CHANGES.SIZES"))
      world.check(!/^(1\) 1\) "list"\s+2\) )?\(integer\) [1-9]/.test(printReply(reply)), `${name} shows a denied list`);
  }

  #observeExec(reply: Reply, ending: Ending, index: number): void {
    const world = this.#world;
    // These errors leave the transaction and the watched keys as they are.
    if (reply.kind === "error" && /^(NOAUTH|ERR EXEC without)/.test(reply.text)) return;
    for (const mark of this.#queued ?? []) mark.ending = reply.kind === "null-array" ? "refused" : ending;
    if (reply.kind === "array") {
      const isMissed = world.conflicts.some((change) =>
        this.#watches.some(
          (watch) => watch.database === change.database && watch.index < change.index && change.index < index,
        ),
      );
      world.check(!isMissed, `${this.#name}: EXEC ran although a watched key had changed`);
    }
    [this.#queued, this.#watches] = [undefined, []];
  }
}
