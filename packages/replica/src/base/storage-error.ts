// Errors of the data directory. The command derives exit codes from them, and the replica decides whether to stop, to
// recover from peers or to refuse writes.

import { StoreFailure } from "@quorate/machine";

export type StorageErrorCode =
  /** The directory belongs to another cluster, or was not created. */
  | "configuration"
  /** The format is of another version. */
  | "version"
  /** A durable record is missing or corrupt. */
  | "corruption"
  | "data-directory-in-use"
  | "disk-full"
  /** A write or sync failed. The content of the device is unknown, so the log accepts nothing more. */
  | "storage-failed";

/** A `StoreFailure`, so that no command gets a reply that depends on it. */
export class StorageError extends StoreFailure {
  override readonly name: string = "StorageError";
  readonly code: StorageErrorCode;

  constructor(code: StorageErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}

/** The replica has stopped, or did not start. */
export const FULL_TODO = "free some space, then start the replica again";

/** Converts an error of the operating system. Other errors are bugs and stay as they are. */
export function deviceError(what: string, cause: unknown): unknown {
  const code = (cause as { readonly code?: unknown } | null)?.code;
  if (cause instanceof StorageError || typeof code !== "string" || !/^E[A-Z0-9]+$/.test(code)) return cause;
  if (code === "ENOSPC" || code === "EDQUOT") {
    return new StorageError("disk-full", `${what}: no space left; ${FULL_TODO}`, cause);
  }
  return new StorageError(
    "storage-failed",
    `${what}: ${String(cause)}; check the device, then start the replica again`,
    cause,
  );
}

export function isDiskFull(error: unknown): boolean {
  return error instanceof StorageError && error.code === "disk-full";
}
