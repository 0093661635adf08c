// Connections that write continuously to the replicas of a process cluster, and a record of their answers.
//
// Each connection appends numbers to its own list, and reads and writes shared registers. Afterwards a list must have each
// acknowledged number once and in order, no refused number, and any other number at most once.
import { HistoryRecorder, judgeHistory, pairOperations } from "@quorate/sim";
import { atEnd } from "./clean-up.ts";
import type { ProcessCluster } from "./process-cluster.ts";
import { yieldToStarts } from "./replica-starts.ts";
import { RespClient, type Wire } from "./resp.ts";
import { pause, waitUntil } from "./wait.ts";

/** The number of commands after which a writer reconnects to another replica, so that new members get clients too. */
const COMMANDS_PER_CONNECTION = 200;
const REGISTERS = 16;
/**
 * The number of operations after which the writers switch to a new set of registers, because the linearizability checker needs
 * short histories.
 */
const OPERATIONS_PER_PERIOD = 500;
const RETRY_MS = 20;

type Result = { readonly type: "ok"; readonly reply: Wire } | { readonly type: "fail" | "info" };

interface List {
  last: number;
  readonly refused: Set<number>;
  readonly unknown: Set<number>;
}

export class Writers {
  /** The replicas that the test removes or kills. Errors and delays are expected at these replicas, and are not recorded. */
  readonly excused: Set<number> = new Set();
  /** The first errors from replicas that are not in `excused`. */
  readonly errors: string[] = [];
  acknowledged = 0;
  /** The longest response time of a replica that is not in `excused`. A test may reset it. */
  longestMs = 0;
  readonly #cluster: ProcessCluster;
  readonly #history = new HistoryRecorder();
  readonly #lists: readonly List[];
  readonly #loops: readonly Promise<void>[];
  #operations = 0;
  #isStopped = false;

  constructor(cluster: ProcessCluster, connections: number) {
    this.#cluster = cluster;
    this.#lists = Array.from({ length: connections }, () => ({ last: 0, refused: new Set(), unknown: new Set() }));
    this.#loops = this.#lists.map((_, writer) => this.#run(writer));
    atEnd(() => {
      this.#isStopped = true;
    });
  }

  /** Resolves after this many further acknowledgements. */
  async progress(count: number): Promise<void> {
    const goal = this.acknowledged + count;
    await waitUntil(() => this.acknowledged >= goal, `${count} acknowledged commands`, 60_000);
  }

  /**
   * Stops the writing connections, and checks the results. It compares the list to which each connection has appended, on each
   * serving replica, with the answers that the connection got. It also checks that the operations on the shared registers are
   * linearizable. Returns all problems that were found.
   */
  async finish(): Promise<readonly string[]> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    const { verdict } = judgeHistory(pairOperations(this.#history.events), { model: "register" });
    const lists = await Promise.all(this.#cluster.serving.map((replica) => this.#compare(replica)));
    return [...this.errors, ...lists.flat(), ...(verdict.kind === "holds" ? [] : [verdict.report])];
  }

  async #compare(replica: number): Promise<readonly string[]> {
    const client = await RespClient.connect(this.#cluster.redisPort(replica));
    const problems: string[] = [];
    for (const [writer, { last, refused, unknown }] of this.#lists.entries()) {
      client.send(["LRANGE", `list:${writer}`, "0", "-1"]);
      const { value } = await client.wire();
      if (value === null || typeof value === "string") return [`r${replica + 1} answers ${value}`];
      const found = value.map((item) => Number(item.value));
      const expected = Array.from({ length: last }, (_, at) => at + 1).filter(
        (n) => !refused.has(n) && !unknown.has(n),
      );
      if (new Set(found).size < found.length) problems.push(`list:${writer} has a number twice on r${replica + 1}`);
      else if (found.filter((n) => !unknown.has(n)).join() !== expected.join())
        problems.push(`list:${writer} on r${replica + 1} differs from the acknowledged numbers`);
    }
    client.close();
    return problems;
  }

  async #run(writer: number): Promise<void> {
    for (let turn = writer; !this.#isStopped; turn++) {
      const { serving } = this.#cluster;
      const replica = serving[turn % serving.length];
      const client =
        replica === undefined
          ? undefined
          : await RespClient.connect(this.#cluster.redisPort(replica)).catch(() => undefined);
      let isSound = client !== undefined;
      for (let count = 0; isSound && count < COMMANDS_PER_CONNECTION && !this.#isStopped; count++) {
        const run = (...words: readonly string[]) => this.#command(client!, replica!, words);
        isSound = await (count % 4 === 3 ? this.#useRegister(`${writer}/${turn}`, run) : this.#append(writer, run));
        await yieldToStarts();
      }
      client?.close();
      if (!isSound) await pause(RETRY_MS);
    }
  }

  async #append(writer: number, run: (...words: string[]) => Promise<Result>): Promise<boolean> {
    const list = this.#lists[writer]!;
    const number = ++list.last;
    const { type } = await run("RPUSH", `list:${writer}`, String(number));
    if (type !== "ok") (type === "fail" ? list.refused : list.unknown).add(number);
    return type === "ok";
  }

  async #useRegister(process: string, run: (...words: string[]) => Promise<Result>): Promise<boolean> {
    const operation = ++this.#operations;
    const key = `register:${Math.floor(operation / OPERATIONS_PER_PERIOD)}:${operation % REGISTERS}`;
    const value = operation % 3 === 0 ? String(operation) : null;
    this.#history.invoke({ process, f: value === null ? "read" : "write", key, value, time: performance.now() });
    const result = await (value === null ? run("GET", key) : run("SET", key, value));
    const read = value === null && result.type === "ok" ? { value: result.reply.value as string | null } : {};
    const type = value === null && result.type === "info" ? "fail" : result.type;
    this.#history.complete({ process, type, ...read, time: performance.now() });
    return type === "ok";
  }

  async #command(client: RespClient, replica: number, words: readonly string[]): Promise<Result> {
    const began = performance.now();
    client.send(words);
    const reply = await client.wire().catch((): Wire => ({ type: "-", value: "the connection ended" }));
    const counts = !this.excused.has(replica);
    if (counts) this.longestMs = Math.max(this.longestMs, performance.now() - began);
    if (reply.type !== "-") {
      this.acknowledged += 1;
      return { type: "ok", reply };
    }
    if (counts && this.errors.length < 10) this.errors.push(`r${replica + 1}: ${words[0]}: ${reply.value}`);
    return { type: /^(TRYAGAIN (NOQUORUM|OVERLOADED)|LOADING) /.test(reply.value) ? "fail" : "info" };
  }
}
