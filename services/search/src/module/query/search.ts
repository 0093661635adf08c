// FT.SEARCH.
import {
  type Arguments,
  array,
  ByteMap,
  type ByteString,
  bulk,
  bulkOrNull,
  type CommandContext,
  double,
  type Reply,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { languageOf } from "../indexes/entries.ts";
import { mapOf } from "../indexes/info.ts";
import type { Ids } from "../indexes/lists.ts";
import { numberIn, printNumber } from "../indexes/numbers.ts";
import { type Locator, locatorOf } from "../indexes/schema.ts";
import type { Source } from "../indexes/source.ts";
import { Options } from "../options.ts";
import { stepName, stepParsing, stepSort } from "../steps.ts";
import type { Value } from "./expression.ts";
import { Highlighter } from "./highlight.ts";
import { firstOf } from "./hits.ts";
import { type Bound, explain, type Node } from "./node.ts";
import { METERS } from "./parse-fields.ts";
import { COUNT_MAX, compareKeys, type Found, Request } from "./request.ts";
import { IndexView } from "./view.ts";

/** The steps for adding one name and its value to a reply. */
export const PAIR_STEPS = 4;

/**
 * A field that RETURN or LOAD requests for each result. `locator` says where to find the field in a hash or a JSON document. It
 * is undefined if the name cannot refer to a value in any indexed key.
 */
export interface Wanted {
  readonly name: ByteString;
  readonly as: ByteString;
  readonly locator: Locator | undefined;
}

/** Parses the arguments of RETURN or LOAD. */
export function readWanted(group: Options, { schema, steps }: IndexView): Wanted[] {
  const wanted: Wanted[] = [];
  while (!group.isDone) {
    const name = group.text("<field>").replace(/^@/, "");
    stepParsing(steps, name.length);
    const locator =
      schema.byName.get(name) ?? (schema.isJson && !name.startsWith("$") ? undefined : locatorOf(schema, name));
    wanted.push({ name, as: group.take("AS") ? group.name() : name, locator });
  }
  return wanted;
}

function readBound(options: Options): Bound {
  const text = options.text("<number>");
  const value = numberIn(text.replace(/^\(/, ""));
  if (value !== undefined) return { value, isExcluded: text.startsWith("(") };
  options.at--;
  return options.fail("<number>");
}

class Search {
  readonly #view: IndexView;
  readonly #request: Request;
  readonly #highlighter = new Highlighter();
  readonly #flags = new Set<string>();
  readonly #filters: Node[] = [];
  readonly #query: Node;
  #wanted: readonly Wanted[] | undefined;
  #order: { readonly name: ByteString; readonly isDescending: boolean } | undefined;
  #within: Ids | undefined;
  #page = { offset: 0, count: 10 };

  constructor(context: CommandContext, command: string, args: Arguments) {
    this.#view = new IndexView(context, command, args[0]!);
    this.#request = new Request(this.#view);
    for (const options = new Options(args, 2); !options.isDone;)
      if (!this.#request.readOption(options) && !this.#highlighter.readOption(options)) this.#readOption(options);
    const forbidding = this.#view.schema.flags.find((flag) => flag === "NOHL" || flag === "NOOFFSETS");
    if (this.#highlighter.isUsed && forbidding !== undefined) throw errors.noHighlights(forbidding);
    const node = this.#request.parse(args[1]!);
    const filtered = (part: Node): Node =>
      this.#filters.length === 0 ? part : { kind: "and", parts: [part, ...this.#filters], nearness: undefined };
    this.#query = node.kind === "nearest" ? { ...node, part: filtered(node.part) } : filtered(node);
  }

  #readOption(options: Options): void {
    options.refuse(["EXPLAINSCORE", "EXPANDER", "PAYLOAD", "WITHSORTKEYS"]);
    const flag = options.takeOne(["NOCONTENT", "WITHSCORES", "WITHPAYLOADS", "WITHCOUNT"]);
    if (flag !== undefined) this.#flags.add(flag);
    else if (options.take("RETURN")) this.#wanted = readWanted(options.group(), this.#view);
    else if (options.take("LIMIT"))
      this.#page = { offset: options.integer(0, COUNT_MAX), count: options.integer(0, COUNT_MAX) };
    else if (options.take("SORTBY"))
      this.#order = {
        name: options.text("<field>").replace(/^@/, ""),
        isDescending: options.takeOne(["ASC", "DESC"]) === "DESC",
      };
    else if (options.take("INKEYS")) {
      const ids = new Set(options.list().flatMap((key) => this.#view.index.idOf(key) ?? []));
      stepSort(this.#view.steps, ids.size);
      this.#within = [...ids].sort((one, other) => one - other);
    } else if (options.take("FILTER")) {
      const field = this.#request.field(options.text("<field>"), "NUMERIC");
      this.#filters.push({ kind: "range", field, min: readBound(options), max: readBound(options) });
    } else if (options.take("GEOFILTER")) {
      const field = this.#request.field(options.text("<field>"), "GEO");
      const center = [options.number(-180, 180), options.number(-90, 90)] as const;
      const radius = options.number(0, COUNT_MAX);
      const unit = METERS.get(options.oneOf(["M", "KM", "MI", "FT"]).toLowerCase())!;
      this.#filters.push({ kind: "circle", field, center, meters: radius * unit });
    } else options.fail("LIMIT | SORTBY | RETURN | NOCONTENT | WITHSCORES | PARAMS | DIALECT | ...");
  }

  explain(): Reply {
    return bulk(explain(this.#query));
  }

  run(): Reply {
    const found = this.#request.run(this.#query, this.#within);
    const { offset, count } = this.#page;
    const page =
      count === 0
        ? []
        : firstOf(found.ids.length, offset + count, this.#comparison(found), this.#view.steps).slice(offset);
    const keys = this.#view.keysOf(page.map((at) => found.ids[at]!));
    const hasContent = !this.#flags.has("NOCONTENT") && this.#wanted?.length !== 0;
    const rows: Reply[] = [];
    const results: Reply[] = [];
    for (const [place, at] of page.entries()) {
      this.#view.steps.step(8);
      const key = keys[place]!;
      const source = hasContent || this.#flags.has("WITHPAYLOADS") ? this.#view.sourceOf(key) : undefined;
      const payload = this.#view.schema.special.get("PAYLOAD_FIELD");
      const fields = {
        id: bulk(key),
        score: this.#flags.has("WITHSCORES") ? double(found.scores[at]!) : undefined,
        payload: this.#flags.has("WITHPAYLOADS") ? bulkOrNull(payload && source!.text(payload)) : undefined,
        extra_attributes: hasContent ? this.#content(source!, found, found.ids[at]!) : undefined,
      };
      for (const item of Object.values(fields)) if (item !== undefined) rows.push(item);
      results.push(mapOf({ ...fields, values: array([]) }));
    }
    return this.#request.reply(found.ids.length, rows, results);
  }

  /**
   * Returns the comparison function that sorts the search results. Its arguments are indexes into `ids`. Without SORTBY, the
   * nearest vector or the highest score comes first.
   */
  #comparison({ distances, ids, scores }: Found): (one: number, other: number) => number {
    const query = this.#query;
    const order = this.#order ?? (query.kind === "nearest" ? { name: query.as!, isDescending: false } : undefined);
    if (order === undefined) return (one, other) => scores[other]! - scores[one]!;
    const byId = distances.get(order.name);
    const field = byId === undefined ? this.#request.field(order.name) : undefined;
    const values: Value[] =
      field === undefined ? ids.map((id) => byId!.get(id) ?? null) : this.#view.valuesOf(field, ids);
    const keys = this.#request.sortKeys(values, field);
    return (one, other) => compareKeys(keys[one]!, keys[other]!, order.isDescending);
  }

  #content(source: Source, { distances }: Found, id: number): Reply {
    const { schema, steps } = this.#view;
    const asList = this.#request.settings.dialect >= 3;
    const content = new ByteMap<ByteString>();
    const add = (name: ByteString, text: ByteString | undefined, locator?: Locator): void => {
      steps.step(PAIR_STEPS);
      stepName(steps, name);
      if (text === undefined) return;
      const field = this.#highlighter.isUsed
        ? schema.fields.find(({ identifier }) => identifier === locator?.identifier)
        : undefined;
      content.set(
        name,
        field === undefined
          ? text
          : this.#highlighter.apply(text, field, this.#query, languageOf(schema, source), steps),
      );
    };
    const distanceOf = (name: ByteString): ByteString | undefined => {
      const distance = distances.get(name)?.get(id);
      return distance === undefined ? undefined : printNumber(distance);
    };
    for (const { name, as, locator } of this.#wanted ?? [])
      add(as, distances.has(name) ? distanceOf(name) : locator && source.text(locator, asList), locator);
    if (this.#wanted === undefined) {
      for (const name of distances.keys()) add(name, distanceOf(name));
      for (const [identifier, text] of source.all(asList)) add(identifier, text, { identifier, path: undefined });
    }
    return { kind: "map", entries: Array.from(content, ([name, text]) => [bulk(name), bulk(text)]) };
  }
}

export const search = (context: CommandContext, args: Arguments): Reply => new Search(context, "FT.SEARCH", args).run();

export const explainSearch = (context: CommandContext, args: Arguments): Reply =>
  new Search(context, "FT.EXPLAIN", args).explain();
