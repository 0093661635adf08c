// The tree of a query.
import type { ByteString } from "@quorate/machine";
import type { Place } from "../indexes/numbers.ts";
import type { Field } from "../indexes/schema.ts";

/**
 * A search pattern, such as a wildcard. It matches the indexed words or tags that begin with `prefix` and pass the test
 * `matches`.
 */
export interface Pattern {
  readonly text: ByteString;
  readonly prefix: ByteString;
  matches(term: ByteString): boolean;
}

/** A proximity condition: words must occur with at most `slop` other words between them. */
export interface Nearness {
  readonly slop: number;
  readonly isOrdered: boolean;
}

export interface VectorSearch {
  readonly field: Field;
  readonly vector: readonly number[];
  /** The name of the property under which each search result shows the distance of its vector from the query's `vector`. */
  readonly as: ByteString | undefined;
}

export type Node =
  | { readonly kind: "all" }
  /** A search for one word. `stem` is undefined if only this exact form of the word matches. */
  | {
      readonly kind: "word";
      readonly fields: readonly Field[];
      readonly term: ByteString;
      readonly stem: ByteString | undefined;
    }
  | { readonly kind: "pattern"; readonly fields: readonly Field[]; readonly pattern: Pattern }
  | { readonly kind: "tags"; readonly field: Field; readonly tags: readonly (ByteString | Pattern)[] }
  | { readonly kind: "missing"; readonly field: Field }
  | { readonly kind: "range"; readonly field: Field; readonly min: Bound; readonly max: Bound }
  | { readonly kind: "circle"; readonly field: Field; readonly center: Place; readonly meters: number }
  | ({ readonly kind: "sphere"; readonly radius: number } & VectorSearch)
  | ({ readonly kind: "nearest"; readonly count: number; readonly part: Node } & VectorSearch)
  | { readonly kind: "and"; readonly parts: readonly Node[]; readonly nearness: Nearness | undefined }
  | { readonly kind: "or"; readonly parts: readonly Node[] }
  | { readonly kind: "not" | "optional"; readonly part: Node }
  | { readonly kind: "weighted"; readonly part: Node; readonly weight: number };

export interface Bound {
  readonly value: number;
  readonly isExcluded: boolean;
}

export const ALL: Node = { kind: "all" };
export const NOTHING: Node = { kind: "or", parts: [] };

export const partsOf = (node: Node): readonly Node[] =>
  "parts" in node ? node.parts : "part" in node ? [node.part] : [];

/** Returns the tree of a query as text for FT.EXPLAIN, with one line for each node. */
export function explain(node: Node, indent = ""): ByteString {
  const inner = partsOf(node).map((part) => explain(part, `${indent}  `));
  return `${indent}${labelOf(node)}${inner.length === 0 ? "" : ` {\n${inner.join("")}${indent}}`}\n`;
}

function labelOf(node: Node): ByteString {
  const fields = "fields" in node ? node.fields : "field" in node ? [node.field] : [];
  const names = fields.length > 3 ? "..." : fields.map(({ name }) => name.slice(0, 40)).join("|");
  const label = node.kind.toUpperCase() + (names === "" ? "" : ` @${names}`);
  switch (node.kind) {
    case "word":
      return `${label} ${node.term}${node.stem === undefined ? "" : ` stem ${node.stem}`}`;
    case "pattern":
      return `${label} ${node.pattern.text}`;
    case "tags":
      return `${label} ${node.tags.map((tag) => (typeof tag === "string" ? tag : tag.text)).join(" | ")}`;
    case "range":
      return `${label} ${[node.min, node.max].map(({ isExcluded, value }) => (isExcluded ? "(" : "") + value).join(" ")}`;
    case "and":
      return node.nearness === undefined
        ? label
        : `${label} slop ${node.nearness.slop}${node.nearness.isOrdered ? " in order" : ""}`;
    default:
      return label;
  }
}
