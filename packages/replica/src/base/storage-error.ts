// Errors of the data directory. The command derives exit codes from them, and the replica decides whether to stop, to
// recover from peers or to refuse writes.
//
// An error of the operating system never counts as corruption. Errors such as EMFILE tend to hit all replicas together, and say
// nothing about the data. If the replicas gave up their data for such an error, the cluster would lose them.

import { getSystemErrorName } from "node:util";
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
  /** The operating system has refused a call. After a write or a sync, the content of the device is unknown. */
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

/** The state cannot be used. This says nothing about the log. */
export class CorruptState extends StorageError {
  constructor(message: string, cause?: unknown) {
    super("corruption", message, cause);
  }
}

const RESTART = "start the replica again";
/** The step after the remedy, for a verb that runs no replica. */
export const REPEAT = "repeat the command";
/** The replica has stopped, or did not start. */
export const FULL_TODO: string = `free some space, then ${RESTART}`;

const REMEDIES: readonly (readonly [names: RegExp, remedy: string])[] = [
  [/^(EMFILE|ENFILE)$/, "raise the limit of open files"],
  [/^(ENOMEM|EAGAIN)$/, "free some memory, or raise the limits of the process"],
  [/^(EACCES|EPERM)$/, "check the owner and the permissions"],
  [/^(ENOENT|ENOTDIR|EISDIR|EEXIST)$/, "check the path"],
];

/**
 * Converts an error of the operating system to one with advice. Other errors stay as they are. `what` names the action and the path;
 * `next` is the step after the remedy.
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

/** Whether a file cannot be read because of its path or its permissions. Unlike other errors, this needs another configuration. */
export function isErrorOfPath(cause: unknown): boolean {
  return /^(ENOENT|ENOTDIR|EISDIR|ELOOP|ENAMETOOLONG|EACCES|EPERM)$/.test(systemErrorName(cause) ?? "");
}

/** Runs calls of the file system, and converts their errors as `deviceError` does. */
export function onDevice<Result>(what: string, run: () => Result, next?: string): Result {
  try {
    return run();
  } catch (cause) {
    throw deviceError(what, cause, next);
  }
}

/** Converts an error that reading the state has caused. The state is corrupt, unless the error has a reason outside its file. */
export function stateError(what: string, cause: unknown): StorageError {
  const error = deviceError(what, cause);
  return error instanceof StorageError ? error : new CorruptState(`${what}: ${String(cause)}`, cause);
}

/**
 * Converts an error that writing the state has caused. A write reads pages that no check reads, such as the list of free pages.
 * Most errors of LMDB then say only that the transaction has failed, and an error of the operating system can be the reason.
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

/** Undefined if the error is not one of the operating system about files. */
function systemErrorName(cause: unknown): string | undefined {
  // The errors of sockets have the same names, and need other advice.
  if (!(cause instanceof Error) || "port" in cause || "hostname" in cause) return undefined;
  const { code } = cause as { readonly code?: unknown };
  if (typeof code === "string") return /^E[A-Z0-9]+$/.test(code) ? code : undefined;
  // LMDB passes on the number of the operating system. Its own numbers are negative.
  if (typeof code === "number" && code > 0) return getSystemErrorName(-code);
  // The first of these follows a failed write of the header. The last one follows a failed `fstat` at the opening. The others
  // describe the file of locks.
  return /MDB_(PANIC|READERS_FULL|LOCK_FAILURE|NOTFOUND)/.exec(cause.message)?.[0];
}

export function isDiskFull(error: unknown): boolean {
  return error instanceof StorageError && error.code === "disk-full";
}
