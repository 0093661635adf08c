// Turns the arguments of `quorate restore` and `quorate archive` into a catalog of backups and a point in time.
import { statSync } from "node:fs";
import { basename, dirname, posix, resolve } from "node:path";
import { InvalidArgumentError } from "@commander-js/extra-typings";
import {
  ArchiveError,
  type Catalog,
  deviceError,
  folderPlace,
  REPEAT,
  readCatalog,
  s3Place,
  type Until,
} from "@quorate/replica";
import type { Context } from "../base/io.ts";
import { connect, isFolder, locationOf } from "../base/s3.ts";

export const PLACE_HELP = "the folder or s3:// folder of the scheduled backups, or one backup";

/** Whether a path or a URL of S3 names a folder. */
export function namesFolder(place: string): boolean {
  if (place.startsWith("s3://")) return isFolder(locationOf(place));
  try {
    return statSync(place).isDirectory();
  } catch {
    return false;
  }
}

/** Lists the backups and archives of a folder, or the archive that follows one backup. `flags` has the options for S3. */
export async function catalogOf(
  place: string,
  flags: Readonly<Record<string, unknown>>,
  context: Context,
): Promise<Catalog> {
  if (place.startsWith("s3://")) {
    const location = locationOf(place);
    const objects = connect(flags, context);
    if (isFolder(location)) return await readCatalog(s3Place(location, objects));
    const name = posix.basename(location.key);
    return await readCatalog(s3Place({ ...location, key: location.key.slice(0, -name.length) }, objects), name);
  }
  try {
    const found = statSync(place, { throwIfNoEntry: false });
    if (found === undefined) throw new ArchiveError("not-found", `${place} does not exist; check the path`);
    // Only the whole path shows the folder of the cluster.
    const path = resolve(place);
    if (found.isDirectory()) return await readCatalog(folderPlace(path));
    return await readCatalog(folderPlace(dirname(path)), basename(path));
  } catch (error) {
    throw deviceError(`list ${place}`, error, REPEAT);
  }
}

const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?) ?(Z|UTC|[+-]\d\d:\d\d)$/;

/** Parses a commit number or a time. A time needs its zone, because a wrong guess would restore another hour. */
export function timeOrCommit(value: string): Until {
  if (/^\d{1,15}$/.test(value)) return { kind: "commit", index: Number(value) };
  const [, date, clock, zone] = TIME.exec(value) ?? [];
  const time = Date.parse(`${date}T${clock}${zone === "UTC" ? "Z" : zone}`);
  // `Date.parse` turns 30 February into a day of March.
  if (!Number.isNaN(time) && new Date(`${date}T00:00Z`).toISOString().startsWith(date!)) return { kind: "time", time };
  throw new InvalidArgumentError(
    "Give a commit number, or a time with its zone, as in 2027-01-31T12:00:00Z or 2027-01-31T13:00:00+01:00.",
  );
}
