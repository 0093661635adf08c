// Groups the names of keys by their parts between colons.

const SEPARATOR = ":";

export interface Folder {
  /** The common prefix of the folder's keys, including the colon at its end. */
  readonly prefix: string;
  readonly ids: readonly string[];
}

/**
 * One level of the tree in which the console shows key names: the folders and the keys directly below a prefix. Each key name
 * with that prefix is either in exactly one of `folders`, or in `ids`, which lists the keys without a folder. The names keep
 * their order.
 */
export interface Level {
  readonly folders: readonly Folder[];
  readonly ids: readonly string[];
}

/**
 * Groups key names that have a common prefix of `offset` characters into folders, by their text up to the next colon. A name that
 * would be alone in its folder, or has no further colon, gets no folder.
 */
export function levelOf(ids: readonly string[], offset: number): Level {
  const groups = new Map<string, string[]>();
  const prefixes = ids.map((id) => {
    const prefix = id.slice(0, id.indexOf(SEPARATOR, offset) + 1);
    const group = groups.get(prefix);
    if (group === undefined) groups.set(prefix, [id]);
    else group.push(id);
    return prefix;
  });
  const folders = [...groups].flatMap(([prefix, group]) =>
    prefix !== "" && group.length > 1 ? { prefix, ids: group } : [],
  );
  const nested = new Set(folders.map(({ prefix }) => prefix));
  return { folders, ids: ids.filter((_, at) => !nested.has(prefixes[at]!)) };
}
