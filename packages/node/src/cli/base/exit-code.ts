// Exit codes, and how errors map to them. The numbers are part of the public contract and never change their meaning.

export const EXIT = {
  ok: 0,
  failed: 1,
  usage: 2,
  notFound: 3,
  unavailable: 4,
  indeterminate: 5,
  notAllowed: 6,
  configuration: 7,
  corruption: 8,
  dataDirectoryInUse: 9,
  /** The exit code for a violation of safety. Only the simulator and the checker use this code and `noProgress`. */
  safetyBroken: 10,
  noProgress: 11,
  failedAfterEffect: 12,
} as const;

export const EXIT_MEANINGS: readonly (readonly [code: number, meaning: string])[] = [
  [EXIT.ok, "ok"],
  [EXIT.failed, "failed"],
  [EXIT.usage, "usage"],
  [EXIT.notFound, "not found, or a comparison failed"],
  [EXIT.unavailable, "unavailable, certainly not applied"],
  [EXIT.indeterminate, "indeterminate"],
  [EXIT.notAllowed, "not allowed"],
  [EXIT.configuration, "configuration or version"],
  [EXIT.corruption, "corruption found"],
  [EXIT.dataDirectoryInUse, "data directory in use"],
  [EXIT.safetyBroken, "safety broken (simulator and checker)"],
  [EXIT.noProgress, "no progress (simulator and checker)"],
  [EXIT.failedAfterEffect, "failed after an effect, which remains"],
];

const BY_ERROR_CODE: ReadonlyMap<string, number> = new Map([
  ["usage", EXIT.usage],
  ["not-found", EXIT.notFound],
  ["unavailable", EXIT.unavailable],
  ["indeterminate", EXIT.indeterminate],
  ["not-allowed", EXIT.notAllowed],
  ["configuration", EXIT.configuration],
  ["version", EXIT.configuration],
  ["key-missing", EXIT.configuration],
  ["key-permissions", EXIT.configuration],
  ["key-unreadable", EXIT.configuration],
  ["key-exists", EXIT.configuration],
  ["corruption", EXIT.corruption],
  ["data-directory-in-use", EXIT.dataDirectoryInUse],
  ["failed-after-effect", EXIT.failedAfterEffect],
]);

/** The exit code for a thrown error. */
export function exitCodeOf(error: unknown): number {
  return BY_ERROR_CODE.get(errorCode(error) ?? "") ?? EXIT.failed;
}

export function errorCode(error: unknown): string | undefined {
  const code = (error as { readonly code?: unknown } | null | undefined)?.code;
  return typeof code === "string" ? code : undefined;
}

/** The error for a wrong command line. Its message says what to write instead. */
export class UsageError extends Error {
  override readonly name: string = "UsageError";
  readonly code: "usage" = "usage";
}
