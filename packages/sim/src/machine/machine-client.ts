// A client of the machine. Each turn is a generator that yields while it waits. The client numbers its commands in a session, and
// opens a new session when the old one has ended. Sometimes it sends a command to several replicas, or asks for the final result
// of a command that timed out.
//
// A result is `failed` only if the command was not applied and never will be. Otherwise a missing reply is `unknown`.
import { encodeCommand, type Millis } from "@quorate/core";
import { outcomeOf, type Reply } from "@quorate/machine";
import type { EventType, OperationName, Value } from "../history/event.ts";
import type { HistoryRecorder } from "../history/recorder.ts";
import type { Rng } from "../rng.ts";
import { type Request, type RequestResult, RequestSender } from "../workload/request-sender.ts";
import { commandName, type WorkloadHost } from "../workload/workload.ts";
import { WALL_EPOCH_MS } from "../world/clock.ts";
import { errorCode, isRefusedForGood, isRejection, replyValue, type Words, wordsOf } from "./words.ts";

export type Result =
  { readonly kind: "reply"; readonly reply: Reply } | { readonly kind: "failed" } | { readonly kind: "unknown" };

type Wait =
  { readonly kind: "request"; readonly request: Request } | { readonly kind: "sleep"; readonly forMs: Millis };

/**
 * A part of a simulated client's work, as a generator that yields while it waits for a reply or sleeps, and returns a value of
 * type `T`.
 */
export type Step<T = void> = Generator<Wait, T, RequestResult | undefined>;

export interface CommandOptions {
  /**
   * Whether to send the command only once, without a session. Its words must then be unique in the run, because the checkers
   * identify the command by them.
   */
  readonly raw?: boolean;
  /** Error codes that may occur. Any other error is a violation. */
  readonly expects?: readonly string[];
  /**
   * The probability that the client also sends duplicates of the command to random replicas, at random times before or after the
   * reply.
   */
  readonly echo?: number;
}

/** An operation as the history records it. */
export interface Observation {
  readonly f: OperationName;
  readonly key?: string;
  readonly value: Value;
}

export interface ClientContext {
  /** Returns whether the command is a blocking one, which may wait for a key. */
  waits(words: readonly Uint8Array[]): boolean;
  fail(text: string): void;
  unique(): number;
  count(name: string): void;
  isClosing(): boolean;
}

interface Session {
  readonly id: string;
  sequence: number;
  acknowledged: number;
}

/** The time for which a command may still take effect after its client has given up. */
const GRACE_MS = 5_000;
/**
 * The share of commands that expire after a short time, which is one of `SHORT_LIMITS_MS`. The cluster must not apply a command
 * after it has expired.
 */
const SHORT_SHARE = 0.1;
const SHORT_LIMITS_MS: readonly Millis[] = [2, 10, 50, 250];
const ECHO = 0.1;
const ECHOES_MAX = 4;
/** The session timeouts from which a client picks one at random. Some are short enough for a session to expire during the run. */
const SESSION_TIMEOUTS_MS: readonly Millis[] = [300, 2_000, 60_000, 600_000];

export class MachineClient {
  readonly rng: Rng;
  readonly name: string;
  readonly #host: WorkloadHost;
  readonly #context: ClientContext;
  readonly #sender: RequestSender;
  /**
   * The number of times that this client has changed its process name in the history. It takes a new name after each operation
   * with an unknown result, because that operation stays open, and a process may have only one open operation.
   */
  #processes = 0;
  #session: Session | undefined;
  #turn: Step | undefined;

  constructor(host: WorkloadHost, context: ClientContext, number: number, rng: Rng) {
    this.#host = host;
    this.#context = context;
    this.rng = rng;
    this.name = `c${number}`;
    this.#sender = new RequestSender(host, number, rng);
  }

  get busy(): boolean {
    return this.#turn !== undefined;
  }

  get now(): Millis {
    return this.#host.now;
  }

  /** Runs one turn of this client, which is a generator of requests and pauses, to its end. Then it calls `then`. */
  run(turn: Step, then: () => void): void {
    this.#turn = turn;
    this.#resume(undefined, then);
  }

  /** Switches to another replica, with the probability that the workload's `roam` setting gives. */
  roam(): void {
    if (this.rng.chance(this.#host.spec.roam)) this.#sender.switchReplica();
  }

  switchReplica(): void {
    this.#sender.switchReplica();
  }

  /** Decides at random whether the next command should be sent without a session. */
  drawRaw(): boolean {
    return this.rng.chance(this.#host.spec.rawShare);
  }

  *sleep(forMs: Millis): Step {
    yield { kind: "sleep", forMs };
  }

  /** Performs a linearizable read, which does not go through the log. */
  *read(words: Words, { expects = [] }: Pick<CommandOptions, "expects"> = {}): Step<Result> {
    const start = this.now;
    const result = yield { kind: "request", request: { kind: "read", words: wordsOf(words) } };
    if (result?.kind !== "reply") return { kind: "failed" };
    this.#host.completed(this.now - start);
    this.#checkError(words, result.reply, expects);
    return { kind: "reply", reply: result.reply };
  }

  /** Sends a command through the log, and returns its result. */
  *command(words: Words, { raw = false, expects = [], echo = ECHO }: CommandOptions = {}): Step<Result> {
    if (raw) return yield* this.#send(words, undefined, { expects, echo: 0 });
    const session = this.#session ?? (yield* this.#openSession());
    if (session === undefined) return { kind: "failed" };
    const sequence = ++session.sequence;
    const result = yield* this.#send(words, { ...session }, { expects, echo });
    if (result.kind !== "unknown") {
      session.acknowledged = sequence;
      return result;
    }
    this.#session = undefined;
    return this.rng.chance(0.5) ? yield* this.#resolve(session.id, sequence) : result;
  }

  /**
   * Runs `operation`, and records its invocation and its completion in the history. `read` converts the reply to the type and the
   * value of the completion.
   */
  *observe(
    observation: Observation,
    operation: Step<Result>,
    read: (reply: Reply) => { readonly type: Exclude<EventType, "invoke">; readonly value?: Value },
    history: HistoryRecorder = this.#host.history,
  ): Step<Reply | undefined> {
    const process = this.#processes === 0 ? this.name : `${this.name}.${this.#processes}`;
    history.invoke({ process, ...observation, time: this.now });
    const result = yield* operation;
    if (result.kind === "reply") {
      const { type, value } = read(result.reply);
      history.complete({ process, type, ...(value === undefined ? {} : { value }), time: this.now });
      if (type === "info") this.#processes += 1;
      return result.reply;
    }
    history.complete({ process, type: result.kind === "unknown" ? "info" : "fail", time: this.now });
    if (result.kind === "unknown") this.#processes += 1;
    return undefined;
  }

  #resume(result: RequestResult | undefined, then: () => void): void {
    const { done, value } = this.#turn!.next(result);
    if (done === true) {
      this.#turn = undefined;
      then();
    } else if (value.kind === "sleep") this.#host.after(value.forMs, () => this.#resume(undefined, then));
    else this.#sender.send(value.request, (next) => this.#resume(next, then));
  }

  *#openSession(): Step<Session | undefined> {
    const timeoutMs = this.rng.pick(SESSION_TIMEOUTS_MS);
    // Only the last TIMEOUT applies. The first one makes the words unique.
    const words = ["SESSION.OPEN", "TIMEOUT", this.#context.unique(), "TIMEOUT", timeoutMs];
    // An exercise may have set a memory limit.
    const result = yield* this.#send(words, undefined, { expects: ["OOM"], echo: 0 });
    if (result.kind !== "reply" || result.reply.kind !== "bulk") return undefined;
    this.#session = { id: result.reply.value, sequence: 0, acknowledged: 0 };
    return this.#session;
  }

  *#send(
    words: Words,
    session: Session | undefined,
    { expects, echo }: { readonly expects: readonly string[]; readonly echo: number },
  ): Step<Result> {
    const numbering =
      session === undefined
        ? undefined
        : { id: session.id, sequence: session.sequence, acknowledgedUpTo: session.acknowledged };
    const inSession = session !== undefined;
    const encodedWords = wordsOf(words);
    const name = commandName({ words: encodedWords, session: numbering });
    const { timeoutMs, attempts } = this.#host.spec;
    const limitMs = this.rng.chance(SHORT_SHARE) ? this.rng.pick(SHORT_LIMITS_MS) : timeoutMs * attempts + GRACE_MS;
    const encode = (sent = encodedWords): Uint8Array =>
      encodeCommand({
        words: sent,
        notAfter: Math.ceil(WALL_EPOCH_MS + this.now + limitMs),
        session: numbering,
        user: "",
        clientSignature: undefined,
      });
    const waits = this.#context.waits(encodedWords);
    const echoes = inSession && !waits && this.rng.chance(echo) ? 1 + this.rng.integer(ECHOES_MAX) : 0;
    for (let sent = 0; sent < echoes; sent++) this.echo(encode);
    const start = this.now;
    this.#host.started(name);
    const request = { kind: "command", waits, words: encodedWords, session: numbering, encode } as const;
    const answer = yield { kind: "request", request };
    const result = this.#resultOf(answer, inSession, echoes > 0);
    const isApplied = result.kind === "reply" && !(waits && !inSession && replyValue(result.reply) === null);
    this.#host.ended(name, isApplied ? "ok" : result.kind === "unknown" ? "info" : "fail");
    if (result.kind !== "unknown") {
      const confirmed = isApplied ? "acknowledged" : "refused";
      this.#host.confirmed({ command: name, result: confirmed, session: inSession });
    }
    if (answer?.kind === "reply") {
      if (!waits) this.#host.completed(this.now - start);
      if (isRejection(answer.reply, inSession)) this.#context.count(errorCode(answer.reply)!.toLowerCase());
      else this.#checkError(words, answer.reply, expects);
    }
    return result;
  }

  /**
   * Classifies the answer to a command as a reply, a certain failure or an unknown result. `echoed` is whether the command was
   * also sent to other replicas.
   */
  #resultOf(answer: RequestResult | undefined, inSession: boolean, echoed: boolean): Result {
    if (answer === undefined || answer.kind === "unknown") return { kind: "unknown" };
    if (answer.kind === "failed") return { kind: echoed ? "unknown" : "failed" };
    const { others, reply } = answer;
    if (!isRejection(reply, inSession)) return { kind: "reply", reply };
    if (isRefusedForGood(reply)) return { kind: "failed" };
    // The session has ended: this attempt and later ones are not applied, but an earlier one may have been.
    this.#session = undefined;
    return { kind: others > 0 || echoed ? "unknown" : "failed" };
  }

  /**
   * Asks the cluster, with `SESSION.RESOLVE`, whether a command of a session that got no certain answer was applied or rejected.
   */
  *#resolve(id: string, sequence: number): Step<Result> {
    // It is harmless to apply this command twice, so it needs no session.
    const result = yield* this.command(["SESSION.RESOLVE", id, sequence], { raw: true, expects: ["NOSESSION"] });
    if (result.kind !== "reply" || result.reply.kind !== "array") return { kind: "unknown" };
    const [state, reply] = result.reply.items;
    this.#context.count(`resolved as ${replyValue(state)}`);
    if (reply === undefined || (reply.kind === "null" && replyValue(state) !== "applied")) return { kind: "unknown" };
    if (replyValue(state) !== (outcomeOf(reply, false) === "committed" ? "applied" : "rejected"))
      this.#context.fail(`SESSION.RESOLVE reported ${replyValue(state)} with the reply ${replyValue(reply)}`);
    const hasRun = !isRefusedForGood(reply);
    const confirmed = hasRun ? "acknowledged" : "refused";
    this.#host.confirmed({ command: `${id}/${sequence}`, result: confirmed, session: true });
    return hasRun ? { kind: "reply", reply } : { kind: "failed" };
  }

  /**
   * Sends a duplicate of a command to a random replica after a random delay. Its reply is ignored here: `CommandLog` checks that
   * all copies of a command get the same reply.
   */
  echo(encode: () => Uint8Array): void {
    const bytes = encode();
    const replica = this.rng.pick(this.#host.replicas);
    this.#host.after(this.rng.next() * 2 * this.#host.spec.timeoutMs, () => {
      if (!this.#context.isClosing()) replica.submit(bytes, () => undefined);
    });
  }

  #checkError(words: Words, reply: Reply, expects: readonly string[]): void {
    const code = errorCode(reply);
    if (code === undefined || expects.includes(code)) return;
    this.#context.fail(`unexpected reply to ${words.join(" ")}: ${replyValue(reply)}`);
  }
}
