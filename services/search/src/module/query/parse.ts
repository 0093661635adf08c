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
   * The version of the query syntax, as in Redis. From dialect 2 on, `-`, `~` and `@field:` apply to one operand, and a space
   * (AND) binds more tightly than `|` (OR). In dialect 1, the order from tight to loose is: the spaces between plain words, `|`,
   * `@field:`, other spaces, `-` and `~`.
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
const IS_MISSING = [/ismissing\s*/iy, /\(\s*/y];
/** Matches the word `w` before a closing quote, as in Redis OM's `(@name:'george w')`. It does not begin a pattern. */
const LAST_WORD_W = /w'(?![^\t\r\n )|])/y;
const WORD_START = /[\w$\\\x80-\xff]/y;
const WORD_ENDS = ' \t\r\n()|{}[]"*@%=~:';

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
  readonly #isDialect1: boolean;
  readonly #nearness: Nearness | undefined;
  readonly #schema: Schema;
  readonly #settings: QuerySettings;
  readonly #steps: Steps;

  constructor(text: ByteString, schema: Schema, settings: QuerySettings, steps: Steps) {
    this.#fields = new FieldParser(text, schema, settings.parameters, steps);
    this.#from = this.#fields.from;
    this.#isDialect1 = settings.dialect === 1;
    this.#nearness = nearnessOf(settings.slop, settings.isOrdered);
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

  #expression(fields: readonly Field[]): Node | undefined {
    return this.#isDialect1 ? this.#allOf(fields) : this.#anyOf(fields);
  }

  #anyOf(fields: readonly Field[]): Node | undefined {
    const parts: (Node | undefined)[] = [];
    do parts.push(this.#isDialect1 ? this.#unit(fields) : this.#allOf(fields));
    while (this.#from.take("|"));
    return joined("or", parts);
  }

  /** Parses operands that must all match, up to the end of their group or up to one of the characters in `ends`. */
  #allOf(fields: readonly Field[], ends = ""): Node | undefined {
    const from = this.#from;
    const parts: (Node | undefined)[] = [];
    do parts.push(this.#isDialect1 ? this.#anyOf(fields) : this.#unit(fields));
    while (from.peek() !== "" && !`)|${ends}`.includes(from.peek()) && !from.sees("=>"));
    // A limit on the distance applies to each of several plain words, and not to the words as one operand.
    const isWords = (part?: Node): part is Node & { kind: "and" } =>
      this.#isDialect1 && part?.kind === "and" && part.nearness === this.#nearness;
    return joined(
      "and",
      parts.flatMap<Node | undefined>((part) => (isWords(part) ? part.parts : [part])),
      this.#nearness,
    );
  }

  /** Parses one operand of a query: words, a phrase, a field filter or a group in parentheses, with any `-` or `~` before it. */
  #unit(fields: readonly Field[]): Node | undefined {
    const from = this.#from;
    this.#steps.step(4);
    this.#skipSingleQuote();
    const sign = from.takeOne(["-", "~", "(", "@"]);
    if (sign === undefined) {
      const words = this.#isDialect1 ? this.#plainWords(fields) : [];
      return this.#withAttributes(words.length > 0 ? joined("and", words, this.#nearness) : this.#atom(fields));
    }
    const scope = sign === "@" ? this.#filter(this.#fields.field()) : fields;
    if ("kind" in scope) return this.#withAttributes(scope);
    from.enter();
    let part: Node | undefined;
    if (sign === "(") part = this.#expression(scope);
    else if (!this.#isDialect1) part = this.#unit(scope);
    else part = sign === "@" ? this.#anyOf(scope) : this.#allOf(scope, sign === "-" ? '-~"' : "~");
    from.leave();
    if (sign === "@") return part;
    if (sign !== "(") return part && { kind: sign === "-" ? "not" : "optional", part };
    from.expect(")");
    return this.#withAttributes(part);
  }

  /** Single quotes around words have no meaning in Redis 7.4, and Redis OM relies on that. Only `''` is the empty text. */
  #skipSingleQuote(): void {
    if (!this.#from.sees("''")) this.#from.take("'");
    this.#from.peek();
  }

  /** Parses as many words as follow without an operator, a wildcard or a parameter. */
  #plainWords(fields: readonly Field[]): (Node | undefined)[] {
    const from = this.#from;
    const words: (Node | undefined)[] = [];
    for (; ; this.#skipSingleQuote()) {
      const { at } = from;
      const isOther = () => from.match(/[-$']|w['"]/y) !== undefined || from.takeAll(IS_MISSING);
      const text = from.match(LAST_WORD_W) ?? (isOther() ? "" : from.until(WORD_ENDS));
      if (text === "" || from.takeHere("*")) {
        from.at = at;
        return words;
      }
      this.#steps.step(4);
      words.push(this.#words(fields, text, "", ""));
    }
  }

  /**
   * Parses what follows `@field` in a query: a comparison, a list of tags or a range. If search words follow instead, it returns
   * the named text fields, and leaves the words to the caller.
   */
  #filter(first: Named): Node | readonly Field[] {
    const from = this.#from;
    const operator = from.takeOne(["==", "!=", "<=", ">=", "<", ">"]);
    if (operator !== undefined) return this.#fields.comparison(first, operator);
    const named = [first];
    while (from.match(/\|@?/y) !== undefined) named.push(this.#fields.field());
    from.expect(":");
    if (named.length === 1 && from.take("{")) return this.#fields.tags(first);
    if (named.length === 1 && from.take("[")) return this.#fields.brackets(first);
    return [...new Set(named.map((each) => this.#fields.typed(each, "TEXT")))];
  }

  #atom(fields: readonly Field[]): Node | undefined {
    const from = this.#from;
    const { at } = from;
    if (from.takeAll(IS_MISSING)) {
      from.expect("@");
      const field = this.#fields.flagged(this.#fields.field(), "INDEXMISSING");
      from.expect(")");
      return { kind: "missing", field };
    }
    if (from.match(LAST_WORD_W) !== undefined) return this.#words(fields, "w", "", "");
    if (from.sees('w"')) from.fail("w'<pattern>'");
    const wildcard = this.#fields.wildcard();
    if (wildcard !== undefined)
      return { kind: "pattern", fields, pattern: wildcardPattern(folded(wildcard), this.#steps) };
    const quoted = from.quoted();
    if (quoted === undefined ? from.sees('*"') : from.takeHere("*")) from.fail("<word>* | *<word>", at);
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
    if (after !== "" && from.match(WORD_START) !== undefined) from.fail("w'<pattern>'", at);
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
    this.#skipSingleQuote();
    if (!from.takeAll([/=>\s*/y, /\{/y])) return plain;
    let node = plain;
    let weight = 1;
    let slop = undefined as number | undefined;
    let isOrdered = false;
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
