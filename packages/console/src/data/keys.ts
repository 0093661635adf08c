// The names of the keys: a SCAN, and the live changes that reach it. The list knows whether it is complete and up to date.
import { batch, signal } from "@preact/signals";
import type { Change, JsonWord } from "@quorate/client/api";
import { watch } from "../cluster/api.ts";
import { database, readAll, run } from "./database.ts";

export const DOCUMENT = "ReJSON-RL";
export const TYPES = [
  "string",
  "hash",
  DOCUMENT,
  "list",
  "set",
  "zset",
  "stream",
  "lock",
  "election",
  "semaphore",
] as const;

export interface Filter {
  readonly prefix: string;
  /** The type of the keys to list. Empty for all types. */
  readonly type: string;
}

export interface KeyFacts {
  readonly type: string;
  /** The memory that the key uses, or null if the user may not ask for it. */
  readonly bytes: number | null;
  /** The time at which the key expires, by the browser's clock. Undefined for a key that never expires. */
  readonly expiresAt: number | undefined;
}

const SCANNED_AT_ONCE = 1000;
/**
 * The number of key names after which the scan of the database stops, unless the user has asked for all keys. It also stops after
 * `SAMPLE_MS`, and can be continued later.
 */
const SAMPLE = 5_000;
const SAMPLE_MS = 3_000;
/** The maximum number of key names that the list loads, which bounds the memory of the page. */
export const NAMES_MAX = 500_000;
const CHANGES_MAX = 50;
/**
 * The interval at which the list of keys is updated with the changes that the replica has reported. If `CHANGED_MAX` changed keys
 * pile up between two updates, the live updates stop.
 */
const UPDATE_MS = 500;
const CHANGED_MAX = 2_000;
const RETRY_MS = 2_000;

/** Returns a string that identifies a key, even if the key is not UTF-8. */
export function idOf(name: JsonWord): string {
  return typeof name === "object" ? `base64:${name.base64}` : String(name);
}

export function nameOf(id: string): JsonWord {
  return id.startsWith("base64:") ? { base64: id.slice("base64:".length) } : id;
}

export class KeyList {
  /**
   * The ids of the keys that the scan has found so far. They are sorted once the scan is complete, and are in the order of the
   * scan until then.
   */
  readonly ids = signal<readonly string[]>([]);
  /** Whether the scan has reached its end. */
  readonly isComplete = signal(false);
  readonly isLoading = signal(true);
  /**
   * The time at which the list of keys stopped being updated with the changes that other clients make, or undefined while it is
   * still updated.
   */
  readonly frozenAt = signal<number | undefined>(undefined);
  /** The type, size and expiry of the keys that were shown, by id. */
  readonly facts = signal<ReadonlyMap<string, KeyFacts>>(new Map());
  readonly changes = signal<readonly Change[]>([]);
  readonly problem = signal("");
  readonly #filter: Filter;
  readonly #stop = new AbortController();
  readonly #known = new Set<string>();
  readonly #changed = new Set<string>();
  /**
   * The ids of the keys whose type, size and expiry have already been requested from the replica. `#wanted` has those for which
   * this request must still be sent.
   */
  readonly #described = new Set<string>();
  readonly #wanted = new Set<string>();
  #cursor = "0";

  constructor(filter: Filter) {
    this.#filter = filter;
    void this.#start();
  }

  close(): void {
    this.#stop.abort();
  }

  /**
   * Continues the scan of the database's keys. If `wantsAll`, it runs to the end, or to `NAMES_MAX` names. Otherwise it stops at
   * `SAMPLE` names, or after `SAMPLE_MS`.
   */
  async load(wantsAll: boolean): Promise<void> {
    const { prefix, type } = this.#filter;
    const pattern = `${prefix.replace(/[\\*?[\]]/g, "\\$&")}*`;
    const options = ["MATCH", pattern, "COUNT", SCANNED_AT_ONCE, ...(type === "" ? [] : ["TYPE", type])];
    const [namesMax, until] = wantsAll ? [NAMES_MAX, Infinity] : [SAMPLE, Date.now() + SAMPLE_MS];
    let shownAt = 0;
    this.isLoading.value = true;
    this.problem.value = "";
    try {
      do {
        const [cursor, names] = (await run("SCAN", this.#cursor, ...options)) as readonly [string, readonly JsonWord[]];
        // The page may show another database now.
        if (this.#stop.signal.aborted) return;
        this.#cursor = cursor;
        for (const name of names) this.#known.add(idOf(name));
        if (cursor !== "0" && Date.now() > shownAt + UPDATE_MS) {
          this.ids.value = [...this.#known];
          shownAt = Date.now();
        }
      } while (this.#cursor !== "0" && this.#known.size < namesMax && Date.now() < until);
      const isComplete = this.#cursor === "0";
      batch(() => {
        this.ids.value = isComplete ? [...this.#known].sort() : [...this.#known];
        this.isComplete.value = isComplete;
      });
    } catch (error) {
      this.problem.value = (error as Error).message;
    }
    this.isLoading.value = false;
  }

  /** Requests the type, size and expiry of the given keys, which the page is showing, unless they have already been requested. */
  describe(ids: readonly string[]): void {
    const isIdle = this.#wanted.size === 0;
    for (const id of ids) if (!this.#described.has(id)) this.#wanted.add(id);
    if (isIdle && this.#wanted.size > 0) queueMicrotask(() => void this.#describeWanted());
  }

  /** Schedules a check of a key that may have been created, changed or deleted. */
  touch(id: string): void {
    if (id.startsWith(this.#filter.prefix) || typeof nameOf(id) === "object") this.#changed.add(id);
  }

  async #describeWanted(): Promise<void> {
    const ids = [...this.#wanted];
    this.#wanted.clear();
    for (const id of ids) this.#described.add(id);
    const reads = ids.map(nameOf).flatMap((name) => [
      ["TYPE", name],
      ["MEMORY", "USAGE", name],
      ["PTTL", name],
    ]);
    const replies = await readAll(reads).catch(() => []);
    const facts = new Map(this.facts.peek());
    for (const [at, id] of ids.entries()) {
      const [type, bytes = null, leftMs = -1] = replies.slice(3 * at, 3 * at + 3) as [string?, number?, number?];
      if (type === undefined) this.#described.delete(id);
      else facts.set(id, { type, bytes, expiresAt: leftMs < 0 ? undefined : Date.now() + leftMs });
      if (type === "none") this.#changed.add(id);
    }
    this.facts.value = facts;
  }

  /**
   * Starts to watch the keys for changes, scans the existing keys, and then keeps updating the list until it is closed. The scan
   * begins after the watch, so that the list misses no change.
   */
  async #start(): Promise<void> {
    if (database.peek() === 0) await new Promise<void>((resolve) => void this.#watch(resolve));
    else this.#freeze();
    void this.load(false);
    while (!this.#stop.signal.aborted) {
      await this.#update().catch(() => this.#freeze());
      await pause(UPDATE_MS);
    }
  }

  async #watch(onStarted: () => void): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await watch(this.#filter.prefix, onStarted, (changes) => this.#receive(changes), signal).catch(() => undefined);
      this.#freeze();
      onStarted();
      await pause(RETRY_MS);
    }
  }

  #freeze(): void {
    this.frozenAt.value ??= Date.now();
  }

  #receive(changes: readonly Change[]): void {
    this.changes.value = [...changes.slice(-CHANGES_MAX).toReversed(), ...this.changes.value].slice(0, CHANGES_MAX);
    for (const { event, key } of changes) {
      if (key === "" && event.startsWith("flush")) {
        this.#known.clear();
        this.ids.value = [];
      } else if ((key === "" && event.startsWith("swap")) || this.#changed.size >= CHANGED_MAX) this.#freeze();
      else if (this.frozenAt.peek() === undefined) this.#changed.add(idOf(key));
    }
  }

  /**
   * Updates the list for the keys that have changed since the last update. To learn whether such a key still exists, it reads the
   * key's type, and does not rely on the kind of change that was reported.
   */
  async #update(): Promise<void> {
    const ids = [...this.#changed];
    if (ids.length === 0) return;
    this.#changed.clear();
    const types = await readAll(ids.map((id) => ["TYPE", nameOf(id)]));
    if (types.includes(undefined)) throw new Error("the type of a key is not known");
    const belongs = (at: number) => types[at] !== "none" && ["", types[at]].includes(this.#filter.type);
    const added = ids.filter((id, at) => belongs(at) && !this.#known.has(id));
    const removed = ids.filter((id, at) => !belongs(at) && this.#known.delete(id));
    const shown = ids.filter((id) => this.#described.delete(id) && this.#known.has(id));
    this.describe(shown);
    if (this.#known.size + added.length > NAMES_MAX + SCANNED_AT_ONCE) this.#freeze();
    else for (const id of added) this.#known.add(id);
    if (added.length + removed.length === 0) return;
    // The names are nearly sorted, so this takes little time.
    const next = [...this.ids.peek(), ...added].filter((id) => this.#known.has(id));
    this.ids.value = this.isComplete.peek() ? next.sort() : next;
  }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
