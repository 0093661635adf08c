// Random keys and queries, and the results that a full scan gives. It shares no code with the module.
import type { Reply } from "@quorate/machine";

export interface Chance {
  /** Returns a random integer from 0 to `count` - 1. */
  below(count: number): number;
}

export const pick = <T>(chance: Chance, items: readonly T[]): T => items[chance.below(items.length)]!;
const several = <T>(chance: Chance, most: number, make: () => T): T[] =>
  Array.from({ length: 1 + chance.below(most) }, make);

/** The vocabulary of the random documents, in groups of words that have the same stem. */
const FORMS = [
  ["run", "running", "runs"],
  ["city", "cities"],
  ["red"],
  ["redis"],
  ["green"],
  ["quorum", "quorums"],
  ["数"],
  ["据"],
  ["库"],
];
const WORDS = FORMS.flat();
const TAGS = ["a", "b", "ab", "x y", "c-d"];
const MANY_TAGS = ["a", ...Array.from({ length: 120 }, (_, at) => at)].join();
const utf8 = (text: string): string => Buffer.from(text).toString("latin1");
export const fromUtf8 = (bytes: string): string => Buffer.from(bytes, "latin1").toString();

const FIELDS =
  "title TEXT WEIGHT 2,body TEXT NOSTEM,tags TAG INDEXMISSING,n NUMERIC,v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2".split(
    ",",
  );

export type Kind = "hash" | "json";

/** Returns the command that creates the test index for this kind of document. The index is named after the kind. */
export const createIndex = (kind: Kind): string[] =>
  `FT.CREATE ${kind} ON ${kind} PREFIX 1 doc: LANGUAGE chinese SCHEMA ${FIELDS.map((field) => (kind === "json" ? `$.${field.split(" ")[0]} AS ${field}` : field)).join(" ")}`.split(
    " ",
  );

export interface Doc {
  readonly title: readonly string[];
  readonly body: readonly string[];
  readonly tags: readonly string[] | undefined;
  readonly n: number | undefined;
  readonly v: readonly number[] | undefined;
}

function randomValue(chance: Chance, field: string): unknown {
  if (field === "n") return chance.below(20) === 0 ? "many" : chance.below(40) / 2 - 5;
  if (field === "v") return [chance.below(100), chance.below(100)];
  if (field === "tags") return several(chance, 3, () => pick(chance, [...TAGS, "A"]));
  return several(chance, 8, () => pick(chance, [...WORDS, "the", "Red"]) + pick(chance, [" ", " ", ", "])).join("");
}

const NAMES = ["title", "body", "tags", "n", "v"];
const inHash = (field: string, value: unknown): string =>
  field === "v" ? String.fromCharCode(...(value as number[])) : utf8(String(value));

/** Returns a command that writes a random document to a new key, or replaces the content of an existing key. */
export function newKey(chance: Chance, kind: Kind, key: string): string[] {
  const fields = NAMES.filter((name) => name === "title" || chance.below(5) > 0).map(
    (name) => [name, randomValue(chance, name)] as const,
  );
  if (kind === "json") return ["JSON.SET", key, "$", utf8(JSON.stringify(Object.fromEntries(fields)))];
  return ["HSET", key, ...fields.flatMap(([name, value]) => [name, inHash(name, value)])];
}

/** Returns a random command that changes a key, in any of the possible ways. Some of the commands fail. */
export function randomWrite(chance: Chance, randomKey: () => string): string[] {
  const key = randomKey();
  const field = pick(chance, NAMES);
  const ms = String(1 + chance.below(300));
  const whole = (): string[] => newKey(chance, pick(chance, ["hash", "json"]), key);
  const undone = "redis.call(unpack(ARGV)) redis.call('DEL', KEYS[1]) while true do end";
  return pick<() => string[]>(chance, [
    ...[whole, whole, whole, whole, whole, whole],
    () => ["HSET", key, field, inHash(field, randomValue(chance, field))],
    () => ["JSON.SET", key, `$.${field}`, utf8(JSON.stringify(randomValue(chance, field)))],
    // With few steps for a commit, the index removes such a key later.
    () => ["HSET", key, "tags", MANY_TAGS],
    () => ["JSON.MERGE", key, "$", JSON.stringify({ [field]: null, n: 1 })],
    () =>
      pick(chance, [
        ["HINCRBY", key, "n", "1"],
        ["JSON.NUMINCRBY", key, "$.n", "1"],
      ]),
    () =>
      pick(chance, [
        ["HDEL", key, field],
        ["JSON.DEL", key, `$.${field}`],
      ]),
    () => ["HPEXPIRE", key, ms, "FIELDS", "2", field, "title"],
    () =>
      pick(chance, [
        ["PEXPIRE", key, ms],
        ["PEXPIRE", key, ms],
        ["PERSIST", key],
      ]),
    () =>
      pick(chance, [
        ["DEL", key],
        ["SET", key, "text"],
        ["MOVE", key, "1"],
        ["RENAME", key, "outside"],
        ["RENAME", "outside", key],
      ]),
    () =>
      pick(chance, [
        ["RENAME", key, randomKey()],
        ["COPY", key, randomKey(), "REPLACE"],
      ]),
    () => [
      "EVAL",
      "local dump = redis.call('DUMP', KEYS[1]) return dump and redis.call('RESTORE', KEYS[2], 0, dump, 'REPLACE')",
      "2",
      key,
      randomKey(),
    ],
    () =>
      chance.below(20) === 0
        ? ["EVAL", undone, "1", randomKey(), ...whole()]
        : ["JSON.MSET", key, "$", '{"title":"red"}', key, "$", "{"],
  ])();
}

const wordsOf = (text: unknown): string[] =>
  String(text ?? "")
    .toLowerCase()
    .split(/[ ,]+/)
    .filter((word) => word !== "" && word !== "the");

/**
 * Parses the reply of HGETALL or JSON.GET into a document for the test's reference search. Returns undefined if the content does
 * not fit the schema of the test's search index.
 */
export function docOf(content: readonly string[] | string): Doc | undefined {
  const isHash = typeof content !== "string";
  const pairs = isHash ? content.flatMap((name, at) => (at % 2 === 0 ? [[name, fromUtf8(content[at + 1]!)]] : [])) : [];
  const { title, body, tags, n, v } = isHash ? Object.fromEntries(pairs) : JSON.parse(fromUtf8(content));
  if (n === "many") return undefined;
  return {
    title: wordsOf(title),
    body: wordsOf(body),
    tags: (isHash ? tags?.split(",") : tags)?.map((tag: string) => tag.toLowerCase()),
    n: n === undefined ? undefined : Number(n),
    v: isHash && v !== undefined ? [v.charCodeAt(0), v.charCodeAt(1)] : v,
  };
}

/**
 * A function that returns the relevance score of a document for one search query, or undefined if the document does not match.
 * The score may depend on the other documents.
 */
type Scorer = (doc: Doc) => number | undefined;

interface Part {
  readonly text: string;
  scorer(all: readonly Doc[]): Scorer;
}

type Test = (word: string, field: "title" | "body") => boolean;

function bm25(test: Test, all: readonly Doc[]): Scorer {
  const frequency = ({ title, body }: Doc) =>
    2 * title.filter((word) => test(word, "title")).length + body.filter((word) => test(word, "body")).length;
  const length = ({ title, body }: Doc) => title.length + body.length;
  const average = all.reduce((sum, doc) => sum + length(doc), 0) / all.length;
  const count = all.filter(frequency).length;
  const idf = Math.log(1 + (all.length - count + 0.5) / (count + 0.5));
  return (doc) =>
    (idf * frequency(doc) * 2.2) / (frequency(doc) + 1.2 * (0.25 + (0.75 * length(doc)) / average)) || undefined;
}

const filter = (text: string, test: (doc: Doc) => boolean): Part => ({
  text,
  scorer: () => (doc) => (test(doc) ? 0 : undefined),
});
const words = (text: string, test: Test): Part => ({ text, scorer: (all) => bm25(test, all) });

function phrase(parts: readonly string[], text: string): Part {
  const occursIn = (all: readonly string[]) =>
    all.some((_, start) => parts.every((part, at) => all[start + at] === part));
  return {
    text,
    scorer(all) {
      const scorers = parts.map((part) => bm25((word) => word === part, all));
      return (doc) =>
        occursIn(doc.title) || occursIn(doc.body) ? scorers.reduce((sum, scorer) => sum + scorer(doc)!, 0) : undefined;
    },
  };
}

function randomLeaf(chance: Chance): Part {
  const word = pick(chance, WORDS);
  const tag = pick(chance, TAGS);
  const other = pick(chance, TAGS);
  const low = chance.below(20) - 5;
  const isForm: Test = (each, field) =>
    field === "title" ? FORMS.some((forms) => forms.includes(word) && forms.includes(each)) : each === word;
  const pair = [word, pick(chance, WORDS)];
  return pick(chance, [
    words(word, isForm),
    words(word.toUpperCase(), isForm),
    words(`@title:${word}`, (each, field) => field === "title" && isForm(each, field)),
    words("re*", (each) => each.startsWith("re")),
    words("@body:*um*", (each, field) => field === "body" && each.includes("um")),
    words("%rad%", (each) => each === "red"),
    phrase(pair, `"${pair.join(" ")}"`),
    phrase(["数", "据"], "数据"),
    filter(
      `@tags:{${tag} | ${other.replace("-", "\\-").toUpperCase()}}`,
      ({ tags }) => tags?.some((each) => each === tag || each === other) === true,
    ),
    filter(`@tags:{${tag}}`, ({ tags }) => tags?.includes(tag) === true),
    filter("@tags:{a*}", ({ tags }) => tags?.some((each) => each.startsWith("a")) === true),
    filter("ismissing(@tags)", ({ tags }) => tags === undefined),
    filter(`@n:[(${low} ${low + 3}]`, ({ n }) => n !== undefined && n > low && n <= low + 3),
    filter(`@n!=${low}`, ({ n }) => n !== low),
    filter("@v:[VECTOR_RANGE 900 $v]", (doc) => distanceOf(doc) <= 900),
    filter("*", () => true),
  ]);
}

function randomPart(chance: Chance, depth: number): Part {
  if (depth === 0 || chance.below(3) === 0) return randomLeaf(chance);
  const left = randomPart(chance, depth - 1);
  const right = randomPart(chance, depth - 1);
  type Score = number | undefined;
  const [operator, combine] = pick<readonly [string, (one: Score, other: Score) => Score]>(chance, [
    [" ", (one, other) => (one === undefined || other === undefined ? undefined : one + other)],
    [" | ", (one, other) => ((one ?? other) === undefined ? undefined : (one ?? 0) + (other ?? 0))],
    [" -", (one, other) => (other === undefined ? one : undefined)],
    [" ~", (one, other) => (one === undefined ? undefined : one + (other ?? 0))],
  ]);
  return {
    text: `(${left.text}${operator}${right.text})`,
    scorer(all) {
      const one = left.scorer(all);
      const other = right.scorer(all);
      return (doc) => combine(one(doc), other(doc));
    },
  };
}

const VECTOR = [40, 60] as const;
const distanceOf = ({ v }: Doc): number =>
  v === undefined ? Number.POSITIVE_INFINITY : (v[0]! - VECTOR[0]) ** 2 + (v[1]! - VECTOR[1]) ** 2;

export type Plain = string | number | null | readonly Plain[];

/** Converts a reply into plain strings, numbers and arrays, in the shape that it has in RESP2. */
export function plain(reply: Reply): Plain {
  if (reply.kind === "dual") return plain(reply.resp2);
  if ("items" in reply) return reply.items.map(plain);
  if ("entries" in reply) return reply.entries.flat().map(plain);
  return "value" in reply
    ? typeof reply.value === "string"
      ? reply.value
      : Number(reply.value)
    : "text" in reply
      ? reply.text
      : null;
}

export interface Search {
  readonly words: readonly string[];
  /**
   * Compares the reply to this search with the result that the test computes by scanning all documents. Returns a description of
   * the difference, or undefined if there is none.
   */
  check(reply: Plain, docs: ReadonlyMap<string, Doc>): string | undefined;
}

export function randomSearch(chance: Chance, index: Kind): Search {
  const part = randomPart(chance, 3);
  const order = pick(chance, ["score", "score", "n", "distance"]);
  const offset = pick(chance, [0, 0, 2]);
  const count = pick(chance, [3, 10_000]);
  const nearest = 1 + chance.below(6);
  const query = order === "distance" ? `(${part.text})=>[KNN ${nearest} @v $v]` : part.text;
  const options =
    `DIALECT 2 NOCONTENT WITHSCORES LIMIT ${offset} ${count} ${order === "n" ? "SORTBY n DESC " : ""}PARAMS 2 v`.split(
      " ",
    );
  return {
    words: ["FT.SEARCH", index, utf8(query), ...options, String.fromCharCode(...VECTOR)],
    check(reply, docs) {
      if (!Array.isArray(reply)) return `${query}: ${reply}`;
      const scorer = part.scorer([...docs.values()]);
      const rankOf = (doc: Doc): number =>
        order === "score" ? -scorer(doc)! : order === "n" ? -(doc.n ?? -1e9) : distanceOf(doc);
      const matches = [...docs.values()].filter(
        (doc) => scorer(doc) !== undefined && (order !== "distance" || doc.v !== undefined),
      );
      const ranks = matches
        .map(rankOf)
        .sort((one, other) => one - other)
        .slice(0, order === "distance" ? nearest : undefined);
      const [total, ...rows] = reply as Plain[];
      const page = ranks.slice(offset, offset + count);
      const keys = rows.filter((_, at) => at % 2 === 0);
      if (total !== ranks.length || new Set(keys).size !== page.length)
        return `${query}: ${total} results instead of ${ranks.length}`;
      const wrong = keys.find((key, at) => {
        const doc = docs.get(String(key));
        const isNear = (one: number | undefined, other: number) => one !== undefined && Math.abs(one - other) < 1e-9;
        return doc === undefined || !isNear(scorer(doc), Number(rows[2 * at + 1])) || !isNear(rankOf(doc), page[at]!);
      });
      return wrong === undefined ? undefined : `${query} by ${order}: ${wrong} has a wrong place or score`;
    },
  };
}
