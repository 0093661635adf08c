// Errors of the data directory. The command derives exit codes from them, and the replica decides whether to stop, to
// recover from peers or to refuse writes.
//
// An error of the operating system never counts as corruption. Errors such as EMFILE tend to hit all replicas together, and say
// nothing about the data. If the replicas gave up their data for such an error, the cluster would lose them.

import { getSystemErrorName } from "node:util";
import { StoreFailure } from "@quorate/machine";

/** The cause of a `StorageError`. */
export type StorageErrorCode =
  /**
   * The replica's configuration does not fit its data directory. For example, the directory belongs to another cluster, or was
   * not created.
   */
  | "configuration"
  /** The data has the format of a different version. */
  | "version"
  /** A durable record is missing or corrupt. */
  | "corruption"
  | "data-directory-in-use"
  | "disk-full"
  /** A system call has failed. After a failed write or sync, the content of the device is unknown. */
  | "storage-failed";

/**
 * An error of the data directory or its device. It extends `StoreFailure`, which the state machine does not turn into an error
 * reply to a command. Such a reply would depend on one replica's disk.
 */
export class StorageError extends StoreFailure {
  override readonly name: string = "StorageError";
  readonly code: StorageErrorCode;

  constructor(code: StorageErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}

/** The error for a state store that is corrupt and cannot be used. The block log may still be intact. */
export class CorruptState extends StorageError {
  constructor(message: string, cause?: unknown) {
    super("corruption", message, cause);
  }
}

const RESTART = "start the replica again";
/**
 * The phrase that ends the advice in an error message of a CLI command, as in "free some space, then repeat the command". A
 * replica's messages end with "start the replica again" instead.
 */
export const REPEAT = "repeat the command";
/** The advice for a full disk, if the replica has stopped or did not start. */
export const FULL_TODO: string = `free some space, then ${RESTART}`;

const REMEDIES: readonly (readonly [names: RegExp, remedy: string])[] = [
  [/^(EMFILE|ENFILE)$/, "raise the open file limit"],
  [/^(ENOMEM|EAGAIN)$/, "free some memory, or raise the limits of the process"],
  [/^(EACCES|EPERM)$/, "check the owner and the permissions"],
  [/^(ENOENT|ENOTDIR|EISDIR|EEXIST)$/, "check the path"],
];

/**
 * Converts an error of the operating system to a `StorageError` whose message advises the operator on a remedy. Other errors are
 * returned unchanged. `what` names the failed action and its path, and begins the message. `next` says what the operator must do
 * after the remedy, and ends it.
 */
export function deviceError(what: string, cause: unknown, next: string = RESTART): unknown {
  const name = systemErrorName(cause);
  if (name === undefined) return cause;
  if (name === "ENOSPC" || name === "EDQUOT")
    return new StorageError("disk-full", `${what}: no space left; free some space, then ${next}`, cause);
  const { message } = cause as Error;
  const error = message.includes(name) ? message : `${name}: ${message}`;
  const remedy = REMEDIES.find(([names]) => names.test(name))?.[1] ?? "check the device";
  return new StorageError("storage-failed", `${what}: ${error}; ${remedy}, then ${next}`, cause);
}

/**
 * Whether an error means that a file cannot be read because of its path or its permissions. Unlike other errors, this needs a
 * change of the configuration.
 */
export function isErrorOfPath(cause: unknown): boolean {
  return /^(ENOENT|ENOTDIR|EISDIR|ELOOP|ENAMETOOLONG|EACCES|EPERM)$/.test(systemErrorName(cause) ?? "");
}

/**
 * Calls `run`, which uses the file system, and returns its result. An error of the operating system is rethrown as a
 * `StorageError` with advice for the operator. `what` and `next` are parts of its message; see `deviceError`.
 */
export function onDevice<Result>(what: string, run: () => Result, next?: string): Result {
  try {
    return run();
  } catch (cause) {
    throw deviceError(what, cause, next);
  }
}

/**
 * Converts an error from reading the state to a `StorageError`. If the error comes from the device or the operating system, it is
 * reported as such. Any other error is reported as corruption of the state.
 */
export function stateError(what: string, cause: unknown): StorageError {
  const error = deviceError(what, cause);
  return error instanceof StorageError ? error : new CorruptState(`${what}: ${String(cause)}`, cause);
}

/**
 * Converts an error from writing the state to a `StorageError`. It counts as corruption only if LMDB explicitly reports a corrupt
 * or missing page. A write can find such a page first, because it reads pages that no integrity check reads, such as the list of
 * free pages. Most other errors of LMDB say only that the transaction has failed, and the cause may be in the operating system.
 */
export function stateWriteError(path: string, cause: unknown): unknown {
  const what = `write the state in ${path}`;
  const error = deviceError(what, cause);
  if (error instanceof StorageError || !String(cause).includes("MDB_")) return error;
  if (/MDB_(CORRUPTED|PAGE_NOTFOUND)/.test(String(cause))) return new CorruptState(`${what}: ${String(cause)}`, cause);
  const rebuild =
    "if the error repeats, move that folder out of the data directory, and the replica rebuilds its state";
  return new StorageError(
    "storage-failed",
    `${what}: ${String(cause)}; check the device, then ${RESTART}; ${rebuild}`,
    cause,
  );
}

/**
 * Returns the name of a file system error, such as `ENOSPC`. Returns undefined if the error is not an operating system error
 * about files.
 */
function systemErrorName(cause: unknown): string | undefined {
  // The errors of sockets have the same names, and need other advice.
  if (!(cause instanceof Error) || "port" in cause || "hostname" in cause) return undefined;
  const { code } = cause as { readonly code?: unknown };
  if (typeof code === "string") return /^E[A-Z0-9]+$/.test(code) ? code : undefined;
  // LMDB passes on the number of the operating system. Its own numbers are negative.
  if (typeof code === "number" && code > 0) return getSystemErrorName(-code);
  // MDB_PANIC follows a failed write of the header. MDB_NOTFOUND follows a failed `fstat` when the file is opened. The other two
  // concern the lock file.
  return /MDB_(PANIC|READERS_FULL|LOCK_FAILURE|NOTFOUND)/.exec(cause.message)?.[0];
}

export function isDiskFull(error: unknown): boolean {
  return error instanceof StorageError && error.code === "disk-full";
}
