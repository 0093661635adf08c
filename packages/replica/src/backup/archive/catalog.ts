// Finds the backups and archives below a place, and selects the files that lead to a commit or a time. It uses only the names of
// the files. `reader.ts` checks their content.
import type { CommitIndex, Millis } from "@quorate/core";
import { StorageError } from "../../base/storage-error.ts";
import { type BackupPlace, type ListedPlace, listBelow, type PlaceEntry } from "../backup-places.ts";
import {
  backupNameOf,
  type FileName,
  isArchiveName,
  isScheduledName,
  type Moment,
  parseFileName,
  timeOfName,
} from "../names.ts";

export interface ListedFile extends FileName {
  readonly folder: string;
  readonly entry: PlaceEntry;
  /** The backup whose state this file describes. Only file 0 has one, and only if that backup exists. */
  readonly backup?: PlaceEntry | undefined;
}

/** A sequence of archive files of one replica without a gap. */
export interface Chain {
  /** The folder of the replica. */
  readonly place: BackupPlace;
  readonly files: readonly ListedFile[];
}

/** A range that can be restored: a chain whose first file has a backup. */
interface Range extends Chain {
  readonly from: Moment;
  readonly to: Moment;
}

interface ListedBackup {
  readonly place: BackupPlace;
  readonly entry: PlaceEntry;
  readonly time: Millis;
}

export interface Catalog {
  /** The path or the URL below which the files are. */
  readonly where: string;
  readonly chains: readonly Chain[];
  /** The ranges, ordered by their start. */
  readonly ranges: readonly Range[];
  /** The backups that have no archive, oldest first. */
  readonly bare: readonly ListedBackup[];
}

/** The end of a restore. The restored state includes the commit `index`, or all commits up to `time`. */
export type Until =
  { readonly kind: "commit"; readonly index: CommitIndex } | { readonly kind: "time"; readonly time: Millis };

/** The error for a place or a time for which the archive has nothing. */
export class ArchiveError extends Error {
  override readonly name: string = "ArchiveError";
  readonly code: "not-found" | "usage";

  constructor(code: ArchiveError["code"], message: string) {
    super(message);
    this.code = code;
  }
}

/** Returns a negative number if `moment` is before `until`, 0 if it is exactly there, and a positive number if it is after. */
export const compare = (moment: Moment, until: Until): number =>
  until.kind === "commit" ? moment.index - until.index : moment.time - until.time;

export const printMoment = ({ index, time }: Moment): string => `${new Date(time).toISOString()} (commit ${index})`;

const printUntil = (until: Until): string =>
  until.kind === "commit" ? `commit ${until.index}` : new Date(until.time).toISOString();

/** Returns the end of an error message, which says how to restore the last moment before a problem. */
export const adviceFor = (last: Moment): string =>
  `The last time that can be restored is ${printMoment(last)}; give --until ${last.index}`;

/** Lists the files of an archive folder, in order. */
export async function listFiles(place: BackupPlace, folder: string): Promise<readonly ListedFile[]> {
  const files = (await place.below(folder).list()).flatMap((entry) => {
    const name = entry.isFolder ? undefined : parseFileName(entry.name);
    return name === undefined ? [] : { ...name, folder, entry };
  });
  files.sort((left, right) => left.number - right.number || left.index - right.index);
  // The upload of a killed process can arrive after the next process has written a longer file with the same number.
  return files.filter(({ number }, at) => number !== files[at + 1]?.number);
}

/**
 * Lists the backups and archives below `root`, which must be those of one cluster. With `only`, the name of a backup in `root`,
 * all ranges start with that backup.
 */
export async function readCatalog(root: BackupPlace, only?: string): Promise<Catalog> {
  const where = root.locate(only);
  const listed = only === undefined ? await replicaFolders(root) : [{ place: root, entries: await root.list() }];
  const chains = [] as Chain[];
  const bare = [] as ListedBackup[];
  for (const { entries, place } of listed) {
    const isUsed = (name: string): boolean => isScheduledName(name) && (only === undefined || name === only);
    const backups = new Map(entries.filter(({ name }) => isUsed(name)).map((entry) => [entry.name, entry]));
    const folders = entries.map(({ name }) => name).filter((name) => isArchiveName(name));
    let files: ListedFile[] = [];
    for (const folder of folders.filter((name) => backupNameOf(name) >= (only ?? "")).sort()) {
      for (const file of await listFiles(place, folder)) {
        if (!follows(file, files.at(-1))) chains.push({ place, files: (files = []) });
        files.push(file.number === 0 ? { ...file, backup: backups.get(backupNameOf(folder)) } : file);
        if (file.number === 0) backups.delete(backupNameOf(folder));
      }
    }
    for (const entry of backups.values()) bare.push({ place, entry, time: timeOfName(entry.name) });
  }
  if (chains.length + bare.length === 0)
    throw new ArchiveError(
      "not-found",
      only === undefined
        ? `${where} has no backup with the name of a scheduled one; check the folder, or name a file`
        : `${where} has no archive; name the folder of the scheduled backups`,
    );
  return {
    where,
    chains,
    ranges: chains.flatMap(rangeOf).sort((left, right) => left.from.index - right.from.index),
    bare: bare.sort((left, right) => left.time - right.time),
  };
}

function follows(file: ListedFile, before: ListedFile | undefined): boolean {
  if (before === undefined) return false;
  if (file.folder !== before.folder) return file.number === 0 && file.index === before.index;
  return file.number === before.number + 1 && file.index > before.index;
}

function rangeOf({ files: all, place }: Chain): readonly Range[] {
  const first = all.findIndex(({ backup }) => backup !== undefined);
  if (first < 0) return [];
  const files = all.slice(first);
  return [{ place, files, from: files[0]!, to: files.at(-1)! }];
}

/** Returns the cluster id in the path of a replica's folder; undefined if the folder was moved out of its cluster's folder. */
export const clusterOfPlace = (place: BackupPlace): string | undefined =>
  /[/\\]([0-9a-f]{32})[/\\][^/\\]+[/\\]?$/.exec(place.locate())?.[1];

/** Returns the folders below `root` that have scheduled backups or archives. Throws if they may be of several clusters. */
async function replicaFolders(root: BackupPlace): Promise<readonly ListedPlace[]> {
  const listed = await listBelow(root);
  if (listed === undefined)
    throw new ArchiveError("usage", `${root.locate()} has too many folders; name the folder of one cluster`);
  const found = listed.filter(({ entries }) =>
    entries.some(({ name }) => isScheduledName(name) || isArchiveName(name)),
  );
  // The newest backup may be that of an empty cluster that has replaced the lost one.
  const clusterOf = (path: string): string => /^.*[/\\][0-9a-f]{32}[/\\]/.exec(path)?.[0] ?? path;
  const clusters = new Set(found.map(({ place }) => clusterOf(place.locate())));
  if (clusters.size <= 1) return found;
  const choices = [...clusters].map((path) => `\n  ${path}`).join("");
  throw new ArchiveError("usage", `${root.locate()} may have backups of several clusters; name one folder:${choices}`);
}

/**
 * Returns the sequences of a chain's files that can have commits from `from` to `to`, as the position of the first file and the
 * position after the last one. There are several only if the clocks were set back.
 */
export function filesBetween({ files }: Chain, from: Millis, to: Millis): readonly { first: number; end: number }[] {
  const runs: { first: number; end: number }[] = [];
  for (const [at, { time }] of files.entries()) {
    if (time < from || Math.min(time, files[at - 1]?.time ?? time) > to) continue;
    const last = runs.at(-1);
    if (last?.end === at) last.end++;
    else runs.push({ first: at, end: at + 1 });
  }
  return runs;
}

/** Throws if the clocks were set back across `time`. The archive cannot show whether they were wrong before or afterwards. */
function checkOccursOnce(chains: readonly Chain[], time: Millis): void {
  for (const [at, { files, place }] of chains.entries()) {
    let before = chains[at - 1]?.place === place ? chains[at - 1]!.files.at(-1) : undefined;
    for (const file of files) {
      if (before !== undefined && before.index <= file.index && before.time > time && file.time <= time)
        throw new ArchiveError(
          "usage",
          `${new Date(time).toISOString()} occurs twice in the archive, because the clocks went back from ${printMoment(before)} to ${printMoment(file)}. Find the commit with quorate archive commands, and give it to --until`,
        );
      before = file;
    }
  }
}

/** The time by which a backup of one replica can be later than a commit that it lacks, and that another replica has archived. */
const IN_TRANSIT_MS = 60_000;

/**
 * Throws if the replicas have archived lower commits after higher ones. That happens if all members start again from old copies of
 * their folders. A commit number then does not say which history is meant, and the highest one need not be the newest.
 */
function checkOneHistory(ranges: readonly Range[], where: string): void {
  for (const earlier of ranges) {
    const later = ranges.find(
      ({ from, place, to }) =>
        from.index < earlier.to.index &&
        Math.min(from.time, to.time) > earlier.to.time + (place === earlier.place ? 0 : IN_TRANSIT_MS),
    );
    if (later === undefined) continue;
    throw new ArchiveError(
      "usage",
      `${where} has two histories: after ${printMoment(earlier.to)}, the cluster started again from an earlier state, and reached ${printMoment(later.to)}. Give --until a time; quorate archive ranges lists the times. If the clocks were set back instead, name a backup file and a commit`,
    );
  }
}

/** The files for a restore: a backup, and the archive files from that backup's file 0 on. */
export interface Plan extends Chain {
  readonly backup: PlaceEntry;
  /** Undefined if the backup has no archive, and is restored as it is. */
  readonly until: Until | undefined;
  /** The paths or URLs of backups from which other archives lead to `until`. */
  readonly others: readonly string[];
}

/**
 * Selects the newest backup from which the archive leads to `wanted`, by default to the newest archived commit. Throws if there is
 * no such backup.
 */
export function planRestore(catalog: Catalog, wanted: Until | undefined): Plan {
  const { bare, chains, ranges, where } = catalog;
  if (wanted?.kind === "time") checkOccursOnce(chains, wanted.time);
  const ends = chains.map(({ files }) => files.at(-1)!).sort((left, right) => left.index - right.index);
  const newest = ends.at(-1);
  const newestBare = bare.at(-1);
  if (wanted === undefined && newestBare !== undefined && newestBare.time >= (newest?.time ?? 0))
    return { place: newestBare.place, backup: newestBare.entry, files: [], until: undefined, others: [] };
  const until = wanted ?? { kind: "commit", index: newest!.index };
  const covering = ranges.filter(({ from, to }) => compare(from, until) <= 0 && compare(to, until) >= 0);
  if (until.kind === "commit") checkOneHistory(wanted === undefined ? ranges : covering, where);
  const plans = covering
    .map(({ files, place }) => {
      const first = files.findLastIndex((file) => file.backup !== undefined && compare(file, until) <= 0);
      // The next file can have more commits with the same time.
      const isLast = (file: ListedFile): boolean => compare(file, until) >= (until.kind === "commit" ? 0 : 1);
      const rest = files.slice(first);
      return { place, backup: rest[0]!.backup!, files: rest.slice(0, rest.findIndex(isLast) + 1 || undefined), until };
    })
    .sort((left, right) => right.files[0]!.index - left.files[0]!.index);
  const [best, ...others] = plans;
  if (best !== undefined) return { ...best, others: others.map(({ backup, place }) => place.locate(backup.name)) };

  const earlier = ranges
    .filter(({ to }) => compare(to, until) < 0)
    .sort((left, right) => left.to.index - right.to.index);
  const last = earlier.at(-1);
  const next = ranges.find(({ from }) => compare(from, until) > 0);
  const advice = [
    ...(last === undefined ? [] : [adviceFor(last.to)]),
    ...(next === undefined ? [] : [`The next time that can be restored is ${printMoment(next.from)}`]),
    ...(ranges.length === 0 && newestBare !== undefined
      ? [`Restore a backup without --until: ${newestBare.place.locate(newestBare.entry.name)}`]
      : []),
  ];
  // Files that no backup leads to show that a file before them is missing.
  const cutOff = chains.find(({ files }) => files[0]!.backup === undefined && compare(files.at(-1)!, until) >= 0);
  const first = cutOff?.files[0];
  if (
    first === undefined ||
    (next !== undefined && next.from.index < first.index) ||
    (last === undefined && next !== undefined)
  )
    throw new ArchiveError(
      "not-found",
      [`${printUntil(until)} is outside the archive in ${where}`, ...advice].join(". "),
    );
  const missing =
    first.number === 0
      ? `the backup ${cutOff!.place.locate(backupNameOf(first.folder))} is missing`
      : `the archive file before ${cutOff!.place.below(first.folder).locate(first.entry.name)} is missing or out of order`;
  throw new StorageError("corruption", [`${printUntil(until)} cannot be restored: ${missing}`, ...advice].join(". "));
}
