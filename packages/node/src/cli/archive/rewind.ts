// Makes the backup from which `quorate restore` creates a cluster, from a scheduled backup and its archive.
import { join } from "node:path";
import type { Genesis } from "@quorate/core";
import type { Module } from "@quorate/machine";
import {
  type Catalog,
  checkBackup,
  clusterOfPlace,
  deviceError,
  type EncryptionKeys,
  type Moment,
  planRestore,
  printMoment,
  REPEAT,
  replayArchive,
  StorageError,
  type Until,
  writeStream,
} from "@quorate/replica";
import { readGenesis } from "../../config/genesis-file.ts";
import { allModules } from "../../services/services.ts";
import type { Context } from "../base/io.ts";
import { counted } from "../base/text.ts";

interface RewindOptions {
  readonly catalog: Catalog;
  readonly until: Until | undefined;
  readonly keys: EncryptionKeys | undefined;
  /** An empty temporary folder. */
  readonly folder: string;
}

/** Parses the genesis of an archive, and loads the modules of that cluster. */
export async function loadCluster(
  text: string,
): Promise<{ readonly genesis: Genesis; readonly modules: readonly Module[] }> {
  const genesis = readGenesis(text, "the genesis in the archive");
  return { genesis, modules: await allModules(genesis) };
}

/** Returns the path of a backup with the state at `until`. */
export async function rewind(
  { catalog, folder, keys, until: wanted }: RewindOptions,
  context: Context,
): Promise<string> {
  const plan = planRestore(catalog, wanted);
  const { files, place, until } = plan;
  const source = place.locate(plan.backup.name);
  const backup = place.kind === "directory" ? source : join(folder, plan.backup.name);
  context.stderr(`${backup === source ? "reading" : "downloading"} ${source}\n`);
  if (backup !== source)
    await writeStream(backup, place.read(plan.backup)).catch((error: unknown) => {
      throw deviceError(`write ${backup}`, error, REPEAT);
    });
  if (until === undefined) {
    const { cluster, index, time } = (await checkBackup(backup, keys)).facts;
    const owner = clusterOfPlace(place) ?? cluster;
    if (owner !== cluster)
      throw new StorageError(
        "corruption",
        `${source} belongs to the cluster ${cluster}, but is in the folder of the cluster ${owner}; move it away`,
      );
    // The plan has trusted the time in the name, which a wrong clock or an attacker can have chosen.
    const archived = Math.max(...catalog.ranges.map(({ to }) => to.index));
    if (index < archived)
      throw new StorageError(
        "corruption",
        `${source} has the newest name, but ends at commit ${index}, before the end of the archive; give --until ${archived}, or name that file to restore it`,
      );
    context.stderr(`the backup has no archive, so writes after ${time} (commit ${index}) are missing\n`);
    return backup;
  }
  const bar = new ProgressBar(files[0]!.index, until.kind === "commit" ? until.index : files.at(-1)!.index, context);
  const { commands, digests, last, path } = await replayArchive({
    plan: { ...plan, until },
    backup,
    folder,
    keys,
    load: loadCluster,
    onProgress: (moment) => bar.show(moment),
  }).finally(() => bar.end());
  const commits = counted(last.index - files[0]!.index, "commit");
  context.stderr(
    `replayed ${commits} with ${counted(commands, "command")} up to ${printMoment(last)}; ${counted(digests, "digest")} compared, all equal\n`,
  );
  return path;
}

const BAR_WIDTH = 30;
/** The time between two updates of the bar in a terminal. */
const TERMINAL_MS = 200;
/** The time between two lines in a log. */
const LOG_MS = 5_000;

class ProgressBar {
  readonly #first: number;
  readonly #count: number;
  readonly #context: Context;
  readonly #isTerminal: boolean;
  #shownAt: number | undefined;

  constructor(first: number, last: number, context: Context) {
    this.#first = first;
    this.#count = Math.max(1, last - first);
    this.#context = context;
    this.#isTerminal = context.host?.interactive === true;
  }

  show(moment: Moment): void {
    const now = performance.now();
    if (this.#shownAt !== undefined && now - this.#shownAt < (this.#isTerminal ? TERMINAL_MS : LOG_MS)) return;
    this.#shownAt = now;
    const share = (moment.index - this.#first) / this.#count;
    const bar = "#".repeat(Math.floor(share * BAR_WIDTH)).padEnd(BAR_WIDTH, ".");
    const line = `[${bar}] ${String(Math.floor(100 * share)).padStart(3)} % ${new Date(moment.time).toISOString()}`;
    this.#context.stderr(this.#isTerminal ? `\r${line}` : `${line}\n`);
  }

  /** Erases the bar in a terminal. */
  end(): void {
    if (this.#isTerminal && this.#shownAt !== undefined) this.#context.stderr("\r\x1b[K");
  }
}
