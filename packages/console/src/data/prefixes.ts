// Groups the names of keys by their parts between colons.

const SEPARATOR = ":";

export interface Folder {
  /** With the colon at its end. */
  readonly prefix: string;
  readonly ids: readonly string[];
}

/** What follows directly after a prefix. Each name is in exactly one folder, or among `ids`; the order of the names is kept. */
export interface Level {
  readonly folders: readonly Folder[];
  readonly ids: readonly string[];
}

/** The first `offset` characters are the prefix. A name that shares its next part with no other gets no folder. */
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
