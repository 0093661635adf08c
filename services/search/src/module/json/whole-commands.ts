// The commands that set, read and remove values of any type.
import {
  type Arguments,
  array,
  ByteMap,
  type ByteString,
  bulk,
  bulkOrNull,
  type CommandContext,
  type CommandDefinition,
  DOCUMENT,
  double,
  integer,
  NULL,
  OK,
  type Reply,
  simple,
  wrongArity,
} from "@quorate/machine";
import { define } from "../definition.ts";
import { errors, excerpt } from "../errors.ts";
import { Options } from "../options.ts";
import { type Steps, stepName } from "../steps.ts";
import { Document, pathArgument, replyText } from "./document.ts";
import type { Path } from "./path.ts";
import { COMPACT, entriesOf, type Format, isContainer, isObject, type Json, parseJson } from "./value.ts";

export const SET_USER = ['JSON.SET user $ {"name":"Ada","visits":1,"tags":["a","b"],"active":true}', "OK"] as const;

/**
 * Sets the values that a path selects, as JSON.SET does. Returns false if the path selects nothing that the condition (NX or XX)
 * allows.
 */
function set(context: CommandContext, [key, pathText, text]: Arguments, condition?: "NX" | "XX"): boolean {
  const { meter } = context;
  const path = pathArgument(meter, pathText!);
  const value = parseJson(text!, meter);
  const before = Document.read(context, key!);
  const document = before ?? new Document(context, key!);
  if (path.segments.length === 0) {
    if (condition === (before === undefined ? "XX" : "NX")) return false;
    document.root = value;
  } else {
    if (before === undefined) throw errors.notAtRoot();
    const targets = (condition === "NX" ? [] : before.select(path)).concat(
      condition === "XX" ? [] : before.vacancies(path),
    );
    if (targets.length === 0) return false;
    for (const target of targets) before.replace(target, value);
  }
  document.save("json.set");
  return true;
}

/** Applies a JSON merge patch (RFC 7396), and returns the result. If `target` is an object, it is changed in place. */
function merged(target: Json | undefined, patch: Json, steps: Steps): Json {
  if (!isObject(patch)) return patch;
  const objectOf = (value: Json | undefined) => (isObject(value) ? value : new ByteMap<Json>());
  const result = objectOf(target);
  const waiting = [[result, patch] as const];
  for (let pair = waiting.pop(); pair !== undefined; pair = waiting.pop()) {
    const [into, changes] = pair;
    steps.step(10 + 2 * changes.size);
    for (const [name, change] of changes) {
      stepName(steps, name);
      if (change === null) into.delete(name);
      else if (!isObject(change)) into.set(name, change);
      else {
        const inner = objectOf(into.get(name));
        into.set(name, inner);
        waiting.push([inner, change]);
      }
    }
  }
  return result;
}

function merge(context: CommandContext, [key, pathText, text]: Arguments): Reply {
  const { meter } = context;
  const path = pathArgument(meter, pathText!);
  const patch = parseJson(text!, meter);
  const isRoot = path.segments.length === 0;
  const document = Document.read(context, key!) ?? (isRoot ? new Document(context, key!) : undefined);
  if (document === undefined) throw errors.notAtRoot();
  const matches = document.select(path);
  const vacancies = document.vacancies(path);
  if (matches.length + vacancies.length === 0) return NULL;
  if (patch === null && !isRoot) document.remove(matches);
  else for (const match of matches.concat(vacancies)) document.replace(match, merged(match.value, patch, meter));
  document.save("json.merge");
  return OK;
}

/**
 * Returns the list of all values that a JSON path selects. If `asList` is false, it returns only the first value, or undefined if
 * there is none. That is the default for a legacy path (a path that does not begin with `$`).
 */
function valueAt(document: Document, path: Path, asList = !path.isLegacy): Json | undefined {
  const values = document.select(path).map(({ value }) => value);
  return asList ? values : values[0];
}

function get(context: CommandContext, args: Arguments): Reply {
  const options = new Options(args, 1);
  const paths: Path[] = [];
  let format: Format = COMPACT;
  while (!options.isDone) {
    const option = options.takeOne(["INDENT", "NEWLINE", "SPACE", "NOESCAPE"]);
    if (option === undefined) paths.push(pathArgument(context.meter, options.text("<path>")));
    else if (option !== "NOESCAPE") format = { ...format, [option.toLowerCase()]: options.text("<string>") };
  }
  const document = Document.read(context, args[0]!);
  if (document === undefined) return NULL;
  const asList = paths.some(({ isLegacy }) => !isLegacy);
  if (paths.length <= 1 && format === COMPACT && !paths[0]?.segments.length)
    return bulk(asList ? `[${document.text}]` : document.text);
  const values = new ByteMap<Json>();
  for (const path of paths) {
    const value = valueAt(document, path, asList);
    if (value === undefined) throw errors.noPath(excerpt(path.text));
    values.set(path.text, value);
  }
  const shown = paths.length > 1 ? values : paths.length === 1 ? values.get(paths[0]!.text)! : document.root;
  return bulk(replyText(context, shown, format));
}

function remove(context: CommandContext, [key, pathText = "$", ...rest]: Arguments): Reply {
  if (rest.length > 0) throw wrongArity("JSON.DEL");
  const path = pathArgument(context.meter, pathText);
  const document = Document.read(context, key!);
  if (document === undefined) return integer(0);
  if (path.segments.length === 0) {
    context.keys.remove(key!, "del");
    return integer(1);
  }
  const count = document.remove(document.select(path));
  if (count > 0) document.save("json.del");
  return integer(count);
}

/** The maximum nesting depth of a JSON.RESP reply. It is limited because the code that handles replies is recursive. */
const RESP_DEPTH_MAX = 32;
const RESP_LIST_STEPS = 6;

export function respOf(value: Json, steps: Steps, depth = 0): Reply {
  steps.step(2);
  if (typeof value === "string") return bulk(value);
  if (typeof value === "boolean") return simple(String(value));
  if (typeof value === "bigint" && value < 1n << 63n) return integer(value);
  if (!isContainer(value)) return value === null ? NULL : double(Number(value));
  if (depth === RESP_DEPTH_MAX) throw errors.documentDepth(RESP_DEPTH_MAX);
  steps.step(RESP_LIST_STEPS + (isObject(value) ? 2 * value.size : 0));
  const items = [simple(Array.isArray(value) ? "[" : "{")];
  for (const [name, item] of entriesOf(value)) {
    if (typeof name === "string") items.push(bulk(name));
    items.push(respOf(item, steps, depth + 1));
  }
  return array(items);
}

function textAt(context: CommandContext, key: ByteString, path: Path): ByteString | undefined {
  const value = context.keys.read(key)?.type === DOCUMENT ? valueAt(Document.read(context, key)!, path) : undefined;
  return value === undefined ? undefined : replyText(context, value);
}

export const wholeCommands: readonly CommandDefinition[] = [
  define({
    syntax: "JSON.SET key path value [NX | XX]",
    arity: -4,
    flags: ["write", "grows"],
    summary:
      "Sets the values that a path selects, or adds a member to an object. The path of a new key is `$`. NX only adds, and XX only replaces. Returns null if nothing was set. The key keeps its expiry.",
    examples: [SET_USER, ["JSON.SET user $.visits 2", "OK"], ["JSON.SET user $.visits 3 NX", "(nil)"]],
    run(context, args) {
      const options = new Options(args, 3);
      const condition = options.isDone ? undefined : options.oneOf(["NX", "XX"]);
      options.expectEnd();
      return set(context, args, condition) ? OK : NULL;
    },
  }),
  define({
    syntax: "JSON.MSET key path value [key path value ...]",
    arity: -4,
    flags: ["write", "grows"],
    keys: { first: 1, last: -1, step: 3 },
    summary: "Runs several JSON.SET, all or none. It fails if a path selects nothing.",
    examples: [["JSON.MSET a $ 1 b $ [2]", "OK"]],
    run(context, args) {
      if (args.length % 3 !== 0) throw wrongArity("JSON.MSET");
      for (let at = 0; at < args.length; at += 3)
        if (!set(context, args.slice(at, at + 3))) throw errors.noPath(excerpt(args[at + 1]!));
      return OK;
    },
  }),
  define({
    syntax: "JSON.MERGE key path value",
    arity: 4,
    flags: ["write", "grows"],
    summary:
      "Merges a value into those that a path selects, as RFC 7396 describes: a member with the value null is removed.",
    examples: [SET_USER, ['JSON.MERGE user $ {"visits":2,"tags":null}', "OK"], ["JSON.OBJLEN user", "(integer) 3"]],
    run: merge,
  }),
  define({
    syntax: "JSON.GET key [INDENT text] [NEWLINE text] [SPACE text] [path ...]",
    arity: -2,
    readsWhole: { type: DOCUMENT, args: [] },
    summary:
      "Returns JSON text: the document, or the list of the values that a path selects. Several paths give an object with a member for each.",
    examples: [SET_USER, ["JSON.GET user $.visits", '"[1]"'], ["JSON.GET user .visits", '"1"']],
    run: get,
  }),
  define({
    syntax: "JSON.MGET key [key ...] path",
    arity: -3,
    keys: { first: 1, last: -2, step: 1 },
    summary: "Returns the values of a path in each key, or null if the key is not a document.",
    examples: [SET_USER, ["JSON.MGET user missing $.visits", '1) "[1]"\n2) (nil)']],
    run(context, args) {
      const path = pathArgument(context.meter, args.at(-1)!);
      return array(args.slice(0, -1).map((key) => bulkOrNull(textAt(context, key, path))));
    },
  }),
  ...["DEL", "FORGET"].map((verb) =>
    define({
      syntax: `JSON.${verb} key [path]`,
      arity: -2,
      flags: ["write"],
      summary: "Removes the values that a path selects, or the key. Returns their number.",
      examples: [SET_USER, [`JSON.${verb} user $.tags[*]`, "(integer) 2"], [`JSON.${verb} user`, "(integer) 1"]],
      run: remove,
    }),
  ),
];
