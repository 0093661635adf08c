// The values of watched keys, and the current state that a watch can begin with.
import type { Change, ChangedValue, ChangeStreamEvent, JsonWord } from "../base/api.ts";
import { type Command, fromJsonWord, read, type Sender, toBytes, toJsonWord, type Word } from "../base/command.ts";
import { anything, type Decode, float, integer, list, pairs, record, text, tuple } from "../base/reply.ts";
import type { Scored } from "../commands/sorted-set-commands.ts";
import type { WatchFilter } from "./follow.ts";

/** The type of a key, and its value. */
export type KeyValue =
  | { readonly type: "string"; readonly value: string }
  /** A string that is not UTF-8. */
  | { readonly type: "bytes"; readonly value: Uint8Array }
  | { readonly type: "list" | "set"; readonly value: readonly string[] }
  | { readonly type: "hash"; readonly value: Readonly<Record<string, string>> }
  | { readonly type: "zset"; readonly value: readonly Scored<string>[] }
  /** The key was removed. */
  | { readonly type: "none"; readonly value: null }
  /**
   * A value that the watch cannot deliver, so read the key yourself. The key is a stream, a document or a lock, is larger than 1
   * MiB, or contains bytes that are not UTF-8.
   */
  | { readonly type: "other"; readonly value: undefined };

const DECODERS: Readonly<Record<string, Decode<unknown>>> = {
  string: text,
  list: list(text),
  set: list(text),
  hash: record(text),
  zset: (reply) => pairs(text, float)(reply).map(([member, score]) => ({ member, score })),
};

export function keyValue({ type, value }: ChangedValue): KeyValue {
  if (type === "none") return { type, value: null };
  if (value !== null) {
    if (type === "string" && typeof value === "object") return { type: "bytes", value: anything(value) as Uint8Array };
    try {
      return { type, value: DECODERS[type]!(value) } as KeyValue;
    } catch {
      // The value is not text.
    }
  }
  return { type: "other", value: undefined };
}

export interface ReadValue extends ChangedValue {
  /** The revision at which the key was last changed. */
  readonly revision: number;
}

export function readValues(keys: readonly JsonWord[]): Command<ReadValue[]> {
  return read(
    list((reply) => {
      const [revision, type, value] = tuple(reply, 3);
      return { revision: integer(revision!), type: text(type!), value: value! };
    }),
    "CHANGES.VALUES",
    ...keys.map(fromJsonWord),
  );
}

/**
 * Adds the new value of each changed key to the events of a watch, by reading the key through `client`. If the key has changed
 * again before that read, the change is left out, because the value belongs to the later change. The client needs this function
 * in Byzantine mode, where it receives the changes without values.
 */
export async function* addValues(
  events: AsyncIterable<ChangeStreamEvent>,
  client: Sender,
): AsyncGenerator<ChangeStreamEvent> {
  for await (const event of events) {
    if (event.kind === "progress") yield event;
    else {
      const values = await client.run(readValues(event.changes.map(({ key }) => key)));
      const changes = event.changes.map((change, at) => ({ ...change, ...values[at]! }));
      yield { ...event, changes: changes.filter(({ revision }, at) => revision === event.changes[at]!.revision) };
    }
  }
}

/** The number of keys whose values one command reads. It is small because the values together must fit into one reply. */
const PAGE = 50;

/** Yields the current value of each existing key that a watch covers, as a change with the event `current`. */
export async function* readState(client: Sender, { key, prefix = "" }: WatchFilter): AsyncGenerator<Change> {
  let cursor = "0";
  do {
    let keys: readonly JsonWord[] = key === undefined ? [] : [toJsonWord(key)];
    if (key === undefined) {
      const scan = read((reply) => tuple(reply, 2), "SCAN", cursor, "MATCH", patternOf(prefix), "COUNT", 1000);
      const [next, found] = await client.run(scan);
      cursor = text(next!);
      keys = found as readonly JsonWord[];
    }
    for (let at = 0; at < keys.length; at += PAGE) {
      const page = keys.slice(at, at + PAGE);
      const values = await client.run(readValues(page));
      for (const [index, value] of values.entries()) {
        if (value.type !== "none") yield { event: "current", key: page[index]!, index: 0, time: 0, ...value };
      }
    }
  } while (cursor !== "0");
}

/** Returns the SCAN pattern that matches all keys with a prefix. Special characters in the prefix are escaped. */
function patternOf(prefix: Word): Uint8Array {
  const escaped = [...toBytes(prefix)].flatMap((byte) =>
    "*?[\\".includes(String.fromCharCode(byte)) ? [92, byte] : byte,
  );
  return Uint8Array.from([...escaped, 42]);
}
