// Exit codes of the command line. Scripts depend on the numbers: they never change their meaning.
import { CommanderError } from "commander";

export const EXIT = {
  ok: 0,
  failed: 1,
  usage: 2,
  configuration: 7,
  safetyViolated: 10,
  noProgress: 11,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

export interface Findings {
  readonly safetyViolated: boolean;
  readonly noProgress: boolean;
  /**
   * Whether a checker reached its step limit without a verdict, or a run ended before it had the requested number of rounds or
   * operations.
   */
  readonly incomplete: boolean;
}

/**
 * Returns the exit code of one run or of a campaign. A safety violation takes precedence over a lack of progress, and that over
 * an incomplete check.
 */
export function exitCodeOf({ incomplete, noProgress, safetyViolated }: Findings): ExitCode {
  if (safetyViolated) return EXIT.safetyViolated;
  if (noProgress) return EXIT.noProgress;
  return incomplete ? EXIT.failed : EXIT.ok;
}

/** An error as the command line reports it. */
export interface Failure {
  readonly exitCode: ExitCode;
  readonly code: string;
  readonly message: string;
  /** The text for standard error: the message, or the stack trace for an error without a code, which is a bug. */
  readonly details: string;
}

export function describeError(error: unknown): Failure {
  const message = error instanceof Error ? error.message : String(error);
  if (error instanceof CommanderError) {
    const exitCode = error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    return { exitCode, code: "usage", message: message.replace(/^error: /, ""), details: message };
  }
  const code = (error as { readonly code?: unknown } | null | undefined)?.code;
  if (typeof code === "string") {
    const exitCode = code === "configuration" || code === "version" ? EXIT.configuration : EXIT.failed;
    return { exitCode, code, message, details: message };
  }
  const details = error instanceof Error ? `unexpected error: ${error.stack ?? message}` : message;
  return { exitCode: EXIT.failed, code: "failed", message, details };
}
