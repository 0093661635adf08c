// Which keyspace notifications clients get.
//
// Without CONFIG SET notify-keyspace-events, they get all for which they subscribe by name, because a program may set the
// parameter on another replica than the one that it subscribes to.
import { type ByteString, isTenant, type KeyChange } from "@quorate/machine";

const CLASSES: readonly (readonly [letter: string, events: RegExp])[] = [
  ["l", /^(l[a-z]+|rpush|rpop|sortstore)$/],
  ["s", /^s(add|rem|pop|(inter|union|diff)store)$/],
  ["h", /^h/],
  ["z", /^(z|geo)/],
  ["t", /^x/],
  ["$", /^(set|setrange|setbit|incrby|incrbyfloat|append|pfadd)$/],
  ["x", /^expired$/],
  ["e", /^evicted$/],
];

/**
 * Matches the names of key events that Redis does not emit, and that are therefore not sent as keyspace notifications. The change
 * log has these events because they change a stream's consumer groups, which are stored as part of the stream's key.
 */
const NOT_OF_REDIS = /^x(ack|autoclaim|claim|readgroup)$/;

const classOf = (event: string): string => CLASSES.find(([, events]) => events.test(event))?.[0] ?? "g";

/**
 * Returns the keyspace notifications for a change, as pairs of channel and message. `flags` is the value of
 * `notify-keyspace-events`.
 */
export function keyEventsOf(
  { database, event, isNew, key }: KeyChange,
  flags: string,
): readonly (readonly [ByteString, ByteString])[] {
  const index = isTenant(database) ? 0 : database;
  const isWanted = !NOT_OF_REDIS.test(event) && (flags.includes("A") || flags.includes(classOf(event)));
  // As in Redis, `A` does not include `n`.
  return [...(isNew && flags.includes("n") ? ["new"] : []), ...(isWanted ? [event] : [])].flatMap((name) => [
    ...(flags.includes("K") ? [[`__keyspace@${index}__:${key}`, name] as const] : []),
    ...(flags.includes("E") ? [[`__keyevent@${index}__:${name}`, key] as const] : []),
  ]);
}
