// A sorted set as two counted indexes: members ordered by score, and scores by member.
//
// A score is stored as 8 bytes that sort as the doubles do, infinities included. Zero has no sign, so equal scores have
// equal bytes. NaN does not occur: every command rejects it or replaces it by 0.
import {
  afterPrefix,
  array,
  ByteMap,
  type ByteString,
  bulk,
  type Collection,
  type CommandContext,
  cursorOf,
  double,
  filtered,
  isLargePart,
  memberKey,
  memberOf,
  type Reply,
  type TreeEntry,
} from "@quorate/machine";

const SCORE_BYTES = 8;

const view = new DataView(new ArrayBuffer(SCORE_BYTES));
const SIGN = 0x8000_0000;

export function packScore(score: number): ByteString {
  view.setFloat64(0, score === 0 ? 0 : score);
  let high = view.getUint32(0);
  let low = view.getUint32(4);
  // Doubles are sign and magnitude, so the bits of negative numbers are inverted.
  if (high < SIGN) high += SIGN;
  else {
    high = ~high >>> 0;
    low = ~low >>> 0;
  }
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  );
}

/**
 * Decodes the score of a sorted-set member from the first 8 bytes of `text`. They are in the encoding whose byte order equals the
 * numeric order of the scores.
 */
export function readScore(text: ByteString): number {
  let high = readU32(text, 0);
  let low = readU32(text, 4);
  if (high >= SIGN) high -= SIGN;
  else {
    high = ~high >>> 0;
    low = ~low >>> 0;
  }
  view.setUint32(0, high);
  view.setUint32(4, low);
  return view.getFloat64(0);
}

/**
 * Returns the exclusive upper bound for the index keys of all sorted-set members with this score. Such a key starts with the
 * encoded score, and the result is the smallest byte string that is greater than every string with that prefix.
 */
export function afterScore(score: number): ByteString {
  return afterPrefix(packScore(score))!;
}

function readU32(text: ByteString, offset: number): number {
  const high = (text.charCodeAt(offset) << 8) | text.charCodeAt(offset + 1);
  return high * 0x1_0000 + ((text.charCodeAt(offset + 2) << 8) | text.charCodeAt(offset + 3));
}

export interface ScoredMember {
  readonly member: ByteString;
  readonly score: number;
}

/** A range of consecutive members of a sorted set: the rank of the first member, and the number of members. */
export interface Stretch {
  readonly first: number;
  readonly count: number;
}

export class SortedSet {
  readonly collection: Collection;

  constructor(collection: Collection) {
    this.collection = collection;
  }

  get size(): number {
    return this.collection.index.size;
  }

  score(member: ByteString): number | undefined {
    const packed = this.#scores.get(memberKey(member));
    return packed === undefined ? undefined : readScore(packed);
  }

  /** The rank of a member, or undefined if it is missing. */
  rank(member: ByteString): number | undefined {
    const packed = this.#scores.get(memberKey(member));
    return packed === undefined ? undefined : this.collection.index.rank(packed + member);
  }

  /** Sets the score of a member. `before` is its current score; undefined if it is new. */
  set(member: ByteString, score: number, before: number | undefined): void {
    const packed = packScore(score);
    if (before !== undefined) this.collection.index.delete(packScore(before) + member);
    this.collection.index.put(packed + member);
    this.#scores.put(memberKey(member), packed);
  }

  /** Removes a member. Returns false if it is missing. */
  delete(member: ByteString): boolean {
    const key = memberKey(member);
    const packed = this.#scores.get(key);
    if (packed === undefined) return false;
    this.collection.index.delete(packed + member);
    this.#scores.delete(key);
    return true;
  }

  at(rank: number): ScoredMember {
    return unpack(this.collection.index.at(rank)![0]);
  }

  /** The members of a range, in ascending or descending order. */
  slice({ first, count }: Stretch, reverse = false): ScoredMember[] {
    const from = reverse ? first + count - 1 : first;
    return this.collection.index.slice(from, count, reverse).map(([key]) => unpack(key));
  }

  /** All members in ascending order. */
  *[Symbol.iterator](): Generator<ScoredMember> {
    for (const [key] of this.collection.index.walk()) yield unpack(key);
  }

  /**
   * Removes a range of consecutive members from the sorted set. In the index from members to scores, it either deletes their
   * entries one by one or rebuilds the index from the remaining entries, whichever is faster.
   */
  deleteStretch({ first, count }: Stretch): void {
    const { index } = this.collection;
    if (!isLargePart(count, index.size)) {
      for (const { member } of this.slice({ first, count })) this.#scores.delete(memberKey(member));
    } else if (count < index.size) this.#keepScoresOutside(index.at(first)![0], index.at(first + count - 1)![0]);
    // If all members are removed, the caller removes the key with its scores.
    index.removeRange(first, count);
  }

  /**
   * Rebuilds the index from members to scores without the members from `from` to `to`, inclusive. Both bounds consist of an
   * encoded score followed by a member.
   */
  #keepScoresOutside(from: ByteString, to: ByteString): void {
    const lowest = from.slice(0, SCORE_BYTES);
    const highest = to.slice(0, SCORE_BYTES);
    this.#scores.replaceAll(
      filtered(this.#scores.walk(), ([member, packed]) => {
        // The score alone decides for most members.
        if (packed < lowest || packed > highest) return true;
        if (packed > lowest && packed < highest) return false;
        const key = packed + memberOf(member);
        return key < from || key > to;
      }),
    );
  }

  /** Replaces all members of the set. The new members must be distinct and in ascending order. */
  replaceAll(members: readonly ScoredMember[]): void {
    this.collection.index.replaceAll(entriesByScore(members));
    this.#scores.replaceAll(entriesByMember(members));
  }

  get #scores(): NonNullable<Collection["scores"]> {
    return this.collection.scores!;
  }
}

/** A batch of score changes for one sorted set. It holds all scores in a map, and `save` rewrites the whole set. */
export class ScoreChanges {
  readonly #set: SortedSet;
  readonly #scores = new ByteMap<number>();

  constructor(set: SortedSet) {
    this.#set = set;
    for (const { member, score } of set) this.#scores.set(member, score);
  }

  score(member: ByteString): number | undefined {
    return this.#scores.get(member);
  }

  set(member: ByteString, score: number): void {
    this.#scores.set(member, score);
  }

  save(): void {
    this.#set.replaceAll(Array.from(this.#scores, ([member, score]) => ({ member, score })).sort(compareScored));
  }
}

function* entriesByScore(members: readonly ScoredMember[]): Generator<TreeEntry> {
  for (const { member, score } of members) yield [packScore(score) + member, ""];
}

function* entriesByMember(members: readonly ScoredMember[]): Generator<TreeEntry> {
  for (const rank of orderOfKeys(members)) {
    const { member, score } = members[rank]!;
    yield [memberKey(member), packScore(score)];
  }
}

/**
 * Returns the indexes into `members` in the order in which a sorted set's index from members to scores stores them: by the hash
 * of the member, then by the member.
 */
function orderOfKeys(members: readonly ScoredMember[]): Uint32Array {
  const positions = Float64Array.from(members, ({ member }) => cursorOf(member));
  const order = Uint32Array.from(members.keys());
  return order.sort(
    (left, right) => positions[left]! - positions[right]! || (members[left]!.member < members[right]!.member ? -1 : 1),
  );
}

/** The sorted set of a key, or undefined if the key is missing. */
export function readSortedSet({ keys }: CommandContext, key: ByteString): SortedSet | undefined {
  const collection = keys.readCollection(key, "zset");
  return collection === undefined ? undefined : new SortedSet(collection);
}

/** The sorted set of a key, or a new one if the key is missing. */
export function editSortedSet({ keys }: CommandContext, key: ByteString): SortedSet {
  return new SortedSet(keys.editCollection(key, "zset"));
}

/** Stores members as a sorted set, or removes the key if there are none. The members must be distinct and in ascending order. */
export function storeSortedSet(
  { keys }: CommandContext,
  key: ByteString,
  members: readonly ScoredMember[],
  event: string,
): void {
  if (members.length === 0) {
    if (keys.read(key) !== undefined) keys.remove(key, "del");
    return;
  }
  const set = new SortedSet(keys.newCollection("zset"));
  set.replaceAll(members);
  keys.saveCollection(key, set.collection, event);
}

/** Compares two members of a sorted set by score, then by name. */
export function compareScored(left: ScoredMember, right: ScoredMember): number {
  if (left.score !== right.score) return left.score < right.score ? -1 : 1;
  return left.member < right.member ? -1 : left.member > right.member ? 1 : 0;
}

function unpack(key: ByteString): ScoredMember {
  return { member: key.slice(SCORE_BYTES), score: readScore(key) };
}

export function membersReply(members: readonly ScoredMember[], withScores: boolean): Reply {
  if (!withScores) return array(members.map(({ member }) => bulk(member)));
  return { kind: "pairs", entries: members.map(({ member, score }) => [bulk(member), double(score)] as const) };
}

export function nestedReply(members: readonly ScoredMember[]): Reply {
  return array(members.map(({ member, score }) => array([bulk(member), double(score)])));
}
