// Decides whether a reply of the machine agrees with the reply of Redis. They must be equal, except for the rules in
// this file. See docs/reference/redis-compatibility.md.
import { formatDouble } from "@quorate/machine";
import { printWire, type Wire } from "./wire.ts";

type Agreement = (ours: Wire, theirs: Wire, words: readonly string[]) => boolean;

const equal: Agreement = (ours, theirs) => printWire(ours) === printWire(theirs);

const sorted = ({ type, value }: Wire): Wire => ({
  type,
  value: Array.isArray(value) ? value.toSorted((left, right) => (printWire(left) < printWire(right) ? -1 : 1)) : value,
});

/**
 * Replaces each "-0" in a reply by "0", before Quorate's reply is compared with that of Redis. Quorate always drops the sign of a
 * zero score, but Redis does so only in small sorted sets.
 */
const zeroSign = ({ type, value }: Wire): Wire => {
  if (Array.isArray(value)) return { type, value: value.map(zeroSign) };
  return { type, value: value === "-0" ? "0" : value };
};

/**
 * Reformats the floating-point numbers with many digits in a reply of Redis as Quorate prints them, so that the replies can be
 * compared. For about one number in a thousand, Redis prints one digit more than necessary, or another last digit, although the
 * value is the same.
 */
const longDoubles = ({ type, value }: Wire): Wire => {
  if (Array.isArray(value)) return { type, value: value.map(longDoubles) };
  const isLong = typeof value === "string" && /^-?[0-9.]{17,}(?:e[+-][0-9]+)?$/.test(value);
  return { type, value: isLong && Number.isFinite(Number(value)) ? formatDouble(Number(value)) : value };
};

/** Compares two replies regardless of the order of their items, because sets and hashes have no order. */
const unordered: Agreement = (ours, theirs) => equal(sorted(ours), sorted(theirs), []);

/** Compares two flat lists of fields and values, regardless of the order of the pairs. */
const unorderedPairs: Agreement = (ours, theirs) => equal(sorted(paired(ours)), sorted(paired(theirs)), []);

const paired = ({ type, value }: Wire): Wire => {
  if (!Array.isArray(value)) return { type, value };
  const pairs: Wire[] = [];
  for (let at = 0; at < value.length; at += 2) pairs.push({ type: "*", value: value.slice(at, at + 2) });
  return { type, value: pairs };
};

/**
 * Returns a function that compares Quorate's and Redis's replies with a time to live. It lets them differ by up to 1.5 s, because
 * the two systems run the command at slightly different times. `unit` is the unit of the reply in milliseconds.
 */
const withinSeconds =
  (unit: number): Agreement =>
  (ours, theirs) => {
    const left = Number(ours.value);
    const right = Number(theirs.value);
    if (ours.type !== ":" || theirs.type !== ":" || left < 0 || right < 0) return equal(ours, theirs, []);
    return Math.abs(left - right) * unit <= 1500;
  };

/**
 * Returns a function that compares two array replies item by item with `agreement`. It is for commands that return one value for
 * each field of a hash.
 */
const each =
  (agreement: Agreement): Agreement =>
  (ours, theirs, words) => {
    const left = ours.value;
    const right = theirs.value;
    if (!Array.isArray(left) || !Array.isArray(right)) return equal(ours, theirs, words);
    return left.length === right.length && left.every((item, at) => agreement(item, right[at], words));
  };

/** Compares only the structure of two replies, for commands whose reply is random. */
const sameShape: Agreement = (ours, theirs) => {
  if (ours.type !== theirs.type || (ours.value === null) !== (theirs.value === null)) return false;
  if (ours.type === "-") return equal(ours, theirs, []);
  if (!Array.isArray(ours.value)) return true;
  const left = ours.value;
  const right = theirs.value as readonly Wire[];
  return left.length === right.length && left.every((item, at) => sameShape(item, right[at]!, []));
};

/**
 * Compares Quorate's and Redis's replies to a command that chooses random elements, such as SRANDMEMBER. Only the structure of
 * the replies must agree. But if the command asks for more elements than the collection has, both replies must contain the same
 * elements.
 */
const chosen: Agreement = (ours, theirs, words) => {
  if (!asksForAll(words[2])) return sameShape(ours, theirs, words);
  const flat = words.length > 3 && Array.isArray(ours.value) && !Array.isArray(ours.value[0]?.value);
  return (flat ? unorderedPairs : unordered)(ours, theirs, words);
};

/**
 * Whether the count argument of a command is large enough for the reply to contain the whole collection. The collections in these
 * tests have fewer than 1,000 entries.
 */
const asksForAll = (count: string | undefined): boolean => Number(count) >= 1000;

/**
 * Compares Quorate's and Redis's replies to a scan command, such as SSCAN. Their pages may differ in size, so the elements are
 * compared only if the command asks for the whole collection in one page. Errors must be equal.
 */
const aPage: Agreement = (ours, theirs, words) => {
  if (ours.type === "-" || theirs.type === "-") return equal(ours, theirs, words);
  if (!Array.isArray(ours.value) || !Array.isArray(theirs.value) || theirs.value.length !== 2) return false;
  const count = words.findLastIndex((word) => word.toLowerCase() === "count");
  if (words[2] !== "0" || count < 3 || !asksForAll(words[count + 1])) return ours.value.length === 2;
  const left = ours.value;
  const right = theirs.value as readonly Wire[];
  const page =
    ["hscan", "zscan"].includes(words[0]!.toLowerCase()) && !/^novalues$/i.test(words.at(-1)!)
      ? unorderedPairs
      : unordered;
  return equal(left[0]!, right[0]!, words) && page(left[1]!, right[1]!, words);
};

/**
 * Compares Quorate's and Redis's replies to a command that runs or loads a script. For a syntax error, only the line number must
 * be equal, because the two Lua compilers word such errors differently.
 */
const sameLine: Agreement = (ours, theirs, words) => {
  const place = ({ type, value }: Wire): Wire => ({
    type,
    value: typeof value === "string" ? value.replace(/^(ERR Error compiling .*?:[0-9]+:).*/s, "$1") : value,
  });
  // A script gets a hash as a table, whose keys have no order.
  const isMap = /setresp\(3\).*HGETALL/.test(words[1] ?? "");
  return (isMap ? unorderedPairs : equal)(place(ours), place(theirs), words);
};

/**
 * Compares the replies of `SORT`. It ignores the order where Redis leaves it undefined: among equal strings, and for a set that
 * is not sorted.
 */
const sortedAlike: Agreement = (ours, theirs, words) => {
  const options = words.slice(2).map((word) => word.toLowerCase());
  const isOpen = options.some((option, at) => option === "by" && !options[at + 1]?.includes("*"));
  if (!options.includes("by") || !(isOpen || options.includes("alpha"))) return equal(ours, theirs, words);
  if (!options.includes("limit")) return unordered(ours, theirs, words);
  return ours.type === theirs.type && ours.value?.length === theirs.value?.length;
};

/**
 * Compares Quorate's and Redis's replies to a geo search, regardless of the order of the results, because results at the same
 * distance have no defined order. With COUNT, the two systems may even return different ones of these results, so only the
 * structure is compared.
 */
const aroundAlike: Agreement = (ours, theirs, words) => {
  const options = words.map((word) => word.toLowerCase());
  if (equal(ours, theirs, words)) return true;
  return options.includes("count") ? sameShape(ours, theirs, words) : unordered(ours, theirs, words);
};

/**
 * Returns a reply to a stream command in which a placeholder replaces the values that cannot be equal in Quorate and Redis:
 * times, and the sizes of Redis's internal radix tree.
 */
const withoutTimes = (wire: Wire, name = ""): Wire => {
  if (/^(idle|inactive|seen-time|active-time|radix-tree-.*)$/.test(name) && wire.value !== "-1")
    return { type: ":", value: "?" };
  if (!Array.isArray(wire.value)) return /^1[0-9]{12}$/.test(String(wire.value)) ? { type: ":", value: "?" } : wire;
  const items: readonly Wire[] = wire.value;
  return { type: wire.type, value: items.map((item, at) => withoutTimes(item, String(items[at - 1]?.value))) };
};
const exceptTimes: Agreement = (ours, theirs) => equal(withoutTimes(ours), withoutTimes(theirs), []);

/**
 * Compares Quorate's and Redis's replies to `XPENDING`, and ignores the values that depend on the clock. These include the idle
 * time, which is the third value of each pending entry.
 */
const pendingAlike: Agreement = (ours, theirs, words) => {
  const withoutIdle = ({ type, value }: Wire): Wire =>
    Array.isArray(value) && words.length > 3
      ? {
          type,
          value: value.map((entry: Wire) => ({ ...entry, value: (entry.value as readonly Wire[]).toSpliced(2, 1) })),
        }
      : { type, value };
  return equal(withoutIdle(ours), withoutIdle(theirs), words);
};

const AGREEMENTS: ReadonlyMap<string, Agreement> = new Map([
  ["keys", unordered],
  ["smembers", unordered],
  ["sunion", unordered],
  ["sinter", unordered],
  ["sdiff", unordered],
  ["hkeys", unordered],
  ["hvals", unordered],
  ["hgetall", unorderedPairs],
  ["ttl", withinSeconds(1000)],
  ["pttl", withinSeconds(1)],
  ["expiretime", withinSeconds(1000)],
  ["pexpiretime", withinSeconds(1)],
  ["httl", each(withinSeconds(1000))],
  ["hpttl", each(withinSeconds(1))],
  ["hexpiretime", each(withinSeconds(1000))],
  ["hpexpiretime", each(withinSeconds(1))],
  ["randomkey", sameShape],
  ["srandmember", chosen],
  ["spop", chosen],
  ["hrandfield", chosen],
  ["zrandmember", chosen],
  ["object", sameShape],
  ["sort", sortedAlike],
  ["sort_ro", sortedAlike],
  ["xinfo", exceptTimes],
  ["xpending", pendingAlike],
  ["geosearch", aroundAlike],
  ["georadius", aroundAlike],
  ["georadius_ro", aroundAlike],
  ["georadiusbymember", aroundAlike],
  ["georadiusbymember_ro", aroundAlike],
  ["scan", aPage],
  ["sscan", aPage],
  ["hscan", aPage],
  ["zscan", aPage],
  ["eval", sameLine],
  ["eval_ro", sameLine],
  ["script", sameLine],
  ["function", sameLine],
]);

/**
 * Whether Quorate's reply `ours` to the command `words` matches the reply `theirs` of a real Redis. They must be equal, apart
 * from the differences that are allowed for this command.
 */
export function agree(words: readonly string[], ours: Wire, theirs: Wire): boolean {
  const name = words[0]?.toLowerCase() ?? "";
  const agreement = AGREEMENTS.get(name) ?? equal;
  if (!name.startsWith("z")) return agreement(ours, theirs, words);
  const scored = zeroSign(ours);
  return agreement(scored, zeroSign(theirs), words) || agreement(scored, longDoubles(zeroSign(theirs)), words);
}
