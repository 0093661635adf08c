// The subscriptions of the clients of this server: channels, patterns and shard channels. The names of a tenant carry the tenant's
// prefix here; the tenant's clients see them without it.
import { performance } from "node:perf_hooks";
import {
  ByteMap,
  ByteSet,
  type ByteString,
  CommandError,
  globOf,
  PATTERN_BYTES_MAX,
  tenantOfName,
  withoutTenant,
} from "@quorate/machine";
import type { ClientMemory, MemoryUser } from "@quorate/server";
import { KINDS, type SubscriptionKind } from "../module/subscribers/totals.ts";
import type { Audience, Matcher } from "./delivery.ts";
import { type KeyInterest, keyInterestOf, NO_INTEREST } from "./key-events.ts";
import { AGE_MS_MAX } from "./recent-commits.ts";
import type { Subscriber } from "./subscriber.ts";
import type { Holding, SubscriberReports } from "./subscriber-reports.ts";

/** How long the subscriptions of an ended link still count, so that its proxy can restore them on another link. See `prolong`. */
const SWITCH_MS = 5000;

const byKind = <T>(create: () => T): Record<SubscriptionKind, T> => ({
  channel: create(),
  pattern: create(),
  shard: create(),
});

/** Channel names may be long, because the channel of a keyspace notification contains a key. */
const nameBytesMax = (kind: SubscriptionKind): number => (kind === "pattern" ? PATTERN_BYTES_MAX : 2048);

/** Estimates the memory of a subscription. A compiled pattern takes much more than its text. */
const bytesOfSubscription = (kind: SubscriptionKind, name: ByteString): number =>
  512 + name.length * (kind === "pattern" ? 256 : 8);

interface OfTenant {
  bytes: number;
  readonly matchers: ByteMap<Matcher>;
}

interface OfClient extends Record<SubscriptionKind, ByteSet>, KeyInterest {
  bytes: number;
}

interface Departure {
  readonly user: string;
  readonly holding: Holding | undefined;
  readonly ended: readonly (readonly [SubscriptionKind, ByteString])[];
}

interface Departed extends MemoryUser {
  readonly endedAt: number;
  readonly timer: NodeJS.Timeout;
}

export class Subscriptions {
  /** The interest of all clients in keyspace notifications. */
  readonly interest: KeyInterest = { ...NO_INTEREST };
  readonly #topics = byKind(() => new ByteMap<Set<Subscriber>>());
  readonly #ofClient = new Map<Subscriber, OfClient>();
  /** The tenants that have subscriptions, by their databases. 0 is for clients without a tenant. */
  readonly #tenants = new Map<number, OfTenant>();
  /** The ended links whose subscriptions still count, by their names. */
  readonly #departed = new ByteMap<Departed>();
  readonly #memory: ClientMemory;
  readonly #reports: SubscriberReports;
  readonly #bytesMax: number;
  #bytes = 0;

  /** `bytesMax` is the part of the clients' memory that the tenants share for subscriptions. */
  constructor(memory: ClientMemory, bytesMax: number, reports: SubscriberReports) {
    this.#memory = memory;
    this.#bytesMax = bytesMax;
    this.#reports = reports;
  }

  close(): void {
    for (const departed of this.#departed.values()) departed.disconnect();
  }

  add(client: Subscriber, kind: SubscriptionKind, name: ByteString): void {
    if (this.#ofClient.get(client)?.[kind].has(name) === true) return;
    if (withoutTenant(name).length > nameBytesMax(kind))
      throw new CommandError(`ERR a ${kind} may have at most ${nameBytesMax(kind)} bytes`);
    const bytes = bytesOfSubscription(kind, name);
    const tenant = tenantOfName(name);
    const ofTenant = this.#tenants.get(tenant) ?? { bytes: 0, matchers: new ByteMap() };
    const free = this.#bytesMax - this.#bytes - bytes;
    if (free < 0)
      throw new CommandError(`ERR subscriptions exceed the limit of ${this.#bytesMax} bytes; use another replica`);
    // A tenant must leave at least as much memory free for other tenants as it uses.
    if (tenant !== 0 && ofTenant.bytes + bytes > free)
      throw new CommandError("ERR the subscriptions of the tenant exceed its share; end some, or use another replica");
    if (kind === "pattern" && !ofTenant.matchers.has(name)) ofTenant.matchers.set(name, globOf(withoutTenant(name)));
    ofTenant.bytes += bytes;
    this.#tenants.set(tenant, ofTenant);
    let own = this.#ofClient.get(client);
    if (own === undefined) {
      own = { ...byKind(() => new ByteSet()), ...NO_INTEREST, bytes: 0 };
      this.#ofClient.set(client, own);
    }
    own[kind].add(name);
    this.#note(client, own, kind, name, 1);
    this.#bytes += bytes;
    const clients = this.#topics[kind].get(name);
    if (clients === undefined) this.#topics[kind].set(name, new Set([client]));
    else clients.add(client);
    this.#reports.count(client.connection.actor, kind, name, 1, client.link?.holding);
  }

  remove(client: Subscriber, kind: SubscriptionKind, name: ByteString): void {
    if (this.#stopDelivery(client, kind, name))
      this.#stopCounting(client.connection.actor, kind, name, client.link?.holding);
  }

  /** Removes all subscriptions of a client that has disconnected or was reset. With the name of a `link`, they count for its switch. */
  removeAll(client: Subscriber, link?: ByteString): void {
    const bytes = this.bytesOf(client);
    const ended = KINDS.flatMap((kind) => this.of(client, kind).map((name) => [kind, name] as const));
    for (const [kind, name] of ended) this.#stopDelivery(client, kind, name);
    this.#ofClient.delete(client);
    const user = client.connection.actor;
    const holding = client.link?.holding;
    if (link !== undefined && bytes > 0) this.#keepCounting(link, { user, holding, ended }, bytes);
    else for (const [kind, name] of ended) this.#stopCounting(user, kind, name, holding);
  }

  /** Begins the time again for which an ended link counts, unless its subscriber has waited for too long to get a replay. */
  prolong(link: ByteString): void {
    const departed = this.#departed.get(link);
    if (departed !== undefined && performance.now() - departed.endedAt < AGE_MS_MAX) departed.timer.refresh();
  }

  #keepCounting(link: ByteString, { ended, holding, user }: Departure, bytes: number): void {
    // The subscriptions have not ended, and the proxy may still prolong the holds of an earlier link.
    const released = holding && { ...holding, endsEarlierHolds: false };
    this.#departed.get(link)?.disconnect();
    const departed: Departed = {
      owner: `switching subscribers of ${tenantOfName(ended[0]![1])}`,
      endedAt: performance.now(),
      timer: setTimeout(() => departed.disconnect(), SWITCH_MS).unref(),
      disconnect: () => {
        clearTimeout(departed.timer);
        this.#departed.delete(link);
        this.#memory.reserve(departed, 0);
        for (const [kind, name] of ended) this.#stopCounting(user, kind, name, released);
      },
    };
    this.#departed.set(link, departed);
    this.#memory.reserve(departed, bytes);
  }

  /** Returns false if the client has no such subscription. */
  #stopDelivery(client: Subscriber, kind: SubscriptionKind, name: ByteString): boolean {
    const own = this.#ofClient.get(client);
    if (own?.[kind].delete(name) !== true) return false;
    this.#note(client, own, kind, name, -1);
    const clients = this.#topics[kind].get(name)!;
    clients.delete(client);
    if (clients.size > 0) return true;
    this.#topics[kind].delete(name);
    if (kind === "pattern") this.#tenants.get(tenantOfName(name))!.matchers.delete(name);
    return true;
  }

  /** A subscription takes its room for as long as it counts, because that room also bounds the records of the state. */
  #stopCounting(user: string, kind: SubscriptionKind, name: ByteString, holding: Holding | undefined): void {
    const bytes = bytesOfSubscription(kind, name);
    const tenant = tenantOfName(name);
    const ofTenant = this.#tenants.get(tenant)!;
    this.#bytes -= bytes;
    ofTenant.bytes -= bytes;
    if (ofTenant.bytes === 0) this.#tenants.delete(tenant);
    this.#reports.count(user, kind, name, -1, holding);
  }

  #note(client: Subscriber, own: OfClient, kind: SubscriptionKind, name: ByteString, more: 1 | -1): void {
    own.bytes += more * bytesOfSubscription(kind, name);
    client.link?.noteSubscription(kind, name, more === 1);
    const interest = keyInterestOf(kind, name);
    if (interest === undefined) return;
    own[interest] += more;
    this.interest[interest] += more;
  }

  audienceOfTenant(tenant: number): Audience {
    return {
      subscribersOf: (kind, name) => this.#topics[kind].get(name),
      matchers: () => this.#tenants.get(tenant)?.matchers ?? [],
    };
  }

  audienceOfClient(client: Subscriber): Audience {
    const own = this.#ofClient.get(client);
    const tenants = this.#tenants;
    return {
      subscribersOf: (kind, name) => (own?.[kind].has(name) === true ? [client] : undefined),
      *matchers() {
        for (const pattern of own?.pattern ?? [])
          yield [pattern, tenants.get(tenantOfName(pattern))!.matchers.get(pattern)!];
      },
    };
  }

  interestOf(client: Subscriber): KeyInterest {
    return this.#ofClient.get(client) ?? NO_INTEREST;
  }

  hasTenant(tenant: number): boolean {
    return this.#tenants.has(tenant);
  }

  /** Returns the number of distinct names of one kind that have subscribers at this replica. */
  nameCount(kind: SubscriptionKind): number {
    return this.#topics[kind].size;
  }

  has(client: Subscriber): boolean {
    return this.countOf(client, "channel") + this.countOf(client, "shard") > 0;
  }

  /** Returns the memory of a client's subscriptions. */
  bytesOf(client: Subscriber): number {
    return this.#ofClient.get(client)?.bytes ?? 0;
  }

  hasChannel(client: Subscriber, channel: ByteString): boolean {
    return this.#topics.channel.get(channel)?.has(client) === true;
  }

  get isEmpty(): boolean {
    return this.#ofClient.size === 0;
  }

  /** Returns the number of the client's subscriptions of one kind. */
  sizeOf(client: Subscriber, kind: SubscriptionKind): number {
    return this.#ofClient.get(client)?.[kind].size ?? 0;
  }

  of(client: Subscriber, kind: SubscriptionKind): readonly ByteString[] {
    return [...(this.#ofClient.get(client)?.[kind] ?? [])];
  }

  /**
   * Returns the subscription count that Redis reports to a client after it subscribes or unsubscribes. Channels and patterns
   * count together, and shard channels separately.
   */
  countOf(client: Subscriber, kind: SubscriptionKind): number {
    const own = this.#ofClient.get(client);
    if (own === undefined) return 0;
    return kind === "shard" ? own.shard.size : own.channel.size + own.pattern.size;
  }
}
