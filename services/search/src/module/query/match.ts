// Evaluates the tree of a query. Each node gets the documents that the earlier parts of an intersection have left, and reads only
// the chunks of its lists that can contain them.
import { unreachable } from "@quorate/core";
import { ByteMap, type ByteString } from "@quorate/machine";
import { distanceFrom } from "../indexes/distances.ts";
import { LIST } from "../indexes/entries.ts";
import type { Cursor, Ids } from "../indexes/lists.ts";
import { doubleAt, metersBetween, PLACE_STEPS } from "../indexes/numbers.ts";
import type { Field } from "../indexes/schema.ts";
import { add, firstOf, type Hits, kept, merge, noHits, Union, unscored } from "./hits.ts";
import type { Node, VectorSearch } from "./node.ts";
import type { IndexView } from "./view.ts";
import { keepNear, matchText, type Scorer } from "./words.ts";

/**
 * The order in which the operands of an AND query are evaluated, by their kind. An operand that asks for a single tag that few
 * documents have is evaluated before all of these.
 */
const ORDER: readonly Node["kind"][] = [
  ...(["word", "pattern", "weighted", "and", "or", "tags", "missing", "range", "circle"] as const),
  ...(["sphere", "not", "all", "optional"] as const),
];
const DISTANCE_STEPS = 2;
const SHORT_LIST_BYTES = 16 * 1024;

export class Matcher {
  /** The vector distances that the query has computed, by their name in the results and then by document id. */
  readonly distances: ByteMap<Map<number, number>> = new ByteMap();
  readonly #view: IndexView;
  readonly #scorer: Scorer;

  constructor(view: IndexView, scorer: Scorer) {
    this.#scorer = scorer;
    this.#view = view;
  }

  /**
   * Returns the documents that match a node of the query tree, among those in `within`, or among all documents if `within` is
   * undefined. The result can still contain documents that have expired or that the user may not read.
   */
  match(node: Node, within: Ids | undefined): Hits {
    const { steps } = this.#view;
    steps.step(2);
    switch (node.kind) {
      case "all":
        return this.#list(LIST.keys, within);
      case "word":
      case "pattern": {
        const hits = matchText(node, this.#view, this.#scorer);
        return within === undefined ? hits : merge(hits, unscored(within), "both", steps);
      }
      case "tags":
        return this.#tags(node, within);
      case "missing":
        return this.#list(LIST.missing(node.field), within);
      case "range":
        return this.#numbers(node.field, within, 8, (record, at) => {
          const value = doubleAt(record, at);
          const { min, max } = node;
          return (
            (min.isExcluded ? value > min.value : value >= min.value) &&
            (max.isExcluded ? value < max.value : value <= max.value)
          );
        });
      case "circle":
        return this.#numbers(node.field, within, 16, (record, at) => {
          steps.step(PLACE_STEPS);
          return metersBetween(node.center, [doubleAt(record, at), doubleAt(record, at + 8)]) <= node.meters;
        });
      case "sphere":
        return this.#noted(node, this.#distances(node, within), (distance) => distance <= node.radius);
      case "nearest":
        return this.#nearest(node, within);
      case "and":
        return this.#intersection(node, within);
      case "or": {
        const union = new Union(steps);
        for (const part of node.parts) union.add(this.match(part, within));
        return union.hits;
      }
      case "not": {
        const { ids } = this.match(node.part, within);
        let at = 0;
        const isAbsent = (id: number): boolean => {
          while (at < ids.length && ids[at]! < id) at++;
          return ids[at] !== id;
        };
        return kept(this.#list(LIST.keys, within), isAbsent, steps);
      }
      case "optional":
        return merge(this.#list(LIST.keys, within), this.match(node.part, within), "left", steps);
      case "weighted": {
        const { ids, scores } = this.match(node.part, within);
        return { ids, scores: scores.map((score) => score * node.weight) };
      }
      default:
        return unreachable(node);
    }
  }

  #list(name: ByteString, within: Ids | undefined, keeps?: (entry: Cursor) => boolean): Hits {
    const hits = noHits();
    this.#view.lists.visit(name, within, (entry) => {
      if (keeps?.(entry) !== false) add(hits, entry.id, 0);
    });
    return hits;
  }

  #tags({ field, tags }: Node & { kind: "tags" }, within: Ids | undefined): Hits {
    const { lists, steps } = this.#view;
    const union = new Union(steps);
    for (const tag of tags) {
      if (typeof tag === "string") union.add(this.#list(LIST.tag(field, tag), within));
      else
        for (const name of lists.names(LIST.tag(field, tag.prefix)))
          if (tag.matches(name.slice(2))) union.add(this.#list(name, within));
    }
    return union.hits;
  }

  /**
   * Returns the documents in which a value of a numeric or geo field passes the test `fits`. The index stores each value in
   * `width` bytes, and `fits` gets the stored bytes and the offset of the value.
   */
  #numbers(
    field: Field,
    within: Ids | undefined,
    width: number,
    fits: (record: ByteString, at: number) => boolean,
  ): Hits {
    if (field.flags.has("NOINDEX")) return noHits();
    return this.#list(LIST.numbers(field), within, ({ record, start, end }) => {
      if (end - start > width) this.#view.steps.step((end - start) >>> 6);
      for (let at = start; at < end; at += width) if (fits(record, at)) return true;
      return false;
    });
  }

  #intersection({ parts, nearness }: Node & { kind: "and" }, within: Ids | undefined): Hits {
    const { lists, steps } = this.#view;
    const rankOf = (part: Node): number => {
      const [tag, ...others] = part.kind === "tags" ? part.tags : [];
      const isOneTag = part.kind === "tags" && typeof tag === "string" && others.length === 0;
      const bytes = isOneTag ? lists.bytesOf(LIST.tag(part.field, tag)) : Number.POSITIVE_INFINITY;
      return bytes < SHORT_LIST_BYTES ? bytes - SHORT_LIST_BYTES : ORDER.indexOf(part.kind);
    };
    const ranked = parts.map((part) => [rankOf(part), part] as const).sort(([one], [other]) => one - other);
    let hits: Hits | undefined;
    for (const [, part] of ranked) {
      if (hits?.ids.length === 0) break;
      const isText = part.kind === "word" || part.kind === "pattern";
      const next = this.match(part, hits !== undefined && isText ? undefined : (hits?.ids ?? within));
      hits = hits === undefined ? next : merge(hits, next, "both", steps);
    }
    return nearness === undefined ? hits! : keepNear(hits!, parts, nearness, this.#view);
  }

  /** Returns the documents that have a vector in the field, with their distance from the query's vector as the score. */
  #distances({ field, vector }: VectorSearch, within: Ids | undefined): Hits {
    const { lists, steps } = this.#view;
    const distanceTo = distanceFrom(vector, field.vector!);
    const hits = noHits();
    lists.visit(LIST.numbers(field), within, ({ id, payload }) => {
      steps.step(1 + (payload.length >>> 9));
      add(hits, id, distanceTo(payload));
    });
    return hits;
  }

  /**
   * Filters the hits of a vector search, whose scores are distances, by the test `keeps`. It records the distances of the
   * remaining documents, so that the reply can show them.
   */
  #noted({ as }: VectorSearch, { ids, scores }: Hits, keeps: (distance: number, at: number) => boolean): Hits {
    const distances = (as === undefined ? undefined : this.distances.get(as)) ?? new Map<number, number>();
    if (as !== undefined) this.distances.set(as, distances);
    const note = (id: number, distance: number): unknown => {
      this.#view.steps.step(DISTANCE_STEPS);
      return distances.set(id, distance);
    };
    return unscored(ids.filter((id, at) => keeps(scores[at]!, at) && note(id, scores[at]!)));
  }

  #nearest(node: Node & { kind: "nearest" }, within: Ids | undefined): Hits {
    const { steps } = this.#view;
    const candidates = this.#view.visible(this.match(node.part, within));
    const all = this.#distances(node, candidates.ids);
    const best = new Set(
      firstOf(all.ids.length, node.count, (one, other) => all.scores[one]! - all.scores[other]!, steps),
    );
    return merge(
      this.#noted(node, all, (_, at) => best.has(at)),
      candidates,
      "both",
      steps,
    );
  }
}
