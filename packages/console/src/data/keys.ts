// The list of keys: pages of a SCAN, and the live changes that reach it.
import { signal } from "@preact/signals";
import type { Answer, Change, JsonReply, JsonWord } from "@quorate/client/api";
import { request, run, watch } from "../cluster/api.ts";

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

export interface Key {
  readonly name: JsonWord;
  readonly type: string;
}

export interface Filter {
  readonly prefix: string;
  /** Empty for all types. */
  readonly type: string;
}

const PAGE = 100;
const SCANNED_AT_ONCE = 1000;
const CHANGES_MAX = 50;
/** A search over many keys pauses after this time, with what it has found. */
const SEARCH_MS = 2_000;
const RETRY_MS = 2_000;

/** Text that identifies a key, also one that is not UTF-8. */
export function idOf(name: JsonWord): string {
  return typeof name === "object" ? `base64:${name.base64}` : String(name);
}

export function nameOf(id: string): JsonWord {
  return id.startsWith("base64:") ? { base64: id.slice("base64:".length) } : id;
}

export class KeyList {
  readonly keys = signal<readonly Key[]>([]);
  readonly changes = signal<readonly Change[]>([]);
  readonly isLoading = signal(false);
  /** More keys may follow. */
  readonly hasMore = signal(false);
  readonly problem = signal("");
  readonly #filter: Filter;
  readonly #stop = new AbortController();
  #cursor = "0";

  constructor(filter: Filter) {
    this.#filter = filter;
    void this.load();
    void this.#watch();
  }

  close(): void {
    this.#stop.abort();
  }

  /** Adds the next page. */
  async load(): Promise<void> {
    const { prefix, type } = this.#filter;
    const pattern = `${prefix.replace(/[\\*?[\]]/g, "\\$&")}*`;
    const found: JsonWord[] = [];
    const until = Date.now() + SEARCH_MS;
    this.isLoading.value = true;
    this.problem.value = "";
    try {
      do {
        const words = [
          "SCAN",
          this.#cursor,
          "MATCH",
          pattern,
          "COUNT",
          prefix === "" && type === "" ? PAGE : SCANNED_AT_ONCE,
        ];
        const reply = await run(...words, ...(type === "" ? [] : ["TYPE", type]));
        const [cursor, names] = reply as readonly [string, readonly JsonWord[]];
        this.#cursor = cursor;
        found.push(...names);
      } while (this.#cursor !== "0" && found.length < PAGE && Date.now() < until);
      await this.#add(found);
      this.hasMore.value = this.#cursor !== "0";
    } catch (error) {
      this.problem.value = (error as Error).message;
    }
    this.isLoading.value = false;
  }

  async #add(names: readonly JsonWord[]): Promise<void> {
    const known = new Set(this.keys.value.map(({ name }) => idOf(name)));
    const added = names.filter((name) => !known.has(idOf(name)));
    const types = await typesOf(added);
    const { type } = this.#filter;
    const keys = added
      .map((name, at) => ({ name, type: types[at]! }))
      .filter((key) => key.type !== "none" && (type === "" || key.type === type));
    // Another page or change may have brought the same keys in the meantime.
    const all = new Map([...this.keys.value, ...keys].map((key) => [idOf(key.name), key]));
    this.keys.value = [...all.values()].toSorted((a, b) => (idOf(a.name) < idOf(b.name) ? -1 : 1));
  }

  async #watch(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await watch(this.#filter.prefix, (changes) => this.#apply(changes), this.#stop.signal).catch(() => undefined);
      if (!this.#stop.signal.aborted) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  #apply(changes: readonly Change[]): void {
    this.changes.value = [...changes.toReversed(), ...this.changes.value].slice(0, CHANGES_MAX);
    if (changes.some(({ event }) => event === "flushall")) this.keys.value = [];
    const gone = new Set(changes.filter(({ event }) => REMOVALS.has(event)).map(({ key }) => idOf(key)));
    if (gone.size > 0) this.keys.value = this.keys.value.filter(({ name }) => !gone.has(idOf(name)));
    // A key that was removed and written again in this group exists; its type decides.
    const names = new Map(changes.slice(-PAGE).map(({ key }) => [idOf(key), key]));
    names.delete("");
    void this.#add([...names.values()]).catch(() => undefined);
  }
}

const REMOVALS: ReadonlySet<string> = new Set(["del", "expired", "rename_from"]);

/** Answered from the local state, because the types of a hundred keys need no quorum. */
async function typesOf(names: readonly JsonWord[]): Promise<readonly string[]> {
  if (names.length === 0) return [];
  const types: string[] = [];
  for (let at = 0; at < names.length; at += SCANNED_AT_ONCE) {
    const commands = names.slice(at, at + SCANNED_AT_ONCE).map((name) => ({ words: ["TYPE", name], stale: true }));
    const { answers } = await request<{ answers: readonly Answer[] }>("v1/commands", { commands });
    types.push(...answers.map((answer) => String((answer as { reply?: JsonReply }).reply ?? "none")));
  }
  return types;
}
