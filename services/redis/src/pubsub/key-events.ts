// Which keyspace notifications clients get.
//
// Until `notify-keyspace-events` is set, clients get all notifications for which they subscribe by name. The parameter is part of the
// replicated state, so a subscriber gets the same ones at each replica.
import { type ByteString, isTenant, type KeyEvent, tenantOfName, withoutTenant } from "@quorate/machine";
import { beginningOf, type SubscriptionKind } from "../module/subscribers/totals.ts";

export const KEY_EVENTS = "notify-keyspace-events";
export const ALL_KEY_EVENTS = "AKE";
/** The beginning of the channels of all notifications. */
export const KEY_CHANNELS = "__key";

/** The numbers of subscriptions that can get notifications. */
export interface KeyInterest {
  /** The subscriptions of tenants that name the channels of notifications. The parameter does not concern them. */
  ofTenants: number;
  /** The other subscriptions that name those channels. */
  named: number;
  /** The patterns such as `*` that can match those channels. */
  wild: number;
}

export const NO_INTEREST: Readonly<KeyInterest> = { ofTenants: 0, named: 0, wild: 0 };

/** Returns how a subscription concerns notifications, if it does. */
export function keyInterestOf(kind: SubscriptionKind, name: ByteString): keyof KeyInterest | undefined {
  if (kind === "shard") return undefined;
  if (withoutTenant(name).startsWith(KEY_CHANNELS)) return tenantOfName(name) === 0 ? "named" : "ofTenants";
  const isWild = kind === "pattern" && tenantOfName(name) === 0 && KEY_CHANNELS.startsWith(beginningOf(name));
  return isWild ? "wild" : undefined;
}

/** Whether any subscription can get the notifications of a tenant. `flags` is the value of the parameter, if it was set. */
export const areSent = (tenant: number, flags: string | undefined): boolean => tenant !== 0 || flags !== "";

/** Whether these subscriptions can get the notifications of a tenant. */
export function isWanted({ named, ofTenants, wild }: KeyInterest, tenant: number, flags: string | undefined): boolean {
  const count = tenant !== 0 ? ofTenants : flags === undefined ? named : named + wild;
  return count > 0 && areSent(tenant, flags);
}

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
  { database, event, isNew, key }: KeyEvent,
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
