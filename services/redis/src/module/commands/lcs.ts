// LCS: the longest common subsequence of two strings.
import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  int64,
  integer,
  type Reply,
  syntaxError,
  TWO_KEYS,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";

/**
 * A run of `length` consecutive bytes that occurs in both strings that LCS compares. `left` and `right` are its positions in the
 * two strings.
 */
interface Match {
  readonly left: number;
  readonly right: number;
  readonly length: number;
}

interface CommonSubsequence {
  readonly length: number;
  /** The matching parts, ordered from the end of the strings to their start. */
  readonly matches: readonly Match[];
}

const CELLS_PER_STEP = 32;

function commonSubsequence(left: ByteString, right: ByteString): CommonSubsequence {
  const width = right.length + 1;
  // The length of the longest common subsequence of the first `row` and `column` bytes.
  const lengths = new Uint32Array((left.length + 1) * width);
  for (let row = 1; row <= left.length; row++) {
    const byte = left.charCodeAt(row - 1);
    for (let at = row * width + 1, column = 0; column < right.length; at++, column++) {
      lengths[at] =
        byte === right.charCodeAt(column)
          ? lengths[at - width - 1]! + 1
          : Math.max(lengths[at - width]!, lengths[at - 1]!);
    }
  }
  const matches: Match[] = [];
  let run = 0;
  let row = left.length;
  let column = right.length;
  const endRun = (): void => {
    if (run > 0) matches.push({ left: row, right: column, length: run });
    run = 0;
  };
  while (row > 0 && column > 0) {
    if (left[row - 1] === right[column - 1]) {
      run++;
      row--;
      column--;
      continue;
    }
    endRun();
    if (lengths[(row - 1) * width + column]! > lengths[row * width + column - 1]!) row--;
    else column--;
  }
  endRun();
  return { length: lengths.at(-1)!, matches };
}

interface LcsOptions {
  readonly form: "text" | "length" | "matches";
  readonly shortest: bigint;
  readonly withLength: boolean;
}

function lcsOptions(args: Arguments): LcsOptions {
  let length = false;
  let matches = false;
  let withLength = false;
  let shortest = 0n;
  for (let at = 0; at < args.length; at++) {
    const option = word(args[at]);
    if (option === "idx") matches = true;
    else if (option === "len") length = true;
    else if (option === "withmatchlen") withLength = true;
    else if (option === "minmatchlen" && at + 1 < args.length) shortest = int64(args[++at]!);
    else throw syntaxError();
  }
  if (length && matches) throw errors.lcsLengthAndIndexes();
  return { form: matches ? "matches" : length ? "length" : "text", shortest, withLength };
}

function matchReply({ left, right, length }: Match, withLength: boolean): Reply {
  const range = (start: number): Reply => array([integer(start), integer(start + length - 1)]);
  return array([range(left), range(right), ...(withLength ? [integer(length)] : [])]);
}

function stringOf({ keys }: CommandContext, key: ByteString): ByteString {
  const entry = keys.read(key);
  if (entry !== undefined && entry.type !== "string") throw errors.lcsNotStrings();
  return entry === undefined ? "" : keys.bodyOf(entry);
}

export const lcsCommand: CommandDefinition = {
  name: "LCS",
  arity: -3,
  flags: ["readonly"],
  keys: TWO_KEYS,
  summary:
    "Returns the longest common subsequence of two strings, its length (LEN), or the positions of the matching parts (IDX).",
  syntax: "LCS key1 key2 [LEN | IDX] [MINMATCHLEN length] [WITHMATCHLEN]",
  examples: [
    { run: "MSET a ohmytext b mynewtext", reply: "OK" },
    { run: "LCS a b", reply: '"mytext"' },
    { run: "LCS a b LEN", reply: "(integer) 6" },
    {
      run: "LCS a b IDX MINMATCHLEN 4",
      reply:
        '1) "matches"\n2) 1) 1) 1) (integer) 4\n         2) (integer) 7\n      2) 1) (integer) 5\n         2) (integer) 8\n3) "len"\n4) (integer) 6',
    },
  ],
  run(context, [first, second, ...args]) {
    const left = stringOf(context, first!);
    const right = stringOf(context, second!);
    const { form, shortest, withLength } = lcsOptions(args);
    if (4 * (left.length + 1) * (right.length + 1) > context.config.valueBytesMax) throw errors.lcsMemory();
    context.meter.chargeScan((left.length + 1) * (right.length + 1), CELLS_PER_STEP);
    const { length, matches } = commonSubsequence(left, right);
    if (form === "length") return integer(length);
    if (form === "text") {
      const parts = matches.map((match) => left.slice(match.left, match.left + match.length));
      return bulk(parts.reverse().join(""));
    }
    const shown = matches.filter((match) => match.length >= shortest).map((match) => matchReply(match, withLength));
    return {
      kind: "map",
      entries: [
        [bulk("matches"), array(shown)],
        [bulk("len"), integer(length)],
      ],
    };
  },
};
