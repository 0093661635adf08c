// One command until its outcome is known: the failed attempts, and whether a replica may have applied it.
import type { JsonReply } from "../base/api.ts";
import { Deadline } from "../base/clock.ts";
import { type Command, nameOf } from "../base/command.ts";
import {
  CommittedError,
  IndeterminateError,
  mapOutcome,
  type Outcome,
  type QuorateError,
  RejectedError,
} from "../base/errors.ts";
import { type CommandError, errorIn } from "../base/reply.ts";
import type { OperationAnswer } from "./answers.ts";
import type { HttpRequest } from "./http.ts";
import type { Call } from "./request-sender.ts";
import type { CommandId } from "./session.ts";

/**
 * The means to find out what has become of a command that has a session and a sequence number. The action `read` only asks.
 * `resolve` also makes the outcome final: a command that is not applied by then never will be.
 */
export interface Operations {
  readonly attemptMs: number;
  query(id: CommandId, action: "read" | "resolve", deadline: Deadline, command: Command): Promise<OperationAnswer>;
}

export function operationRequest({ session, seq }: CommandId, action: "read" | "resolve"): HttpRequest {
  const path = `/v1/ops/${encodeURIComponent(session.id)}/${seq}`;
  return action === "read" ? { method: "GET", path } : { method: "POST", path: `${path}/resolve`, body: {} };
}

export class PendingCommand {
  readonly command: Command;
  /**
   * Whether the command gets a sequence number and goes through the log. This holds for all writes, and for the reads of a
   * pipeline with a write.
   */
  readonly isNumbered: boolean;
  id: CommandId | undefined;
  /** Whether a replica may have received the command without reporting its outcome. */
  mayBeApplied = false;
  outcome: Outcome<JsonReply> | undefined;
  /** Whether the outcome is an answer of the cluster, and not the result of a timeout. */
  isAnswered = false;
  /** The last rejection of this command. Without an outcome, it was only temporary, such as `NOQUORUM` or `OVERLOADED`. */
  rejection: CommandError | undefined;
  readonly #operations: Operations;
  readonly #attempts = new Map<string, string>();

  constructor(command: Command, isNumbered: boolean, operations: Operations) {
    this.command = command;
    this.isNumbered = isNumbered;
    this.#operations = operations;
  }

  /** Records the result of an attempt to send the command to the replica at `url`, so that a later error message can list it. */
  recordAttempt(url: string, result: string): void {
    this.#attempts.set(url, result);
  }

  commit(reply: JsonReply, index: number | undefined): void {
    this.isAnswered = true;
    this.#finishNumber();
    const error = errorIn(reply);
    if (error === undefined) this.outcome = { kind: "committed", value: reply, index };
    else {
      const text = `${nameOf(this.command)} failed after an effect, which remains: ${printError(error)}`;
      this.outcome = { kind: "committed", error: new CommittedError(error.code, text), index };
    }
  }

  reject(error: CommandError): void {
    this.isAnswered = true;
    this.#finishNumber();
    const text = `${nameOf(this.command)} was rejected and not applied: ${printError(error)}`;
    this.rejection = error;
    this.outcome = { kind: "rejected", error: new RejectedError(error.code, text) };
  }

  rejectWithoutSession(error: QuorateError): void {
    const text = `${nameOf(this.command)} was not applied: no session could be opened (${error.message})`;
    this.outcome = { kind: "rejected", error: new RejectedError(error.code, text) };
  }

  /**
   * Takes the cluster's report on what has become of this command. If the command was applied or rejected, sets its outcome
   * accordingly and returns true. Otherwise returns false. If the command has never run, `refusal` is the better reason.
   */
  applyOperation(operation: OperationAnswer, refusal?: CommandError): boolean {
    if (operation.state === "applied") this.commit(operation.reply, undefined);
    else if (operation.state === "rejected") this.reject(operation.ran === true ? operation : (refusal ?? operation));
    else if (operation.state === "copyable") this.#leaveOpen(refusal ?? operation);
    else return false;
    return true;
  }

  /** Sets an outcome that stays indeterminate, although the state of the command's number is final. */
  #leaveOpen(rejection: CommandError): void {
    this.reject(rejection);
    const text =
      `${nameOf(this.command)} was rejected (${printError(rejection)}), but a Byzantine replica can still run a ledger ` +
      "transaction in it. Send it again, or look for its receipt";
    const { session, seq } = this.id!;
    const error = new IndeterminateError(text, { session: session.id, seq, resolve: () => this.#resolve() });
    this.outcome = { kind: "indeterminate", error };
  }

  /**
   * Sets the outcome of a command that is still unanswered when its deadline has passed. If the command may have been applied, it
   * first asks the cluster once more for the outcome.
   */
  async finish({ deadline, certain }: Call, timeoutReason: string): Promise<void> {
    if (this.mayBeApplied && this.id !== undefined && !deadline.isAborted) {
      const last = new Deadline(this.#operations.attemptMs, deadline.signal);
      const operation = await this.#operations.query(this.id, certain ? "resolve" : "read", last, this.command);
      if (this.applyOperation(operation)) return;
    }
    this.giveUp(deadline.isAborted ? "the caller stopped waiting" : timeoutReason);
  }

  /**
   * Sets the outcome of a command for which the client has got no answer: indeterminate for a write that may have been applied,
   * and otherwise rejected.
   */
  giveUp(reason: string): void {
    const name = nameOf(this.command);
    const attempts =
      [...this.#attempts].map(([url, result]) => `${url}: ${result}`).join("; ") || "no replica was tried";
    if (this.mayBeApplied && this.id !== undefined && this.command.kind === "write") {
      const { session, seq } = this.id;
      session.retire();
      const text =
        `${name} may have been applied: ${reason} (${attempts}). ` +
        `error.resolve() finds the outcome (command ${seq} of session ${session.id})`;
      const error = new IndeterminateError(text, { session: session.id, seq, resolve: () => this.#resolve() });
      this.outcome = { kind: "indeterminate", error };
      return;
    }
    if (this.mayBeApplied) this.id?.session.retire();
    else this.#finishNumber();
    const text =
      `${name} was not ${this.command.kind === "read" ? "answered" : "applied"}: ${reason} (${attempts}). ` +
      "Run `quorate status` to see which replicas are up and whether they have a quorum";
    this.outcome = { kind: "rejected", error: new RejectedError(this.rejection?.code ?? "UNAVAILABLE", text) };
  }

  async #resolve(): Promise<Outcome<unknown>> {
    const copy = new PendingCommand(this.command, this.isNumbered, this.#operations);
    copy.id = this.id;
    copy.mayBeApplied = true;
    const deadline = new Deadline(2 * this.#operations.attemptMs);
    const operation = await this.#operations.query(this.id!, "resolve", deadline, this.command);
    if (!copy.applyOperation(operation)) copy.giveUp(unresolvedReason(operation));
    return mapOutcome(copy.outcome!, this.command.decode);
  }

  #finishNumber(): void {
    this.id?.session.finish(this.id.seq);
  }
}

const printError = ({ code, message }: CommandError): string => (message === "" ? code : `${code} ${message}`);

/** Returns the text that explains why the outcome of a command stays unknown, given the cluster's report on that command. */
export function unresolvedReason(operation: OperationAnswer): string {
  if (operation.state === "no-session") return "its session has ended, so its outcome stays unknown";
  if (operation.state === "forgotten") return "its reply is no longer stored";
  return operation.state === "none" ? operation.reason : "its state is not final";
}
