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

/** The channel of a keyspace notification contains a key. */
export const nameBytesMax = (kind: SubscriptionKind): number => (kind === "pattern" ? PATTERN_BYTES_MAX : 2048);

/** Memory of a subscription, roughly. A compiled pattern takes much more than its text. */
export const bytesOfSubscription = (kind: SubscriptionKind, name: ByteString): number =>
  512 + name.length * (kind === "pattern" ? 256 : 8);

/** A pattern matches only the channels of its own tenant. */
export function matcherOf(
  pattern: ByteString,
  budget?: Parameters<typeof globOf>[1],
): (channel: ByteString) => boolean {
  const [tenant, matches] = [tenantOfName(pattern), globOf(withoutTenant(pattern), budget)];
  return (channel) => tenantOfName(channel) === tenant && matches(withoutTenant(channel));
}

/** A report ends with the name that exceeds this size. */
const REPORT_BYTES = 32 * 1024;
/** Steps for comparisons with patterns, as the machine counts them. They take about a quarter of a second. */
const STEPS_PER_SECOND = 500_000;
/** Each tenant has so many besides. */
const TENANT_STEPS_PER_SECOND = 100_000;
/** A comparison counts its own steps only if it is long. */
const COMPARISON_STEPS = 0.25;

interface Report {
  /** The receiver forgets earlier numbers of the sender, and reports its own again: the sender's server may be new. */
  readonly isFirst: boolean;
  readonly counts: [kind: SubscriptionKind, name: ByteString, count: number][];
}

const reportSchema = z.object({
  isFirst: z.boolean(),
  counts: listOf(z.tuple([z.enum(KINDS), z.string().regex(/^[^\u0100-\uffff]*$/), z.uint32()])),
});

interface Topic {
  count: number;
  /** Only for patterns. */
  readonly matches: ((channel: ByteString) => boolean) | undefined;
}

interface Counts {
  readonly topics: Record<SubscriptionKind, ByteMap<Topic>>;
  bytes: number;
}

interface MemberCounts {
  /** By database; 0: no tenant. */
  readonly tenants: Map<number, Counts>;
  bytes: number;
}

interface Member {
  counts: MemberCounts;
  /** Names for the next reports to the member, and names with subscribers in earlier reports. */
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
  /** The steps that each tenant has left in this second, and those of the tenant that compares now. */
  readonly #accounts = new Map<number, { steps: number }>();
  #account = { steps: 0 };
  readonly #budget = {
    step: (count = 1): void => {
      this.#account.steps -= count;
    },
  };

  /** `bytesMax` limits the memory for the numbers of other replicas. */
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

  /** Call it every second. */
  refill(): void {
    this.#accounts.clear();
  }

  #compareFor(tenant: number): void {
    this.#account = this.#accounts.get(tenant) ?? { steps: tenant === 0 ? STEPS_PER_SECOND : TENANT_STEPS_PER_SECOND };
    this.#accounts.set(tenant, this.#account);
  }

  /** The number of subscribers of this replica has changed. */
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

  /** The names with subscribers that match a pattern. Throws a `CommandError` when the steps of this second are used. */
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

  /** The number of names with subscribers on this replica. */
  localSize(kind: SubscriptionKind): number {
    return [...this.#own.tenants.values()].reduce((sum, { topics }) => sum + topics[kind].size, 0);
  }

  /** How many clients get a message on this channel. Patterns do not count when the steps of this second are used. */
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

  /** Ignores a request that is not a report. */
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
      // A tenant leaves as much room to the others as it takes.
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
    // To compile a pattern is no comparison.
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

  /** The first report leaves at once, before the client has the confirmation of its subscription. */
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
