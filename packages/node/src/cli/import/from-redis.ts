// `quorate import` from Redis or an RDB file: shows the progress and the result.
import { closeSync, fstatSync, openSync } from "node:fs";
import {
  ConnectionLost,
  type ImportCounts,
  type ImportOptions,
  importFile,
  importRedis,
  RdbFile,
  type RedisSource,
  RespError,
} from "@quorate/redis";
import { EXIT, errorCode, UsageError } from "../base/exit-code.ts";
import type { Context } from "../base/io.ts";

const PROGRESS_MS = 1000;

type Options = Omit<ImportOptions, "report">;

export const copyFromRedis = (source: RedisSource, options: Options, context: Context): Promise<void> =>
  copy(options, context, (all, counts) => importRedis(source, all, counts));

export async function copyFromFile(path: string, options: Options, context: Context): Promise<void> {
  const descriptor = openFile(path);
  try {
    if (!fstatSync(descriptor).isFile()) throw new UsageError(`${path} is not a regular file; give the path of an RDB file`);
    await copy(options, context, (all, counts) => importFile(new RdbFile(descriptor, path), all, counts));
  } finally {
    closeSync(descriptor);
  }
}

function openFile(path: string): number {
  try {
    return openSync(path, "r");
  } catch (error) {
    throw new UsageError(`cannot read ${path} (${errorCode(error)}); give an RDB file, or a URL such as redis://host:6379`);
  }
}

async function copy(
  options: Options,
  context: Context,
  run: (options: ImportOptions, counts: ImportCounts) => Promise<void>,
): Promise<void> {
  const counts: ImportCounts = { total: 0, copied: 0, bytes: 0, kept: 0, gone: 0, failed: 0 };
  const report = (problem: string): void => {
    context.exitCode = EXIT.failed;
    context.stderr(`${problem}\n`);
  };
  const progress = (): string => printCounts(counts, options.isDryRun);
  const timer = setInterval(() => context.stderr(`${progress()}\n`), PROGRESS_MS);
  try {
    await run({ ...options, report }, counts);
  } catch (error) {
    if (error instanceof RespError)
      throw new ConnectionLost(`a server refused a command: ${error.message}`, { cause: error });
    if (!(error instanceof ConnectionLost) || counts.copied === 0) throw error;
    throw new ConnectionLost(`${error.message}; ${progress()}; run the import again to continue`);
  } finally {
    clearInterval(timer);
  }
  context.stdout(`${progress()}\n`);
}

const mebibytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`;

function printCounts({ total, copied, bytes, kept, gone, failed }: ImportCounts, isDryRun: boolean): string {
  const others = Object.entries({ expired: gone, "existed already": kept, [isDryRun ? "refused" : "failed"]: failed });
  return [
    `${isDryRun ? "can copy" : "copied"} ${copied} of ${total} keys (${mebibytes(bytes)})`,
    ...others.filter(([, count]) => count > 0).map(([what, count]) => `${count} ${what}`),
  ].join(", ");
}
