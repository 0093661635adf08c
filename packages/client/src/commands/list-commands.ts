// Lists: ordered elements, with fast access at both ends.
import { type Command, read, type Word, write } from "../base/command.ts";
import { type Decode, integer, list, nothing, orNull, text, tuple } from "../base/reply.ts";
import { Family } from "./family.ts";

/** An end of a list: `LEFT` is the head, and `RIGHT` is the tail. */
type End = "LEFT" | "RIGHT";

/** The time limit of a call that waits. */
export interface WaitOptions {
  /** Longest wait for an element. Default: no limit. */
  readonly waitMs?: number;
}

/** An element, and the list that contained it. */
export interface Popped<V> {
  readonly key: string;
  readonly value: V;
}

/** The commands for lists, which also serve as queues. */
export class ListCommands<V> extends Family<V> {
  readonly #popped = orNull((reply): Popped<V> => {
    const [key, value] = tuple(reply, 2);
    return { key: text(key!), value: this.value(value!) };
  });

  /** Inserts elements at the start, one after the other. Returns the length. */
  lpush(key: Word, ...elements: Word[]): Command<number> {
    return write(integer, "LPUSH", key, ...elements);
  }

  /** Appends elements. Returns the length. */
  rpush(key: Word, ...elements: Word[]): Command<number> {
    return write(integer, "RPUSH", key, ...elements);
  }

  /** Removes and returns the first element; null if there is none. */
  lpop(key: Word): Command<V | null> {
    return write(this.maybe, "LPOP", key);
  }

  /** Removes and returns the last element; null if there is none. */
  rpop(key: Word): Command<V | null> {
    return write(this.maybe, "RPOP", key);
  }

  /** Removes and returns up to `count` elements from the start. */
  lpopMany(key: Word, count: number): Command<V[]> {
    return write(orEmpty(list(this.value)), "LPOP", key, count);
  }

  /** Removes and returns up to `count` elements from the end, the last one first. */
  rpopMany(key: Word, count: number): Command<V[]> {
    return write(orEmpty(list(this.value)), "RPOP", key, count);
  }

  /**
   * Removes and returns the first element of the first list that is not empty. If all lists are empty, it waits for an element,
   * and returns null after `waitMs`. Even if a replica fails and the client retries, one call never removes two elements. In a
   * pipeline or a transaction, the command does not wait.
   */
  blpop(keys: Word | readonly Word[], options: WaitOptions = {}): Command<Popped<V> | null> {
    return waiting(this.#popped, ["BLPOP", ...listed(keys)], options);
  }

  /** Removes the last element of the first list that is not empty. It waits for an element as `blpop` does. */
  brpop(keys: Word | readonly Word[], options: WaitOptions = {}): Command<Popped<V> | null> {
    return waiting(this.#popped, ["BRPOP", ...listed(keys)], options);
  }

  /** Moves an element between the ends of two lists, like `lmove`, but waits for an element as `blpop` does. */
  blmove(source: Word, target: Word, from: End, to: End, options: WaitOptions = {}): Command<V | null> {
    return waiting(this.maybe, ["BLMOVE", source, target, from, to], options);
  }

  /** Moves an element between the ends of two lists, or of one list, and returns it. */
  lmove(source: Word, target: Word, from: End, to: End): Command<V | null> {
    return write(this.maybe, "LMOVE", source, target, from, to);
  }

  /** Returns the length of a list, or 0 if the key is missing. */
  llen(key: Word): Command<number> {
    return read(integer, "LLEN", key);
  }

  /** The elements from `start` to `stop`, inclusive. Negative indexes count from the end. */
  lrange(key: Word, start: number, stop: number): Command<V[]> {
    return read(list(this.value), "LRANGE", key, start, stop);
  }

  /** Returns the element at an index, or null if the index is out of range. */
  lindex(key: Word, index: number): Command<V | null> {
    return read(this.maybe, "LINDEX", key, index);
  }

  /** The index of the first equal element; null if there is none. */
  lpos(key: Word, element: Word): Command<number | null> {
    return read(orNull(integer), "LPOS", key, element);
  }

  /** Replaces the element at an index. */
  lset(key: Word, index: number, element: Word): Command<void> {
    return write(nothing, "LSET", key, index, element);
  }

  /** Inserts an element next to the first one that equals `pivot`. Returns the length, or -1 if there is no such element. */
  linsert(key: Word, where: "BEFORE" | "AFTER", pivot: Word, element: Word): Command<number> {
    return write(integer, "LINSERT", key, where, pivot, element);
  }

  /**
   * Removes the first `count` elements that equal `element`. A negative `count` removes from the end, and 0 removes all of them.
   * Returns the number of removed elements.
   */
  lrem(key: Word, count: number, element: Word): Command<number> {
    return write(integer, "LREM", key, count, element);
  }

  /** Removes all elements outside of `start` to `stop`, inclusive. */
  ltrim(key: Word, start: number, stop: number): Command<void> {
    return write(nothing, "LTRIM", key, start, stop);
  }
}

/**
 * Builds a blocking command, such as BLPOP. Its timeout argument is 1 ms, so that it does not wait in a pipeline or a
 * transaction. When the client sends the command alone, it replaces that timeout according to `waitMs`.
 */
function waiting<R>(decode: Decode<R>, words: readonly Word[], { waitMs = Infinity }: WaitOptions): Command<R> {
  return { ...write(decode, ...words, 0.001), waitMs };
}

function listed(keys: Word | readonly Word[]): readonly Word[] {
  return Array.isArray(keys) ? keys : [keys as Word];
}

function orEmpty<R>(decode: (reply: never) => R[]): (reply: unknown) => R[] {
  return (reply) => (reply === null ? [] : decode(reply as never));
}
