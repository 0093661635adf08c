// Describes the value of a key, or its changed elements, as the commands that have the same effect on a copy.
//
// A copy expires by its own clock, perhaps before it has applied all earlier changes. So each change of a key with an expiry repeats
// that expiry, and a key whose life was extended is written again as a whole. A copy then has the complete key, or none.
import {
  type ByteString,
  type Collection,
  type CommandContext,
  DOCUMENT,
  formatDouble,
  type KeyEntry,
  memberOf,
  type TreeEdit,
  type TreeEntry,
  Unpacker,
} from "@quorate/machine";
import { readScore } from "../commands/sorted-set.ts";
import { Stream } from "../commands/stream.ts";
import { formatId } from "../commands/stream-id.ts";
import { unixTimeOf } from "./feed.ts";

/**
 * The number of words at which a command in a feed entry, such as an HSET with many fields, ends and continues in a new entry.
 * `BYTES_MAX` limits the total size of the elements in one such command.
 */
const WORDS_MAX = 512;
const BYTES_MAX = 128 * 1024;

const ADD = { hash: "HSET", set: "SADD", zset: "ZADD" } as const;
const REMOVE = { hash: "HDEL", set: "SREM", zset: "ZREM" } as const;

/**
 * Whether feeds record this key. Locks, elections, semaphores and rate limits are not recorded, because they have a meaning only
 * in their own cluster.
 */
export const isRecorded = (entry: KeyEntry | undefined): entry is KeyEntry =>
  entry !== undefined && (entry.trees !== undefined || entry.type === "string" || entry.type === DOCUMENT);

/** The feed to which a `KeyWriter` writes. */
interface Output {
  readonly hasExpiries: boolean;
  /** Emits a command, and returns the steps that this costs. */
  add(words: readonly ByteString[]): number;
}

export class KeyWriter {
  /** The steps that the feed entries from this writer have cost so far. */
  steps = 0;
  readonly #context: CommandContext;
  readonly #output: Output;
  readonly #key: ByteString;
  /** The words of the command that is being built for the next feed entry. More elements can still be appended to it. */
  #open: ByteString[] | undefined;
  #openBytes = 0;

  constructor(context: CommandContext, key: ByteString, output: Output) {
    this.#context = context;
    this.#output = output;
    this.#key = key;
  }

  write(command: string, args: readonly ByteString[] = []): void {
    this.#close();
    this.steps += this.#output.add([command, this.#key, ...args]);
  }

  /**
   * Writes the whole value of a key to the feed. For a collection, it starts at the element position `from`, and stops once it
   * has used `stepsMax` steps. Returns the position at which a later call must continue, or undefined if the key is complete.
   */
  writeWhole(entry: KeyEntry, from?: ByteString, stepsMax: number = Infinity): ByteString | undefined {
    if (entry.trees !== undefined) return this.#writeElements(entry, from, stepsMax);
    this.#writeValue(entry);
    return undefined;
  }

  /** Writes the value and the expiry of a string or a JSON document to the feed. */
  #writeValue(entry: KeyEntry): void {
    const body = this.#context.keys.bodyOf(entry);
    if (entry.type === DOCUMENT) {
      this.write("JSON.SET", ["$", body]);
      this.writeExpiry(entry);
    } else this.write("SET", this.expires(entry) ? [body, "PXAT", this.#unixTime(entry.expireAt)] : [body]);
  }

  expires({ expireAt }: KeyEntry): boolean {
    return expireAt !== 0 && this.#output.hasExpiries;
  }

  writeExpiry(entry: KeyEntry): void {
    if (this.expires(entry)) this.write("PEXPIREAT", [this.#unixTime(entry.expireAt)]);
  }

  #writeElements(entry: KeyEntry, from: ByteString | undefined, stepsMax: number): ByteString | undefined {
    const collection = this.#context.keys.open(entry);
    const tree = collection.scores ?? collection.index;
    const isList = entry.type === "list";
    // A tree of one node is unsorted, so start at its beginning. It is small, and writing its elements twice is harmless.
    let rank = from === undefined || tree.isUnsorted ? 0 : isList ? Number(from) : tree.rank(from);
    const first = rank;
    for (const element of tree.walk(rank)) {
      if (this.steps >= stepsMax && rank > first && !tree.isUnsorted) {
        this.#close();
        return isList ? String(rank) : element[0];
      }
      this.#writeElement(collection, element);
      rank++;
    }
    this.#close();
    if (entry.type === "stream") {
      // XADD is the only way to create a stream without a consumer group.
      if (from === undefined && tree.size === 0) this.write("XADD", ["MAXLEN", "0", "0-1", "", ""]);
      this.write("XSETID", [formatId(new Stream(collection, this.#context.meter).lastId)]);
    }
    this.writeExpiry(entry);
    return undefined;
  }

  /**
   * Whether these changes of single elements of a collection can be written to the feed as Redis commands with the same effect.
   * If not, the whole key must be written again. `isPartial` says that the feed has sent only a part of the key so far.
   */
  canWrite(entry: KeyEntry, edits: readonly TreeEdit[], isPartial: boolean): boolean {
    return edits.every((edit) => {
      if (edit.kind === "all") return false;
      // LSET fails if the copy has expired.
      if (edit.kind === "set") return isPartial || !this.expires(entry);
      if (edit.kind === "key" || edit.kind === "command") return true;
      const isAtEnd = edit.rank + (edit.kind === "remove" ? edit.count : 0) === edit.size;
      if (entry.type === "list") return edit.rank === 0 || isAtEnd;
      if (entry.type === "stream") return edit.kind === "insert" || edit.rank === 0;
      return edit.kind === "remove" && edit.key !== undefined;
    });
  }

  /**
   * Writes changes of single elements of a collection to the feed, as Redis commands. If the feed has sent only a part of the
   * collection so far, `part` is the position of the first element that it has not sent. Returns that position, adjusted for
   * inserted and removed elements.
   */
  writeEdits(entry: KeyEntry, edits: readonly TreeEdit[], part: ByteString | undefined): ByteString | undefined {
    const collection = this.#context.keys.open(entry);
    let position = part;
    if (entry.type === "list") {
      let copied = part === undefined ? Infinity : Number(part);
      for (const edit of edits) copied = this.#editList(edit, copied);
      if (part !== undefined) position = String(copied);
    } else if (entry.type === "stream")
      for (const edit of edits) this.#editStream(collection, edit, part !== undefined);
    else this.#editMembers(collection, edits);
    this.#close();
    return position;
  }

  #editMembers(collection: Collection, edits: readonly TreeEdit[]): void {
    const tree = collection.scores ?? collection.index;
    const keys = edits.map((edit) => (edit as { readonly key: ByteString }).key);
    // A field has two edits if its expiry has changed too.
    for (const key of collection.expiries === undefined
      ? keys
      : keys.sort().filter((each, at) => each !== keys[at - 1])) {
      const value = tree.get(key);
      if (value !== undefined) this.#writeElement(collection, [key, value]);
      else this.#add(REMOVE[collection.type as keyof typeof REMOVE], memberOf(key));
    }
  }

  /**
   * Writes one change of a list to the feed, as far as it affects the first `copied` elements, which are those that the feed has
   * sent so far. Returns the length of that sent part after the change.
   */
  #editList(edit: TreeEdit, copied: number): number {
    if (edit.kind === "command") {
      const [command = "", ...args] = edit.words;
      const found = edit.ranks.filter((rank) => rank < copied).length;
      if (found === 0) return copied;
      // The sign of the count gives the direction of LREM.
      this.write(command, command === "LREM" ? args.with(0, String(Math.sign(Number(args[0])) * found)) : args);
      return command === "LREM" ? copied - found : copied + 1;
    }
    if (edit.kind === "set" && edit.rank < copied) this.write("LSET", [String(edit.rank), edit.value]);
    else if (edit.kind === "insert" && (edit.rank < edit.size || copied === Infinity)) {
      this.#add(edit.rank < edit.size ? "LPUSH" : "RPUSH", edit.entry[1]);
      return copied + 1;
    } else if (edit.kind === "remove" && edit.rank < copied) {
      this.write("LTRIM", edit.rank === 0 ? [String(edit.count), "-1"] : ["0", String(edit.rank - 1)]);
      if (copied !== Infinity) return edit.rank === 0 ? Math.max(0, copied - edit.count) : edit.rank;
    }
    return copied;
  }

  #editStream(stream: Collection, edit: TreeEdit, isPartial: boolean): void {
    if (edit.kind === "key") this.#add("XDEL", formatId(edit.key));
    else if (edit.kind === "insert" && !isPartial) this.#writeElement(stream, edit.entry);
    else if (edit.kind === "remove") {
      const [first] = stream.scores!.at(0) ?? [];
      this.write("XTRIM", first === undefined ? ["MAXLEN", "0"] : ["MINID", formatId(first)]);
    }
  }

  #writeElement({ type, expiries }: Collection, [key, value]: TreeEntry): void {
    if (type === "list") this.#add("RPUSH", value);
    else if (type === "set") this.#add(ADD.set, memberOf(key));
    else if (type === "zset") this.#add(ADD.zset, formatDouble(readScore(value)), memberOf(key));
    else if (type === "hash") {
      this.#add(ADD.hash, memberOf(key), value);
      const at = this.#output.hasExpiries ? (expiries?.get(key) ?? 0) : 0;
      if (at !== 0) this.write("HPEXPIREAT", [this.#unixTime(at), "FIELDS", "1", memberOf(key)]);
    } else {
      const args = [formatId(key)];
      for (const fields = new Unpacker(value); !fields.done;) args.push(fields.sized());
      this.write("XADD", args);
    }
  }

  #add(command: string, word: ByteString, second?: ByteString): void {
    const bytes = word.length + (second?.length ?? 0);
    if (this.#open?.[0] !== command || this.#open.length >= WORDS_MAX || this.#openBytes + bytes > BYTES_MAX)
      this.#close();
    this.#open ??= [command, this.#key];
    this.#open.push(word);
    if (second !== undefined) this.#open.push(second);
    this.#openBytes += bytes;
  }

  #close(): void {
    if (this.#open !== undefined) this.steps += this.#output.add(this.#open);
    this.#open = undefined;
    this.#openBytes = 0;
  }

  #unixTime(at: number): ByteString {
    return String(Math.max(1, unixTimeOf(this.#context, at)));
  }
}
