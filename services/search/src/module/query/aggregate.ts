// FT.AGGREGATE: turns the documents of a query into rows, and passes them through the steps in the order of the arguments.
// A step loads the fields of the schema that it names, as long as the rows are documents.
import {
  type Arguments,
  array,
  ByteMap,
  ByteSet,
  type ByteString,
  bulk,
  type CommandContext,
  NULL,
  type Reply,
} from "@quorate/machine";
import { errors, excerpt } from "../errors.ts";
import { mapOf } from "../indexes/info.ts";
import { Options } from "../options.ts";
import { stepParsing } from "../steps.ts";
import { folded } from "../text/unicode.ts";
import { isList, isTrue, parseExpression, sizeOf, textOf, type Value } from "./expression.ts";
import { firstOf } from "./hits.ts";
import { identityOf, propertyIn, REDUCERS, type Reducer, readReducer } from "./reducers.ts";
import { COUNT_MAX, compareKeys, type Found, Request } from "./request.ts";
import { PAIR_STEPS, readWanted, type Wanted } from "./search.ts";
import { IndexView } from "./view.ts";

interface Row {
  /** The id of the row's document, or 0 if the row is a group. */
  readonly id: number;
  readonly values: ByteMap<Value>;
}

interface Order {
  readonly name: ByteString;
  readonly isDescending: boolean;
}

/**
 * The steps charged for each row of an FT.AGGREGATE. Through the step limit, this charge also bounds the memory that the rows
 * take.
 */
const ROW_STEPS = 10;

const valueIn = ({ values }: Row, name: ByteString): Value => values.get(name) ?? null;

class Aggregation {
  readonly #context: CommandContext;
  readonly #view: IndexView;
  readonly #request: Request;
  #rows: Row[] = [];
  #total = 0;
  /** The names of the properties (columns) that the rows of the aggregation currently have. */
  #names = new ByteSet();
  #areDocuments = true;
  /** Whether `LOAD *` has run, after which a row can have any property. */
  #hasAll = false;

  constructor(context: CommandContext, index: ByteString) {
    this.#context = context;
    this.#view = new IndexView(context, "FT.AGGREGATE", index);
    this.#request = new Request(this.#view);
  }

  run(args: Arguments): Reply {
    const pipeline: (() => void)[] = [];
    let addsScores = false;
    for (const options = new Options(args, 2); !options.isDone;) {
      if (options.take("ADDSCORES")) addsScores = true;
      else if (!this.#request.readOption(options)) pipeline.push(this.#readStep(options));
    }
    const query = this.#request.parse(args[1]!);
    this.#begin(this.#request.run(query), addsScores);
    if (query.kind === "nearest") this.#sort([{ name: query.as!, isDescending: false }], COUNT_MAX);
    for (const step of pipeline) step();
    for (const { values } of this.#rows) this.#view.steps.step(PAIR_STEPS * values.size);
    const contents = this.#rows.map(
      ({ values }): Reply => ({
        kind: "map",
        entries: Array.from(values, ([name, value]) => [bulk(name), this.#replyOf(value)]),
      }),
    );
    const results = contents.map((content) => mapOf({ extra_attributes: content, values: array([]) }));
    return this.#request.reply(this.#total, contents, results);
  }

  #replyOf(value: Value): Reply {
    this.#view.steps.step(typeof value === "number" ? 6 : 2);
    if (isList(value)) return array(value.map((item) => this.#replyOf(item)));
    return value === null ? NULL : bulk(textOf(value));
  }

  #readStep(options: Options): () => void {
    options.refuse(["WITHCURSOR", "WITHSCHEMA"]);
    const step = options.oneOf(["LOAD", "GROUPBY", "SORTBY", "APPLY", "FILTER", "LIMIT"]);
    if (step === "LOAD") {
      const wanted = options.take("*") ? undefined : readWanted(options.group(), this.#view);
      return () => this.#load(wanted);
    }
    if (step === "GROUPBY") return this.#readGroups(options);
    if (step === "SORTBY") {
      const orders: Order[] = [];
      for (const group = options.group(); !group.isDone;)
        orders.push({ name: propertyIn(group), isDescending: group.takeOne(["ASC", "DESC"]) === "DESC" });
      const count = (options.take("MAX") && options.integer(0, COUNT_MAX)) || COUNT_MAX;
      options.take("WITHCOUNT");
      return () => this.#sort(orders, count);
    }
    if (step === "LIMIT") {
      const offset = options.integer(0, COUNT_MAX);
      const count = options.integer(0, COUNT_MAX);
      return () => this.#keep(this.#rows.slice(offset, offset + count), this.#total);
    }
    const text = options.text("<expression>");
    stepParsing(this.#view.steps, text.length);
    const { names, evaluate } = parseExpression(text);
    const as = step === "APPLY" && options.oneOf(["AS"]) ? options.name() : undefined;
    return () => {
      this.#need(names);
      const values = this.#rows.map((row) => evaluate((name) => valueIn(row, name), this.#view.steps));
      if (as !== undefined) this.#set(as, values);
      else this.#keep(this.#rows.filter((_, at) => isTrue(values[at]!)));
    };
  }

  #readGroups(options: Options): () => void {
    const names: ByteString[] = [];
    for (const group = options.group(); !group.isDone;) names.push(propertyIn(group));
    const reducers: (readonly [ByteString, Reducer])[] = [];
    while (options.take("REDUCE")) {
      this.#view.steps.step(8);
      const kind = options.oneOf(REDUCERS);
      const start = options.at;
      const words = options.list().map((word) => excerpt(word.replace(/^@/, "")));
      options.at = start;
      const args = options.group();
      const reducer = readReducer(this.#context, kind, args);
      args.expectEnd();
      reducers.push([options.take("AS") ? options.name() : `__generated_alias${folded(kind + words.join())}`, reducer]);
    }
    return () => this.#group(names, reducers);
  }

  #begin({ ids, scores, distances }: Found, addsScores: boolean): void {
    this.#view.steps.step(ROW_STEPS * ids.length);
    this.#keep(ids.map((id) => ({ id, values: new ByteMap() })));
    if (addsScores) this.#set("__score", scores);
    for (const [name, byId] of distances)
      this.#set(
        name,
        ids.map((id) => byId.get(id) ?? null),
      );
  }

  /**
   * Replaces the current rows of the aggregation with `rows`. `total` is the count for the reply: the number of rows that there
   * would be without the LIMIT and MAX clauses.
   */
  #keep(rows: Row[], total = rows.length): void {
    this.#view.steps.step(this.#rows.length >>> 3);
    [this.#rows, this.#total] = [rows, total];
  }

  /**
   * Sets the property `name` in all rows of the aggregation: row i gets `values[i]`. A value of null removes the property from
   * its row, because the reply leaves out missing values.
   */
  #set(name: ByteString, values: readonly Value[]): void {
    this.#view.steps.step((2 + (name.length >>> 6)) * values.length);
    this.#names.add(name);
    for (const [at, row] of this.#rows.entries()) {
      if (values[at] === null) row.values.delete(name);
      else row.values.set(name, values[at]!);
    }
  }

  #need(names: readonly ByteString[]): void {
    for (const name of names) {
      if (this.#names.has(name)) continue;
      const field = this.#view.schema.byName.get(name);
      if (this.#areDocuments && (field !== undefined || name === "__key")) this.#loadValue(name, name);
      else if (!this.#hasAll) throw errors.unknownProperty(excerpt(name));
    }
  }

  #loadValue(name: ByteString, as: ByteString): void {
    const ids = this.#rows.map(({ id }) => id);
    this.#set(as, name === "__key" ? this.#view.keysOf(ids) : this.#view.valuesOf(this.#request.field(name), ids));
  }

  /**
   * Runs a LOAD clause of FT.AGGREGATE: adds the wanted fields of the documents to the rows, or all fields if `wanted` is
   * undefined.
   */
  #load(wanted: readonly Wanted[] | undefined): void {
    const view = this.#view;
    if (!this.#areDocuments) throw errors.loadAfterGroups();
    const isInIndex = ({ name }: Wanted): boolean =>
      name === "__key" || view.schema.byName.get(name)?.type === "NUMERIC";
    const asList = this.#request.settings.dialect >= 3;
    const fromKeys = wanted?.filter((each) => !isInIndex(each) && !this.#names.has(each.as));
    const texts = fromKeys?.map((): Value[] => []) ?? [];
    const keys = fromKeys?.length === 0 ? [] : view.keysOf(this.#rows.map(({ id }) => id));
    for (const [at, key] of keys.entries()) {
      const source = view.sourceOf(key);
      for (const [name, text] of fromKeys === undefined ? source.all(asList) : [])
        this.#rows[at]!.values.set(name, text);
      view.steps.step(texts.length);
      for (const [column, { locator }] of (fromKeys ?? []).entries())
        texts[column]!.push((locator && source.text(locator, asList)) ?? null);
    }
    this.#hasAll ||= wanted === undefined;
    let column = 0;
    for (const each of wanted ?? []) {
      if (isInIndex(each)) this.#loadValue(each.name, each.as);
      else if (each === fromKeys![column]) this.#set(each.as, texts[column++]!);
    }
  }

  /** Returns the first `count` rows when sorted by `orders`. */
  #first(rows: readonly Row[], orders: readonly Order[], count: number): Row[] {
    const { schema, steps } = this.#view;
    steps.step(orders.length * rows.length);
    const keys = orders.map(({ name }) =>
      this.#request.sortKeys(
        rows.map((row) => valueIn(row, name)),
        schema.byName.get(name),
      ),
    );
    const compare = (one: number, other: number): number => {
      for (let at = 0; at < orders.length; at++) {
        const order = compareKeys(keys[at]![one]!, keys[at]![other]!, orders[at]!.isDescending);
        if (order !== 0) return order;
      }
      return 0;
    };
    // The number of comparisons depends on the version of Node.js, so `compare` counts no steps.
    const step = (count = 1): void => steps.step(count * (1 + (orders.length >>> 2)));
    return firstOf(rows.length, count, compare, { step }).map((at) => rows[at]!);
  }

  #sort(orders: readonly Order[], count: number): void {
    this.#need(orders.map(({ name }) => name));
    this.#keep(this.#first(this.#rows, orders, count), this.#total);
  }

  #group(names: readonly ByteString[], reducers: readonly (readonly [ByteString, Reducer])[]): void {
    const { steps } = this.#view;
    this.#need([...names, ...reducers.flatMap(([, { name, by }]) => [name ?? [], by?.name ?? []].flat())]);
    const groups = new ByteMap<{ readonly key: readonly Value[]; readonly rows: Row[] }>();
    for (const row of this.#rows)
      for (const key of this.#groupKeys(row, names)) {
        const identity = key.map(identityOf).join("");
        if (!groups.has(identity)) {
          steps.step(ROW_STEPS);
          groups.set(identity, { key, rows: [] });
        }
        groups.get(identity)!.rows.push(row);
      }
    const reduced = Array.from(groups.values(), ({ key, rows }): Row => {
      const values = new ByteMap<Value>();
      for (const [at, name] of names.entries()) values.set(name, key[at]!);
      for (const [as, { name, by, reduce }] of reducers) {
        const inputs = (by === undefined ? rows : this.#first(rows, [by], 1)).map((row) =>
          name === undefined ? null : valueIn(row, name),
        );
        steps.step(inputs.reduce((sum: number, value) => sum + 1 + sizeOf(value), 4));
        values.set(as, reduce(inputs));
      }
      return { id: 0, values };
    });
    this.#keep(reduced);
    this.#names = new ByteSet([...names, ...reducers.map(([as]) => as)]);
    this.#areDocuments = this.#hasAll = false;
  }

  /**
   * Returns the GROUPBY keys of a row, each a list with one value for each property in `names`. Usually there is one key. If a
   * property holds a list, the row belongs to one group for each item of that list.
   */
  #groupKeys(row: Row, names: readonly ByteString[]): (readonly Value[])[] {
    let keys: (readonly Value[])[] = [[]];
    let size = 1;
    for (const name of names) {
      const value = valueIn(row, name);
      const items = isList(value) ? value : [value];
      if (items.length === 0) return [];
      size += 1 + sizeOf(value) / items.length;
      this.#view.steps.step(Math.ceil(keys.length * items.length * size));
      keys = keys.flatMap((key) => items.map((item) => [...key, item]));
    }
    return keys;
  }
}

export const aggregate = (context: CommandContext, args: Arguments): Reply =>
  new Aggregation(context, args[0]!).run(args);
