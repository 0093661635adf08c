// How to read and change the entries of each type of collection. An entry is a row of cells.
import type { JsonReply, JsonWord } from "@quorate/client/api";
import { printReply } from "../command-line/print-reply.ts";
import { wordsOf } from "../command-line/words.ts";
import { run, runIf } from "./database.ts";

export type Cell = JsonWord;
export type Row = readonly Cell[];

export interface Page {
  readonly rows: readonly Row[];
  /** The position at which the next page begins, or undefined after the last page. */
  readonly next: string | undefined;
}

export interface Collection {
  readonly columns: readonly (readonly [en: string, zh: string])[];
  /** The column that can be edited in place. */
  readonly editable?: number;
  /** The indexes of the columns that the user fills in for a new entry. */
  readonly added: readonly number[];
  readonly sizeCommand: string;
  load(key: JsonWord, from: string): Promise<Page>;
  put(key: JsonWord, row: Row): Promise<unknown>;
  edit?(key: JsonWord, row: Row): Promise<unknown>;
  remove(key: JsonWord, row: Row): Promise<unknown>;
}

const PAGE = 200;

async function scan(command: string, key: JsonWord, from: string, width: number): Promise<Page> {
  const [cursor, cells] = (await run(command, key, from, "COUNT", PAGE)) as readonly [string, readonly Cell[]];
  const rows = Array.from({ length: cells.length / width }, (_, at) => cells.slice(at * width, (at + 1) * width));
  return { rows, next: cursor === "0" ? undefined : cursor };
}

/** Loads a page of an ordered collection. The position of the next page is the index of its first entry. */
async function range(
  words: readonly JsonWord[],
  from: string,
  toRow: (item: JsonReply, index: number) => Row,
): Promise<Page> {
  const start = Number(from);
  const [command, key, ...options] = words;
  const items = (await run(command!, key!, start, start + PAGE - 1, ...options)) as readonly JsonReply[];
  return {
    rows: items.map((item, at) => toRow(item, start + at)),
    next: items.length < PAGE ? undefined : String(start + PAGE),
  };
}

const hash: Collection = {
  columns: [
    ["Field", "字段"],
    ["Value", "值"],
  ],
  editable: 1,
  added: [0, 1],
  sizeCommand: "HLEN",
  load: (key, from) => scan("HSCAN", key, from, 2),
  put: (key, [field, value]) => run("HSET", key, field!, value!),
  remove: (key, [field]) => run("HDEL", key, field!),
};

const set: Collection = {
  columns: [["Member", "成员"]],
  added: [0],
  sizeCommand: "SCARD",
  load: (key, from) => scan("SSCAN", key, from, 1),
  put: (key, [member]) => run("SADD", key, member!),
  remove: (key, [member]) => run("SREM", key, member!),
};

const zset: Collection = {
  columns: [
    ["Member", "成员"],
    ["Score", "分数"],
  ],
  editable: 1,
  added: [0, 1],
  sizeCommand: "ZCARD",
  load: (key, from) =>
    range(["ZRANGE", key, "WITHSCORES"], from, (item) => {
      const [member, score] = item as readonly [Cell, number | { readonly double: string }];
      return [member, typeof score === "object" ? score.double : score];
    }),
  put: (key, [member, score]) => run("ZADD", key, score!, member!),
  remove: (key, [member]) => run("ZREM", key, member!),
};

const list: Collection = {
  columns: [
    ["Index", "索引"],
    ["Value", "值"],
  ],
  editable: 1,
  added: [1],
  sizeCommand: "LLEN",
  load: (key, from) => range(["LRANGE", key], from, (item, index) => [index, item as Cell]),
  put: (key, [, value]) => run("RPUSH", key, value!),
  edit: (key, [index, value]) => run("LSET", key, index!, value!),
  // Redis removes list entries by value only. A unique value marks the entry first.
  remove(key, [index]) {
    const mark = `removed-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
    return runIf([], ["LSET", key, index!, mark], ["LREM", key, 1, mark]);
  },
};

/**
 * The operations that read and change a Redis stream on the data page. They list the newest entries first, and format the fields
 * of an entry as the words of a command line.
 */
const stream: Collection = {
  columns: [
    ["ID, newest first", "ID（从新到旧）"],
    ["Fields and values", "字段与值"],
  ],
  added: [1],
  sizeCommand: "XLEN",
  async load(key, from) {
    const reply = await run("XREVRANGE", key, from === "0" ? "+" : `(${from}`, "-", "COUNT", PAGE);
    const entries = reply as readonly (readonly [id: string, fields: readonly Cell[]])[];
    const print = (word: Cell) => (typeof word === "string" && /^[^\s"'\\]+$/.test(word) ? word : printReply(word));
    const rows = entries.map(([id, fields]) => [id, fields.map(print).join(" ")]);
    return { rows, next: entries.length < PAGE ? undefined : entries.at(-1)![0] };
  },
  put: async (key, [, fields]) => await run("XADD", key, "*", ...wordsOf(String(fields))),
  remove: (key, [id]) => run("XDEL", key, id!),
};

export const COLLECTIONS: Readonly<Record<string, Collection>> = { hash, list, set, zset, stream };
