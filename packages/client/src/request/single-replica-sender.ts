// Sends commands to clusters whose replicas may crash but are not Byzantine: the answer of one replica is enough.
//
// The sender repeats a read until a replica answers. A write first gets a number in a session, so it can be repeated too.
// If a replica may have received a write, only an answer about its number is an outcome.
import type { CommandRequest, JsonReply } from "../base/api.ts";
import { type Deadline, monotonic } from "../base/clock.ts";
import { byName, type Command, toJsonWord, type Word } from "../base/command.ts";
import { mapOutcome, type Outcome } from "../base/errors.ts";
import type { Log } from "../base/log.ts";
import { text } from "../base/reply.ts";
import { type CommandAnswer, type OperationAnswer, readAnswers, readOperation } from "./answers.ts";
import type { Http } from "./http.ts";
import { type Operations, operationRequest, PendingCommand } from "./pending-command.ts";
import type { Replica } from "./replicas.ts";
import type { Call, RequestSender } from "./request-sender.ts";
import { type CommandId, Session, SessionPool, type Sessions } from "./session.ts";
import { isTemporary } from "./temporary.ts";

/** The maximum number of commands in one request. Longer pipelines need several requests, which are sent one after the other. */
const BATCH_COMMANDS_MAX = 256;
const BATCH_BYTES_MAX = 512 * 1024;
/**
 * How long after the caller's deadline a write expires. The client sends the expiry time with the write, and the cluster does not
 * apply a write that arrives later.
 */
const EXPIRY_MARGIN_MS = 5_000;

export class SingleReplicaSender implements RequestSender {
  readonly byzantine = 0;
  readonly #http: Http;
  readonly #sessions: SessionPool;
  readonly #operations: Operations;

  constructor(http: Http, { sessionMs, log }: { readonly sessionMs: number; readonly log: Log }) {
    this.#http = http;
    this.#operations = {
      attemptMs: http.attemptMs,
      query: (id, action, deadline) => this.#queryOperation(id, action, deadline),
    };
    this.#sessions = new SessionPool(async (deadline) => {
      const opened = await this.#sendOne(byName(text, ["SESSION.OPEN", "TIMEOUT", sessionMs]), deadline);
      return mapOutcome(opened, (reply) => {
        log({ kind: "session-opened", session: text(reply) });
        return new Session(text(reply), sessionMs);
      });
    });
  }

  async send(commands: readonly Command[], call: Call): Promise<readonly Outcome<JsonReply>[]> {
    // If there is a write, reads go through the log too. Otherwise a repeated batch could give them other replies.
    const isNumbered = commands.some(({ kind }) => kind === "write");
    const pending = commands.map((command) => new PendingCommand(command, isNumbered, this.#operations));
    await this.#sessions.use(call, async (sessions) => {
      for (const batch of batches(pending)) await this.#run(batch, call, sessions);
    });
    return pending.map(({ outcome }) => outcome!);
  }

  async close(deadline: Deadline): Promise<void> {
    const closings = this.#sessions.open.map(({ id }) => this.#sendOne(byName(text, ["SESSION.CLOSE", id]), deadline));
    await Promise.all(closings);
  }

  /**
   * Sends a command without a session and a sequence number. The cluster cannot recognize a retry of such a command, so it may be
   * applied more than once.
   */
  async #sendOne(command: Command, deadline: Deadline): Promise<Outcome<JsonReply>> {
    const pending = new PendingCommand(command, false, this.#operations);
    await this.#run([pending], { deadline, stale: false, certain: false, waitMs: 0 });
    return pending.outcome!;
  }

  /**
   * Sends a batch of commands to one replica after the other, until each command has an outcome or the deadline passes.
   * `sessions` supplies the sequence numbers, and may be omitted if the commands need none.
   */
  async #run(batch: readonly PendingCommand[], call: Call, sessions?: Sessions): Promise<void> {
    const withoutOutcome = (): PendingCommand[] => batch.filter(({ outcome }) => outcome === undefined);
    while (withoutOutcome().length > 0) {
      const replica = await this.#http.replicas.next(call.deadline);
      if (replica === undefined || !(await assignIds(withoutOutcome(), call.deadline, sessions))) break;
      // `assignIds` rejects the writes if the cluster refuses to open a session.
      const ready = withoutOutcome();
      if (ready.length > 0) await this.#post(replica, ready, call);
    }
    for (const pending of withoutOutcome()) await pending.finish(call, "no answer in time");
  }

  async #post(replica: Replica, batch: readonly PendingCommand[], call: Call): Promise<void> {
    const requests = batch.map((pending) => toRequest(pending, call));
    const body = requests.length === 1 ? requests[0]! : { commands: requests };
    const sentAt = monotonic();
    const post = { method: "POST", path: "/v1/commands", body } as const;
    const exchange = await this.#http.request(replica, post, call.deadline, this.#http.attemptMs + call.waitMs);
    const answers = readAnswers(exchange, batch.length);
    for (const [at, pending] of batch.entries())
      await this.#handleAnswer(pending, answers[at]!, { replica, sentAt, deadline: call.deadline });
    await this.#keepOrder(batch, call.deadline);
  }

  async #handleAnswer(
    pending: PendingCommand,
    answer: CommandAnswer,
    { replica, sentAt, deadline }: { readonly replica: Replica; readonly sentAt: number; readonly deadline: Deadline },
  ): Promise<void> {
    if (answer.outcome === "committed") return pending.commit(answer.reply, answer.index);
    if (answer.outcome === "none") {
      pending.recordAttempt(replica.url, answer.reason);
      pending.mayBeApplied ||= answer.sent && pending.isNumbered;
      return;
    }
    const { code } = answer;
    pending.recordAttempt(replica.url, `${code} ${answer.message}`.trim());
    if (answer.outcome === "indeterminate") {
      pending.mayBeApplied = pending.isNumbered;
      // The replica may know the outcome a little later.
      this.#http.replicas.recordFailure(replica, code, sentAt);
      return;
    }
    if (isTemporary(answer)) {
      pending.rejection = answer;
      this.#http.replicas.recordFailure(replica, code, sentAt);
      return;
    }
    if (pending.id !== undefined && answer.ran !== true && (code === "NOSESSION" || code === "STALE")) {
      pending.id.session.retire();
      if (pending.mayBeApplied || code === "STALE") {
        pending.mayBeApplied = true;
        pending.giveUp("its session has ended, so its outcome stays unknown");
      }
      // No replica received the command before, so it is safe to send it with a new number.
      else pending.id = undefined;
      return;
    }
    if (!pending.mayBeApplied) return pending.reject(answer);
    // An earlier copy of the command may still be applied. Its number has to be resolved first.
    pending.applyOperation(await this.#queryOperation(pending.id!, "resolve", deadline), answer);
  }

  /**
   * Keeps the commands of a batch in order if only some of them were answered. Once a command is committed, an earlier command
   * without an answer must not be applied afterwards. So for each such earlier command that may have reached the cluster, this
   * method asks the cluster to make the outcome final: a command that is not applied by then never will be.
   */
  async #keepOrder(batch: readonly PendingCommand[], deadline: Deadline): Promise<void> {
    const last = batch.findLastIndex(({ outcome, isNumbered }) => isNumbered && outcome?.kind === "committed");
    for (const pending of batch.slice(0, Math.max(0, last))) {
      if (pending.outcome !== undefined) continue;
      const isFinal =
        pending.mayBeApplied && pending.applyOperation(await this.#queryOperation(pending.id!, "resolve", deadline));
      if (!isFinal) pending.giveUp("a later command of the pipeline is already applied");
    }
  }

  /**
   * Asks what has become of the command with this session and sequence number, and returns the first valid answer of any replica.
   * With `resolve`, the cluster also ensures that a command that is not applied yet never will be.
   */
  async #queryOperation(id: CommandId, action: "read" | "resolve", deadline: Deadline): Promise<OperationAnswer> {
    let answer: OperationAnswer = { state: "none", reason: "no replica was tried" };
    for (;;) {
      const replica = await this.#http.replicas.next(deadline);
      if (replica === undefined) return answer;
      const sentAt = monotonic();
      answer = readOperation(await this.#http.request(replica, operationRequest(id, action), deadline));
      if (answer.state !== "none") return answer;
      this.#http.replicas.recordFailure(replica, answer.reason, sentAt);
    }
  }
}

/**
 * Assigns a session and a sequence number to each command of the batch that still needs them. Returns false if the deadline
 * passes first.
 */
async function assignIds(
  batch: readonly PendingCommand[],
  deadline: Deadline,
  sessions: Sessions | undefined,
): Promise<boolean> {
  const without = batch.filter(({ isNumbered, id }) => isNumbered && id === undefined);
  if (without.length === 0) return true;
  const ids = await sessions!.takeIds(without.length, deadline);
  if (ids === "timeout") return false;
  for (const [at, pending] of without.entries()) {
    if (ids.error === undefined) pending.id = ids.value[at]!;
    else pending.rejectWithoutSession(ids.error);
  }
  return true;
}

function batches(commands: readonly PendingCommand[]): PendingCommand[][] {
  const all: PendingCommand[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const pending of commands) {
    const size = pending.command.words.reduce<number>((sum, word) => sum + sizeOf(word), 0);
    if (bytes + size > BATCH_BYTES_MAX || all.at(-1)?.length === BATCH_COMMANDS_MAX) {
      all.push([]);
      bytes = 0;
    }
    all.at(-1)!.push(pending);
    bytes += size;
  }
  return all;
}

function sizeOf(word: Word): number {
  return typeof word === "string" || word instanceof Uint8Array ? word.length : 20;
}

function toRequest({ command, id }: PendingCommand, { deadline, stale }: Call): CommandRequest {
  const words = command.words.map(toJsonWord);
  if (id === undefined) return stale ? { words, stale } : { words };
  const { session, seq } = id;
  const withinMs = Math.ceil(deadline.remainingMs) + EXPIRY_MARGIN_MS;
  return { words, session: session.id, seq, ack: Math.min(session.acknowledged, seq - 1), withinMs };
}
