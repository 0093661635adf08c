// Sends commands to clusters in which up to f replicas are Byzantine: a result counts if f + 1 replicas report it.
//
// Reads go to several replicas. Each one runs its own read barrier, so equal answers of f + 1 replicas are current. If the
// value keeps changing, the read goes through the log, which gives it one result.
//
// A write goes to one replica at a time. Other replicas then confirm the state of its number. Every session has its own
// key, and its commands are signed. A Byzantine replica can therefore withhold a command, but not change it, replace it, or
// return a session in which numbers are already used.
import type { CommandRequest, JsonReply, StatusReport } from "../base/api.ts";
import { type Deadline, monotonic } from "../base/clock.ts";
import { type Command, nameOf, toJsonWord } from "../base/command.ts";
import { DisagreementError, type Outcome } from "../base/errors.ts";
import type { Log } from "../base/log.ts";
import { bytes, type CommandError } from "../base/reply.ts";
import { type Agreement, agree, type ReplicaAnswer } from "./agreement.ts";
import { type CommandAnswer, type OperationAnswer, readAnswers, readOperation } from "./answers.ts";
import type { Http } from "./http.ts";
import { type Operations, operationRequest, PendingCommand, unresolvedReason } from "./pending-command.ts";
import type { Replica } from "./replicas.ts";
import type { Call, RequestSender } from "./request-sender.ts";
import { type CommandId, Session, SessionPool } from "./session.ts";
import { createSigner, signedRequest } from "./signed-command.ts";
import { isTemporary } from "./temporary.ts";

export interface QuorumSenderOptions {
  /** f, the number of replicas that may be Byzantine. */
  readonly byzantine: number;
  readonly sessionMs: number;
  /** The client's user name, which is part of each signed command. */
  readonly user: string;
  readonly log: Log;
}

/**
 * The tolerated difference between the clocks of client and cluster. It matters because a signed command expires at an absolute
 * time.
 */
const CLOCK_DIFFERENCE_MS_MAX = 300_000;

/** The commands that can run a transaction of the ledger. Others, such as `TXN` and `ONCE`, can contain them. */
const RUNS_TRANSACTION = /^(eth\.send|eval|evalsha|fcall)$/i;
const NAME_BYTES_MAX = "eth.send".length;

const mayRunTransaction = ({ kind, words }: Command): boolean =>
  kind === "write" &&
  words.some((word) =>
    RUNS_TRANSACTION.test(
      word instanceof Uint8Array ? String.fromCharCode(...word.subarray(0, NAME_BYTES_MAX + 1)) : String(word),
    ),
  );

export class QuorumSender implements RequestSender {
  readonly byzantine: number;
  readonly #http: Http;
  readonly #options: QuorumSenderOptions;
  readonly #needed: number;
  readonly #sessions: SessionPool;
  readonly #operations: Operations;
  /**
   * How far the cluster's log time is ahead of the local clock, in multiples of `CLOCK_DIFFERENCE_MS_MAX`. It is 0 unless log
   * time has jumped ahead. The client adds this offset to the expiry times of its signed commands.
   */
  #ahead = 0;

  constructor(http: Http, options: QuorumSenderOptions) {
    this.#http = http;
    this.#options = options;
    this.byzantine = options.byzantine;
    this.#needed = options.byzantine + 1;
    this.#sessions = new SessionPool((deadline) => this.#openSession(deadline));
    this.#operations = {
      attemptMs: http.attemptMs,
      query: (...args) => this.#queryOperation(...args),
    };
  }

  async send(commands: readonly Command[], call: Call): Promise<readonly Outcome<JsonReply>[]> {
    const outcomes: Outcome<JsonReply>[] = [];
    for (const command of commands) {
      const pending = new PendingCommand(command, command.kind === "write", this.#operations);
      // A later command must not be applied before an earlier one.
      if (outcomes.some(({ kind }) => kind === "indeterminate"))
        pending.giveUp("the outcome of an earlier command of the pipeline is unknown");
      else if (command.kind === "read") await this.#read(pending, call);
      else await this.#write(pending, call);
      outcomes.push(pending.outcome!);
    }
    return outcomes;
  }

  async close(deadline: Deadline): Promise<void> {
    const replica = await this.#http.replicas.next(deadline);
    if (replica === undefined) return;
    const words = this.#sessions.open.map(({ id }) => ["SESSION.CLOSE", id]);
    await Promise.all(words.map((close) => this.#post(replica, { words: close }, deadline)));
  }

  async #read(pending: PendingCommand, call: Call): Promise<void> {
    const { command } = pending;
    const { deadline } = call;
    while (!deadline.isOver) {
      const result = await this.#postToQuorum({ words: command.words.map(toJsonWord) }, deadline, call.waitMs);
      if (result.kind === "agreed") {
        if (result.value.outcome === "committed") pending.commit(result.value.reply, undefined);
        else if (result.value.outcome === "rejected") pending.reject(result.value);
        return;
      }
      for (const { url, answer } of result.answers) pending.recordAttempt(url, answer);
      if (result.answered >= this.#needed) {
        // Correct replicas may differ because the value changes. The log gives the read one result.
        const logged = new PendingCommand(command, true, this.#operations);
        await this.#write(logged, call);
        const error = new DisagreementError(nameOf(command), result.answers, this.#needed);
        pending.outcome = logged.isAnswered ? logged.outcome : { kind: "rejected", error };
        return;
      }
      await this.#http.replicas.pause(deadline);
    }
    pending.giveUp(`no ${this.#needed} replicas gave the same answer in time`);
  }

  async #write(pending: PendingCommand, call: Call): Promise<void> {
    await this.#sessions.use(call, async (sessions) => {
      const ids = await sessions.takeIds(1, call.deadline);
      if (ids === "timeout") pending.giveUp("no answer in time");
      else if (ids.error !== undefined) pending.rejectWithoutSession(ids.error);
      else await this.#writeNumbered(pending, ids.value[0]!, call);
    });
    if (pending.rejection?.code !== "REJECTED" || pending.rejection.ran === true) return;
    // The command may have expired because log time is ahead. Later commands use the log time that f + 1 replicas report.
    const ahead = await this.#fromStatus(
      ({ logTime }) => Math.round((logTime - Date.now()) / CLOCK_DIFFERENCE_MS_MAX),
      call.deadline,
    );
    if (ahead !== undefined && ahead >= 0) this.#ahead = ahead;
  }

  /** Returns the value that `read` finds in the status of f + 1 replicas, or undefined if there is none. */
  async #fromStatus<T>(read: (status: StatusReport) => T, deadline: Deadline): Promise<T | undefined> {
    const result = await this.#agree<T>(async (replica) => {
      const exchange = await this.#http.request(replica, { method: "GET", path: "/v1/status" }, deadline);
      if (exchange.kind !== "response") return { kind: "none", reason: exchange.reason };
      const value = read(exchange.body as StatusReport);
      return { kind: "answer", value, text: JSON.stringify(value) };
    }, deadline);
    return result.kind === "agreed" ? result.value : undefined;
  }

  async #writeNumbered(pending: PendingCommand, id: CommandId, call: Call): Promise<void> {
    const { command } = pending;
    const { deadline, waitMs } = call;
    pending.id = id;
    const notAfter = Date.now() + Math.ceil(deadline.remainingMs) + (this.#ahead + 1) * CLOCK_DIFFERENCE_MS_MAX;
    const request = await signedRequest(command, id, { notAfter, user: this.#options.user });
    const rejections = new Map<Replica, CommandError>();
    const tried = new Set<Replica>();
    while (!deadline.isOver) {
      const replica = await this.#nextUntried(tried, deadline);
      if (replica === undefined) break;
      const sentAt = monotonic();
      const answer = await this.#post(replica, request, deadline, Math.max(250, this.#http.attemptMs / 3) + waitMs);
      recordAnswer(pending, replica, answer);
      if (answer.outcome === "none" && !answer.sent) continue;
      pending.mayBeApplied = true;
      if (answer.outcome === "rejected" && !isTemporary(answer)) rejections.set(replica, answer);
      const operation = await this.#queryOperation(id, "read", deadline, command);
      if (operation.state === "none") continue;
      const rejection = this.#commonRejection(rejections);
      // An earlier attempt may have resolved the number, and have missed the answer.
      if (pending.applyOperation(operation, rejection)) return;
      if (operation.state !== "pending") return pending.giveUp(unresolvedReason(operation));
      if (answer.outcome === "committed") {
        this.#options.log({ kind: "contradicted", url: replica.url, claim: `${nameOf(command)} is committed` });
        this.#http.replicas.recordFailure(replica, "claimed a commit that others deny", sentAt);
      }
      if (rejection !== undefined) {
        // A correct replica rejects the command, so it is useless to send it again. Resolving its number prevents a Byzantine
        // replica from submitting it later.
        if (pending.applyOperation(await this.#queryOperation(id, "resolve", deadline, command), rejection)) return;
      }
    }
    await pending.finish(call, `no ${this.#needed} replicas reported the same outcome in time`);
  }

  /**
   * Opens a session that is bound to a new signing key. The client uses the session only after f + 1 replicas have confirmed that
   * binding, because a Byzantine replica could return another session.
   */
  async #openSession(deadline: Deadline): Promise<Outcome<Session>> {
    const { sessionMs, log } = this.#options;
    const signer = await createSigner();
    const command: Command = { kind: "read", words: ["SESSION.OPEN"], decode: (reply) => reply };
    const pending = new PendingCommand(command, false, this.#operations);
    const words = ["SESSION.OPEN", "TIMEOUT", sessionMs, "KEY", signer.publicKey].map(toJsonWord);
    const rejections = new Map<Replica, CommandError>();
    const tried = new Set<Replica>();
    while (!deadline.isOver) {
      const replica = await this.#nextUntried(tried, deadline);
      if (replica === undefined) break;
      const sentAt = monotonic();
      const answer = await this.#post(replica, { words }, deadline);
      recordAnswer(pending, replica, answer);
      if (answer.outcome === "rejected" && !isTemporary(answer)) rejections.set(replica, answer);
      const rejection = this.#commonRejection(rejections);
      if (rejection !== undefined) pending.reject(rejection);
      if (pending.outcome?.kind === "rejected") return pending.outcome;
      if (answer.outcome !== "committed") continue;
      const id = answer.reply;
      const isBound = typeof id === "string" ? await this.#isBoundTo(id, signer.publicKey, deadline) : false;
      if (isBound === true) {
        log({ kind: "session-opened", session: String(id) });
        return { kind: "committed", value: new Session(String(id), sessionMs, signer), index: undefined };
      }
      if (isBound === undefined) continue;
      // Printing any other value could throw, because it may be nested deeply.
      const name = typeof id === "string" ? JSON.stringify(id) : "a reply without text";
      log({ kind: "contradicted", url: replica.url, claim: `${name} is a new session of this client` });
      this.#http.replicas.recordFailure(replica, "returned a session that is not bound to the client's key", sentAt);
    }
    pending.giveUp(`no ${this.#needed} replicas confirmed a session in time`);
    return pending.outcome as Outcome<Session>;
  }

  /** Returns whether a session is bound to this public key, or undefined if no f + 1 replicas give the same answer. */
  async #isBoundTo(session: string, key: Uint8Array, deadline: Deadline): Promise<boolean | undefined> {
    const result = await this.#postToQuorum({ words: ["SESSION.KEY", session] }, deadline);
    if (result.kind !== "agreed") return undefined;
    if (result.value.outcome !== "committed" || result.value.reply === null) return false;
    const bound = bytes(result.value.reply);
    return bound.length === key.length && bound.every((byte, at) => byte === key[at]);
  }

  async #queryOperation(
    id: CommandId,
    action: "read" | "resolve",
    deadline: Deadline,
    command: Command,
  ): Promise<OperationAnswer> {
    const result = await this.#agree<OperationAnswer>(async (replica) => {
      const answer = readOperation(await this.#http.request(replica, operationRequest(id, action), deadline));
      if (answer.state === "none") return { kind: "none", reason: answer.reason };
      return { kind: "answer", value: answer, text: textOfOperation(answer) };
    }, deadline);
    if (result.kind !== "agreed")
      return { state: "none", reason: `no ${this.#needed} replicas reported the same outcome` };
    const operation = result.value;
    if (operation.state !== "rejected" || operation.ran === true || !mayRunTransaction(command)) return operation;
    // The signature of a transaction covers neither the number nor the expiry time, and each member can resolve a number.
    const hasLedger = await this.#fromStatus(({ cluster }) => cluster.services.includes("ledger"), deadline);
    return hasLedger === false ? operation : { ...operation, state: "copyable" };
  }

  #postToQuorum(request: CommandRequest, deadline: Deadline, waitMs = 0): Promise<Agreement<CommandAnswer>> {
    const attemptMs = this.#http.attemptMs + waitMs;
    return this.#agree(
      async (replica) => toReplicaAnswer(await this.#post(replica, request, deadline, attemptMs)),
      deadline,
    );
  }

  #agree<T>(request: (replica: Replica) => Promise<ReplicaAnswer<T>>, deadline: Deadline): Promise<Agreement<T>> {
    const { replicas, attemptMs } = this.#http;
    return agree(request, {
      // Replicas that failed recently come last.
      replicas: [...new Set([...replicas.ready(), ...replicas.all])],
      needed: this.#needed,
      hedgeMs: Math.max(20, attemptMs / 10),
      deadline,
    });
  }

  /** Returns a rejection whose `code` and `ran` f + 1 replicas have reported, or undefined if there is none. */
  #commonRejection(rejections: ReadonlyMap<Replica, CommandError>): CommandError | undefined {
    const all = [...rejections.values()];
    return all.find(
      ({ code, ran }) => all.filter((other) => other.code === code && other.ran === ran).length >= this.#needed,
    );
  }

  /**
   * Returns the next replica that is not in `tried`, and adds it to that set. The replica that answered last comes first. When
   * all were tried, it pauses and starts over.
   */
  async #nextUntried(tried: Set<Replica>, deadline: Deadline): Promise<Replica | undefined> {
    let replica = this.#http.replicas.ready().find((candidate) => !tried.has(candidate));
    if (replica === undefined) {
      if (tried.size > 0) await this.#http.replicas.pause(deadline);
      tried.clear();
      replica = await this.#http.replicas.next(deadline);
    }
    if (replica !== undefined) tried.add(replica);
    return replica;
  }

  async #post(
    replica: Replica,
    request: CommandRequest,
    deadline: Deadline,
    attemptMs: number = this.#http.attemptMs,
  ): Promise<CommandAnswer> {
    const sentAt = monotonic();
    const post = { method: "POST", path: "/v1/commands", body: request } as const;
    const answer = readAnswers(await this.#http.request(replica, post, deadline, attemptMs), 1)[0]!;
    if (answer.outcome === "rejected" && isTemporary(answer))
      this.#http.replicas.recordFailure(replica, answer.code, sentAt);
    return answer;
  }
}

function recordAnswer(pending: PendingCommand, { url }: Replica, answer: CommandAnswer): void {
  if (answer.outcome === "none") pending.recordAttempt(url, answer.reason);
  else if (answer.outcome === "committed") pending.recordAttempt(url, "claimed a commit");
  else pending.recordAttempt(url, `${answer.code} ${answer.message}`.trim());
}

/**
 * Returns a text that is equal only for equal replies. `JSON.stringify` prints the parsed numbers `1e999` and `-0` as `null` and
 * `0`, so correct replicas would seem to confirm them. No correct replica sends such a number, and this function throws for it.
 */
function exactText(reply: JsonReply): string {
  return JSON.stringify(reply, (_, value: unknown) => {
    if (typeof value === "number" && (!Number.isFinite(value) || Object.is(value, -0)))
      throw new Error("the reply contains an invalid number");
    return value;
  });
}

const textOfRejection = ({ code, message, ran }: CommandError): string =>
  JSON.stringify(["rejected", code, message, ...(ran === true ? ["ran"] : [])]);

function textOfOperation(answer: OperationAnswer): string {
  if (answer.state === "applied") return exactText([answer.state, answer.reply]);
  return answer.state === "rejected" ? textOfRejection(answer) : JSON.stringify([answer.state]);
}

/**
 * Converts a replica's answer into the form in which answers are compared. A temporary rejection does not count as an answer. The
 * commit index is ignored, because it differs between replicas.
 */
function toReplicaAnswer(answer: CommandAnswer): ReplicaAnswer<CommandAnswer> {
  if (answer.outcome === "none") return { kind: "none", reason: answer.reason };
  if (answer.outcome === "committed")
    return { kind: "answer", value: answer, text: exactText(["committed", answer.reply]) };
  if (answer.outcome === "indeterminate" || isTemporary(answer))
    return { kind: "none", reason: `${answer.code} ${answer.message}` };
  return { kind: "answer", value: answer, text: textOfRejection(answer) };
}
