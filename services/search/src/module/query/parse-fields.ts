// The parts of a query that belong to one field: tags, ranges, places and vectors. It also reads names and parameters.
import type { ByteMap, ByteString } from "@quorate/machine";
import { errors, excerpt } from "../errors.ts";
import { tagOf, trimmed } from "../indexes/entries.ts";
import { numberIn, vectorIn } from "../indexes/numbers.ts";
import type { Field, FieldType, Flag, Schema } from "../indexes/schema.ts";
import { type Grammar, Scanner, searchUnescaped, unescaped } from "../scanner.ts";
import type { Steps } from "../steps.ts";
import type { Bound, Node, Pattern, VectorSearch } from "./node.ts";
import { literally, wildcardPattern } from "./patterns.ts";

const GRAMMAR: Grammar = { error: errors.querySyntax, bytesMax: 1024 * 1024, depthMax: 32 };
const NAME = /[\w\x80-\xff]+/y;
/**
 * Matches a character that looks like an operator in a tag without quotes.
 * The sign of a number is not one, and some clients leave `?` unescaped.
 */
const TAG_OPERATOR = /[(){[\]%~,;"$]|^!|^-(?!\d)/;
export const METERS: ReadonlyMap<string, number> = new Map(Object.entries({ m: 1, km: 1000, mi: 1609.34, ft: 0.3048 }));

/** A field that a query names, with the offset of the name in the query. */
export interface Named {
  readonly field: Field;
  readonly at: number;
}

const included = (value: number): Bound => ({ value, isExcluded: false });

export class FieldParser {
  readonly from: Scanner;
  readonly #schema: Schema;
  readonly #parameters: ByteMap<ByteString>;
  readonly #steps: Steps;

  constructor(text: ByteString, schema: Schema, parameters: ByteMap<ByteString>, steps: Steps) {
    this.from = new Scanner(text, GRAMMAR);
    steps.step(text.length);
    this.#schema = schema;
    this.#parameters = parameters;
    this.#steps = steps;
  }

  /** Reads the name of a field, after its `@`. Throws if the schema has no such field. */
  field(): Named {
    const { from } = this;
    const { at } = from;
    const name = unescaped(from.until(" \t\r\n:|=!<>()[]{}$"));
    const field = this.#schema.byName.get(name);
    if (field === undefined) throw name === "" ? from.fail("<field>") : errors.unknownField(at, excerpt(name));
    return { field, at };
  }

  typed({ field, at }: Named, type: FieldType): Field {
    if (field.type !== type) throw errors.fieldType(at, excerpt(field.name), field.type, type);
    return field;
  }

  flagged({ field, at }: Named, flag: Flag): Field {
    if (!field.flags.has(flag)) throw errors.fieldOption(at, excerpt(field.name), flag);
    return field;
  }

  /** Reads a reference to a parameter (`$name`) and returns its value. Returns undefined if no parameter is next. */
  parameter(): ByteString | undefined {
    const { from } = this;
    if (!from.take("$")) return undefined;
    const at = from.at - 1;
    const name = from.match(NAME) ?? from.fail("<parameter>");
    const value = this.#parameters.get(name);
    if (value === undefined) throw errors.noParameter(at, excerpt(name));
    this.#steps.step(value.length >>> 3);
    return value;
  }

  /** Reads `w'pattern'` or `w'$name'`, and returns the pattern. Returns undefined if neither is next. */
  wildcard(): ByteString | undefined {
    const { from } = this;
    if (!from.takeHere("w'")) return undefined;
    const pattern = from.text[from.at] === "$" ? this.parameter() : from.until("'");
    from.expect("'");
    return pattern;
  }

  /**
   * Reads the next word of the query, such as a name or a number, and returns it as text. For a parameter (`$name`), it returns
   * the parameter's value. If there is no word, it throws a syntax error; `expected` describes the missing word for that error.
   */
  word(expected: string): ByteString {
    return this.parameter() ?? this.from.need(/[\w.+\x80-\xff-]+/y, expected);
  }

  number(min: number = Number.NEGATIVE_INFINITY, max: number = Number.POSITIVE_INFINITY): number {
    const { from } = this;
    from.take(",");
    from.peek();
    const { at } = from;
    const sign = from.match(/[+-](?=\$)/y) === "-" ? -1 : 1;
    const value = sign * (numberIn(this.word("<number>")) ?? from.fail("<number>", at));
    return value >= min && value <= max ? value : from.fail(`<${min}..${max}>`, at);
  }

  /**
   * Parses the rest of a tag filter such as `@field:{a | b}`, after its opening `{`. Returns the query node with the listed tags.
   */
  tags(named: Named): Node {
    const field = this.typed(named, "TAG");
    const tags: (ByteString | Pattern)[] = [];
    do tags.push(this.#tag(named));
    while (this.from.take("|"));
    this.from.expect("}");
    return { kind: "tags", field, tags };
  }

  #tag(named: Named): ByteString | Pattern {
    const { from } = this;
    const pattern = (text: ByteString) => wildcardPattern(tagOf(named.field, text), this.#steps);
    from.peek();
    const wildcard = this.wildcard();
    if (wildcard !== undefined) return pattern(wildcard);
    const before = from.match(/\*(?=["$])/y) ?? "";
    const quoted = from.quoted();
    const exact = quoted === undefined ? this.parameter() : unescaped(quoted);
    const after = exact !== undefined && from.takeHere("*") ? "*" : "";
    if (before + after !== "") return pattern(before + literally(exact!) + after);
    const raw = exact ?? this.#unquotedTag();
    if (exact === undefined && searchUnescaped(raw, /\*/) >= 0) return pattern(trimmed(raw));
    const tag = tagOf(named.field, trimmed(exact ?? unescaped(raw)));
    if (tag === "") this.flagged(named, "INDEXEMPTY");
    return tag;
  }

  /** Reads a tag without quotes, and keeps its backslashes. As in Redis, the white space between two words counts as one space. */
  #unquotedTag(): ByteString {
    const { from } = this;
    const words: ByteString[] = [];
    do {
      const { at } = from;
      const word = from.until(" \t\r\n|}") || from.fail("<tag>");
      const operator = searchUnescaped(word, TAG_OPERATOR);
      if (operator >= 0) from.fail(`\\${word[operator]} | "<tag>" | w'<pattern>'`, at + operator);
      words.push(word);
    } while (!["", "|", "}"].includes(from.peek()));
    return words.join(" ");
  }

  /** Reads a numeric range, a geo radius or a vector range, after its opening `[`. */
  brackets(named: Named): Node {
    const { from } = this;
    const { field } = named;
    from.peek();
    let node: Node;
    if (from.match(/VECTOR_RANGE\b/iy) !== undefined)
      node = { kind: "sphere", radius: this.number(), ...this.#vectorSearch(named), as: undefined };
    else if (field.type === "GEO") {
      const center = [this.number(-180, 180), this.number(-90, 90)] as const;
      const radius = this.number(0);
      const { at } = from;
      const unit = METERS.get(this.word("<unit>").slice(0, 3).toLowerCase()) ?? from.fail("m | km | mi | ft", at);
      node = { kind: "circle", field, center, meters: radius * unit };
    } else {
      this.typed(named, "NUMERIC");
      const min = this.#bound();
      node = { kind: "range", field, min, max: from.sees("]") ? min : this.#bound() };
    }
    from.expect("]");
    return node;
  }

  #bound(): Bound {
    this.from.take(",");
    return { isExcluded: this.from.take("("), value: this.number() };
  }

  comparison(named: Named, operator: string): Node {
    const field = this.typed(named, "NUMERIC");
    const bound = { value: this.number(), isExcluded: operator.length === 1 };
    const min = operator.startsWith("<") ? included(Number.NEGATIVE_INFINITY) : bound;
    const max = operator.startsWith(">") ? included(Number.POSITIVE_INFINITY) : bound;
    const range: Node = { kind: "range", field, min, max };
    return operator === "!=" ? { kind: "not", part: range } : range;
  }

  /**
   * Parses a KNN (nearest neighbors) clause, after its opening `=>[`. `part` is the query before the clause, which selects the
   * documents among which to search.
   */
  nearest(part: Node): Node {
    const { from } = this;
    from.need(/KNN\b/iy, "KNN");
    const count = Math.floor(this.number(0));
    from.expect("@");
    const search = this.#vectorSearch(this.field());
    let as = `__${search.field.name}_score`;
    while (!from.take("]")) {
      const option = from.need(/(?:AS|EF_RUNTIME|HYBRID_POLICY|BATCH_SIZE|EPSILON)\b/iy, "AS | ]");
      const value = this.word("<value>");
      if (option.toLowerCase() === "as") as = value;
    }
    return { kind: "nearest", count, part, ...search, as };
  }

  #vectorSearch(named: Named): Omit<VectorSearch, "as"> {
    const field = this.typed(named, "VECTOR");
    this.from.peek();
    const { at } = this.from;
    this.#steps.step(field.vector!.dimensions >>> 1);
    const vector = vectorIn(this.parameter() ?? this.from.fail("$<parameter>"), field.vector!);
    if (vector === undefined) throw errors.queryVector(at, field.vector!.dimensions, field.vector!.type);
    return { field, vector };
  }
}
