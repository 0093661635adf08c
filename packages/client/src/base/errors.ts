// Errors and outcomes. Every error has a `code`. A `RejectedError` guarantees that the command was not applied and never
// will be; an `IndeterminateError` says that its outcome is unknown.

/** The result of a command as a value, for callers that do not want exceptions. */
export type Outcome<T> =
  /** `index` is the commit whose state the value reflects, if the answer named it. */
  | { readonly kind: "committed"; readonly value: T; readonly index: number | undefined }
  /** Not applied, and never will be. */
  | { readonly kind: "rejected"; readonly error: RejectedError }
  /** Unknown; `error.resolve()` finds it out. */
  | { readonly kind: "indeterminate"; readonly error: IndeterminateError };

/** The value of a committed command. Throws the error of any other. */
export function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.kind === "committed") return outcome.value;
  throw outcome.error;
}

export function mapOutcome<A, B>(outcome: Outcome<A>, map: (value: A) => B): Outcome<B> {
  return outcome.kind === "committed" ? { ...outcome, value: map(outcome.value) } : outcome;
}

/** The values of all outcomes. Throws a `PipelineError` if one is not committed. */
export function unwrapAll(outcomes: readonly Outcome<unknown>[]): unknown[] {
  const failed = outcomes.filter((outcome) => outcome.kind !== "committed");
  const [first] = failed;
  if (first === undefined) return outcomes.map(unwrap);
  throw new PipelineError(
    `${failed.length} of ${outcomes.length} commands were not committed, the others were; \`outcomes\` has the result of ` +
      `each. Command ${outcomes.indexOf(first) + 1}: ${first.error.message}`,
    outcomes,
    { cause: first.error },
  );
}

/** Base class of all errors that the client throws. */
export class QuorateError extends Error {
  // A literal, here and below: bundlers may shorten the names of classes.
  override readonly name: string = "QuorateError";
  /** The first word of the cluster's error (`WRONGTYPE`, `NOQUORUM`, …), or a code of the client. */
  readonly code: string;

  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** The command was not applied, and never will be. */
export class RejectedError extends QuorateError {
  override readonly name: string = "RejectedError";
}

/** The command may be applied now or later: no reliable answer arrived in time. */
export class IndeterminateError extends QuorateError {
  override readonly name: string = "IndeterminateError";
  /** The session and number under which the cluster knows the command. */
  readonly session: string;
  readonly seq: number;
  /**
   * Makes the outcome final and returns it: a command that is not applied yet never will be. The outcome is
   * `indeterminate` again if the cluster is unreachable or the session has ended.
   */
  readonly resolve: () => Promise<Outcome<unknown>>;

  constructor(message: string, command: { session: string; seq: number; resolve: () => Promise<Outcome<unknown>> }) {
    super("INDETERMINATE", message);
    this.session = command.session;
    this.seq = command.seq;
    this.resolve = command.resolve;
  }
}

/** At least one command of a pipeline or an update was not committed. */
export class PipelineError extends QuorateError {
  override readonly name: string = "PipelineError";
  /** In the order of the commands. */
  readonly outcomes: readonly Outcome<unknown>[];

  constructor(message: string, outcomes: readonly Outcome<unknown>[], options?: ErrorOptions) {
    super("PIPELINE", message, options);
    this.outcomes = outcomes;
  }
}

/** A read failed because no f + 1 replicas gave the same answer. */
export class DisagreementError extends RejectedError {
  override readonly name: string = "DisagreementError";
  readonly answers: readonly { readonly url: string; readonly answer: string }[];

  constructor(command: string, answers: DisagreementError["answers"], needed: number) {
    const list = answers.map(({ url, answer }) => `${url}: ${answer}`).join("; ");
    super("DISAGREEMENT", `${command}: no ${needed} replicas gave the same answer (${list})`);
    this.answers = answers;
  }
}

/** A watch ended because it cannot deliver the next change. */
export class WatchError extends QuorateError {
  override readonly name: string = "WatchError";
  /** The first revision that was not delivered. */
  readonly revision: number;

  constructor(code: "compacted" | "gap" | "not-allowed", message: string, revision: number) {
    super(code, message);
    this.revision = revision;
  }
}

/** A lock, permit or office was not granted in time (`NOTGRANTED`), or is no longer held (`LOST`, `RELEASED`). */
export class LeaseError extends QuorateError {
  override readonly name: string = "LeaseError";
}

/** The reply does not have the type that the method promises: for example, bytes that are not text. */
export class ReplyError extends QuorateError {
  override readonly name: string = "ReplyError";
  readonly reply: unknown;

  constructor(message: string, reply: unknown) {
    super("REPLY", message);
    this.reply = reply;
  }
}
