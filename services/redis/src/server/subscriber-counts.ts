// The numbers of subscribers on all replicas, for the replies of PUBLISH and PUBSUB.
//
// When a link comes up, both replicas report all their numbers, and from then on the changes. A replica forgets the numbers of a
// member when its link ends. The member may be Byzantine, so the memory for its numbers is limited.
// The names of a tenant have its prefix.
import type { MemberNumber } from "@quorate/core";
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
import type { Peers, RunningReplica } from "@quorate/server";
import { listOf } from "@quorate/server";
import { z } from "zod";
import { SERVICE } from "./name.ts";

export const KINDS = ["channel", "pattern", "shard"] as const;
export type SubscriptionKind = (typeof KINDS)[number];

export const byKind = <T>(create: (kind: SubscriptionKind) => T): Record<SubscriptionKind, T> => ({
  channel: create("channel"),
  pattern: create("pattern"),
  shard: create("shard"),
});

/**
 * Returns the maximum length of a channel name or pattern. Channel names may be long because the channel of a keyspace
 * notification contains a key.
 */
export const nameBytesMax = (kind: SubscriptionKind): number => (kind === "pattern" ? PATTERN_BYTES_MAX : 2048);

/** Estimates the memory of a subscription. A compiled pattern takes much more than its text. */
export const bytesOfSubscription = (kind: SubscriptionKind, name: ByteString): number =>
  512 + name.length * (kind === "pattern" ? 256 : 8);

/** Compiles a subscription pattern into a test for channels. A pattern matches only the channels of its own tenant. */
export function matcherOf(
  pattern: ByteString,
  budget?: Parameters<typeof globOf>[1],
): (channel: ByteString) => boolean {
  const [tenant, matches] = [tenantOfName(pattern), globOf(withoutTenant(pattern), budget)];
  return (channel) => tenantOfName(channel) === tenant && matches(withoutTenant(channel));
}

/**
 * The size limit of one message in which a replica reports its subscriber counts to another replica. It is a soft limit: the
 * channel or pattern that exceeds it is the last one in the message.
 */
const REPORT_BYTES = 32 * 1024;
/**
 * The steps per second that the server may spend on matching channels against patterns for clients without a tenant, when it
 * answers PUBLISH and PUBSUB. The steps are the same unit as in the state machine, and this many take about a quarter of a
 * second.
 */
const STEPS_PER_SECOND = 500_000;
/**
 * The steps per second that the server may spend on matching channels against patterns for each tenant, when it answers PUBLISH
 * and PUBSUB. Each tenant has this budget for itself, separate from `STEPS_PER_SECOND`.
 */
const TENANT_STEPS_PER_SECOND = 100_000;
/**
 * The steps that are charged for each comparison of a channel with a pattern. The matcher itself charges steps only for long
 * comparisons, so short ones would otherwise be free.
 */
const COMPARISON_STEPS = 0.25;

interface Report {
  /**
   * Whether this is the sender's first report of subscriber counts since the link came up. The sender's server may then be new,
   * and know no counts. So the receiving replica discards the sender's earlier counts, and sends its own counts again.
   */
  readonly isFirst: boolean;
  readonly counts: [kind: SubscriptionKind, name: ByteString, count: number][];
}

const reportSchema = z.object({
  isFirst: z.boolean(),
  counts: listOf(z.tuple([z.enum(KINDS), z.string().regex(/^[^\u0100-\uffff]*$/), z.uint32()])),
});

interface Topic {
  count: number;
  /**
   * For a pattern subscription, the function that tests whether a channel matches. Undefined for a subscription to a single
   * channel.
   */
  readonly matches: ((channel: ByteString) => boolean) | undefined;
}

interface Counts {
  readonly topics: Record<SubscriptionKind, ByteMap<Topic>>;
  bytes: number;
}

interface MemberCounts {
  /** The subscriber counts of each tenant, keyed by the tenant's database. 0 is for clients without a tenant. */
  readonly tenants: Map<number, Counts>;
  bytes: number;
}

interface Member {
  counts: MemberCounts;
  /**
   * The channels and patterns whose numbers of subscribers on this replica have changed since they were last sent to this member.
   * (Each replica sends these numbers to the other members.) The next field, `reported`, has the channels and patterns for which
   * the last number sent to this member was above 0.
   */
  readonly changed: Record<SubscriptionKind, ByteSet>;
  readonly reported: Record<SubscriptionKind, ByteSet>;
  isFirst: boolean;
  isReporting: boolean;
}

const noCounts = (): MemberCounts => ({ tenants: new Map(), bytes: 0 });

const topicOf = ({ tenants }: MemberCounts, kind: SubscriptionKind, name: ByteString): Topic | undefined =>
  tenants.get(tenantOfName(name))?.topics[kind].get(name);

export class SubscriberCounts {
  readonly #peers: Peers;
  readonly #memberBytesMax: () => number;
  readonly #own = noCounts();
  readonly #others = new Map<MemberNumber, Member>();
  /**
   * The steps that each tenant may still spend in this second on matching channels against patterns. `#account` is the entry of
   * the tenant for which matching currently runs.
   */
  readonly #accounts = new Map<number, { steps: number }>();
  #account = { steps: 0 };
  readonly #budget = {
    step: (count = 1): void => {
      this.#account.steps -= count;
    },
  };

  /**
   * Creates the table of the subscriber counts of all replicas. `bytesMax` limits the memory for the counts that other replicas
   * report.
   */
  constructor(replica: RunningReplica, bytesMax: number) {
    this.#peers = replica.peers;
    this.#memberBytesMax = () => bytesMax / replica.epoch.members.length;
  }

  up(number: MemberNumber): void {
    const member: Member = {
      counts: noCounts(),
      changed: byKind(
        (kind) => new ByteSet([...this.#own.tenants.values()].flatMap(({ topics }) => [...topics[kind].keys()])),
      ),
      reported: byKind(() => new ByteSet()),
      isFirst: true,
      isReporting: false,
    };
    this.#others.set(number, member);
    void this.#report(number, member);
  }

  down(number: MemberNumber): void {
    this.#others.delete(number);
  }

  /** Resets the pattern-matching budgets of all tenants. Call it every second. */
  refill(): void {
    this.#accounts.clear();
  }

  #compareFor(tenant: number): void {
    this.#account = this.#accounts.get(tenant) ?? { steps: tenant === 0 ? STEPS_PER_SECOND : TENANT_STEPS_PER_SECOND };
    this.#accounts.set(tenant, this.#account);
  }

  /** Sets this replica's number of subscribers for a channel or pattern, and reports the change to the other replicas. */
  set(kind: SubscriptionKind, name: ByteString, count: number): void {
    this.#store(this.#own, kind, name, count);
    for (const [number, member] of this.#others) {
      if (count === 0 && !member.reported[kind].has(name)) member.changed[kind].delete(name);
      else member.changed[kind].add(name);
      void this.#report(number, member);
    }
  }

  of(kind: SubscriptionKind, name: ByteString): number {
    return this.#members().reduce((sum, member) => sum + (topicOf(member, kind, name)?.count ?? 0), 0);
  }

  /**
   * Returns a tenant's channels or patterns that have subscribers on any replica, and whose names match `pattern`. Throws a
   * `CommandError` if the tenant has used up its budget for pattern matching in this second.
   */
  names(kind: SubscriptionKind, tenant: number, pattern = "*"): readonly ByteString[] {
    this.#compareFor(tenant);
    const matches = globOf(pattern, this.#budget);
    const names = new ByteSet();
    for (const { tenants } of this.#members()) {
      for (const name of tenants.get(tenant)?.topics[kind].keys() ?? []) {
        if (--this.#account.steps < 0)
          throw new CommandError("ERR too many comparisons with patterns in this second; retry");
        if (matches(withoutTenant(name))) names.add(withoutTenant(name));
      }
    }
    return [...names];
  }

  /** Returns the number of distinct channels or patterns of this kind that have subscribers on this replica. */
  localSize(kind: SubscriptionKind): number {
    return [...this.#own.tenants.values()].reduce((sum, { topics }) => sum + topics[kind].size, 0);
  }

  /**
   * Returns how many clients on all replicas get a message on this channel. If the channel's tenant has used up its budget for
   * pattern matching in this second, the remaining pattern subscriptions are not counted.
   */
  receivers(channel: ByteString, isSharded: boolean): number {
    if (isSharded) return this.of("shard", channel);
    let sum = this.of("channel", channel);
    const tenant = tenantOfName(channel);
    this.#compareFor(tenant);
    for (const { tenants } of this.#members()) {
      for (const { count, matches } of tenants.get(tenant)?.topics.pattern.values() ?? []) {
        if (this.#account.steps < 0) return sum;
        this.#account.steps -= COMPARISON_STEPS;
        if (matches!(channel)) sum += count;
      }
    }
    return sum;
  }

  /** Applies another member's report of its subscriber counts. Ignores a request that is not a report. */
  receive(number: MemberNumber, request: unknown): void {
    const report: Report | undefined = reportSchema.safeParse(request).data;
    const member = this.#others.get(number);
    if (report === undefined || member === undefined) return;
    if (report.isFirst) {
      member.counts = noCounts();
      for (const kind of KINDS) for (const name of member.reported[kind]) member.changed[kind].add(name);
      void this.#report(number, member);
    }
    const { counts } = member;
    for (const [kind, name, count] of report.counts) {
      // A tenant must leave at least as much memory free for other tenants as it uses.
      const tenant = tenantOfName(name);
      const reserved = tenant === 0 ? 0 : (counts.tenants.get(tenant)?.bytes ?? 0);
      const hasRoom = counts.bytes + reserved < this.#memberBytesMax() || topicOf(counts, kind, name) !== undefined;
      if (hasRoom && withoutTenant(name).length <= nameBytesMax(kind)) this.#store(counts, kind, name, count);
    }
  }

  #store(member: MemberCounts, kind: SubscriptionKind, name: ByteString, count: number): void {
    const [known, tenant] = [topicOf(member, kind, name), tenantOfName(name)];
    if (known !== undefined) known.count = count;
    if ((known !== undefined) === count > 0) return;
    const counts = member.tenants.get(tenant) ?? { topics: byKind(() => new ByteMap<Topic>()), bytes: 0 };
    // Compiling a pattern is not charged to any tenant's budget.
    this.#account = { steps: 0 };
    if (count === 0) counts.topics[kind].delete(name);
    else
      counts.topics[kind].set(name, { count, matches: kind === "pattern" ? matcherOf(name, this.#budget) : undefined });
    const bytes = (count === 0 ? -1 : 1) * bytesOfSubscription(kind, name);
    counts.bytes += bytes;
    member.bytes += bytes;
    if (counts.bytes === 0) member.tenants.delete(tenant);
    else member.tenants.set(tenant, counts);
  }

  #members(): readonly MemberCounts[] {
    return [this.#own, ...Array.from(this.#others.values(), ({ counts }) => counts)];
  }

  /**
   * Sends this replica's changed subscriber counts to a member, in as many messages as needed. The first message is sent
   * immediately, so that it leaves before a client that has just subscribed gets its confirmation.
   */
  async #report(number: MemberNumber, member: Member): Promise<void> {
    if (member.isReporting) return;
    member.isReporting = true;
    while (this.#others.get(number) === member) {
      const report = this.#nextReport(member);
      if (!report.isFirst && report.counts.length === 0) break;
      member.isFirst = false;
      await this.#peers.request(SERVICE, number, report, { waitsIfSlow: true });
    }
    member.isReporting = false;
  }

  #nextReport({ changed, isFirst, reported }: Member): Report {
    const report: Report = { isFirst, counts: [] };
    let bytes = 0;
    for (const kind of KINDS) {
      for (const name of changed[kind]) {
        if (bytes > REPORT_BYTES) return report;
        const count = topicOf(this.#own, kind, name)?.count ?? 0;
        changed[kind].delete(name);
        if (count > 0) reported[kind].add(name);
        else reported[kind].delete(name);
        report.counts.push([kind, name, count]);
        bytes += JSON.stringify(report.counts.at(-1)).length;
      }
    }
    return report;
  }
}
