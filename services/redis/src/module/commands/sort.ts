// SORT: the elements of a list, set or sorted set in another order, or values of keys that are named after them.

import {
  type Arguments,
  array,
  type ByteString,
  bulkOrNull,
  type CommandContext,
  type CommandDefinition,
  integer,
  integerArgument,
  type KeyEntry,
  type KeySpec,
  memberKey,
  memberOf,
  parseDouble,
  type Reply,
  syntaxError,
  type TreeEntry,
  untilZero,
  VALUE_BYTES,
  word,
  wouldExceed,
  wrongType,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { fieldValue } from "./hash-fields.ts";
import { SortedSet } from "./sorted-set.ts";

interface SortOptions {
  readonly by: ByteString | undefined;
  /** Whether sorting is skipped because a BY pattern had no `*`. As in Redis, a later BY does not change that. */
  readonly keepsOrder: boolean;
  readonly get: readonly ByteString[];
  readonly offset: number;
  /** The maximum number of elements in the result. A negative number means no limit. */
  readonly limit: number;
  readonly descending: boolean;
  readonly alpha: boolean;
  readonly target: ByteString | undefined;
}

function sortOptions(args: Arguments, canStore: boolean): SortOptions {
  const get: ByteString[] = [];
  let by: ByteString | undefined;
  let target: ByteString | undefined;
  let offset = 0;
  let limit = -1;
  let descending = false;
  let alpha = false;
  let keepsOrder = false;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    const left = args.length - at - 1;
    if (option === "asc" || option === "desc") descending = option === "desc";
    else if (option === "alpha") alpha = true;
    else if (option === "limit" && left >= 2) {
      offset = integerArgument(args[++at]!);
      limit = integerArgument(args[++at]!);
    } else if (option === "by" && left >= 1) {
      by = args[++at]!;
      keepsOrder ||= !by.includes("*");
    } else if (option === "get" && left >= 1) get.push(args[++at]!);
    else if (canStore && option === "store" && left >= 1) target = args[++at]!;
    else throw syntaxError();
  }
  return { by, keepsOrder, get, offset: Math.max(0, offset), limit, descending, alpha, target };
}

type LookUp = (element: ByteString) => ByteString | undefined;

/**
 * Returns a function that looks up the value that a BY or GET pattern names for an element. `*` stands for the element, `->`
 * precedes a hash field, and `#` is the element itself.
 */
function lookUpOf(context: CommandContext, pattern: ByteString): LookUp {
  const { meter, config, keys } = context;
  if (pattern === "#") return (element) => element;
  const star = pattern.indexOf("*");
  if (star < 0) return () => undefined;
  const arrow = pattern.indexOf("->", star + 1);
  const field = arrow >= 0 && arrow + 2 < pattern.length ? memberKey(pattern.slice(arrow + 2)) : undefined;
  const before = pattern.slice(0, star);
  const after = pattern.slice(star + 1, field === undefined ? undefined : arrow);
  return (element) => {
    if (before.length + element.length + after.length > config.keyBytesMax) return undefined;
    const key = before + element + after;
    meter.chargeScan(key.length);
    const entry = keys.read(key);
    if (entry?.type !== (field === undefined ? "string" : "hash")) return undefined;
    return field === undefined ? keys.bodyOf(entry) : fieldValue(context, keys.open(entry), field);
  };
}

/**
 * Returns the elements of a list or sorted set in the collection's own order, from `offset` on. For a set, returns all members in
 * no useful order.
 */
function elementsOf(
  { keys }: CommandContext,
  entry: KeyEntry,
  { offset, limit, descending }: Pick<SortOptions, "offset" | "limit" | "descending">,
): readonly ByteString[] {
  const collection = keys.open(entry);
  const { index } = collection;
  if (entry.type === "set") return Array.from(index.walk(), ([key]) => memberOf(key));
  const count = Math.min(limit < 0 ? Infinity : limit, index.size - offset);
  if (count <= 0) return [];
  if (entry.type === "list")
    return index.slice(descending ? index.size - 1 - offset : offset, count, descending).map(([, element]) => element);
  const first = descending ? index.size - offset - count : offset;
  return new SortedSet(collection).slice({ first, count }, descending).map(({ member }) => member);
}

interface Weighted {
  readonly element: ByteString;
  /** The value by which the element is sorted: a number, or a string with ALPHA. A missing string is undefined and sorts lowest. */
  readonly weight: number | ByteString | undefined;
}

function compareWeighted(left: Weighted, right: Weighted): number {
  if (left.weight === right.weight)
    return typeof left.weight === "number"
      ? left.element < right.element
        ? -1
        : left.element > right.element
          ? 1
          : 0
      : 0;
  if (left.weight === undefined) return -1;
  return right.weight !== undefined && left.weight < right.weight ? -1 : 1;
}

/** The smallest normal double. Smaller numbers have less precision, and `strtod` reports them as an underflow. */
const SMALLEST_NORMAL = 2 ** -1022;

/**
 * Parses the numeric value by which SORT orders an element. Like `strtod`, it accepts leading spaces and an empty text. Throws if
 * the text is not a number.
 */
function weightOf(text: ByteString): number {
  const number = untilZero(text);
  const value = number === "" ? 0 : parseDouble(number.replace(/^[ \t\n\v\f\r]+/, ""));
  if (value === undefined || (value !== 0 && Math.abs(value) < SMALLEST_NORMAL)) throw errors.sortScore();
  return value;
}

function sortedElements(context: CommandContext, entry: KeyEntry, options: SortOptions): readonly ByteString[] {
  const { by, keepsOrder, offset, limit, descending } = options;
  if (keepsOrder && entry.type !== "set") return elementsOf(context, entry, options);
  // A set has no order to keep, so its members are sorted as texts.
  const lookUp = lookUpOf(context, keepsOrder || by === undefined ? "#" : by);
  const alpha = options.alpha || keepsOrder;
  const weighted = elementsOf(context, entry, { offset: 0, limit: -1, descending: false }).map((element): Weighted => {
    const text = lookUp(element);
    context.meter.chargeScan(1 + element.length + (text?.length ?? 0));
    return { element, weight: alpha ? text : text === undefined ? 0 : weightOf(text) };
  });
  weighted.sort(descending ? (left, right) => compareWeighted(right, left) : compareWeighted);
  return weighted.slice(offset, limit < 0 ? undefined : offset + limit).map(({ element }) => element);
}

/**
 * Returns, for each sorted element, the values that the GET patterns of SORT look up for it. Without patterns, it returns the
 * elements themselves.
 */
function selectValues(
  context: CommandContext,
  elements: readonly ByteString[],
  patterns: readonly ByteString[],
): readonly (ByteString | undefined)[] {
  if (patterns.length === 0) return elements;
  const { replyBytesMax } = context.config;
  const values: (ByteString | undefined)[] = [];
  const lookUps = patterns.map((pattern) => lookUpOf(context, pattern));
  let bytes = 0;
  for (const element of elements) {
    for (const lookUp of lookUps) {
      context.meter.step();
      const value = lookUp(element);
      bytes += VALUE_BYTES + (value?.length ?? 0);
      if (bytes > replyBytesMax) throw wouldExceed(replyBytesMax);
      values.push(value);
    }
  }
  return values;
}

function sort(context: CommandContext, [key, ...args]: Arguments, canStore: boolean): Reply {
  const { keys } = context;
  const options = sortOptions(args, canStore);
  const entry = keys.read(key!);
  if (entry !== undefined && !["list", "set", "zset"].includes(entry.type)) throw wrongType();
  const elements = entry === undefined ? [] : sortedElements(context, entry, options);
  const values = selectValues(context, elements, options.get);
  const { target } = options;
  if (target === undefined) return array(values.map(bulkOrNull));
  if (values.length > 0) {
    const list = keys.newCollection("list");
    list.index.replaceAll(values.map((value = ""): TreeEntry => ["", value]));
    keys.saveCollection(target, list, "sortstore");
  } else if (keys.read(target) !== undefined) keys.remove(target, "del");
  return integer(values.length);
}

/**
 * Returns the positions of the keys in a SORT command: the key that is sorted, and the destination after the last STORE. The keys
 * that BY and GET patterns read are left out, because their names depend on the elements.
 */
const SORT_KEYS: KeySpec = (words) => {
  let target: number | undefined;
  for (let at = 2; at < words.length; at++) {
    const option = word(words[at]);
    if (option === "limit") at += 2;
    else if (option === "get" || option === "by") at++;
    else if (option === "store" && at + 1 < words.length) target = ++at;
  }
  return target === undefined ? [1] : [1, target];
};

export const sortCommands: readonly CommandDefinition[] = [
  {
    name: "SORT",
    arity: -2,
    flags: ["write", "grows"],
    keys: SORT_KEYS,
    summary:
      "Returns the elements of a list, set or sorted set, sorted as numbers, or as texts with ALPHA. BY sorts by the values of other keys, GET returns them; `*` in a pattern stands for the element, `key->field` names a hash field, and `#` is the element itself. STORE stores the result as a list.",
    syntax:
      "SORT key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA] [STORE destination]",
    examples: [
      { run: "RPUSH ids 3 1 2", reply: "(integer) 3" },
      { run: "SORT ids DESC LIMIT 0 2", reply: '1) "3"\n2) "2"' },
      { run: "MSET name:1 zoe name:2 ann name:3 bob", reply: "OK" },
      {
        run: "SORT ids BY name:* ALPHA GET # GET name:*",
        reply: '1) "2"\n2) "ann"\n3) "3"\n4) "bob"\n5) "1"\n6) "zoe"',
      },
      { run: "SORT ids STORE sorted", reply: "(integer) 3" },
      { run: "LRANGE sorted 0 -1", reply: '1) "1"\n2) "2"\n3) "3"' },
    ],
    run: (context, args) => sort(context, args, true),
  },
  {
    name: "SORT_RO",
    arity: -2,
    flags: ["readonly"],
    keys: SORT_KEYS,
    summary: "Same as SORT without STORE.",
    syntax: "SORT_RO key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]",
    examples: [
      { run: "RPUSH ids 3 1 2", reply: "(integer) 3" },
      { run: "SORT_RO ids", reply: '1) "1"\n2) "2"\n3) "3"' },
    ],
    run: (context, args) => sort(context, args, false),
  },
];
