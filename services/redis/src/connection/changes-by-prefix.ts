// Finds the changes that concern one `KEYS prefix*`. Thousands of such commands can be unfinished at once, and no meter counts the
// work after a commit. So the changes are sorted once, and each command searches them instead of reading them all.
import { type ByteString, compareByteStrings, type KeyChange } from "@quorate/machine";

const FLUSHES: ReadonlySet<ByteString> = new Set(["flushall", "flushdb"]);

export const isFlush = ({ event }: KeyChange): boolean => FLUSHES.has(event);

interface DatabaseChanges {
  /** The last FLUSHDB or FLUSHALL. It has removed all keys, so the earlier changes of the database are not kept. */
  readonly flush: KeyChange | undefined;
  /** The later creations and removals, sorted by key. Those of one key keep their order. */
  readonly sorted: KeyChange[];
}

/** One page of the change log, sorted by database and key. */
export class ChangesByPrefix {
  /** The sorted form of each page that is still in use. All listeners of the change log get the same array. */
  static readonly #byPage = new WeakMap<readonly KeyChange[], ChangesByPrefix>();
  /** Whether the page has a SWAPDB, which replaces the keys of two databases without a change for each key. */
  readonly hasSwap: boolean = false;
  readonly #databases = new Map<number, DatabaseChanges>();

  static of(page: readonly KeyChange[]): ChangesByPrefix {
    const changes = ChangesByPrefix.#byPage.get(page) ?? new ChangesByPrefix(page);
    ChangesByPrefix.#byPage.set(page, changes);
    return changes;
  }

  private constructor(page: readonly KeyChange[]) {
    for (const change of page) {
      const { database, event, isNew, isRemoved } = change;
      if (event === "swapdb") this.hasSwap = true;
      else if (isFlush(change)) this.#databases.set(database, { flush: change, sorted: [] });
      else if (isNew || isRemoved) {
        if (!this.#databases.has(database)) this.#databases.set(database, { flush: undefined, sorted: [] });
        this.#databases.get(database)!.sorted.push(change);
      }
    }
    for (const { sorted } of this.#databases.values()) sorted.sort((a, b) => compareByteStrings(a.key, b.key));
  }

  /** Yields the last flush of the database, and then the later creations and removals of its keys with the prefix. */
  *find(database: number, prefix: ByteString): Generator<KeyChange, void> {
    const { flush, sorted = [] } = this.#databases.get(database) ?? {};
    if (flush !== undefined) yield flush;
    // The end is searched too, because a comparison of each match with a long prefix would cost far more than keeping the match.
    const start = firstWith(sorted, (key) => key >= prefix);
    const end = firstWith(sorted, (key) => key.slice(0, prefix.length) > prefix);
    for (let at = start; at < end; at++) yield sorted[at]!;
  }
}

/** Returns the position of the first change whose key passes a test. All later keys must pass it too. */
function firstWith(sorted: readonly KeyChange[], passes: (key: ByteString) => boolean): number {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (passes(sorted[middle]!.key)) high = middle;
    else low = middle + 1;
  }
  return low;
}
