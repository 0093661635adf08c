// Copies the events of contracts to streams. The ledger never depends on a stream: an entry that cannot be added is lost, and the
// reader finds a gap in the field `sequence`.
import {
  type Arguments,
  array,
  ByteMap,
  type ByteString,
  bulk,
  type CommandContext,
  integer,
  OK,
  type Owner,
  packOwner,
  type Reply,
  rangedInteger,
  SYSTEM,
  sized,
  syntaxError,
  Unpacker,
  type UnpaidWork,
  unpackOwner,
  varint,
  word,
} from "@quorate/machine";
import type { StoredLog, StoredTransaction } from "./blocks.ts";
import { hexOf, packHex } from "./encoding.ts";
import { errors } from "./errors.ts";
import { FOLLOW_COUNT, FOLLOWS, type Ledger } from "./ledger.ts";
import { addressParameter, hashParameter } from "./parameters.ts";

const FOLLOWS_MAX = 1024;
const PER_ADDRESS_MAX = 16;
/**
 * The divisor for the limits on the subscriptions (`ETH.FOLLOW`) of a user that is not an administrator. Such a user may have
 * 1/`SHARES` of the maximum number of all subscriptions, and 1/`SHARES` of the maximum number for one contract address.
 */
const SHARES = 4;
const LENGTH_DEFAULT = 100_000;
/**
 * The maximum total size of the entries that `ETH.FOLLOW` appends to streams for the events of one ledger block. The size of an
 * entry is that of the event's data in hexadecimal, plus `ENTRY_BYTES`.
 */
const BLOCK_BYTES_MAX = 8 * 1024 * 1024;
const USER_BLOCK_BYTES_MAX = BLOCK_BYTES_MAX / 2;
const ENTRY_BYTES = 512;
/**
 * The step limit, per user and ledger block, for checking that the user may write to the streams of its `ETH.FOLLOW`
 * subscriptions. The check matches the stream names against the user's key patterns. These steps do not count toward the other
 * step limits of the hook that ends the commit.
 */
const USER_BLOCK_STEPS_MAX = 20_000;

interface Follow {
  /** The first topic that an event must have. Empty matches all events. */
  readonly topic: ByteString;
  readonly stream: ByteString;
  readonly length: number;
  /**
   * The number of contract events that have matched this subscription so far. The entries of the stream carry this count, so that
   * a reader can detect a lost entry.
   */
  sequence: number;
  readonly owner: Owner;
}

function unpackFollows(record: ByteString): Follow[] {
  const follows: Follow[] = [];
  for (const from = new Unpacker(record); !from.done;) {
    const topic = from.sized();
    const stream = from.sized();
    const owner = unpackOwner(from);
    follows.push({ topic, stream, owner, length: from.varint(), sequence: from.varint() });
  }
  return follows;
}

function packFollows(follows: readonly Follow[]): ByteString {
  return follows
    .map(({ length, owner, sequence, stream, topic }) => {
      return sized(topic) + sized(stream) + packOwner(owner) + varint(length) + varint(sequence);
    })
    .join("");
}

const countOf = (ledger: Ledger): number => Number(ledger.get(FOLLOW_COUNT));
const read = (ledger: Ledger, key: ByteString): readonly Follow[] => unpackFollows(ledger.get(key));

function readAll(ledger: Ledger): readonly (readonly [key: ByteString, follows: readonly Follow[]])[] {
  return ledger.records.range({ from: FOLLOWS, to: "g", limit: FOLLOWS_MAX + 1 }).map(([key, record]) => {
    const follows = unpackFollows(record);
    ledger.charge(follows.length);
    return [key, follows];
  });
}

function write(ledger: Ledger, key: ByteString, before: readonly Follow[], after: readonly Follow[]): void {
  const count = countOf(ledger) + after.length - before.length;
  ledger.set(key, packFollows(after));
  ledger.set(FOLLOW_COUNT, count === 0 ? "" : String(count));
}

/**
 * Parses the contract address, event topic and stream name in the arguments, and looks up the subscription (`ETH.FOLLOW`) that
 * copies those events to that stream. In the result, `old` is that subscription, if it exists, and `others` are the other
 * subscriptions to the same contract.
 */
function find(ledger: Ledger, [address, name, stream = ""]: Arguments) {
  const key = FOLLOWS + packHex(addressParameter(address, "address"));
  const topic = name === "*" ? "" : hashParameter(name, "topic");
  const all = read(ledger, key);
  const old = all.find((each) => each.topic === topic && each.stream === stream);
  return { key, topic, stream, all, old, others: all.filter((each) => each !== old) };
}

export function follow(ledger: Ledger, args: Arguments): Reply {
  const [, , , option, count = String(LENGTH_DEFAULT)] = args;
  if (args.length !== 3 && (args.length !== 5 || word(option) !== "maxlen")) throw syntaxError();
  const length = rangedInteger(count, 1, 2 ** 40, () => errors.invalidArgument("MAXLEN must be a positive integer"));
  const { context } = ledger;
  const { all, key, old, others, stream, topic } = find(ledger, args);
  context.check(appendTo(stream));
  context.keys.checkUnreserved(stream);
  const owner = context.access.owner;
  write(ledger, key, all, [...others, { topic, stream, length, owner, sequence: old?.sequence ?? 0 }]);
  keepLimit(ledger, [[key, read(ledger, key)]], PER_ADDRESS_MAX);
  if (countOf(ledger) > FOLLOWS_MAX / SHARES) keepLimit(ledger, readAll(ledger), FOLLOWS_MAX);
  return OK;
}

/**
 * Enforces `limit` on the number of subscriptions (`ETH.FOLLOW`) in `records`. It throws if the current user is not an
 * administrator and has more than its share of the limit. If the total is above the limit, it removes the subscriptions whose
 * user no longer exists, or throws if there are none.
 *
 * A subscription can lose its user without `USER.DROP`, when the cluster gets its first users or enters signed-command mode.
 */
function keepLimit(ledger: Ledger, records: ReturnType<typeof readAll>, limit: number): void {
  const { access } = ledger.context;
  const { id, name } = access.owner;
  const isOwn = ({ owner }: Follow): boolean => owner.id === id && owner.name === name;
  const all = records.flatMap(([, follows]) => follows);
  if (!access.isAdministrator && all.filter(isOwn).length > limit / SHARES)
    throw errors.tooManyOwnFollows(FOLLOWS_MAX / SHARES, PER_ADDRESS_MAX / SHARES);
  if (all.length <= limit) return;
  const hasUser = ({ owner }: Follow): boolean => access.exists(owner);
  if (all.every(hasUser)) throw errors.tooManyFollows(FOLLOWS_MAX, PER_ADDRESS_MAX);
  for (const [key, follows] of records)
    if (!follows.every(hasUser)) write(ledger, key, follows, follows.filter(hasUser));
}

const appendTo = (stream: ByteString): Arguments => ["XADD", stream, "*", "field", "value"];

/**
 * Returns a function that checks whether the user that created a subscription to contract events (`ETH.FOLLOW`) may append to the
 * stream that receives these events. The check is needed because the hook that appends the events runs with all permissions. The
 * rules are the same as for the commands of timers. Use the returned function for one ledger block only, because it limits the
 * steps of each user's checks per block.
 */
function permissionTest(context: CommandContext, unpaid: UnpaidWork): (follow: Follow) => boolean {
  const usedByUser = new Map<string, number>();
  return ({ owner, stream }) => {
    const steps = {
      stepsLeft: USER_BLOCK_STEPS_MAX - (usedByUser.get(owner.name) ?? 0),
      step(count: number): void {
        steps.stepsLeft -= count;
        if (steps.stepsLeft >= 0) unpaid.step(count);
      },
    };
    const denial = context.access.permissionsOf(owner)?.denialOf(context.find("xadd")!, appendTo(stream), steps);
    usedByUser.set(owner.name, USER_BLOCK_STEPS_MAX - steps.stepsLeft);
    return denial === undefined;
  };
}

export function unfollow(ledger: Ledger, args: Arguments): Reply {
  const { all, key, old, others } = find(ledger, args);
  write(ledger, key, all, others);
  return integer(old === undefined ? 0 : 1);
}

export const hasFollows = (ledger: Ledger, user: number): boolean =>
  readAll(ledger).some(([, follows]) => follows.some(({ owner }) => owner.id === user));

export function dropFollows(ledger: Ledger, user: number): void {
  for (const [key, follows] of readAll(ledger)) {
    const others = follows.filter(({ owner }) => owner.id !== user);
    if (others.length < follows.length) write(ledger, key, follows, others);
  }
}

export function listFollows(ledger: Ledger): Reply {
  const { keyFilter } = ledger.context.access;
  return array(
    readAll(ledger).flatMap(([key, follows]) =>
      follows
        .filter(({ stream }) => keyFilter?.(stream) !== false)
        .map(({ topic, stream, sequence }) =>
          array([bulk(hexOf(key.slice(1))), bulk(topic === "" ? "*" : hexOf(topic)), bulk(stream), integer(sequence)]),
        ),
    ),
  );
}

/**
 * Appends the contract events of a ledger block to the streams that subscribe to them with `ETH.FOLLOW`. The transaction that
 * emitted an event has paid the steps for one copy of it. Copies to further streams are charged to the cluster's shared rate
 * limit, which also pays for timers.
 */
export function copyEvents(
  ledger: Ledger,
  block: number,
  transactions: readonly StoredTransaction[],
  unpaid: UnpaidWork,
): void {
  const byAddress = new ByteMap<Follow[]>();
  const permitted = new Map<Follow, boolean>();
  const isPermitted = permissionTest(ledger.context, unpaid);
  const takesBytes = blockBytes();
  for (const { hash, firstLog, logs } of transactions)
    for (const [at, log] of logs.entries()) {
      let follows = byAddress.get(log.address);
      if (follows === undefined)
        byAddress.set(log.address, (follows = unpackFollows(ledger.get(FOLLOWS + log.address))));
      let copies = 0;
      for (const each of follows) {
        if (each.topic !== "" && each.topic !== log.topics[0]) continue;
        each.sequence++;
        if (!permitted.has(each)) permitted.set(each, isPermitted(each));
        if (!permitted.get(each)) continue;
        const isPaid = copies++ === 0;
        if (!(isPaid || unpaid.hasSteps) || !takesBytes(each.owner, ENTRY_BYTES + 2 * log.data.length)) continue;
        const place = ["sequence", each.sequence, "block", block, "index", firstLog + at, "transaction", hexOf(hash)];
        (isPaid ? ledger.context : unpaid).call(
          ["XADD", each.stream, "MAXLEN", "~", each.length, "*", ...place, ...fieldsOf(log)].map(String),
        );
      }
    }
  for (const [address, follows] of byAddress)
    if (follows.length > 0) ledger.set(FOLLOWS + address, packFollows(follows));
}

/**
 * Returns a function that enforces the size limits on the stream entries that `ETH.FOLLOW` appends for one ledger block: one
 * limit for all entries, and one for those of each user. If an entry fits, the function counts its bytes and returns true.
 */
function blockBytes(): (owner: Owner, bytes: number) => boolean {
  const byUser = new Map<string, number>();
  let total = 0;
  return ({ name }, bytes) => {
    const own = (byUser.get(name) ?? 0) + bytes;
    if (total + bytes > BLOCK_BYTES_MAX || (name !== SYSTEM && own > USER_BLOCK_BYTES_MAX)) return false;
    byUser.set(name, own);
    total += bytes;
    return true;
  };
}

function fieldsOf({ address, topics, data }: StoredLog): readonly string[] {
  return ["address", hexOf(address), "topics", topics.map(hexOf).join(","), "data", hexOf(data)];
}
