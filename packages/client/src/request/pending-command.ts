// One command until its outcome is known: the failed attempts, and whether a replica may have applied it.
import type { JsonReply } from "../base/api.ts";
import { Deadline } from "../base/clock.ts";
import { type Command, nameOf } from "../base/command.ts";
import { IndeterminateError, mapOutcome, type Outcome, type QuorateError, RejectedError } from "../base/errors.ts";
import { type CommandError, errorIn } from "../base/reply.ts";
import type { OperationAnswer } from "./answers.ts";
import type { HttpRequest } from "./http.ts";
import type { Call } from "./request-sender.ts";
import type { CommandId } from "./session.ts";

/** Reads the state of a numbered command, or makes it final. */
export interface Operations {
  readonly attemptMs: number;
  query(id: CommandId, action: "read" | "resolve", deadline: Deadline): Promise<OperationAnswer>;
}

export function operationRequest({ session, seq }: CommandId, action: "read" | "resolve"): HttpRequest {
  const path = `/v1/ops/${encodeURIComponent(session.id)}/${seq}`;
  return action === "read" ? { method: "GET", path } : { method: "POST", path: `${path}/resolve`, body: {} };
}

export class PendingCommand {
  readonly command: Command;
  /** The command gets a number and goes through the log: all writes, and the reads of a pipeline with a write. */
  readonly isNumbered: boolean;
  id: CommandId | undefined;
  /** A replica may have received the command, and its outcome is unknown. */
  mayBeApplied = false;
  outcome: Outcome<JsonReply> | undefined;
  /** The outcome is the cluster's, not a timeout. */
  isAnswered = false;
  /** The last temporary rejection. */
  rejection: CommandError | undefined;
  readonly #operations: Operations;
  readonly #attempts = new Map<string, string>();

  constructor(command: Command, isNumbered: boolean, operations: Operations) {
    this.command = command;
    this.isNumbered = isNumbered;
    this.#operations = operations;
  }

  /** Records the result of an attempt, for the message of a later error. */
  recordAttempt(url: string, result: string): void {
    this.#attempts.set(url, result);
  }

  commit(reply: JsonReply, index: number | undefined): void {
    this.isAnswered = true;
    this.#finishNumber();
    this.outcome = { kind: "committed", value: reply, index };
  }

  reject({ code, message }: CommandError): void {
    this.isAnswered = true;
    this.#finishNumber();
    const text = `${nameOf(this.command)} was rejected and not applied: ${code}${message === "" ? "" : ` ${message}`}`;
    this.outcome = { kind: "rejected", error: new RejectedError(code, text) };
  }

  rejectWithoutSession(error: QuorateError): void {
    const text = `${nameOf(this.command)} was not applied: no session could be opened (${error.message})`;
    this.outcome = { kind: "rejected", error: new RejectedError(error.code, text) };
  }

  /** Returns whether the state of the operation is an outcome. */
  applyOperation(operation: OperationAnswer): boolean {
    if (operation.state === "applied") {
      const error = errorIn(operation.reply);
      if (error === undefined) this.commit(operation.reply, undefined);
      else this.reject(error);
      return true;
    }
    if (operation.state === "rejected") this.reject(operation);
    return operation.state === "rejected";
  }

  /** Called at the deadline: reads the state of the command once more, then gives up. */
  async finish({ deadline, certain }: Call, timeoutReason: string): Promise<void> {
    if (this.mayBeApplied && this.id !== undefined && !deadline.isAborted) {
      const last = new Deadline(this.#operations.attemptMs, deadline.signal);
      const operation = await this.#operations.query(this.id, certain ? "resolve" : "read", last);
      if (this.applyOperation(operation)) return;
    }
    this.giveUp(deadline.isAborted ? "the caller stopped waiting" : timeoutReason);
  }

  /** Sets the outcome without an answer: indeterminate if the command may be applied, else rejected. */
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
    const operation = await this.#operations.query(this.id!, "resolve", new Deadline(2 * this.#operations.attemptMs));
    if (!copy.applyOperation(operation)) copy.giveUp(unresolvedReason(operation));
    return mapOutcome(copy.outcome!, this.command.decode);
  }

  #finishNumber(): void {
    this.id?.session.finish(this.id.seq);
  }
}

/** Why the state of a numbered command is not an outcome. */
export function unresolvedReason(operation: OperationAnswer): string {
  if (operation.state === "no-session") return "its session has ended, so its outcome stays unknown";
  if (operation.state === "forgotten") return "its reply is no longer stored";
  return operation.state === "none" ? operation.reason : "its state is not final";
}
