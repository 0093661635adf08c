// The newest data in the directory of a stopped replica: a state, and the commands that only its log has. They are applied in memory,
// so no data in the directory change. The caller holds the lock of the directory.
import { basename, join } from "node:path";
import {
  COUNTERS,
  type CommitIndex,
  concatBytes,
  decodeEpochCertificate,
  type Epoch,
  printSkip,
  recordedSkips,
  type Skip,
  type Skips,
  skipsCounters,
} from "@quorate/core";
import { divergenceIn, type LogRecord, MachineAdapter, type Replayed, replayLog, SkipRecords } from "@quorate/engine";
import type { Machine, Module, Reply } from "@quorate/machine";
import { StorageError } from "./base/storage-error.ts";
import { sha256 } from "./crypto/node-crypto.ts";
import { readCertificates } from "./disk/log/certificate-file.ts";
import { statePaths } from "./disk/log/data-directory.ts";
import { checkLevelFile } from "./disk/log/level-file.ts";
import { readMeta } from "./disk/log/meta.ts";
import { nodeFiles } from "./disk/log/node-files.ts";
import { scanLog } from "./disk/log/scan.ts";
import { SkipFile } from "./disk/log/skip-file.ts";
import { clusterOf, type OpenedState } from "./disk/state/open-state.ts";
import { type Cluster, openStopped, verifyStates } from "./disk/state/stopped-states.ts";
import { rulesOf } from "./ports/prepare.ts";

export interface SurvivorOptions extends Cluster {
  readonly directory: string;
  readonly modules: readonly Module[];
  /** Work to leave out in addition to the skips that the members have decided. */
  readonly skips?: readonly { readonly index: CommitIndex; readonly skip: Skip }[];
  /** Whether to apply commits that this build cannot count, although a counter may have refused one of their commands. */
  readonly uncounted?: boolean;
}

interface ReplayedLog extends Replayed {
  /** Whether the replica had found that its state differs from that of other members. */
  readonly isDiverged: boolean;
}

/**
 * The newest data of a stopped replica: its state, with the commands of its log applied in memory. The caller must close its
 * store.
 */
export interface Survivor extends OpenedState, Pick<ReplayedLog, "decided" | "isDiverged" | "undecided"> {
  /**
   * The epoch that the replica's last stored epoch certificate begins, or the first epoch if the replica has no such certificate.
   */
  readonly epoch: Epoch;
  /**
   * Whether this state and its block log are the ones that the replica last used. False if the replica has since abandoned them,
   * and has begun a recovery with a new block log.
   */
  readonly isCurrent: boolean;
  /** Descriptions of the parts of the directory that cannot be read. These parts may have newer data. */
  readonly problems: readonly string[];
}

/**
 * Opens the newest usable state in the directory of a stopped replica, and replays its log in memory. Throws a `StorageError` if
 * the directory has no usable data.
 */
export async function openSurvivor(options: SurvivorOptions): Promise<Survivor> {
  const { directory, genesis, genesisHash } = options;
  checkLevelFile(directory);
  const states = await verifyStates(await statePaths(nodeFiles, directory), options);
  const unusable = states.flatMap((state) => (state.kind === "unusable" ? [state.error] : []));
  const problems = unusable.map(({ message }) => message);
  const meta = await readMeta(nodeFiles, directory, { genesisHash, clusterId: genesis.clusterId }).catch(
    noted(problems),
  );
  let best: (OpenedState & ReplayedLog & { readonly incarnation: number }) | undefined;
  for (const { kind, path } of states) {
    // The log of a restored cluster follows the backup, not the empty state.
    if (kind === "unusable" || (kind === "empty" && genesis.initialState !== undefined)) continue;
    const incarnation = Number(basename(path).split("-").at(-1));
    const state = await openStopped(path, options);
    let loser: OpenedState | undefined = state;
    try {
      const replayed = await replayStopped(state.machine, incarnation, options, problems);
      const hasData = kind === "verified" || state.machine.index > 0;
      if (hasData && replayed.decided >= (best?.decided ?? 0))
        [loser, best] = [best, { ...state, ...replayed, incarnation }];
    } catch (error) {
      await best?.store.close();
      throw error;
    } finally {
      await loser?.store.close();
    }
  }
  if (best === undefined) {
    const what = [`${directory} contains no usable data`, ...problems, "run the command on another member"];
    throw new StorageError(unusable[0]?.code ?? "configuration", what.join("; "));
  }
  const last = (await readCertificates(nodeFiles, options)).at(-1);
  const epoch = last === undefined ? clusterOf(options).first : decodeEpochCertificate(last)!.next;
  return { ...best, epoch, isCurrent: best.incarnation === meta?.incarnation, problems };
}

/**
 * Replays the block log of a stopped replica: applies its commands to `machine`. The log is in the folder `log-<incarnation>` of
 * the replica's data directory. Adds a message to `problems` for each part of the log that cannot be read.
 */
export async function replayStopped(
  machine: Machine,
  incarnation: number,
  options: SurvivorOptions,
  problems: string[],
): Promise<ReplayedLog> {
  const { genesis, genesisHash } = options;
  const path = join(options.directory, `log-${incarnation}`);
  let applying: CommitIndex | undefined;
  const skipsOf = readSkips(options, problems);
  let hasGuessed = false;
  const adapter: MachineAdapter<Reply> = new MachineAdapter(machine, {
    now: () => 0,
    begin({ index, skips = [] }) {
      if (!adapter.lacksCounts || skipsCounters(skips) || hasGuessed) return;
      // The counters of a lost member may have refused a command of this commit (safety.md, rule 31).
      const what = `commit ${index} of ${path} may follow the limits of another version of Quorate`;
      if (options.uncounted !== true)
        throw new StorageError(
          "version",
          `${what}; run this command with the version that the cluster had at that commit. If that fails too, add --uncounted`,
        );
      hasGuessed = true;
      problems.push(`${what}, so commands that the cluster has refused since then may be applied`);
    },
    failed(index) {
      applying = index;
      return true;
    },
  });
  const records = await readLog(path, incarnation, options, problems);
  const certificates = await readCertificates(nodeFiles, options);
  try {
    const hash = (bytes: Uint8Array): Uint8Array => sha256(concatBytes([genesisHash, bytes]));
    const { first } = clusterOf(options);
    const replayed = replayLog({
      first,
      rules: rulesOf(genesis),
      hash,
      machine: adapter,
      records,
      certificates,
      skipsOf,
    });
    if (replayed.hasUnread) problems.push(`${path} has later records, which cannot be applied to this state`);
    return { ...replayed, isDiverged: divergenceIn(records) !== undefined };
  } catch (cause) {
    if (applying === undefined || (cause instanceof Error && "code" in cause)) throw cause;
    const what = `commit ${applying} of ${path} cannot be applied (${String(cause)})`;
    throw new StorageError(
      "corruption",
      `${what}; to leave out the work, repeat the command with --skip ${machine.lastWork.name}`,
      cause,
    );
  }
}

/**
 * Returns a function that gives the skips of a commit. If the replica has promised not to apply the commit, and knows no decision,
 * the function leaves out the work that has ended the replica. It adds each skip without a decision to `problems`.
 */
function readSkips(options: SurvivorOptions, problems: string[]): (index: CommitIndex) => Skips {
  const { skips = [] } = options;
  const records = new SkipRecords(readRecords(options, problems));
  return (index) => {
    const added = skips.flatMap((each) => (each.index === index ? [each.skip] : []));
    if (added.length === 0 && records.isHeld(index)) {
      const { place, proposal } = records.promises.get(index)!;
      if (proposal !== undefined) added.push(...recordedSkips(proposal.skips.slice(-1)));
      // Without this member's signature, another member may have counted the commit.
      else if (place !== COUNTERS) added.push({ place: Math.max(1, place), isRest: place === 0 });
    }
    for (const skip of added)
      problems.push(`the work ${printSkip(index, skip)} is left out, although another member may have applied it`);
    return [...records.skipsOf(index), ...added];
  };
}

function readRecords({ directory, genesisHash }: SurvivorOptions, problems: string[]): readonly Uint8Array[] {
  try {
    return new SkipFile(directory, genesisHash).records;
  } catch (error) {
    return noted(problems)(error) ?? [];
  }
}

/** Reads the records of a block log up to the first damage, which it adds to `problems`. */
async function readLog(
  path: string,
  incarnation: number,
  { cipher, genesis: { clusterId }, genesisHash }: Cluster,
  problems: string[],
): Promise<readonly LogRecord[]> {
  const { damage, segments, spares } = await scanLog(nodeFiles, path, { genesisHash, clusterId, incarnation, cipher });
  // The advice in the message is for a replica that has peers.
  if (damage !== undefined) problems.push(damage.message.replace(/; [^;]*$/, ""));
  const records: LogRecord[] = [];
  try {
    for (const segment of segments) {
      const found = segment.last > segment.base ? await segment.records(segment.base + 1, segment.last) : [];
      for (const { bytes, round, sequence } of found) records.push({ position: sequence, round, bytes });
    }
  } finally {
    for (const segment of [...segments, ...spares]) segment.retire();
  }
  return records;
}

const noted =
  (problems: string[]) =>
  (error: unknown): undefined => {
    if (!(error instanceof StorageError) || error.code !== "corruption") throw error;
    problems.push(error.message.replace(/; [^;]*$/, ""));
  };
