// The only link between queries and commits. A query reads the state through this view, and has its own copy of everything else
// (queries.ts). So no query can change an object that a commit reads, except the caches that docs/architecture.md lists.
import type { Meta } from "../accounts/meta.ts";
import type { OtherDatabases } from "../accounts/other-databases.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Range } from "../base/byte-tree.ts";
import { runSteps } from "../base/steps.ts";
import type { LevelRecord } from "../cluster/levels.ts";
import type { KeyEntry } from "../keys/headers.ts";
import type { DigestScheme, OpenParts } from "../run/parts.ts";
import type { Entry } from "../store/store.ts";

/**
 * Plain data of the type `Value`, in which all fields are read-only. A method becomes `never`, so the compiler refuses a view
 * that hands out a part of the kernel, such as its budget. `OtherDatabases` has methods, but its instances never change.
 */
export type Data<Value> = Value extends boolean | number | string | undefined | OtherDatabases
  ? Value
  : Value extends (...args: never) => unknown
    ? never
    : Value extends ReadonlyMap<infer Key, infer Item>
      ? ReadonlyMap<Key, Data<Item>>
      : { readonly [Field in keyof Value]: Data<Value[Field]> };

/** A set of functions that return only plain data. */
export type View<Reads> = {
  readonly [Name in keyof Reads]: Reads[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Data<Result>
    : never;
};

/** The state after the units of work that have ended. No function charges a meter. */
export type StateView = View<{
  get(key: ByteString): ByteString | undefined;
  range(range: Range): Entry[];
  /** Returns the header of a key. It is the same object for the duration of a query. */
  header(database: number, keyspace: number, key: ByteString): { entry: KeyEntry | undefined };
  /** Lets `range` see the headers that have changed. The state stays the same; only its form in memory changes. */
  recordHeaders(): undefined;
  meta(): Meta;
  levels(): LevelRecord;
  isByzantine(): boolean;
  digestScheme(): DigestScheme;
  /** The size of the records that the unfinished commit keeps in memory. */
  heldBytes(): number;
}>;

export function viewOf({ batch, budget, digests, headers, levels, members, meta }: OpenParts): StateView {
  return {
    get: (key) => batch.peek(key),
    range: (range) => batch.peekRange(range),
    header: (database, keyspace, key) => headers.peek(database, keyspace, key),
    recordHeaders: () => void runSteps(headers.record()),
    meta: () => meta,
    levels: () => levels.sealed,
    isByzantine: () => members.isByzantine,
    digestScheme: () => ({ digester: digests.digester, isMoving: digests.isMoving }),
    heldBytes: () => budget.usedBytes,
  };
}
