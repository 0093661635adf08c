// Sorted sets: members ordered by score.
import { type Command, read, type Word, write } from "../base/command.ts";
import { type Decode, float, integer, list, orNull, pairs } from "../base/reply.ts";
import { type Entries, Family, flat, when } from "./family.ts";

/** A member of a sorted set with its score. */
export interface Scored<V> {
  readonly member: V;
  readonly score: number;
}

/** The conditions under which `zadd` adds or updates members. */
export interface ZaddOptions {
  /** Whether to add only new members, and leave the scores of existing members unchanged. */
  readonly ifMissing?: boolean;
  /** Only update existing members. */
  readonly ifExists?: boolean;
  /** A condition for updates: an existing score changes only if the new score is greater, or only if it is lesser. */
  readonly only?: "greater" | "lesser";
  /** Whether the result also counts the members whose score changed, and not only the new members. */
  readonly countChanged?: boolean;
}

/** The meaning of the bounds of a range in a sorted set, its direction, and the part of it to return. */
export interface ZrangeOptions {
  /** How `start` and `stop` are interpreted: as scores, or as members in lexicographic order. Default: as ranks. */
  readonly by?: "score" | "lex";
  readonly reverse?: boolean;
  readonly limit?: { readonly offset: number; readonly count: number };
}

/** The commands for sorted sets, whose members are ordered by a score. */
export class SortedSetCommands<V> extends Family<V> {
  readonly #scored: Decode<Scored<V>[]> = (reply) =>
    pairs(this.value, float)(reply).map(([member, score]) => ({ member, score }));

  /** Adds members with scores: `zadd("board", { ada: 10, bob: 7 })`. Returns the number of new members. */
  zadd(key: Word, members: Entries<number>, options: ZaddOptions = {}): Command<number> {
    const { ifMissing, ifExists, only, countChanged } = options;
    const words = flat(members);
    // Here the member precedes its score. In the command, the score comes first.
    const swapped = words.map((_, at) => words[at ^ 1]!);
    return write(
      integer,
      "ZADD",
      key,
      ...when("NX", ifMissing),
      ...when("XX", ifExists),
      ...when("GT", only === "greater"),
      ...when("LT", only === "lesser"),
      ...when("CH", countChanged),
      ...swapped.map(score),
    );
  }

  /** Adds to the score of a member, and returns the new score. A missing member starts at 0. */
  zincrby(key: Word, amount: number, member: Word): Command<number> {
    return write(float, "ZINCRBY", key, score(amount), member);
  }

  /** Removes members from a sorted set. Returns the number of removed members. */
  zrem(key: Word, ...members: Word[]): Command<number> {
    return write(integer, "ZREM", key, ...members);
  }

  /** Returns the score of a member, or null if the member is missing. */
  zscore(key: Word, member: Word): Command<number | null> {
    return read(orNull(float), "ZSCORE", key, member);
  }

  /** Returns the scores of several members, with null for each missing member. */
  zmscore(key: Word, ...members: Word[]): Command<(number | null)[]> {
    return read(list(orNull(float)), "ZMSCORE", key, ...members);
  }

  zcard(key: Word): Command<number> {
    return read(integer, "ZCARD", key);
  }

  /** The number of members with a score from `min` to `max`, inclusive. `"(5"` excludes 5. */
  zcount(key: Word, min: Word, max: Word): Command<number> {
    return read(integer, "ZCOUNT", key, score(min), score(max));
  }

  /** Returns the rank of a member in a sorted set, where the lowest score has rank 0. Null if the member is missing. */
  zrank(key: Word, member: Word): Command<number | null> {
    return read(orNull(integer), "ZRANK", key, member);
  }

  /** Returns the rank of a member in a sorted set, where the highest score has rank 0. Null if the member is missing. */
  zrevrank(key: Word, member: Word): Command<number | null> {
    return read(orNull(integer), "ZREVRANK", key, member);
  }

  /**
   * Returns the members of a sorted set from `start` to `stop`, inclusive. The bounds are ranks, or with `options.by` scores or
   * member names.
   */
  zrange(key: Word, start: Word, stop: Word, options: ZrangeOptions = {}): Command<V[]> {
    return read(list(this.value), ...rangeWords(key, start, stop, options));
  }

  /** Like `zrange`, with scores. */
  zrangeWithScores(key: Word, start: Word, stop: Word, options: ZrangeOptions = {}): Command<Scored<V>[]> {
    return read(this.#scored, ...rangeWords(key, start, stop, options), "WITHSCORES");
  }

  /** Removes and returns the members with the lowest scores. */
  zpopmin(key: Word, count = 1): Command<Scored<V>[]> {
    return write(this.#scored, "ZPOPMIN", key, count);
  }

  /** Removes and returns the members with the highest scores. */
  zpopmax(key: Word, count = 1): Command<Scored<V>[]> {
    return write(this.#scored, "ZPOPMAX", key, count);
  }

  /** Removes the members with ranks from `start` to `stop`, inclusive. Returns their number. */
  zremrangebyrank(key: Word, start: number, stop: number): Command<number> {
    return write(integer, "ZREMRANGEBYRANK", key, start, stop);
  }

  /** Removes the members with scores from `min` to `max`, inclusive. Returns their number. */
  zremrangebyscore(key: Word, min: Word, max: Word): Command<number> {
    return write(integer, "ZREMRANGEBYSCORE", key, score(min), score(max));
  }
}

function rangeWords(key: Word, start: Word, stop: Word, { by, reverse, limit }: ZrangeOptions): Word[] {
  return [
    "ZRANGE",
    key,
    score(start),
    score(stop),
    ...when("BYSCORE", by === "score"),
    ...when("BYLEX", by === "lex"),
    ...when("REV", reverse),
    ...(limit === undefined ? [] : ["LIMIT", limit.offset, limit.count]),
  ];
}

/** Converts an infinite number to the spelling of Redis, `+inf` or `-inf`. Other words stay unchanged. */
function score(word: Word): Word {
  if (word === Number.POSITIVE_INFINITY) return "+inf";
  return word === Number.NEGATIVE_INFINITY ? "-inf" : word;
}
