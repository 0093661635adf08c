// Parses the query language of Redis. A function returns undefined for a part that has only stop words; the query ignores it.
import type { ByteMap, ByteString } from "@quorate/machine";
import type { Field, Schema } from "../indexes/schema.ts";
import type { Scanner } from "../scanner.ts";
import type { Steps } from "../steps.ts";
import { stemOf } from "../text/stem.ts";
import { type Language, termOf, tokensOf } from "../text/tokens.ts";
import { folded, isUnspaced, pointsOf } from "../text/unicode.ts";
import { ALL, type Nearness, NOTHING, type Node } from "./node.ts";
import { FieldParser, type Named } from "./parse-fields.ts";
import { fuzzyPattern, literally, wildcardPattern } from "./patterns.ts";

export interface QuerySettings {
  readonly parameters: ByteMap<ByteString>;
  /**
   * The version of the query syntax, as in Redis. In dialect 1, `|` (OR) binds more tightly than a space (AND), and `@field:`
   * applies to all words after it.
   */
  dialect: number;
  language: Language;
  isVerbatim: boolean;
  keepsStopWords: boolean;
  /** The text fields in which a word of the query is searched, unless the query itself restricts that word to certain fields. */
  fields: readonly Field[];
  slop: number | undefined;
  isOrdered: boolean;
}

const ADJACENT: Nearness = { slop: 0, isOrdered: true };
const WORD_ENDS = ' \t\r\n()|{}[]"*@%=~';

export function parseQuery(text: ByteString, schema: Schema, settings: QuerySettings, steps: Steps): Node {
  return new QueryParser(text, schema, settings, steps).query();
}

const nearnessOf = (slop: number | undefined, isOrdered: boolean): Nearness | undefined =>
  slop === undefined && !isOrdered ? undefined : { slop: slop ?? Number.POSITIVE_INFINITY, isOrdered };

function joined(kind: "and" | "or", nodes: readonly (Node | undefined)[], nearness?: Nearness): Node | undefined {
  const parts = nodes.filter((node) => node !== undefined);
  return parts.length <= 1 ? parts[0] : ({ kind, parts, nearness } as Node);
}

class QueryParser {
  readonly #fields: FieldParser;
  readonly #from: Scanner;
  readonly #schema: Schema;
  readonly #settings: QuerySettings;
  readonly #steps: Steps;

  constructor(text: ByteString, schema: Schema, settings: QuerySettings, steps: Steps) {
    this.#fields = new FieldParser(text, schema, settings.parameters, steps);
    this.#from = this.#fields.from;
    this.#schema = schema;
    this.#settings = settings;
    this.#steps = steps;
  }

  query(): Node {
    const from = this.#from;
    let node = (from.peek() === "" ? undefined : this.#expression(this.#settings.fields)) ?? NOTHING;
    if (from.take("=>")) {
      from.expect("[");
      node = this.#withAttributes(this.#fields.nearest(node))!;
    }
    from.expectEnd();
    return node;
  }

  #expression(outer: readonly Field[]): Node | undefined {
    const from = this.#from;
    const { dialect, slop, isOrdered } = this.#settings;
    const scope = { fields: outer };
    const alternatives: (Node | undefined)[][] = [[]];
    do {
      const isAlternative = alternatives[0]!.length > 0 && from.take("|");
      const node = this.#unit(dialect === 1 ? scope : { fields: outer });
      const parts = alternatives.at(-1)!;
      if (!isAlternative) parts.push(node);
      else if (dialect > 1) alternatives.push([node]);
      else {
        const last = parts.pop();
        parts.push(joined("or", last?.kind === "or" ? [...last.parts, node] : [last, node]));
        this.#steps.step(last?.kind === "or" ? last.parts.length >>> 4 : 0);
      }
    } while (from.peek() !== "" && !from.sees(")") && !from.sees("=>"));
    return joined(
      "or",
      alternatives.map((parts) => joined("and", parts, nearnessOf(slop, isOrdered))),
    );
  }

  /**
   * Parses one operand of a query: a word, a phrase, a field filter or a group in parentheses, with any `-` or `~` before it. If
   * the operand names the text fields to search, as in `@title:word`, the method stores them in `scope.fields`.
   */
  #unit(scope: { fields: readonly Field[] }): Node | undefined {
    const from = this.#from;
    this.#steps.step(4);
    const sign = from.takeOne(["-", "~", "(", "@"]);
    if (sign === undefined) return this.#withAttributes(this.#atom(scope.fields));
    const named = sign === "@" ? this.#fields.field() : undefined;
    const filter = named && this.#filter(named, scope);
    if (filter !== undefined) return this.#withAttributes(filter);
    from.enter();
    const part = sign === "(" ? this.#expression(scope.fields) : this.#unit(scope);
    from.leave();
    if (sign === "@") return part;
    if (sign !== "(") return part && { kind: sign === "-" ? "not" : "optional", part };
    from.expect(")");
    return this.#withAttributes(part);
  }

  /**
   * Parses what follows `@field` in a query: a comparison, a list of tags or a range. If search words follow instead, it stores
   * the named text fields in `scope.fields`, returns undefined, and leaves the words to the caller.
   */
  #filter(first: Named, scope: { fields: readonly Field[] }): Node | undefined {
    const from = this.#from;
    const operator = from.takeOne(["==", "!=", "<=", ">=", "<", ">"]);
    if (operator !== undefined) return this.#fields.comparison(first, operator);
    const named = [first];
    while (from.match(/\|@?/y) !== undefined) named.push(this.#fields.field());
    from.expect(":");
    if (named.length === 1 && from.take("{")) return this.#fields.tags(first);
    if (named.length === 1 && from.take("[")) return this.#fields.brackets(first);
    scope.fields = [...new Set(named.map((each) => this.#fields.typed(each, "TEXT")))];
    return undefined;
  }

  #atom(fields: readonly Field[]): Node | undefined {
    const from = this.#from;
    const { at } = from;
    if (from.takeAll([/ismissing\s*/iy, /\(\s*/y, /@/y])) {
      const field = this.#fields.flagged(this.#fields.field(), "INDEXMISSING");
      from.expect(")");
      return { kind: "missing", field };
    }
    const isWildcard = from.match(/w(?=')/y) !== undefined;
    const quoted = from.quoted();
    if (isWildcard) return { kind: "pattern", fields, pattern: wildcardPattern(folded(quoted!), this.#steps) };
    if (quoted !== undefined) return quoted === "" ? this.#emptyText(fields, at) : this.#phrase(fields, quoted);
    const fuzzy = from.match(/%{1,3}/y);
    const before = from.match(/\*(?=[\w$\\\x80-\xff])/y) ?? "";
    if (from.takeHere("*")) return ALL;
    const parameter = this.#fields.parameter();
    const text = parameter ?? (from.until(WORD_ENDS) || from.fail('<word> | "<phrase>" | @<field> | ( | *'));
    if (fuzzy !== undefined) {
      from.expect(fuzzy);
      return { kind: "pattern", fields, pattern: fuzzyPattern(termOf(text), fuzzy.length, this.#steps) };
    }
    const after = from.match(/\*/y) ?? "";
    return parameter === "" ? this.#emptyText(fields, at) : this.#words(fields, text, before, after);
  }

  #emptyText(fields: readonly Field[], at: number): Node {
    this.#steps.step(4 * fields.length);
    const indexed = fields.filter(({ flags }) => flags.has("INDEXEMPTY"));
    if (indexed.length === 0 && fields.length > 0) this.#fields.flagged({ field: fields[0]!, at }, "INDEXEMPTY");
    return { kind: "or", parts: indexed.map((field) => ({ kind: "tags", field, tags: [""] })) };
  }

  #word(fields: readonly Field[], term: ByteString, isVerbatim: boolean): Node | undefined {
    this.#steps.step(8);
    if (this.#schema.stopWords.has(term) && !this.#settings.keepsStopWords) return undefined;
    return { kind: "word", fields, term, stem: isVerbatim ? undefined : stemOf(term) };
  }

  #phrase(fields: readonly Field[], text: ByteString): Node | undefined {
    const tokens = tokensOf(text, this.#settings.language, this.#steps);
    return joined(
      "and",
      tokens.map(({ term }) => this.#word(fields, term, true)),
      ADJACENT,
    );
  }

  /**
   * Builds the query node for an unquoted word, which may consist of several tokens. Tokens without a separator between them are
   * the characters of a Chinese word, so a document matches only if it has them next to each other. `before` and `after` are the
   * wildcards around the word: `*` or empty.
   */
  #words(fields: readonly Field[], text: ByteString, before: string, after: string): Node | undefined {
    const { isVerbatim, language } = this.#settings;
    const tokens = tokensOf(text, language, this.#steps);
    const runs: (Node | undefined)[][] = [];
    for (const [at, { term, start }] of tokens.entries()) {
      if (tokens[at - 1]?.end !== start) runs.push([]);
      const pattern = (at === 0 ? before : "") + literally(term) + (at === tokens.length - 1 ? after : "");
      const isPlain = pattern === literally(term) || (language === "CHINESE" && isUnspaced(pointsOf(term)[0]!));
      runs
        .at(-1)!
        .push(
          isPlain
            ? this.#word(fields, term, isVerbatim)
            : { kind: "pattern", fields, pattern: wildcardPattern(pattern, this.#steps) },
        );
    }
    return joined(
      "and",
      runs.map((run) => joined("and", run, ADJACENT)),
    );
  }

  /**
   * Parses the attributes `=> { $name: value; ... }` that may follow a part of a query, and returns that part (`plain`) with the
   * attributes applied.
   */
  #withAttributes(plain: Node | undefined): Node | undefined {
    const from = this.#from;
    from.peek();
    if (!from.takeAll([/=>\s*/y, /\{/y])) return plain;
    let [node, weight, slop, isOrdered] = [plain, 1, undefined as number | undefined, false];
    while (!from.take("}")) {
      const name = from.need(ATTRIBUTE, "$weight | $slop | $inorder | $yield_distance_as | }").toLowerCase();
      from.expect(":");
      if (name === "$weight") weight = this.#fields.number(0, 1e6);
      else if (name === "$slop") slop = this.#fields.number(0);
      else if (name === "$inorder") isOrdered = from.need(/true|false/iy, "true | false").toLowerCase() === "true";
      else {
        const as = this.#fields.word("<value>");
        if (name === "$yield_distance_as" && node !== undefined && "vector" in node) node = { ...node, as };
      }
      from.take(";");
    }
    if (node?.kind === "and") node = { ...node, nearness: nearnessOf(slop, isOrdered) ?? node.nearness };
    return node === undefined || weight === 1 || node.kind === "nearest"
      ? node
      : { kind: "weighted", part: node, weight };
  }
}

/** Matches the name of a query attribute. The last four names tune an approximate vector search, and have no effect here. */
const ATTRIBUTE = /\$(?:weight|slop|inorder|yield_distance_as|epsilon|ef_runtime|hybrid_policy|batch_size)\b/iy;
