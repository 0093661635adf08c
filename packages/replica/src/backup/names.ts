// The names in the folder of one replica's backups. All times are in UTC, and the names sort by them.
//
//   quorate-2026-12-24T01-30-00Z.backup                     a scheduled backup
//   quorate-2026-12-24T01-30-00Z.archive/                   the commits from that backup to the next one
//     000012-4711-2026-12-24T01-31-00.250Z.commits          the number of the file, its last commit, and the time of that commit
//
// So a listing alone shows what can be restored, without a download or a key.
import type { CommitIndex, Millis } from "@quorate/core";

const NAME = /^quorate-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ)\.(backup|archive)$/;
const FILE_NAME = /^(\d{6})-(\d{1,15})-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z)\.commits$/;

export const isScheduledName = (name: string): boolean => NAME.exec(name)?.[2] === "backup";
export const isArchiveName = (name: string): boolean => NAME.exec(name)?.[2] === "archive";

export const scheduledName = (): string =>
  `quorate-${new Date().toISOString().slice(0, 19).replaceAll(":", "-")}Z.backup`;

export const archiveNameOf = (backup: string): string => backup.replace(/\.backup$/, ".archive");
export const backupNameOf = (archive: string): string => archive.replace(/\.archive$/, ".backup");

/** Returns the Unix time in the name of a scheduled backup or of an archive folder. */
export const timeOfName = (name: string): Millis => parseTime(NAME.exec(name)![1]!);

/**
 * Returns the archive folders among `names` that belong to a backup: its own folder, and those up to the next backup. A folder has
 * no backup of its own if that backup has failed.
 */
export function archivesOf(backup: string, names: readonly string[]): readonly string[] {
  const next = names.filter((name) => isScheduledName(name) && name > backup).sort()[0];
  const belongs = (name: string): boolean => name >= backup && (next === undefined || name < next);
  return names.filter((name) => isArchiveName(name) && belongs(backupNameOf(name))).sort();
}

/** A point in the history of a cluster: a commit and its Unix time. */
export interface Moment {
  readonly index: CommitIndex;
  readonly time: Millis;
}

/** The facts in the name of an archive file. The moment is that of its last commit. */
export interface FileName extends Moment {
  /** The position of the file in its folder. File 0 has no commits, and describes the state of the backup. */
  readonly number: number;
}

export const printFileName = ({ index, number, time }: FileName): string =>
  `${String(number).padStart(6, "0")}-${index}-${new Date(time).toISOString().replaceAll(":", "-")}.commits`;

export function parseFileName(name: string): FileName | undefined {
  const [, number, index, text] = FILE_NAME.exec(name) ?? [];
  const time = text === undefined ? Number.NaN : parseTime(text);
  return Number.isNaN(time) ? undefined : { number: Number(number), index: Number(index), time };
}

function parseTime(text: string): Millis {
  const [date, time] = text.split("T");
  return Date.parse(`${date}T${time!.replaceAll("-", ":")}`);
}
