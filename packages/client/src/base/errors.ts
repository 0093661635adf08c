// Errors and outcomes. Every error has a `code`. A `RejectedError` guarantees that the command was not applied and never
// will be; an `IndeterminateError` says that its outcome is unknown; a `CommittedError` says that it has failed after an effect.

/** The result of a command as a value, for callers that do not want exceptions. */
export type Outcome<T> =
  /** The command is applied. `index` is the commit whose state the value reflects, if the answer named it. */
  | { readonly kind: "committed"; readonly value: T; readonly error?: undefined; readonly index: number | undefined }
  /** The command has failed after an effect, which remains. Only scripts and the commands of modules can end in this way. */
  | {
      readonly kind: "committed";
      readonly value?: undefined;
      readonly error: CommittedError;
      readonly index: number | undefined;
    }
  /** The command is not applied, and never will be. */
  | { readonly kind: "rejected"; readonly error: RejectedError }
  /** It is unknown whether the command is applied. `error.resolve()` determines the outcome. */
  | { readonly kind: "indeterminate"; readonly error: IndeterminateError };

/** Returns the value of an outcome, or throws its error. */
export function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.error === undefined) return outcome.value;
  throw outcome.error;
}

export function mapOutcome<A, B>(outcome: Outcome<A>, map: (value: A) => B): Outcome<B> {
  return outcome.error === undefined ? { ...outcome, value: map(outcome.value) } : outcome;
}

/** The values of all outcomes. Throws a `PipelineError` if one has an error. */
export function unwrapAll(outcomes: readonly Outcome<unknown>[]): unknown[] {
  const failed = outcomes.filter((outcome) => outcome.error !== undefined);
  const [first] = failed;
  if (first === undefined) return outcomes.map(unwrap);
  throw new PipelineError(
    `${failed.length} of ${outcomes.length} commands have an error, the others were committed; \`outcomes\` has the result of ` +
      `each. Command ${outcomes.indexOf(first) + 1}: ${first.error.message}`,
    outcomes,
    { cause: first.error },
  );
}

/** Base class of all errors that the client throws. */
export class QuorateError extends Error {
  // The names of all error classes are literals, because bundlers may shorten class names.
  override readonly name: string = "QuorateError";
  /** The first word of the cluster's error (`WRONGTYPE`, `NOQUORUM`, …), or a code of the client. */
  readonly code: string;

  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** The error for a command that was not applied, and never will be. */
export class RejectedError extends QuorateError {
  override readonly name: string = "RejectedError";
}

/**
 * The error for a command that has failed after an effect, such as a script that fails after a write. The effect remains, so do not
 * send the command again unless it is idempotent.
 */
export class CommittedError extends QuorateError {
  override readonly name: string = "CommittedError";
}

/**
 * The error for a command with an unknown outcome. No reliable answer arrived in time, so the command may be applied now or
 * later.
 */
export class IndeterminateError extends QuorateError {
  override readonly name: string = "IndeterminateError";
  /**
   * The ID of the session in which the command was sent. Together with the sequence number `seq`, it identifies the command to
   * the cluster.
   */
  readonly session: string;
  readonly seq: number;
  /**
   * Asks the cluster for the command's final outcome, and returns it. If the command is not applied yet, this call ensures that
   * it never will be. The outcome is `indeterminate` again if the cluster is unreachable or the session has ended.
   */
  readonly resolve: () => Promise<Outcome<unknown>>;

  constructor(message: string, command: { session: string; seq: number; resolve: () => Promise<Outcome<unknown>> }) {
    super("INDETERMINATE", message);
    this.session = command.session;
    this.seq = command.seq;
    this.resolve = command.resolve;
  }
}

/** The error that `client.pipeline` and `client.update` throw if at least one of their commands has an error. */
export class PipelineError extends QuorateError {
  override readonly name: string = "PipelineError";
  /** The outcomes of all commands, in the order of the commands. */
  readonly outcomes: readonly Outcome<unknown>[];

  constructor(message: string, outcomes: readonly Outcome<unknown>[], options?: ErrorOptions) {
    super("PIPELINE", message, options);
    this.outcomes = outcomes;
  }
}

/**
 * The error for a read that did not get the same answer from f + 1 replicas, where f is the number of tolerated Byzantine
 * replicas.
 */
export class DisagreementError extends RejectedError {
  override readonly name: string = "DisagreementError";
  readonly answers: readonly { readonly url: string; readonly answer: string }[];

  constructor(command: string, answers: DisagreementError["answers"], needed: number) {
    const list = answers.map(({ url, answer }) => `${url}: ${answer}`).join("; ");
    super("DISAGREEMENT", `${command}: no ${needed} replicas gave the same answer (${list})`);
    this.answers = answers;
  }
}

/** The error for a watch that ends because it cannot deliver the next change. */
export class WatchError extends QuorateError {
  override readonly name: string = "WatchError";
  /** The first revision whose changes the watch has not delivered. */
  readonly revision: number;

  constructor(code: "compacted" | "gap" | "not-allowed", message: string, revision: number) {
    super(code, message);
    this.revision = revision;
  }
}

/**
 * The error for a lock, a semaphore permit or an elected office that was not granted in time (`NOTGRANTED`), or is no longer held
 * (`LOST`, `RELEASED`).
 */
export class LeaseError extends QuorateError {
  override readonly name: string = "LeaseError";
}

/** The error for a reply that does not have the type that the method promises, such as bytes that are not text. */
export class ReplyError extends QuorateError {
  override readonly name: string = "ReplyError";
  readonly reply: unknown;

  constructor(message: string, reply: unknown) {
    super("REPLY", message);
    this.reply = reply;
  }
}
