// Set commands.
//
// Set operations work on the tree keys: a member has the same key in every set, so no member is hashed again.

import {
  ALL_KEYS,
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandFamily,
  type CountedIndex,
  choiceCount,
  countedKeys,
  distinctRanks,
  EMPTY_ARRAY,
  FIRST_KEY,
  filtered,
  INT64_MAX,
  integer,
  isLargePart,
  kernelErrors,
  memberKey,
  memberOf,
  NULL,
  type Reply,
  rangedInteger,
  repeatedChoices,
  syntaxError,
  type TreeEntry,
  TWO_KEYS,
  word,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { inSetOrder } from "./encodings.ts";
import { scanMembers } from "./scan.ts";

/**
 * The operands of a set operation such as SINTER: for each key, the tree that stores its set, or undefined if the key is missing.
 */
type Sets = readonly (CountedIndex | undefined)[];

/**
 * Members of a set, in the form in which the set's tree stores them (a hash followed by the member), in ascending order of that
 * form.
 */
type Members = Iterable<ByteString>;

/**
 * Returns the sets of all given keys. It opens all of them before the set operation starts, so that a key of another type always
 * causes an error, even if the result would not depend on that key.
 */
function openSets({ keys }: CommandContext, names: Arguments): Sets {
  return names.map((name) => keys.readCollection(name, "set")?.index);
}

/** Returns the union of sets. It merges them in pairs, so that no sorting is necessary. */
function union(sets: Sets): Members {
  const present = sets.filter((set) => set !== undefined);
  if (present.length === 0) return [];
  if (present.length === 1) return keysOf(present[0]!);
  const half = present.length >>> 1;
  return merged(union(present.slice(0, half)), union(present.slice(half)));
}

/**
 * Yields the members of a set, as the keys under which its tree stores them, in ascending order of those keys. It sorts them
 * first if the set is small and stored unsorted.
 */
function* keysOf(set: CountedIndex): Generator<ByteString> {
  if (set.isUnsorted) yield* Array.from(set.walk(), ([member]) => member).sort();
  else for (const [member] of set.walk()) yield member;
}

/** Merges two ascending sequences and removes duplicates. */
function* merged(left: Members, right: Members): Generator<ByteString> {
  const ours = left[Symbol.iterator]();
  const theirs = right[Symbol.iterator]();
  let our = ours.next();
  let their = theirs.next();
  while (our.done !== true || their.done !== true) {
    const takeOurs = our.done !== true && (their.done === true || our.value <= their.value);
    const takeTheirs = their.done !== true && (our.done === true || their.value <= our.value);
    yield takeOurs ? (our.value as ByteString) : (their.value as ByteString);
    if (takeOurs) our = ours.next();
    if (takeTheirs) their = theirs.next();
  }
}

/** The members of the first set that are in no other set. */
function* difference([first, ...others]: Sets): Generator<ByteString> {
  if (first === undefined) return;
  const present = others.filter((set) => set !== undefined);
  for (const member of keysOf(first)) {
    if (!present.some((other) => other.has(member))) yield member;
  }
}

/** The members that are in all sets. Iterates over the smallest set. */
function* intersection(sets: Sets): Generator<ByteString> {
  const present = sets.filter((set) => set !== undefined);
  if (present.length < sets.length) return;
  const [smallest, ...others] = present.sort((left, right) => left.size - right.size);
  for (const member of keysOf(smallest!)) {
    if (others.every((other) => other.has(member))) yield member;
  }
}

function membersReply(members: Members): Reply {
  return { kind: "set", items: inSetOrder([...members]).map((member) => bulk(memberOf(member))) };
}

/** Stores the members as a new set, or removes the key if there are none. Returns their number. */
function storeSet({ keys }: CommandContext, key: ByteString, members: Members, event: string): Reply {
  const set = keys.newCollection("set");
  set.index.replaceAll(asEntries(members));
  if (set.index.size > 0) keys.saveCollection(key, set, event);
  else if (keys.read(key) !== undefined) keys.remove(key, "del");
  return integer(set.index.size);
}

function* asEntries(members: Members): Generator<TreeEntry> {
  for (const member of members) yield [member, ""];
}

export const setCommands: CommandFamily = {
  name: "set",
  title: "Sets",
  commands: [
    {
      name: "SADD",
      arity: -3,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary: "Adds members to a set and returns the number of new members.",
      syntax: "SADD key member [member ...]",
      examples: [
        { run: "SADD team ada bob", reply: "(integer) 2" },
        { run: "SADD team bob eve", reply: "(integer) 1" },
        { run: "SCARD team", reply: "(integer) 3" },
      ],
      run({ keys }, [key, ...members]) {
        const set = keys.editCollection(key!, "set");
        const added = set.index.putAll(members.map((member) => [memberKey(member), ""]));
        if (added > 0) keys.saveCollection(key!, set, "sadd");
        return integer(added);
      },
    },
    {
      name: "SREM",
      arity: -3,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Removes members of a set and returns how many existed. The key is removed with its last member.",
      syntax: "SREM key member [member ...]",
      examples: [
        { run: "SADD team ada bob", reply: "(integer) 2" },
        { run: "SREM team bob eve", reply: "(integer) 1" },
        { run: "SREM team ada", reply: "(integer) 1" },
        { run: "SCARD team", reply: "(integer) 0" },
      ],
      run({ keys }, [key, ...members]) {
        const set = keys.readCollection(key!, "set");
        if (set === undefined) return integer(0);
        let removed = 0;
        for (const member of members) if (set.index.delete(memberKey(member))) removed++;
        if (removed > 0) keys.saveCollection(key!, set, "srem");
        return integer(removed);
      },
    },
    {
      name: "SISMEMBER",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary: "Returns whether a set has a member.",
      syntax: "SISMEMBER key member",
      examples: [
        { run: "SADD team ada", reply: "(integer) 1" },
        { run: "SISMEMBER team ada", reply: "(integer) 1" },
        { run: "SISMEMBER team bob", reply: "(integer) 0" },
      ],
      run: ({ keys }, [key, member]) =>
        integer(keys.readCollection(key!, "set")?.index.has(memberKey(member!)) === true ? 1 : 0),
    },
    {
      name: "SMISMEMBER",
      arity: -3,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary: "Returns whether a set has each of several members.",
      syntax: "SMISMEMBER key member [member ...]",
      examples: [
        { run: "SADD team ada", reply: "(integer) 1" },
        { run: "SMISMEMBER team bob ada", reply: "1) (integer) 0\n2) (integer) 1" },
      ],
      run({ keys }, [key, ...members]) {
        const set = keys.readCollection(key!, "set");
        return array(members.map((member) => integer(set?.index.has(memberKey(member)) === true ? 1 : 0)));
      },
    },
    {
      name: "SCARD",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: FIRST_KEY,
      summary: "Returns the number of members of a set.",
      syntax: "SCARD key",
      examples: [
        { run: "SADD team ada bob", reply: "(integer) 2" },
        { run: "SCARD team", reply: "(integer) 2" },
      ],
      run: ({ keys }, [key]) => integer(keys.readCollection(key!, "set")?.index.size ?? 0),
    },
    {
      name: "SMEMBERS",
      arity: 2,
      flags: ["readonly"],
      keys: FIRST_KEY,
      readsWhole: { type: "set", args: [] },
      summary: "Returns all members of a set.",
      syntax: "SMEMBERS key",
      examples: [
        { run: "SADD team ada", reply: "(integer) 1" },
        { run: "SMEMBERS team", reply: '1) "ada"' },
        { run: "SMEMBERS missing", reply: "(empty array)" },
      ],
      run: ({ keys }, [key]) =>
        membersReply(Array.from(keys.readCollection(key!, "set")?.index.walk() ?? [], ([at]) => at)),
    },
    {
      name: "SMOVE",
      arity: 4,
      flags: ["write", "fast"],
      keys: TWO_KEYS,
      summary: "Moves a member from one set to another. Returns 0 if the first set does not have it.",
      syntax: "SMOVE source destination member",
      examples: [
        { run: "SADD todo write test", reply: "(integer) 2" },
        { run: "SMOVE todo done write", reply: "(integer) 1" },
        { run: "SMOVE todo done write", reply: "(integer) 0" },
        { run: "SMEMBERS done", reply: '1) "write"' },
      ],
      run({ keys }, [source, destination, member]) {
        if (keys.read(source!) === undefined) return integer(0);
        const from = keys.editCollection(source!, "set");
        keys.readAs(destination!, "set");
        const position = memberKey(member!);
        if (source === destination) return integer(from.index.has(position) ? 1 : 0);
        if (!from.index.delete(position)) return integer(0);
        keys.saveCollection(source!, from, "srem");
        const to = keys.editCollection(destination!, "set");
        if (to.index.put(position)) keys.saveCollection(destination!, to, "sadd");
        return integer(1);
      },
    },
    {
      name: "SPOP",
      arity: -2,
      flags: ["write", "fast"],
      keys: FIRST_KEY,
      summary: "Removes and returns random members of a set. The key is removed with its last member.",
      syntax: "SPOP key [count]",
      examples: [
        { run: "SADD hat rabbit", reply: "(integer) 1" },
        { run: "SPOP hat", reply: '"rabbit"' },
        { run: "SPOP hat", reply: "(nil)" },
        { run: "SPOP hat 3", reply: "(empty array)" },
      ],
      run({ keys, random }, [key, count, ...rest]) {
        if (rest.length > 0) throw syntaxError();
        const wanted = count === undefined ? 1 : rangedInteger(count, 0, Number(INT64_MAX), kernelErrors.notPositive);
        const set = keys.readCollection(key!, "set");
        if (set === undefined) return count === undefined ? NULL : membersReply([]);
        if (wanted === 0) return membersReply([]);
        const { index } = set;
        const popped: string[] = [];
        if (wanted >= index.size && count !== undefined) {
          for (const [member] of index.walk()) popped.push(member);
          index.removeRange(0, index.size);
        } else if (!index.isUnsorted && isLargePart(wanted, index.size)) {
          // Selection sampling: each member is removed with the probability `missing / left`.
          let left = index.size;
          let missing = wanted;
          const keep = ([member]: TreeEntry): boolean => {
            if (random.below(left--) >= missing) return true;
            missing--;
            popped.push(member);
            return false;
          };
          index.replaceAll(filtered(index.walk(), keep));
        } else {
          while (popped.length < wanted) {
            const rank = random.below(index.size);
            popped.push(index.at(rank)![0]);
            index.removeAt(rank);
          }
        }
        keys.saveCollection(key!, set, "spop");
        return count === undefined ? bulk(memberOf(popped[0]!)) : membersReply(popped);
      },
    },
    {
      name: "SRANDMEMBER",
      arity: -2,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary:
        "Returns random members of a set. They are distinct if `count` is positive, and may repeat if it is negative.",
      syntax: "SRANDMEMBER key [count]",
      examples: [
        { run: "SADD coin heads", reply: "(integer) 1" },
        { run: "SRANDMEMBER coin", reply: '"heads"' },
        { run: "SRANDMEMBER coin 5", reply: '1) "heads"' },
        { run: "SRANDMEMBER coin -2", reply: '1) "heads"\n2) "heads"' },
      ],
      run(context, [key, count, ...rest]) {
        if (rest.length > 0) throw syntaxError();
        const wanted = count === undefined ? undefined : choiceCount(count);
        const index = context.keys.readCollection(key!, "set")?.index;
        if (wanted === undefined)
          return index === undefined ? NULL : bulk(memberOf(index.at(context.random.below(index.size))![0]));
        if (index === undefined || wanted === 0) return EMPTY_ARRAY;
        return array(choose(context, index, wanted).map((member) => bulk(memberOf(member))));
      },
    },
    {
      name: "SINTER",
      arity: -2,
      flags: ["readonly"],
      keys: ALL_KEYS,
      summary: "Returns the intersection of sets.",
      syntax: "SINTER key [key ...]",
      examples: [
        { run: "SADD a x y", reply: "(integer) 2" },
        { run: "SADD b y z", reply: "(integer) 2" },
        { run: "SINTER a b", reply: '1) "y"' },
      ],
      run: (context, keys) => membersReply(intersection(openSets(context, keys))),
    },
    {
      name: "SINTERCARD",
      arity: -3,
      flags: ["readonly"],
      keys: countedKeys(1),
      summary:
        "Returns the number of members in the intersection of sets. Counting stops at the limit; 0 means no limit.",
      syntax: "SINTERCARD numkeys key [key ...] [LIMIT limit]",
      examples: [
        { run: "SADD a x y z", reply: "(integer) 3" },
        { run: "SADD b y z", reply: "(integer) 2" },
        { run: "SINTERCARD 2 a b", reply: "(integer) 2" },
        { run: "SINTERCARD 2 a b LIMIT 1", reply: "(integer) 1" },
      ],
      run(context, [number, ...words]) {
        const count = rangedInteger(number!, 1, Infinity, kernelErrors.keyCountNotPositive);
        if (count > words.length) throw errors.keyCountTooLarge();
        const limit = limitOf(words.slice(count));
        let shared = 0;
        for (const _ of intersection(openSets(context, words.slice(0, count)))) {
          shared++;
          if (shared === limit) break;
        }
        return integer(shared);
      },
    },
    {
      name: "SINTERSTORE",
      arity: -3,
      flags: ["write", "grows"],
      keys: ALL_KEYS,
      summary: "Stores the intersection of sets in a key, which is overwritten. Returns the number of members.",
      syntax: "SINTERSTORE destination key [key ...]",
      examples: [
        { run: "SADD a x y", reply: "(integer) 2" },
        { run: "SADD b y z", reply: "(integer) 2" },
        { run: "SINTERSTORE c a b", reply: "(integer) 1" },
        { run: "SMEMBERS c", reply: '1) "y"' },
      ],
      run: (context, [destination, ...keys]) =>
        storeSet(context, destination!, intersection(openSets(context, keys)), "sinterstore"),
    },
    {
      name: "SUNION",
      arity: -2,
      flags: ["readonly"],
      keys: ALL_KEYS,
      summary: "Returns the union of sets.",
      syntax: "SUNION key [key ...]",
      examples: [
        { run: "SADD a x y", reply: "(integer) 2" },
        { run: "SADD b y z", reply: "(integer) 2" },
        { run: "SUNION a b", reply: '1) "y"\n2) "x"\n3) "z"' },
      ],
      run: (context, keys) => membersReply(union(openSets(context, keys))),
    },
    {
      name: "SUNIONSTORE",
      arity: -3,
      flags: ["write", "grows"],
      keys: ALL_KEYS,
      summary: "Stores the union of sets in a key, which is overwritten. Returns the number of members.",
      syntax: "SUNIONSTORE destination key [key ...]",
      examples: [
        { run: "SADD a x y", reply: "(integer) 2" },
        { run: "SADD b y z", reply: "(integer) 2" },
        { run: "SUNIONSTORE c a b", reply: "(integer) 3" },
        { run: "SMEMBERS c", reply: '1) "y"\n2) "x"\n3) "z"' },
      ],
      run: (context, [destination, ...keys]) =>
        storeSet(context, destination!, union(openSets(context, keys)), "sunionstore"),
    },
    {
      name: "SDIFF",
      arity: -2,
      flags: ["readonly"],
      keys: ALL_KEYS,
      summary: "Returns the members of the first set that are in none of the other sets.",
      syntax: "SDIFF key [key ...]",
      examples: [
        { run: "SADD a x y", reply: "(integer) 2" },
        { run: "SADD b y z", reply: "(integer) 2" },
        { run: "SDIFF a b", reply: '1) "x"' },
      ],
      run: (context, keys) => membersReply(difference(openSets(context, keys))),
    },
    {
      name: "SDIFFSTORE",
      arity: -3,
      flags: ["write", "grows"],
      keys: ALL_KEYS,
      summary:
        "Stores the members of the first set that are in none of the other sets in a key, which is overwritten. Returns their number.",
      syntax: "SDIFFSTORE destination key [key ...]",
      examples: [
        { run: "SADD a x y", reply: "(integer) 2" },
        { run: "SADD b y z", reply: "(integer) 2" },
        { run: "SDIFFSTORE c a b", reply: "(integer) 1" },
        { run: "SMEMBERS c", reply: '1) "x"' },
      ],
      run: (context, [destination, ...keys]) =>
        storeSet(context, destination!, difference(openSets(context, keys)), "sdiffstore"),
    },
    {
      name: "SSCAN",
      arity: -3,
      flags: ["readonly"],
      keys: FIRST_KEY,
      summary:
        "Returns some members of a set, and the cursor for the next call. Start with cursor 0; the scan is complete when the returned cursor is 0. Members that exist during the whole scan are returned at least once.",
      syntax: "SSCAN key cursor [MATCH pattern] [COUNT count]",
      examples: [
        { run: "SADD team ada", reply: "(integer) 1" },
        { run: "SSCAN team 0", reply: '1) "0"\n2) 1) "ada"' },
        { run: "SSCAN team 0 MATCH b*", reply: '1) "0"\n2) (empty array)' },
      ],
      run: (context, args) => scanMembers(context, args, "set", (member) => [member]),
    },
  ],
};

/** Parses the LIMIT option of SINTERCARD. Returns 0 if there is no limit. */
function limitOf(options: Arguments): number {
  let limit = 0;
  for (let at = 0; at < options.length; at += 2) {
    const value = options[at + 1];
    if (word(options[at]) !== "limit" || value === undefined) throw syntaxError();
    limit = rangedInteger(value, 0, Infinity, errors.limitNegative);
  }
  return limit;
}

function choose(context: CommandContext, index: CountedIndex, count: number): readonly string[] {
  if (count >= index.size) return Array.from(index.walk(), ([member]) => member);
  if (count > 0) return distinctRanks(context.random, index.size, count).map((rank) => index.at(rank)![0]);
  return repeatedChoices(context, index.size, -count, (rank) => {
    const [member] = index.at(rank)!;
    return { chosen: member, bytes: member.length };
  });
}
