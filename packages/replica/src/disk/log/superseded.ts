// The file `superseded` names the folder in which `quorate recover` continues the data of this directory as a new cluster. While it
// exists, the replica does not start: with members that return, it would serve a second history.
import { join } from "node:path";
import { StorageError } from "../../base/storage-error.ts";
import { type Files, readAll } from "./files.ts";

export const SUPERSEDED_FILE = "superseded";

/**
 * If `quorate recover` has made a new cluster from the data in `directory`, returns the folder of that new cluster. Otherwise
 * returns undefined.
 */
export async function successorOf(files: Files, directory: string): Promise<string | undefined> {
  if (!(await files.list(directory)).includes(SUPERSEDED_FILE)) return undefined;
  const file = await files.open(join(directory, SUPERSEDED_FILE));
  const bytes = await readAll(file).finally(() => file.close());
  return bytes.toString().replace(/\n$/, "");
}

export async function checkNotSuperseded(files: Files, directory: string): Promise<void> {
  const successor = await successorOf(files, directory);
  if (successor === undefined) return;
  throw new StorageError(
    "configuration",
    `quorate recover has continued ${directory} as a new cluster; start the configuration in ${successor}, or repeat quorate recover apply if there is none. To return to the old cluster instead, stop the new one and delete ${join(directory, SUPERSEDED_FILE)}`,
  );
}
