// Keeps the total number of subscribers at all replicas, from which PUBLISH and PUBSUB make their replies. Each replica delivers
// messages by its own subscriptions, so an outdated total loses no message.
//
// The key of each record is a letter, the tenant and a name:
//
//   c, s   a channel or a shard channel            its subscribers
//   p      the beginning of a pattern, the rest    its subscribers
//   b      a beginning                             the subscribers of `beginning*`, and those of its other patterns
//   l      nothing                                 the number of patterns for each length of a beginning
//
// The beginning of a pattern is the text before its first wildcard. So PUBLISH reads one record for each length, and tries only the
// patterns whose beginning fits.
import {
  type ByteString,
  type CommandContext,
  endOf,
  globOf,
  type HostRecords,
  isTenant,
  sized,
  tenantOfName,
  Unpacker,
  varint,
  withoutTenant,
} from "@quorate/machine";

export const KINDS = ["channel", "pattern", "shard"] as const;
export type SubscriptionKind = (typeof KINDS)[number];
type ChannelKind = Exclude<SubscriptionKind, "pattern">;

export const RECORDS = { name: "redis.subscribers" };

const BEGINNING_BYTES_MAX = 128;
/**
 * The steps that one PUBLISH may spend on patterns, and the part of its step limit after which a script spends none. Further patterns
 * count without a match. Otherwise the patterns of one client could make the scripts of another one exceed their step limit.
 */
const MATCHING_STEPS_MAX = 4000;
const MATCHING_SHARE = 1 / 4;
const COMPARISONS_PER_STEP = 64;
/** The steps that are assumed for reading one record. */
const READ_STEPS = 8;
const PATTERNS_PER_PAGE = 8;
const CHANNELS_PER_PAGE = 256;

export function beginningOf(pattern: ByteString): ByteString {
  const beginning = pattern.slice(0, BEGINNING_BYTES_MAX);
  const at = beginning.search(/[*?[\\]/);
  return at < 0 ? beginning : beginning.slice(0, at);
}

export const numberIn = (record: ByteString | undefined): number =>
  record === undefined ? 0 : new Unpacker(record).varint();

/** Returns the numbers of a record, or none if it does not exist. */
function numbersIn(record: ByteString | undefined): number[] {
  const numbers: number[] = [];
  for (const from = new Unpacker(record ?? ""); !from.done;) numbers.push(from.varint());
  return numbers;
}

/** Adds to the number at a place of a record, and returns the earlier number. A record ends with its last number above 0. */
function addAt(records: HostRecords, key: ByteString, place: number, more: number): number {
  const numbers = numbersIn(records.get(key));
  while (numbers.length <= place) numbers.push(0);
  const before = numbers[place]!;
  numbers[place] = before + more;
  while (numbers.at(-1) === 0) numbers.pop();
  if (numbers.length === 0) records.delete(key);
  else records.put(key, numbers.map((number) => varint(number)).join(""));
  return before;
}

/** Adds subscribers, or subtracts them. The name has the prefix of its tenant. */
export function addToTotal(records: HostRecords, kind: SubscriptionKind, name: ByteString, more: number): void {
  const tenant = varint(tenantOfName(name));
  const shown = withoutTenant(name);
  if (kind !== "pattern") {
    addAt(records, kind[0] + tenant + shown, 0, more);
    return;
  }
  const beginning = beginningOf(shown);
  const rest = shown.slice(beginning.length);
  const before = addAt(records, `p${tenant}${sized(beginning)}${rest}`, 0, more);
  addAt(records, `b${tenant}${beginning}`, rest === "*" ? 0 : 1, more);
  if (before === 0 || before + more === 0) addAt(records, `l${tenant}`, beginning.length, Math.sign(more));
}

const tenantOf = ({ databases: { selected } }: CommandContext): ByteString => varint(isTenant(selected) ? selected : 0);

export const channelSubscribers = (context: CommandContext, kind: ChannelKind, channel: ByteString): number =>
  channel.length > context.config.keyBytesMax
    ? 0
    : numberIn(context.records(RECORDS).get(kind[0] + tenantOf(context) + channel));

export const patternCount = (context: CommandContext): number =>
  numbersIn(context.records(RECORDS).get(`l${tenantOf(context)}`)).reduce((sum, count) => sum + count, 0);

/** Returns the number of subscriptions to the patterns that match a channel. Beyond the limit of its steps, the number is too high. */
export function patternSubscribers(context: CommandContext, channel: ByteString): number {
  const records = context.records(RECORDS);
  const tenant = tenantOf(context);
  const { meter } = context;
  const lengths = records.get(`l${tenant}`);
  if (lengths === undefined) return 0;
  let steps = meter.usedShare < MATCHING_SHARE ? MATCHING_STEPS_MAX : 0;
  let sum = 0;
  const from = new Unpacker(lengths);
  for (let length = 0; length <= channel.length && !from.done; length++) {
    if (from.varint() === 0) continue;
    const beginning = channel.slice(0, length);
    const [certain = 0, others = 0] = numbersIn(records.get(`b${tenant}${beginning}`));
    sum += certain + others;
    if (others === 0 || steps <= 0) continue;
    const end = channel.slice(length);
    for (const [rest, record] of recordsAfter(records, `p${tenant}${sized(beginning)}`, PATTERNS_PER_PAGE)) {
      steps -= READ_STEPS + rest.length + ((rest.length + 1) * (end.length + 1)) / COMPARISONS_PER_STEP;
      if (steps <= 0) break;
      if (!globOf(rest, meter)(end)) sum -= numberIn(record);
    }
  }
  return sum;
}

export function channelsMatching(context: CommandContext, kind: ChannelKind, pattern: ByteString): ByteString[] {
  const beginning = beginningOf(pattern);
  const matches = globOf(pattern, context.meter);
  const prefix = kind[0] + tenantOf(context) + beginning;
  const channels: ByteString[] = [];
  for (const [rest] of recordsAfter(context.records(RECORDS), prefix, CHANNELS_PER_PAGE))
    if (matches(beginning + rest)) channels.push(beginning + rest);
  return channels;
}

/** Yields the records whose keys have a prefix, and leaves that prefix out. The caller may delete them. */
export function* recordsAfter(
  records: HostRecords,
  prefix: ByteString,
  limit: number,
): Generator<readonly [rest: ByteString, record: ByteString], void> {
  const to = endOf(prefix);
  for (let from = prefix; ;) {
    const page = records.range({ from, to, limit });
    for (const [key, record] of page) yield [key.slice(prefix.length), record];
    if (page.length < limit) return;
    from = `${page.at(-1)![0]}\0`;
  }
}
