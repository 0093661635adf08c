// `quorate import` from Redis or an RDB file: shows the progress and the result.
import { closeSync, fstatSync, openSync } from "node:fs";
import {
  ConnectionLost,
  Follower,
  type FollowProgress,
  type ImportCounts,
  type ImportOptions,
  importFile,
  importRedis,
  RdbFile,
  type RedisSource,
  RespError,
  type Servers,
  type VerifyCounts,
  type VerifyOptions,
  verify,
} from "@quorate/redis";
import { EXIT, errorCode, UsageError } from "../base/exit-code.ts";
import type { Context, HostEvent } from "../base/io.ts";
import { untilStopped } from "../base/until-stopped.ts";

const PROGRESS_MS = 1000;

type Options = Omit<ImportOptions, "note" | "report">;

export const copyFromRedis = (source: RedisSource, options: Options, context: Context): Promise<void> =>
  copy(options, context, (all, counts) => importRedis(source, all, counts));

export async function copyFromFile(path: string, options: Options, context: Context): Promise<void> {
  const descriptor = openFile(path);
  try {
    if (!fstatSync(descriptor).isFile())
      throw new UsageError(`${path} is not a regular file; give the path of an RDB file`);
    await copy(options, context, (all, counts) => importFile(new RdbFile(descriptor, path), all, counts));
  } finally {
    closeSync(descriptor);
  }
}

function openFile(path: string): number {
  try {
    return openSync(path, "r");
  } catch (error) {
    throw new UsageError(
      `cannot read ${path} (${errorCode(error)}); give an RDB file, or a URL such as redis://host:6379`,
    );
  }
}

async function copy(
  options: Options,
  context: Context,
  run: (options: ImportOptions, counts: ImportCounts) => Promise<void>,
): Promise<void> {
  const counts: ImportCounts = { total: 0, copied: 0, bytes: 0, kept: 0, gone: 0, failed: 0 };
  const note = (line: string): void => context.stderr(`${line}\n`);
  const report = (problem: string): void => {
    context.exitCode = EXIT.failed;
    note(problem);
  };
  const progress = (): string => printCounts(counts, options.isDryRun);
  const timer = setInterval(() => context.stderr(`${progress()}\n`), PROGRESS_MS);
  try {
    await run({ ...options, note, report }, counts);
  } catch (error) {
    if (error instanceof RespError) throw refused(error);
    if (!(error instanceof ConnectionLost) || counts.copied === 0) throw error;
    throw new ConnectionLost(`${error.message}; ${progress()}; run the import again to continue`);
  } finally {
    clearInterval(timer);
  }
  context.stdout(`${progress()}\n`);
}

function refused(error: RespError): Error {
  const advice = error.message.startsWith("NOAUTH")
    ? "\nSet REDISCLI_AUTH to the password or token of the source, and QUORATE_TOKEN to that of the cluster of --to."
    : "";
  return new ConnectionLost(`a server refused a command: ${error.message}${advice}`, { cause: error });
}

const mebibytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`;

function printCounts({ total, copied, bytes, kept, gone, failed }: ImportCounts, isDryRun: boolean): string {
  const others = Object.entries({ expired: gone, "existed already": kept, [isDryRun ? "refused" : "failed"]: failed });
  return [
    `${isDryRun ? "can copy" : "copied"} ${copied} of ${total} keys (${mebibytes(bytes)})`,
    ...others.filter(([, count]) => count > 0).map(([what, count]) => `${count} ${what}`),
  ].join(", ");
}

/** Compares Redis with the cluster, and throws if they differ. */
export async function verifyRedis(options: Omit<VerifyOptions, "report">, context: Context): Promise<void> {
  const counts: VerifyCounts = { equal: 0, different: 0, changing: 0 };
  const timer = setInterval(() => context.stderr(`compared ${counts.equal + counts.different} keys\n`), PROGRESS_MS);
  try {
    await verify({ ...options, report: (difference) => context.stderr(`${difference}\n`) }, counts);
  } catch (error) {
    throw error instanceof RespError ? refused(error) : error;
  } finally {
    clearInterval(timer);
  }
  const { equal, different, changing } = counts;
  const result = `${equal} keys are equal${changing === 0 ? "" : `, and ${changing} change too often to be compared`}`;
  if (different === 0) return context.stdout(`${result}\n`);
  const message = `found ${different} differences; ${result}; do not switch before a new import`;
  throw Object.assign(new Error(message), { code: "not-found" });
}

interface FollowFlags {
  readonly source: RedisSource;
  readonly target: Servers;
  readonly replace: boolean;
  readonly verifies: boolean;
}

export async function followRedis({ source, target, replace, verifies }: FollowFlags, context: Context): Promise<void> {
  const report = (message: string): void => context.stderr(`${message}\n`);
  const beforeEnd = async (): Promise<void> => {
    if (verifies) await verifyRedis({ source, target, match: undefined, mayLag: false }, context);
  };
  const history: FollowProgress[] = [];
  let follower: Follower | undefined;
  let shown = "";
  const show = (): void => {
    if (history.push(follower!.progress) > TREND_SECONDS + 1) history.shift();
    const line = printProgress(history);
    if (line !== shown) report((shown = line));
  };
  const run = async (until: AbortSignal, cause: () => HostEvent | undefined): Promise<void> => {
    // A shutdown of the machine or the end of the parent process does not mean that the writers are blocked.
    const isSwitch = (): boolean => cause() === "SIGINT";
    follower = new Follower({ source, target, replace, until, isSwitch, beforeEnd, report });
    context.stdout(`the cluster has all writes of Redis, up to offset ${await follower.run()}; move the clients now\n`);
  };
  await untilStopped(context, { run, show, showMs: PROGRESS_MS, metrics: undefined, measure() {} });
}

/** The time over which the lag must grow before the import says that the cluster cannot keep up. */
const TREND_SECONDS = 10;
/** The lag below which a switch takes about a second. */
const SWITCH_LAG_MS = 500;

/** Describes the last of the states that an import had in consecutive seconds. */
export function printProgress(history: readonly FollowProgress[]): string {
  const before = history[0]!;
  const now = history.at(-1)!;
  if (now.phase === "receiving") return `receiving the RDB file of Redis: ${mebibytes(now.bytes)}`;
  if (now.phase === "copying") return `copied ${now.copied} of ${now.total} keys`;
  const { offset, received, lagMs, isConnected } = now;
  if (!isConnected) return `offset ${offset}, not connected to Redis`;
  if (lagMs < SWITCH_LAG_MS)
    return `offset ${offset}, caught up; to switch, block the writers of Redis and press Ctrl-C`;
  const lag = `offset ${offset}, ${mebibytes(received - offset)} and ${(lagMs / 1000).toFixed(1)} s behind`;
  if (before.phase !== "following" || history.length <= TREND_SECONDS || lagMs < before.lagMs + 1000) return lag;
  const sent = received - before.received;
  const applied = offset - before.offset;
  const rate = (bytes: number): string => `${Math.round(bytes / 1024 / TREND_SECONDS)} KiB/s`;
  if (sent <= applied) return lag;
  return `${lag}; the cluster cannot keep up: Redis sends ${rate(sent)}, and the cluster applies ${rate(applied)}; reduce the writes`;
}
