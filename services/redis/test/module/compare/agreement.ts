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

/** Redis forgets the sign of a zero score only in small sorted sets. The machine always does. */
const zeroSign = ({ type, value }: Wire): Wire => {
  if (Array.isArray(value)) return { type, value: value.map(zeroSign) };
  return { type, value: value === "-0" ? "0" : value };
};

/** For about one double in a thousand, Redis prints a digit more than necessary, or another last digit. The value is the same. */
const longDoubles = ({ type, value }: Wire): Wire => {
  if (Array.isArray(value)) return { type, value: value.map(longDoubles) };
  const isLong = typeof value === "string" && /^-?[0-9.]{17,}(?:e[+-][0-9]+)?$/.test(value);
  return { type, value: isLong && Number.isFinite(Number(value)) ? formatDouble(Number(value)) : value };
};

/** Sets and hashes have no order. */
const unordered: Agreement = (ours, theirs) => equal(sorted(ours), sorted(theirs), []);

/** As `unordered`, for a flat list of fields and values. */
const unorderedPairs: Agreement = (ours, theirs) => equal(sorted(paired(ours)), sorted(paired(theirs)), []);

const paired = ({ type, value }: Wire): Wire => {
  if (!Array.isArray(value)) return { type, value };
  const pairs: Wire[] = [];
  for (let at = 0; at < value.length; at += 2) pairs.push({ type: "*", value: value.slice(at, at + 2) });
  return { type, value: pairs };
};

/** The commands run at slightly different times, so a time to live may differ by a second. */
const withinSeconds =
  (unit: number): Agreement =>
  (ours, theirs) => {
    const [left, right] = [Number(ours.value), Number(theirs.value)];
    if (ours.type !== ":" || theirs.type !== ":" || left < 0 || right < 0) return equal(ours, theirs, []);
    return Math.abs(left - right) * unit <= 1500;
  };

/** For commands that return one value for each field. */
const each =
  (agreement: Agreement): Agreement =>
  (ours, theirs, words) => {
    const [left, right] = [ours.value, theirs.value];
    if (!Array.isArray(left) || !Array.isArray(right)) return equal(ours, theirs, words);
    return left.length === right.length && left.every((item, at) => agreement(item, right[at], words));
  };

/** The reply is random. Only its structure is compared. */
const sameShape: Agreement = (ours, theirs) => {
  if (ours.type !== theirs.type || (ours.value === null) !== (theirs.value === null)) return false;
  if (ours.type === "-") return equal(ours, theirs, []);
  if (!Array.isArray(ours.value)) return true;
  const [left, right] = [ours.value, theirs.value as readonly Wire[]];
  return left.length === right.length && left.every((item, at) => sameShape(item, right[at]!, []));
};

/** As `sameShape`, but a count above the size of the collection returns all elements. */
const chosen: Agreement = (ours, theirs, words) => {
  if (!asksForAll(words[2])) return sameShape(ours, theirs, words);
  const flat = words.length > 3 && Array.isArray(ours.value) && !Array.isArray(ours.value[0]?.value);
  return (flat ? unorderedPairs : unordered)(ours, theirs, words);
};

/** The collections in these tests have fewer than 1,000 entries. */
const asksForAll = (count: string | undefined): boolean => Number(count) >= 1000;

/** The size of a step may differ. Errors must be equal, and a step over the whole collection must return everything. */
const aPage: Agreement = (ours, theirs, words) => {
  if (ours.type === "-" || theirs.type === "-") return equal(ours, theirs, words);
  if (!Array.isArray(ours.value) || !Array.isArray(theirs.value) || theirs.value.length !== 2) return false;
  const count = words.findLastIndex((word) => word.toLowerCase() === "count");
  if (words[2] !== "0" || count < 3 || !asksForAll(words[count + 1])) return ours.value.length === 2;
  const [left, right] = [ours.value, theirs.value as readonly Wire[]];
  const page =
    ["hscan", "zscan"].includes(words[0]!.toLowerCase()) && !/^novalues$/i.test(words.at(-1)!)
      ? unorderedPairs
      : unordered;
  return equal(left[0]!, right[0]!, words) && page(left[1]!, right[1]!, words);
};

/** The compilers describe syntax errors differently. The line must be the same. */
const sameLine: Agreement = (ours, theirs, words) => {
  const place = ({ type, value }: Wire): Wire => ({
    type,
    value: typeof value === "string" ? value.replace(/^(ERR Error compiling .*?:[0-9]+:).*/s, "$1") : value,
  });
  // A script gets a hash as a table, whose keys have no order.
  const isMap = /setresp\(3\).*HGETALL/.test(words[1] ?? "");
  return (isMap ? unorderedPairs : equal)(place(ours), place(theirs), words);
};

/** Redis leaves the order of equal texts open, and that of a set that is not sorted. */
const sortedAlike: Agreement = (ours, theirs, words) => {
  const options = words.slice(2).map((word) => word.toLowerCase());
  const isOpen = options.some((option, at) => option === "by" && !options[at + 1]?.includes("*"));
  if (!options.includes("by") || !(isOpen || options.includes("alpha"))) return equal(ours, theirs, words);
  if (!options.includes("limit")) return unordered(ours, theirs, words);
  return ours.type === theirs.type && ours.value?.length === theirs.value?.length;
};

/** Members at the same distance are in no order. With COUNT, any of them may be missing. */
const aroundAlike: Agreement = (ours, theirs, words) => {
  const options = words.map((word) => word.toLowerCase());
  if (equal(ours, theirs, words)) return true;
  return options.includes("count") ? sameShape(ours, theirs, words) : unordered(ours, theirs, words);
};

/** Replaces what depends on the clock, and the size of Redis's tree. */
const withoutTimes = (wire: Wire, name = ""): Wire => {
  if (/^(idle|inactive|seen-time|active-time|radix-tree-.*)$/.test(name) && wire.value !== "-1")
    return { type: ":", value: "?" };
  if (!Array.isArray(wire.value)) return /^1[0-9]{12}$/.test(String(wire.value)) ? { type: ":", value: "?" } : wire;
  const items: readonly Wire[] = wire.value;
  return { type: wire.type, value: items.map((item, at) => withoutTimes(item, String(items[at - 1]?.value))) };
};
const exceptTimes: Agreement = (ours, theirs) => equal(withoutTimes(ours), withoutTimes(theirs), []);

/** As `exceptTimes`. The third value of a pending entry is its idle time. */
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

/** Whether two replies to a command agree. */
export function agree(words: readonly string[], ours: Wire, theirs: Wire): boolean {
  const name = words[0]?.toLowerCase() ?? "";
  const agreement = AGREEMENTS.get(name) ?? equal;
  if (!name.startsWith("z")) return agreement(ours, theirs, words);
  const scored = zeroSign(ours);
  return agreement(scored, zeroSign(theirs), words) || agreement(scored, longDoubles(zeroSign(theirs)), words);
}
