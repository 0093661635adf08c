// Finds and scores the words of a query, and checks their positions.
import { log } from "@quorate/lua";
import type { ByteString } from "@quorate/machine";
import { LIST } from "../indexes/entries.ts";
import type { Ids } from "../indexes/lists.ts";
import type { Field } from "../indexes/schema.ts";
import { stepSort } from "../steps.ts";
import { add, type Hits, kept, noHits, Union } from "./hits.ts";
import { type Nearness, type Node, partsOf } from "./node.ts";
import type { IndexView } from "./view.ts";

type TextNode = Node & { readonly kind: "word" | "pattern" };

/** The parameter k1 of BM25, which limits the effect of repeated words. `LENGTH_SHARE` is the parameter b. */
const SATURATION = 1.2;
const LENGTH_SHARE = 0.75;

/**
 * A formula for the relevance of a word in a document, such as BM25. The relevance is computed in three stages. First, `share`
 * converts the frequency of each inflected form of the word in the document to a number. Then `score` is applied to the sum of
 * these numbers. Finally, the result is multiplied by `rarity`, the word's inverse document frequency.
 */
export interface Scorer {
  share(frequency: number, length: number, average: number): number;
  rarity(matches: number, all: number): number;
  score(share: number): number;
}

export const BM25: Scorer = {
  share: (frequency, length, average) => frequency / (1 - LENGTH_SHARE + (LENGTH_SHARE * length) / average),
  rarity: (matches, all) => log(1 + (all - matches + 0.5) / (matches + 0.5)),
  score: (share) => ((SATURATION + 1) * share) / (share + SATURATION),
};

export const TFIDF: Scorer = {
  share: (frequency, length) => frequency / length,
  rarity: (matches, all) => log(1 + all / matches) / Math.LN2,
  score: (share) => share,
};

/**
 * Yields the names of the posting lists to read for a word or a pattern of a query. Each comes with the fields in which an
 * occurrence from that list is a match. The lists do not overlap, so no occurrence is counted twice.
 */
function* listsOf(node: TextNode, view: IndexView): Generator<readonly [ByteString, readonly Field[]]> {
  const { fields } = node;
  if (node.kind === "pattern") {
    for (const name of view.lists.names(LIST.word(node.pattern.prefix)))
      if (node.pattern.matches(name.slice(1))) yield [name, fields];
    return;
  }
  const { term, stem } = node;
  if (stem !== undefined) yield [LIST.stem(stem), fields];
  if (stem === undefined || stem === term) return yield [LIST.word(term), fields];
  yield [LIST.word(stem), fields.filter(({ flags }) => !flags.has("NOSTEM"))];
  yield [LIST.word(term), fields.filter(({ flags }) => flags.has("NOSTEM"))];
}

/** Returns the weights of the schema's fields, indexed by field number. A field that is not in `fields` has the weight -1. */
function weightsOf(fields: readonly Field[], { schema, steps }: IndexView): Float64Array {
  steps.step(1 + (schema.fields.length >>> 4));
  const weights = new Float64Array(schema.fields.length).fill(-1);
  for (const { number, weight } of fields) weights[number] = weight;
  return weights;
}

/**
 * Finds and scores the documents that contain a word or a pattern of a query. For the score, all inflected forms of the word, or
 * all words that match the pattern, count as one word. Documents that have expired or that the user may not read are not counted
 * in the word's document frequency.
 */
export function matchText(node: TextNode, view: IndexView, scorer: Scorer): Hits {
  const { averageLength, lists, steps } = view;
  const union = new Union(steps);
  for (const [name, fields] of listsOf(node, view)) {
    if (fields.length === 0) continue;
    const weights = weightsOf(fields, view);
    const hits = noHits();
    let occurrences = 0;
    lists.visit(name, undefined, (entry) => {
      const length = entry.number();
      let frequency = -1;
      for (; entry.start < entry.end; entry.number(), occurrences++) {
        const weight = weights[entry.number()]!;
        if (weight >= 0) frequency = frequency < 0 ? weight : frequency + weight;
      }
      if (frequency >= 0) add(hits, entry.id, scorer.share(frequency, length, averageLength));
    });
    steps.step(occurrences >>> 5);
    union.add(hits);
  }
  const { ids, scores } = view.visible(union.hits);
  const rarity = scorer.rarity(ids.length, view.size);
  return { ids, scores: scores.map((share) => rarity * scorer.score(share)) };
}

/** Returns the nodes of a query tree that search for a word or a pattern, except for those under a negation. */
export function textNodesOf(root: Node): TextNode[] {
  const found: TextNode[] = [];
  for (const waiting = [root]; waiting.length > 0;) {
    const node = waiting.pop()!;
    if (node.kind === "word" || node.kind === "pattern") found.push(node);
    else if (node.kind !== "not") for (const part of partsOf(node)) waiting.push(part);
  }
  return found;
}

/** Returns, for each document in `ids`, the word positions at which any of these words or patterns occurs, in ascending order. */
function positionsOf(nodes: readonly TextNode[], ids: Ids, view: IndexView): Map<number, number[]> {
  const positions = new Map<number, number[]>();
  for (const node of nodes)
    for (const [name, fields] of listsOf(node, view)) {
      const weights = weightsOf(fields, view);
      view.lists.visit(name, ids, (entry) => {
        view.steps.step(6 + ((entry.end - entry.start) >>> 2));
        const found = positions.get(entry.id) ?? [];
        positions.set(entry.id, found);
        for (entry.number(); entry.start < entry.end;) {
          const weight = weights[entry.number()]!;
          const position = entry.number();
          if (weight >= 0) found.push(position);
        }
      });
    }
  for (const found of positions.values()) {
    stepSort(view.steps, found.length);
    found.sort((one, other) => one - other);
  }
  return positions;
}

/**
 * Filters search hits by proximity: keeps the documents in which the words of the query's `parts` occur as near to each other as
 * `nearness` requires. Optional parts, and parts without words, are ignored.
 */
export function keepNear(hits: Hits, parts: readonly Node[], nearness: Nearness, view: IndexView): Hits {
  const groups = parts
    .filter(({ kind }) => kind !== "optional")
    .map(textNodesOf)
    .filter(({ length }) => length > 0);
  if (groups.length < 2 || hits.ids.length === 0) return hits;
  const positions = groups.map((nodes) => positionsOf(nodes, hits.ids, view));
  const keeps = (id: number): boolean => {
    const lists = positions.map((byId) => byId.get(id) ?? []).filter(({ length }) => length > 0);
    view.steps.step(1 + ((lists.length * lists.reduce((sum, { length }) => sum + length, 4)) >>> 4));
    return lists.length < 2 || areNear(lists, nearness);
  };
  return kept(hits, keeps, view.steps);
}

/**
 * Whether the words of a query occur near each other in a document. Each list has the ascending positions of one word. The result
 * is true if one position can be chosen from each list with at most `slop` other words between them, and in the order of the
 * lists if `isOrdered` is set.
 *
 * The function keeps one cursor in each list. If the current positions are too far apart, it advances the cursor with the lowest
 * position, because the other cursors can only move further away from that position.
 */
function areNear(lists: readonly (readonly number[])[], { slop, isOrdered }: Nearness): boolean {
  const cursors = lists.map(() => 0);
  for (;;) {
    let lowest = 0;
    let first = Number.POSITIVE_INFINITY;
    let last = -1;
    for (const [at, list] of lists.entries()) {
      while (isOrdered && list[cursors[at]!]! <= last) cursors[at]!++;
      const position = list[cursors[at]!];
      if (position === undefined) return false;
      if (position < first) [lowest, first] = [at, position];
      last = Math.max(last, position);
    }
    if (last - first - (lists.length - 1) <= slop) return true;
    cursors[lowest]!++;
  }
}
