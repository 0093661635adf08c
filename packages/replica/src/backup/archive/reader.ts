// Reads the files of a chain in order, and checks that each one continues the file before it.
import type { EncryptionKeys } from "../../crypto/encryption-key.ts";
import {
  type ArchivedCommit,
  type ArchiveFile,
  decodeCommits,
  type FileHead,
  readFile,
  unusable,
} from "./archive-file.ts";
import type { Chain, ListedFile } from "./catalog.ts";

/** The number of files that are downloaded ahead. Most files are small, so a single request would limit the rate. */
const AHEAD_FILES = 6;

export interface CheckedFile {
  readonly listed: ListedFile;
  readonly path: string;
  readonly head: FileHead;
  readonly commits: readonly ArchivedCommit[];
}

/**
 * Yields the files of a chain from the position `first` on. Throws a `StorageError` at the first file that is incomplete, changed,
 * misplaced, or of another archive.
 */
export async function* readChain(
  { files, place }: Chain,
  keys: EncryptionKeys | undefined,
  first = 0,
): AsyncGenerator<CheckedFile, void> {
  const reads: Promise<ArchiveFile>[] = [];
  let before: ArchiveFile | undefined;
  for (let at = first; at < files.length; at++) {
    for (const { entry, folder } of files.slice(at + reads.length, at + AHEAD_FILES)) {
      const read = readFile(place, folder, entry, keys);
      // The error is thrown when the loop reaches that file.
      read.catch(() => undefined);
      reads.push(read);
    }
    const listed = files[at]!;
    const file = await reads.shift()!;
    const { body, head } = file;
    const path = place.below(listed.folder).locate(listed.entry.name);
    if (before !== undefined && head.cluster !== before.head.cluster)
      throw unusable(path, `it belongs to the cluster ${head.cluster}`);
    // An archive that has started again at the same commit lacks nothing. A replay compares the digest of its file 0.
    const isNewStart = listed.number === 0 && head.previous === "" && head.digest !== undefined;
    if (before !== undefined && head.previous !== before.hash && !isNewStart)
      throw unusable(path, "it does not continue the file before it");
    const after = listed.number === 0 ? listed.index : files[at - 1]!.index;
    const commits = decodeCommits(body, after);
    if (commits === undefined || after + commits.length !== listed.index)
      throw unusable(path, `it does not have the commits ${after + 1} to ${listed.index}`);
    before = file;
    yield { listed, path, head, commits };
  }
}
