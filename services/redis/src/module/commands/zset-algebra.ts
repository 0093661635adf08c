// ZUNION, ZINTER, ZDIFF, their STORE variants, and ZINTERCARD. Members of plain sets have the score 1.
//
// The sum of scores depends on the order of the operands. Sources are combined in the order of Redis: smallest first,
// equal sizes in argument order. As in Redis, a result of NaN (infinity - infinity, infinity * 0) becomes 0.
import {
  type Arguments,
  ByteMap,
  type ByteString,
  type CommandContext,
  type CommandDefinition,
  type CountedIndex,
  countedKeys,
  doubleArgument,
  integer,
  integerArgument,
  memberKey,
  memberOf,
  type Reply,
  rangedInteger,
  syntaxError,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { compareScored, membersReply, type ScoredMember, SortedSet, storeSortedSet } from "./sorted-set.ts";

type Combination = "union" | "inter" | "diff";

interface Source {
  readonly size: number;
  readonly members: () => Iterable<ScoredMember>;
  readonly score: (member: ByteString) => number | undefined;
  readonly weight: number;
}

interface Wanted {
  readonly sources: readonly Source[];
  readonly aggregate: Aggregate;
  readonly withScores: boolean;
  /** The LIMIT of ZINTERCARD, at which counting stops; 0 means no limit. */
  readonly limit: number;
}

type Aggregate = (target: number, value: number) => number;

const AGGREGATES: ReadonlyMap<string, Aggregate> = new Map([
  ["sum", (target: number, value: number) => orZero(target + value)],
  ["min", (target: number, value: number) => chosen(value < target, target, value)],
  ["max", (target: number, value: number) => chosen(value > target, target, value)],
]);

const NONE: Source = { size: 0, members: () => [], score: () => undefined, weight: 1 };

function combineReply(context: CommandContext, name: string, args: Arguments, how: Combination): Reply {
  const wanted = parseSources(context, name, args, { how, purpose: "answer" });
  return membersReply(combine(wanted, how), wanted.withScores);
}

function combineAndStore(context: CommandContext, name: string, [target, ...args]: Arguments, how: Combination): Reply {
  const members = combine(parseSources(context, name, args, { how, purpose: "store" }), how);
  storeSortedSet(context, target!, members, name.toLowerCase());
  return integer(members.length);
}

function countCommon(context: CommandContext, name: string, args: Arguments): Reply {
  const { sources, limit } = parseSources(context, name, args, { how: "inter", purpose: "count" });
  const [smallest = NONE, ...others] = bySize(sources);
  let count = 0;
  for (const { member } of smallest.members()) {
    if (others.some((other) => other.score(member) === undefined)) continue;
    if (++count === limit) break;
  }
  return integer(count);
}

interface Purpose {
  readonly how: Combination;
  readonly purpose: "answer" | "store" | "count";
}

function parseSources({ keys }: CommandContext, name: string, args: Arguments, { how, purpose }: Purpose): Wanted {
  const keyCount = integerArgument(args[0]!);
  if (keyCount < 1) throw errors.inputKeyMissing(name.toLowerCase());
  if (keyCount > args.length - 1) throw syntaxError();
  const sources = args.slice(1, 1 + keyCount).map((key) => openSource(keys, key));
  let weights: readonly number[] = [];
  let aggregate = AGGREGATES.get("sum")!;
  let withScores = false;
  let limit = 0;
  const weighted = how !== "diff" && purpose !== "count";
  for (let at = 1 + keyCount; at < args.length; at++) {
    const option = word(args[at]);
    const following = args.length - at - 1;
    if (weighted && option === "weights" && following >= keyCount) {
      weights = args.slice(at + 1, at + 1 + keyCount).map((arg) => doubleArgument(arg, errors.weightNotAFloat));
      at += keyCount;
    } else if (weighted && option === "aggregate" && following >= 1) {
      const chosen = AGGREGATES.get(word(args[++at]));
      if (chosen === undefined) throw syntaxError();
      aggregate = chosen;
    } else if (purpose === "answer" && option === "withscores") withScores = true;
    else if (purpose === "count" && option === "limit" && following >= 1)
      limit = rangedInteger(args[++at]!, 0, Infinity, errors.limitNegative);
    else throw syntaxError();
  }
  return {
    sources: sources.map((source, position) => ({ ...source, weight: weights[position] ?? 1 })),
    aggregate,
    withScores,
    limit,
  };
}

function openSource(keys: CommandContext["keys"], key: ByteString): Source {
  const entry = keys.read(key);
  if (entry === undefined) return NONE;
  if (entry.type === "zset") {
    const set = new SortedSet(keys.readCollection(key, "zset")!);
    return { size: set.size, members: () => set, score: (member) => set.score(member), weight: 1 };
  }
  const { index } = keys.readCollection(key, "set")!;
  return {
    size: index.size,
    members: () => plainMembers(index),
    score: (member) => (index.has(memberKey(member)) ? 1 : undefined),
    weight: 1,
  };
}

function* plainMembers(index: CountedIndex): Generator<ScoredMember> {
  for (const [key] of index.walk()) yield { member: memberOf(key), score: 1 };
}

function combine({ sources, aggregate }: Wanted, how: Combination): readonly ScoredMember[] {
  const members =
    how === "union"
      ? union(bySize(sources), aggregate)
      : how === "inter"
        ? intersection(bySize(sources), aggregate)
        : difference(sources);
  return members.sort(compareScored);
}

function union(sources: readonly Source[], aggregate: Aggregate): ScoredMember[] {
  const scores = new ByteMap<number>();
  for (const { members, weight } of sources) {
    for (const { member, score } of members()) {
      const value = orZero(weight * score);
      const target = scores.get(member);
      scores.set(member, target === undefined ? value : aggregate(target, value));
    }
  }
  const found: ScoredMember[] = [];
  for (const [member, score] of scores) found.push({ member, score });
  return found;
}

function intersection([smallest = NONE, ...others]: readonly Source[], aggregate: Aggregate): ScoredMember[] {
  const found: ScoredMember[] = [];
  for (const { member, score } of smallest.members()) {
    let target: number | undefined = orZero(smallest.weight * score);
    for (const { score: scoreIn, weight } of others) {
      const other = scoreIn(member);
      target = other === undefined ? undefined : aggregate(target, other * weight);
      if (target === undefined) break;
    }
    if (target !== undefined) found.push({ member, score: target });
  }
  return found;
}

function difference([first = NONE, ...others]: readonly Source[]): ScoredMember[] {
  const present = others.filter(({ size }) => size > 0);
  return [...first.members()].filter(({ member }) => present.every((other) => other.score(member) === undefined));
}

/**
 * Sorts the input sets of a command such as ZUNION by size, smallest first. The sort is stable, so sets of the same size keep
 * their order.
 */
function bySize(sources: readonly Source[]): readonly Source[] {
  return sources.toSorted((left, right) => left.size - right.size);
}

/**
 * Returns `value` if `better` is true, and otherwise `target`. It implements AGGREGATE MIN and MAX, where `better` is the result
 * of comparing the two scores. Unlike `Math.min` and `Math.max`, it ignores a `value` that is NaN, and keeps the first of -0 and
 * 0.
 */
function chosen(better: boolean, target: number, value: number): number {
  return better ? value : target;
}

function orZero(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

export const zsetAlgebra: readonly CommandDefinition[] = [
  {
    name: "ZDIFF",
    arity: -3,
    flags: ["readonly"],
    keys: countedKeys(1),
    summary:
      "Returns the members of the first sorted set or set that are in none of the others, with their scores in the first.",
    syntax: "ZDIFF numkeys key [key ...] [WITHSCORES]",
    examples: [
      { run: "ZADD mon 1 ann 2 bob", reply: "(integer) 2" },
      { run: "ZADD tue 10 bob 20 cas", reply: "(integer) 2" },
      { run: "ZDIFF 2 mon tue WITHSCORES", reply: '1) "ann"\n2) "1"' },
    ],
    run: (context, args) => combineReply(context, "ZDIFF", args, "diff"),
  },
  {
    name: "ZDIFFSTORE",
    arity: -4,
    flags: ["write", "grows"],
    keys: countedKeys(2, 1),
    summary: "Stores the result of ZDIFF in a key, which is overwritten. Returns the number of members.",
    syntax: "ZDIFFSTORE destination numkeys key [key ...]",
    examples: [
      { run: "ZADD mon 1 ann 2 bob", reply: "(integer) 2" },
      { run: "ZADD tue 10 bob 20 cas", reply: "(integer) 2" },
      { run: "ZDIFFSTORE only 2 mon tue", reply: "(integer) 1" },
      { run: "ZRANGE only 0 -1", reply: '1) "ann"' },
    ],
    run: (context, args) => combineAndStore(context, "ZDIFFSTORE", args, "diff"),
  },
  {
    name: "ZINTER",
    arity: -3,
    flags: ["readonly"],
    keys: countedKeys(1),
    summary:
      "Returns the intersection of sorted sets or sets. Scores are multiplied by WEIGHTS and then combined by AGGREGATE.",
    syntax: "ZINTER numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>] [WITHSCORES]",
    examples: [
      { run: "ZADD mon 1 ann 2 bob", reply: "(integer) 2" },
      { run: "ZADD tue 10 bob 20 cas", reply: "(integer) 2" },
      { run: "ZINTER 2 mon tue WEIGHTS 10 1 WITHSCORES", reply: '1) "bob"\n2) "30"' },
    ],
    run: (context, args) => combineReply(context, "ZINTER", args, "inter"),
  },
  {
    name: "ZINTERCARD",
    arity: -3,
    flags: ["readonly"],
    keys: countedKeys(1),
    summary:
      "Returns the number of members in the intersection of sorted sets or sets. Counting stops at LIMIT; 0 means no limit.",
    syntax: "ZINTERCARD numkeys key [key ...] [LIMIT limit]",
    examples: [
      { run: "ZADD mon 1 ann 2 bob", reply: "(integer) 2" },
      { run: "ZADD tue 10 bob 20 cas", reply: "(integer) 2" },
      { run: "ZINTERCARD 2 mon tue", reply: "(integer) 1" },
    ],
    run: (context, args) => countCommon(context, "ZINTERCARD", args),
  },
  {
    name: "ZINTERSTORE",
    arity: -4,
    flags: ["write", "grows"],
    keys: countedKeys(2, 1),
    summary: "Stores the result of ZINTER in a key, which is overwritten. Returns the number of members.",
    syntax: "ZINTERSTORE destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>]",
    examples: [
      { run: "ZADD mon 1 ann 2 bob", reply: "(integer) 2" },
      { run: "ZADD tue 10 bob 20 cas", reply: "(integer) 2" },
      { run: "ZINTERSTORE both 2 mon tue", reply: "(integer) 1" },
      { run: "ZSCORE both bob", reply: '"12"' },
    ],
    run: (context, args) => combineAndStore(context, "ZINTERSTORE", args, "inter"),
  },
  {
    name: "ZUNION",
    arity: -3,
    flags: ["readonly"],
    keys: countedKeys(1),
    summary:
      "Returns the union of sorted sets or sets. Scores are multiplied by WEIGHTS and then combined by AGGREGATE.",
    syntax: "ZUNION numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>] [WITHSCORES]",
    examples: [
      { run: "ZADD mon 1 ann 2 bob", reply: "(integer) 2" },
      { run: "ZADD tue 10 bob 20 cas", reply: "(integer) 2" },
      { run: "ZUNION 2 mon tue WITHSCORES", reply: '1) "ann"\n2) "1"\n3) "bob"\n4) "12"\n5) "cas"\n6) "20"' },
    ],
    run: (context, args) => combineReply(context, "ZUNION", args, "union"),
  },
  {
    name: "ZUNIONSTORE",
    arity: -4,
    flags: ["write", "grows"],
    keys: countedKeys(2, 1),
    summary: "Stores the result of ZUNION in a key, which is overwritten. Returns the number of members.",
    syntax: "ZUNIONSTORE destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>]",
    examples: [
      { run: "ZADD mon 1 ann 2 bob", reply: "(integer) 2" },
      { run: "ZADD tue 10 bob 20 cas", reply: "(integer) 2" },
      { run: "ZUNIONSTORE week 2 mon tue AGGREGATE MAX", reply: "(integer) 3" },
      { run: "ZSCORE week bob", reply: '"10"' },
    ],
    run: (context, args) => combineAndStore(context, "ZUNIONSTORE", args, "union"),
  },
];
