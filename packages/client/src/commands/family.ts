// The base class of the command families, and helpers for arguments. A method returns a command and sends nothing.
import type { Word } from "../base/command.ts";
import { type Decode, orNull } from "../base/reply.ts";

/** The base of each group of commands. `V` is the type of stored values in replies: text or bytes. */
export class Family<V> {
  protected readonly value: Decode<V>;
  protected readonly maybe: Decode<V | null>;

  constructor(value: Decode<V>) {
    this.value = value;
    this.maybe = orNull(value);
  }
}

/** The fields of a hash with their values, or the members of a sorted set with their scores, as an object or as a list of pairs. */
export type Entries<T> = Readonly<Record<string, T>> | Iterable<readonly [Word, T]>;

export function flat<T extends Word>(entries: Entries<T>): Word[] {
  const pairs = Symbol.iterator in entries ? (entries as Iterable<readonly [Word, T]>) : Object.entries(entries);
  return [...pairs].flat();
}

export function option(name: string, value: Word | undefined): Word[] {
  return value === undefined ? [] : [name, value];
}

export function when(name: string, wanted: boolean | undefined): Word[] {
  return wanted === true ? [name] : [];
}

/** The filter and the page size of a scan. */
export interface ScanOptions {
  /** A glob pattern that the results must match, such as `user:*`. */
  readonly match?: string;
  /** The approximate number of results in one page of the scan. */
  readonly count?: number;
}

export function scanWords({ match, count }: ScanOptions): Word[] {
  return [...option("MATCH", match), ...option("COUNT", count)];
}
