// The keys of etcd as a plain list of events, for comparisons. It knows PUT, DELETE, REVOKE, and TXN with only THEN.
import { contains, type KeyRange, rangeOf } from "../src/module/key-range.ts";
import type { KeyValue } from "../src/replies.ts";
import type { WatchEvent } from "../src/watch/watches.ts";

export class Model {
  revision = 1;
  readonly events: WatchEvent[] = [];
  readonly #keys = new Map<string, KeyValue>();

  /** Updates this reference model of etcd's keys with a command that has succeeded on the real state machine. */
  apply([name = "", ...args]: readonly string[]): void {
    this.#run(name.replace("ETCD.", ""), args);
    this.revision = this.events.at(-1)?.after.modRevision ?? 1;
  }

  keysAt(revision: number, range: KeyRange): KeyValue[] {
    const last = new Map(this.eventsIn(range, 1, revision).map(({ after }) => [after.key, after]));
    return [...last.values()].filter(({ version }) => version > 0).sort((one, other) => (one.key < other.key ? -1 : 1));
  }

  eventsIn(range: KeyRange, first: number, last: number = this.revision): WatchEvent[] {
    return this.events.filter(
      ({ after }) => contains(range, after.key) && after.modRevision >= first && after.modRevision <= last,
    );
  }

  #run(name: string, args: readonly string[]): void {
    const [key = "", value = "", ...options] = args;
    if (name === "PUT") this.#put(key, value, options[0] === "LEASE" ? options[1]! : "0");
    else if (name === "DELETE") this.#delete((each) => contains(rangeOf(key, options[0]), each.key));
    else if (name === "REVOKE") this.#delete(({ lease }) => lease === key);
    else if (name === "TXN")
      for (let at = 0; at < args.length; at += 2 + Number(args[at + 1]))
        this.#run(args[at + 2]!, args.slice(at + 3, at + 2 + Number(args[at + 1])));
  }

  #put(key: string, value: string, lease: string): void {
    const before = this.#keys.get(key);
    const modRevision = this.revision + 1;
    const createRevision = before?.createRevision ?? modRevision;
    const version = (before?.version ?? 0) + 1;
    const after = { key, value, createRevision, modRevision, version, lease };
    this.#keys.set(key, after);
    this.events.push({ after, before });
  }

  #delete(isDeleted: (found: KeyValue) => boolean): void {
    for (const key of [...this.#keys.keys()].sort()) {
      const before = this.#keys.get(key)!;
      if (!isDeleted(before)) continue;
      this.#keys.delete(key);
      const after = { key, value: "", createRevision: 0, modRevision: this.revision + 1, version: 0, lease: "0" };
      this.events.push({ after, before });
    }
  }
}

/** Returns an `ETCD.TXN` command that runs these operations without any comparison. */
export const txnOf = (operations: readonly (readonly string[])[]): string[] => [
  "ETCD.TXN",
  ...operations.flatMap((words) => ["THEN", String(words.length), ...words]),
];

export const putsOf = (prefix: string, count: number, ...options: readonly string[]): string[][] =>
  Array.from({ length: Math.ceil(count / 100) }, (_, part) =>
    txnOf(
      Array.from({ length: Math.min(100, count - 100 * part) }, (_, at) => [
        ...["PUT", prefix + String(100 * part + at).padStart(5, "0")],
        ...(options.length === 0 ? ["v"] : options),
      ]),
    ),
  );
