// Clients whose operations are recorded for the linearizability checker: they read, write, compare-and-set and append on a
// few shared keys. Every few seconds they use new keys, so that the history of each key stays short enough to check.
import type { HistoryRecorder } from "../../../packages/sim/src/history/recorder.ts";
import { now, pause } from "./clock.ts";
import type { Target } from "./messages.ts";
import { ConnectionEnded, RedisClient, type Reply, RespError } from "./redis.ts";
import type { ErrorLog } from "./writer.ts";

const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 80;
const NEW_KEYS_MS = 4_000;
const REGISTERS = 4;
const LISTS = 2;
const RETRY_MS = 100;

/** The error codes that guarantee that the command was not applied. */
const NOT_APPLIED = new Set(["NOQUORUM", "OVERLOADED", "LOADING", "OOM", "REJECTED"]);

type Operation = { readonly key: string } & (
  | { readonly f: "read"; readonly value: null }
  | { readonly f: "write" | "append"; readonly value: number }
  | { readonly f: "cas"; readonly value: readonly [number, number] }
);

export interface RecordedClientOptions {
  readonly index: number;
  readonly replica: number;
  readonly target: Target;
  readonly recorder: HistoryRecorder;
  readonly errors: ErrorLog;
  /** All keys that any client has used. Shared by the clients. */
  readonly keys: Set<string>;
  readonly startedAt: number;
}

export class RecordedClient {
  readonly #options: RecordedClientOptions;
  readonly #client: RedisClient;
  /**
   * The last value that this client read from each key that holds a single number. The client uses it as the expected value in a
   * compare-and-set of that key.
   */
  readonly #lastRead = new Map<string, number>();
  #count = 0;
  #isStopped = false;

  constructor(options: RecordedClientOptions) {
    this.#options = options;
    this.#client = new RedisClient(options.target.redis);
  }

  /** Runs random operations, with a short pause before each, until `stop` is called. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      await pause(PAUSE_MS_MIN + Math.random() * (PAUSE_MS_MAX - PAUSE_MS_MIN));
      if (!(await this.#run(this.#nextOperation()))) await pause(RETRY_MS);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  close(): void {
    this.#client.close();
  }

  /** Reads a key, and records the read for the linearizability checker. Returns whether the read succeeded. */
  read(key: string): Promise<boolean> {
    return this.#run({ f: "read", key, value: null });
  }

  #nextOperation(): Operation {
    const { index, keys, startedAt } = this.#options;
    const period = Math.floor((now() - startedAt) / NEW_KEYS_MS);
    const place = Math.floor(Math.random() * (REGISTERS + LISTS));
    const isList = place >= REGISTERS;
    const key = `${isList ? "list" : "register"}:${period}:${place}`;
    keys.add(key);
    const unique = 1_000_000 * (index + 1) + ++this.#count;
    const random = Math.random();
    if (random < 0.4) return { f: "read", key, value: null };
    if (isList) return { f: "append", key, value: unique };
    const expected = this.#lastRead.get(key);
    return random < 0.7 && expected !== undefined
      ? { f: "cas", key, value: [expected, unique] }
      : { f: "write", key, value: unique };
  }

  async #run(operation: Operation): Promise<boolean> {
    const { errors, index, recorder, replica } = this.#options;
    recorder.invoke({ process: index, time: now(), ...operation });
    const reply = await this.#client.run(wordsOf(operation));
    const result = resultOf(operation, reply);
    recorder.complete({ process: index, time: now(), ...result });
    if (operation.f === "read" && typeof result.value === "number") this.#lastRead.set(operation.key, result.value);
    if (reply instanceof ConnectionEnded) errors.add(replica, reply.reason);
    else if (reply instanceof RespError) errors.add(replica, reply.code);
    return !(reply instanceof ConnectionEnded || reply instanceof RespError);
  }
}

function wordsOf({ f, key, value }: Operation): readonly string[] {
  switch (f) {
    case "read":
      return key.startsWith("list") ? ["LRANGE", key, "0", "-1"] : ["GET", key];
    case "write":
      return ["SET", key, String(value)];
    case "append":
      return ["RPUSH", key, String(value)];
    case "cas":
      return ["TXN", "IF", "VALUE", key, "=", String(value[0]), "THEN", "3", "SET", key, String(value[1])];
  }
}

interface Result {
  /** The outcome of the operation. `info` means that the outcome is unknown. */
  readonly type: "ok" | "fail" | "info";
  readonly value?: null | number | readonly number[];
}

function resultOf({ f }: Operation, reply: Reply | ConnectionEnded): Result {
  // A read without an answer is a failure: it changed nothing.
  if (reply instanceof ConnectionEnded) return { type: f === "read" ? "fail" : "info" };
  if (reply instanceof RespError) return { type: f === "read" || NOT_APPLIED.has(reply.code) ? "fail" : "info" };
  if (f === "cas") return { type: Array.isArray(reply) && reply[0] === 1 ? "ok" : "fail" };
  if (f !== "read") return { type: "ok" };
  // The checker treats an empty list as a missing key.
  if (Array.isArray(reply)) return { type: "ok", value: reply.length === 0 ? null : reply.map(Number) };
  return { type: "ok", value: reply === null ? null : Number(reply) };
}
