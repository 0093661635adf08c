// The options that FT.SEARCH, FT.AGGREGATE and FT.EXPLAIN share, and the run of their query.
import { array, ByteMap, type ByteString, bulk, dual, integer, type Reply } from "@quorate/machine";
import { errors, excerpt } from "../errors.ts";
import { LIST } from "../indexes/entries.ts";
import { mapOf } from "../indexes/info.ts";
import type { Ids } from "../indexes/lists.ts";
import { doubleAt } from "../indexes/numbers.ts";
import type { Field, FieldType } from "../indexes/schema.ts";
import type { Options } from "../options.ts";
import { LANGUAGES } from "../text/tokens.ts";
import { folded } from "../text/unicode.ts";
import { isList, sizeOf, textOf, type Value } from "./expression.ts";
import type { Hits } from "./hits.ts";
import { Matcher } from "./match.ts";
import type { Node } from "./node.ts";
import { parseQuery, type QuerySettings } from "./parse.ts";
import type { IndexView } from "./view.ts";
import { BM25, TFIDF } from "./words.ts";

export const COUNT_MAX: number = 2 ** 53 - 1;

export interface Found extends Hits {
  readonly distances: Matcher["distances"];
}

export class Request {
  readonly view: IndexView;
  readonly settings: QuerySettings;
  #scorer = "BM25STD";

  constructor(view: IndexView) {
    const { fields, language } = view.schema;
    this.view = view;
    this.settings = {
      ...{ parameters: new ByteMap(), dialect: 1, language, fields: fields.filter(({ type }) => type === "TEXT") },
      ...{ isVerbatim: false, keepsStopWords: false, slop: undefined, isOrdered: false },
    };
  }

  /** Reads one of the options that the query commands share. Returns false if the next argument is not such an option. */
  readOption(options: Options): boolean {
    const { settings } = this;
    this.view.steps.step(12);
    if (options.take("PARAMS")) {
      for (const pairs = options.group(); !pairs.isDone;)
        settings.parameters.set(pairs.text("<name>"), pairs.text("<value>"));
    } else if (options.take("DIALECT")) settings.dialect = options.integer(1, 4);
    else if (options.take("VERBATIM")) settings.isVerbatim = true;
    else if (options.take("NOSTOPWORDS")) settings.keepsStopWords = true;
    else if (options.take("LANGUAGE")) settings.language = options.oneOf(LANGUAGES);
    else if (options.take("SLOP")) settings.slop = options.integer(0, COUNT_MAX);
    else if (options.take("INORDER")) settings.isOrdered = true;
    else if (options.take("INFIELDS"))
      settings.fields = [...new Set(options.list().map((name) => this.field(name, "TEXT")))];
    else if (options.take("SCORER"))
      this.#scorer = options.oneOf(["BM25STD", "BM25", "TFIDF", "TFIDF.DOCNORM", "DOCSCORE"]);
    // TIMEOUT is ignored. The step limit replaces it, because elapsed time would differ between replicas.
    else if (options.take("TIMEOUT")) options.integer(0, COUNT_MAX);
    else return false;
    return true;
  }

  field(name: ByteString, type?: FieldType): Field {
    const field = this.view.schema.byName.get(name);
    if (field === undefined || (type ?? field.type) !== field.type) throw errors.noField(excerpt(name), type ?? "*");
    return field;
  }

  parse(text: ByteString): Node {
    return parseQuery(text, this.view.schema, this.settings, this.view.steps);
  }

  run(node: Node, within?: Ids): Found {
    const { lists, schema } = this.view;
    const matcher = new Matcher(this.view, this.#scorer.startsWith("TFIDF") ? TFIDF : BM25);
    const { ids, scores } = this.view.visible(matcher.match(node, within));
    const own = new Map<number, number>();
    if (schema.special.has("SCORE_FIELD"))
      lists.visit(LIST.scores, ids, ({ id, record, start }) => void own.set(id, doubleAt(record, start)));
    const scoreOf = (score: number, at: number): number =>
      (this.#scorer === "DOCSCORE" ? 1 : score) * ((own.size === 0 ? undefined : own.get(ids[at]!)) ?? schema.score) ||
      0;
    return { ids, scores: scores.map(scoreOf), distances: matcher.distances };
  }

  /**
   * Converts the values of a field to the keys by which results are sorted. Texts are converted to lower case, unless the field
   * has the flag UNF or CASESENSITIVE, or is not in the schema.
   */
  sortKeys(values: readonly Value[], field: Field | undefined): (number | ByteString | null)[] {
    const keepsCase = field === undefined || field.flags.has("UNF") || field.flags.has("CASESENSITIVE");
    return values.map((value) => {
      if (typeof value !== "string" && !isList(value)) return Number.isNaN(value) ? null : value;
      this.view.steps.step(1 + sizeOf(value));
      const text = textOf(value).slice(0, SORTED_BYTES);
      return keepsCase ? text : folded(text);
    });
  }

  /** Builds the reply of a query for both protocol versions. `rows` has the items for RESP2, and `results` has those for RESP3. */
  reply(total: number, rows: readonly Reply[], results: readonly Reply[]): Reply {
    const warning = array(this.view.isPartial ? [bulk("The index does not cover all keys yet; see FT.INFO")] : []);
    const fields = {
      attributes: array([]),
      format: bulk("STRING"),
      results: array(results),
      total_results: integer(total),
      warning,
    };
    return dual(array([integer(total)].concat(rows)), mapOf(fields));
  }
}

/** The number of leading bytes by which texts are sorted. Texts that agree in these bytes count as equal. */
const SORTED_BYTES = 512;

/** Compares two sort keys. Missing values come last in both directions. In ascending order, numbers come before texts. */
export function compareKeys(
  one: number | ByteString | null,
  other: number | ByteString | null,
  isDescending: boolean,
): number {
  if (one === null || other === null) return Number(one === null) - Number(other === null);
  const order =
    typeof one !== typeof other ? (typeof one === "number" ? -1 : 1) : one < other ? -1 : one > other ? 1 : 0;
  return isDescending ? -order : order;
}
