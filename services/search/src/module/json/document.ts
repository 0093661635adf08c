// The document of a key during one command. The key stores its compact text, so a change reads and writes the whole document.
import { ByteSet, type ByteString, type CommandContext, DOCUMENT } from "@quorate/machine";
import { type Steps, stepParsing } from "../steps.ts";
import { type Path, parsePath } from "./path.ts";
import { type Match, select } from "./select.ts";
import { type Container, type Format, isObject, type Json, parseJson, printJson } from "./value.ts";

export function pathArgument(steps: Steps, text: ByteString): Path {
  stepParsing(steps, text.length);
  return parsePath(text);
}

export const replyText = ({ meter, config }: CommandContext, value: Json, format?: Format): ByteString =>
  printJson(value, { steps: meter, bytesMax: config.replyBytesMax }, format);

export class Document {
  readonly #context: CommandContext;
  readonly #key: ByteString;
  readonly #expireAt: number;
  readonly #text: ByteString;
  #root: Json | undefined;

  /** Reads the JSON document at a key. Returns undefined if the key does not exist. */
  static read(context: CommandContext, key: ByteString): Document | undefined {
    const entry = context.keys.readAs(key, DOCUMENT);
    return entry && new Document(context, key, entry.body, entry.expireAt);
  }

  constructor(context: CommandContext, key: ByteString, text = "null", expireAt = 0) {
    this.#context = context;
    this.#key = key;
    this.#text = text;
    this.#expireAt = expireAt;
  }

  /** The JSON text of the document as it was read, without later changes. */
  get text(): ByteString {
    return this.#text;
  }

  get root(): Json {
    if (this.#root === undefined) this.#root = parseJson(this.#text, this.#context.meter);
    return this.#root;
  }

  set root(value: Json) {
    this.#root = value;
  }

  select({ segments }: Pick<Path, "segments">): Match[] {
    return select(this.root, segments, this.#context.meter);
  }

  /**
   * Returns the places at which a write to this path would add a new field to a JSON object, as matches with the value null.
   * These are the objects that the path selects without its last segment, and that lack the field that the last segment names.
   */
  vacancies({ segments }: Path): Match[] {
    const last = segments.at(-1);
    const selector = last?.isRecursive === false && last.selectors.length === 1 ? last.selectors[0]! : undefined;
    if (selector?.kind !== "name") return [];
    return this.select({ segments: segments.slice(0, -1) })
      .filter(({ value }) => isObject(value) && !value.has(selector.name))
      .map((parent) => ({ value: null, parent, key: selector.name }));
  }

  replace({ parent, key }: Match, value: Json): void {
    const container = parent?.value as Container | undefined;
    if (container === undefined) this.root = value;
    else if (Array.isArray(container)) container[key as number] = value;
    else container.set(key as ByteString, value);
  }

  /**
   * Removes the matched values, which must be below the root. Returns their number, without counting values inside another
   * removed value.
   */
  remove(matches: readonly Match[]): number {
    const { meter } = this.#context;
    const removed = new Map<Container, ByteSet>();
    const isRemoved = ({ parent, key }: Match) => removed.get(parent?.value as Container)?.has(String(key)) === true;
    const distinct = matches.filter((match) => {
      meter.step(4);
      const container = match.parent!.value as Container;
      if (isRemoved(match)) return false;
      removed.set(container, removed.get(container) ?? new ByteSet());
      removed.get(container)!.add(String(match.key));
      return true;
    });
    for (const [container, keys] of removed) {
      if (isObject(container)) for (const key of keys) container.delete(key);
      else {
        const kept = container.filter((_, at) => !keys.has(String(at)));
        container.length = kept.length;
        for (const [at, item] of kept.entries()) container[at] = item;
      }
    }
    return distinct.filter((match) => {
      for (let outer = match.parent; outer !== undefined; outer = outer.parent) {
        meter.step();
        if (isRemoved(outer)) return false;
      }
      return true;
    }).length;
  }

  /** Writes the document back to its key. The key keeps its expiry. */
  save(event: string): void {
    const { meter, config, keys } = this.#context;
    const body = printJson(this.root, { steps: meter, bytesMax: config.valueBytesMax, isStored: true });
    keys.write(this.#key, { type: DOCUMENT, body, trees: undefined, expireAt: this.#expireAt }, event);
  }
}
