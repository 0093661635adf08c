// Sorted set commands for ranges of ranks, scores and members.
//
// A range of members (BYLEX) assumes that the members are in order, as they are with equal scores. So does Redis.
import {
  type Arguments,
  type ByteString,
  type CommandContext,
  type CommandDefinition,
  EMPTY_ARRAY,
  FIRST_KEY,
  integer,
  integerArgument,
  positionRange,
  type Reply,
  strtod,
  syntaxError,
  TWO_KEYS,
  untilZero,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import {
  afterScore,
  compareScored,
  membersReply,
  packScore,
  readSortedSet,
  type ScoredMember,
  type SortedSet,
  type Stretch,
  storeSortedSet,
} from "./sorted-set.ts";

interface ScoreBound {
  readonly score: number;
  readonly exclusive: boolean;
}

interface ScoreRange {
  readonly min: ScoreBound;
  readonly max: ScoreBound;
}

type LexBound =
  | { readonly kind: "lowest" }
  | { readonly kind: "highest" }
  | { readonly kind: "member"; readonly member: ByteString; readonly exclusive: boolean };

interface LexRange {
  readonly min: LexBound;
  readonly max: LexBound;
}

function scoreRange(min: ByteString, max: ByteString): ScoreRange {
  return { min: scoreBound(min), max: scoreBound(max) };
}

function lexRange(min: ByteString, max: ByteString): LexRange {
  return { min: lexBound(min), max: lexBound(max) };
}

function stretchOfScores({ collection: { index } }: SortedSet, { min, max }: ScoreRange): Stretch {
  const first = index.rank(min.exclusive ? afterScore(min.score) : packScore(min.score));
  const end = index.rank(max.exclusive ? packScore(max.score) : afterScore(max.score));
  return { first, count: Math.max(0, end - first) };
}

function stretchOfMembers(set: SortedSet, { min, max }: LexRange): Stretch {
  const first = rankOf(set, min, min.kind === "member" && min.exclusive);
  const end = rankOf(set, max, max.kind === "member" && !max.exclusive);
  return { first, count: Math.max(0, end - first) };
}

/**
 * Returns the number of sorted-set members that sort before a bound of a BYLEX range. If `after` is true, a member that equals
 * the bound is counted too.
 */
function rankOf(set: SortedSet, bound: LexBound, after: boolean): number {
  if (bound.kind === "lowest") return 0;
  if (bound.kind === "highest") return set.size;
  const { score } = set.at(0);
  const end = bound.member + (after ? "\0" : "");
  if (score === set.at(set.size - 1).score) return set.collection.index.rank(packScore(score) + end);
  let low = 0;
  let high = set.size;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (set.at(middle).member < end) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * Parses the minimum or maximum of a score range, where the prefix `(` excludes the bound. The number is parsed like `strtod`,
 * which accepts more than the parser for scores does: leading spaces, an empty text as 0, and overflow as infinity.
 */
function scoreBound(arg: ByteString): ScoreBound {
  const exclusive = arg.startsWith("(");
  const text = untilZero(exclusive ? arg.slice(1) : arg);
  const score = text === "" ? 0 : strtod(text.replace(/^[ \t\n\v\f\r]+/, ""));
  if (score === undefined) throw errors.scoreBound();
  return { score, exclusive };
}

function lexBound(arg: ByteString): LexBound {
  switch (arg[0]) {
    case "-":
      if (untilZero(arg) === "-") return { kind: "lowest" };
      break;
    case "+":
      if (untilZero(arg) === "+") return { kind: "highest" };
      break;
    case "(":
    case "[":
      return { kind: "member", member: arg.slice(1), exclusive: arg[0] === "(" };
  }
  throw errors.lexBound();
}

type RangeKind = "rank" | "score" | "lex";

/**
 * The options of a sorted-set range command that its name already fixes. For example, ZREVRANGEBYSCORE selects by score and in
 * reverse. The command's arguments can choose the options that are undefined here.
 */
interface RangeForm {
  readonly kind?: RangeKind;
  readonly reverse?: boolean;
  /** Whether the result is stored in a key. If so, WITHSCORES is not allowed. */
  readonly store?: boolean;
}

interface RangeOptions {
  readonly kind: RangeKind;
  readonly reverse: boolean;
  readonly withScores: boolean;
  readonly offset: number;
  /** The maximum number of members in the result. A negative number means no limit. */
  readonly limit: number;
}

interface Selection {
  readonly withScores: boolean;
  select(set: SortedSet): readonly ScoredMember[];
}

function rangeReply(context: CommandContext, args: Arguments, form: RangeForm): Reply {
  const selection = parseSelection(args, form);
  const set = readSortedSet(context, args[0]!);
  return set === undefined ? EMPTY_ARRAY : membersReply(selection.select(set), selection.withScores);
}

/**
 * Parses the arguments `key start stop [options]` of a command such as ZRANGE. Returns a function that selects those members from
 * a sorted set, and whether the reply includes their scores.
 */
function parseSelection([, start, stop, ...rest]: Arguments, form: RangeForm): Selection {
  const options = rangeOptions(rest, form);
  const { kind, reverse, withScores } = options;
  const stretchOf = parseStretch(start!, stop!, options);
  const select = (set: SortedSet): readonly ScoredMember[] => {
    const stretch = kind === "rank" ? stretchOf(set) : limited(stretchOf(set), options);
    return set.slice(stretch, reverse);
  };
  return { withScores, select };
}

function rangeOptions(args: Arguments, { kind, reverse, store = false }: RangeForm): RangeOptions {
  let chosenKind = kind;
  let chosenReverse = reverse;
  let withScores = false;
  let offset = 0;
  let limit = -1;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (!store && option === "withscores") withScores = true;
    else if (option === "limit" && at + 2 < args.length) {
      offset = integerArgument(args[at + 1]!);
      limit = integerArgument(args[at + 2]!);
      at += 2;
    } else if (chosenReverse === undefined && option === "rev") chosenReverse = true;
    else if (chosenKind === undefined && option === "bylex") chosenKind = "lex";
    else if (chosenKind === undefined && option === "byscore") chosenKind = "score";
    else throw syntaxError();
  }
  const options = { kind: chosenKind ?? "rank", reverse: chosenReverse ?? false, withScores, offset, limit };
  if (limit !== -1 && options.kind === "rank") throw errors.limitWithoutRange();
  if (withScores && options.kind === "lex") throw errors.scoresWithLex();
  return options;
}

function parseStretch(
  start: ByteString,
  stop: ByteString,
  { kind, reverse }: RangeOptions,
): (set: SortedSet) => Stretch {
  // In reverse order, the first bound is the maximum. Ranks are not swapped: they count from the end.
  const [min, max] = reverse ? [stop, start] : [start, stop];
  if (kind === "score") {
    const range = scoreRange(min, max);
    return (set) => stretchOfScores(set, range);
  }
  if (kind === "lex") {
    const range = lexRange(min, max);
    return (set) => stretchOfMembers(set, range);
  }
  const from = integerArgument(start);
  const to = integerArgument(stop);
  return ({ size }) => {
    const { first, count } = positionRange(from, to, size);
    return { first: reverse ? size - first - count : first, count };
  };
}

function limited({ first, count }: Stretch, { offset, limit, reverse }: RangeOptions): Stretch {
  const left = offset < 0 ? 0 : Math.max(0, count - offset);
  const taken = limit < 0 ? left : Math.min(left, limit);
  return { first: reverse ? first + count - offset - taken : first + offset, count: taken };
}

function removeStretch(
  context: CommandContext,
  key: ByteString,
  stretchOf: (set: SortedSet) => Stretch,
  event: string,
): Reply {
  const set = readSortedSet(context, key);
  if (set === undefined) return integer(0);
  const stretch = stretchOf(set);
  if (stretch.count === 0) return integer(0);
  set.deleteStretch(stretch);
  context.keys.saveCollection(key, set.collection, event);
  return integer(stretch.count);
}

export const zsetRanges: readonly CommandDefinition[] = [
  {
    name: "ZCOUNT",
    arity: 4,
    flags: ["readonly", "fast"],
    keys: FIRST_KEY,
    summary: "Returns the number of members with a score between two bounds. The prefix `(` excludes a bound.",
    syntax: "ZCOUNT key min max",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZCOUNT board (10 +inf", reply: "(integer) 2" },
    ],
    run(context, [key, min, max]) {
      const range = scoreRange(min!, max!);
      const set = readSortedSet(context, key!);
      return integer(set === undefined ? 0 : stretchOfScores(set, range).count);
    },
  },
  {
    name: "ZLEXCOUNT",
    arity: 4,
    flags: ["readonly", "fast"],
    keys: FIRST_KEY,
    summary:
      "Returns the number of members between two members. All scores must be equal. The prefix `[` includes a bound, `(` excludes it; `-` and `+` are the lowest and the highest bound.",
    syntax: "ZLEXCOUNT key min max",
    examples: [
      { run: "ZADD names 0 ann 0 bob 0 cas", reply: "(integer) 3" },
      { run: "ZLEXCOUNT names [b +", reply: "(integer) 2" },
    ],
    run(context, [key, min, max]) {
      const range = lexRange(min!, max!);
      const set = readSortedSet(context, key!);
      return integer(set === undefined ? 0 : stretchOfMembers(set, range).count);
    },
  },
  {
    name: "ZRANGE",
    arity: -4,
    flags: ["readonly"],
    keys: FIRST_KEY,
    readsWhole: { type: "zset", args: ["0", "-1", "WITHSCORES"] },
    summary:
      "Returns members by rank, by score (BYSCORE) or by member (BYLEX), in ascending order, or in descending order with REV. Negative ranks count from the end. With REV, the higher bound comes first.",
    syntax: "ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZRANGE board 0 -2", reply: '1) "ann"\n2) "bob"' },
      { run: "ZRANGE board (10 +inf BYSCORE WITHSCORES", reply: '1) "bob"\n2) "20"\n3) "cas"\n4) "30"' },
      { run: "ZRANGE board +inf -inf BYSCORE REV LIMIT 1 1", reply: '1) "bob"' },
    ],
    run: (context, args) => rangeReply(context, args, {}),
  },
  {
    name: "ZRANGEBYLEX",
    arity: -4,
    flags: ["readonly"],
    keys: FIRST_KEY,
    summary: "Returns the members between two members in ascending order. All scores must be equal.",
    syntax: "ZRANGEBYLEX key min max [LIMIT offset count]",
    examples: [
      { run: "ZADD names 0 ann 0 bob 0 cas", reply: "(integer) 3" },
      { run: "ZRANGEBYLEX names [ann (cas", reply: '1) "ann"\n2) "bob"' },
    ],
    run: (context, args) => rangeReply(context, args, { kind: "lex", reverse: false }),
  },
  {
    name: "ZRANGEBYSCORE",
    arity: -4,
    flags: ["readonly"],
    keys: FIRST_KEY,
    summary: "Returns the members with a score between two bounds in ascending order. The prefix `(` excludes a bound.",
    syntax: "ZRANGEBYSCORE key min max [WITHSCORES] [LIMIT offset count]",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZRANGEBYSCORE board 10 (30", reply: '1) "ann"\n2) "bob"' },
    ],
    run: (context, args) => rangeReply(context, args, { kind: "score", reverse: false }),
  },
  {
    name: "ZRANGESTORE",
    arity: -5,
    flags: ["write", "grows"],
    keys: TWO_KEYS,
    summary:
      "Stores the result of ZRANGE with its scores in a key, which is overwritten. Returns the number of members.",
    syntax: "ZRANGESTORE dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZRANGESTORE best board 0 1 REV", reply: "(integer) 2" },
      { run: "ZRANGE best 0 -1", reply: '1) "bob"\n2) "cas"' },
    ],
    run(context, [target, ...args]) {
      const selection = parseSelection(args, { store: true });
      const set = readSortedSet(context, args[0]!);
      const members = (set === undefined ? [] : [...selection.select(set)]).sort(compareScored);
      storeSortedSet(context, target!, members, "zrangestore");
      return integer(members.length);
    },
  },
  {
    name: "ZREMRANGEBYLEX",
    arity: 4,
    flags: ["write"],
    keys: FIRST_KEY,
    summary: "Removes the members between two members and returns their number. All scores must be equal.",
    syntax: "ZREMRANGEBYLEX key min max",
    examples: [
      { run: "ZADD names 0 ann 0 bob 0 cas", reply: "(integer) 3" },
      { run: "ZREMRANGEBYLEX names - (cas", reply: "(integer) 2" },
      { run: "ZRANGE names 0 -1", reply: '1) "cas"' },
    ],
    run(context, [key, min, max]) {
      const range = lexRange(min!, max!);
      return removeStretch(context, key!, (set) => stretchOfMembers(set, range), "zremrangebylex");
    },
  },
  {
    name: "ZREMRANGEBYRANK",
    arity: 4,
    flags: ["write"],
    keys: FIRST_KEY,
    summary:
      "Removes the members between two ranks, both included, and returns their number. Negative ranks count from the end.",
    syntax: "ZREMRANGEBYRANK key start stop",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZREMRANGEBYRANK board 0 -2", reply: "(integer) 2" },
      { run: "ZRANGE board 0 -1", reply: '1) "cas"' },
    ],
    run(context, [key, from, to]) {
      const start = integerArgument(from!);
      const end = integerArgument(to!);
      return removeStretch(context, key!, ({ size }) => positionRange(start, end, size), "zremrangebyrank");
    },
  },
  {
    name: "ZREMRANGEBYSCORE",
    arity: 4,
    flags: ["write"],
    keys: FIRST_KEY,
    summary:
      "Removes the members with a score between two bounds and returns their number. The prefix `(` excludes a bound.",
    syntax: "ZREMRANGEBYSCORE key min max",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZREMRANGEBYSCORE board -inf (30", reply: "(integer) 2" },
      { run: "ZRANGE board 0 -1", reply: '1) "cas"' },
    ],
    run(context, [key, min, max]) {
      const range = scoreRange(min!, max!);
      return removeStretch(context, key!, (set) => stretchOfScores(set, range), "zremrangebyscore");
    },
  },
  {
    name: "ZREVRANGE",
    arity: -4,
    flags: ["readonly"],
    keys: FIRST_KEY,
    summary: "Returns members by rank in descending order of scores.",
    syntax: "ZREVRANGE key start stop [WITHSCORES]",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZREVRANGE board 0 1", reply: '1) "cas"\n2) "bob"' },
    ],
    run: (context, args) => rangeReply(context, args, { kind: "rank", reverse: true }),
  },
  {
    name: "ZREVRANGEBYLEX",
    arity: -4,
    flags: ["readonly"],
    keys: FIRST_KEY,
    summary:
      "Returns the members between two members in descending order. The higher bound comes first. All scores must be equal.",
    syntax: "ZREVRANGEBYLEX key max min [LIMIT offset count]",
    examples: [
      { run: "ZADD names 0 ann 0 bob 0 cas", reply: "(integer) 3" },
      { run: "ZREVRANGEBYLEX names + [b", reply: '1) "cas"\n2) "bob"' },
    ],
    run: (context, args) => rangeReply(context, args, { kind: "lex", reverse: true }),
  },
  {
    name: "ZREVRANGEBYSCORE",
    arity: -4,
    flags: ["readonly"],
    keys: FIRST_KEY,
    summary:
      "Returns the members with a score between two bounds in descending order. The higher bound comes first. The prefix `(` excludes a bound.",
    syntax: "ZREVRANGEBYSCORE key max min [WITHSCORES] [LIMIT offset count]",
    examples: [
      { run: "ZADD board 10 ann 20 bob 30 cas", reply: "(integer) 3" },
      { run: "ZREVRANGEBYSCORE board +inf 20", reply: '1) "cas"\n2) "bob"' },
    ],
    run: (context, args) => rangeReply(context, args, { kind: "score", reverse: true }),
  },
];
