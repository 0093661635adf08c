// The numbers of subscribers on all replicas, for the replies of PUBLISH and PUBSUB.
//
// Each replica reports its changed numbers in numbered messages on a reserved channel. A replica that has missed a report asks for
// all numbers again. Clients can publish on that channel too, so reports are checked, and their size and memory are limited.
import { type ByteString, bytesOf, CommandError, globOf, PATTERN_BYTES_MAX } from "@quorate/machine";
import { z } from "zod";
import type { RunningReplica } from "../../running-replica.ts";

export const KINDS = ["channel", "pattern", "shard"] as const;
export type SubscriptionKind = (typeof KINDS)[number];

export const byKind = <T>(create: () => T): Record<SubscriptionKind, T> => ({
  channel: create(),
  pattern: create(),
  shard: create(),
});

export const COUNTS_CHANNEL = "\0quorate:subscribers";

/** The channel of a keyspace notification contains a key. */
export const nameBytesMax = (kind: SubscriptionKind): number => (kind === "pattern" ? PATTERN_BYTES_MAX : 2048);

/** Memory of a subscription, roughly. A compiled pattern takes much more than its text. */
export const bytesOfSubscription = (kind: SubscriptionKind, name: ByteString): number =>
  512 + name.length * (kind === "pattern" ? 256 : 8);

const REPORT_DELAY_MS = 20;
/** A report ends with the name that exceeds this size. */
const REPORT_BYTES = 32 * 1024;
const RETRY_MS = 1000;
/** A replica answers a request in about two commits. */
const REQUEST_MS = 100;
/** Steps for comparisons with patterns, as the machine counts them. They take about a quarter of a second. */
const STEPS_PER_SECOND = 500_000;
/** A comparison counts its own steps only if it is long. */
const COMPARISON_STEPS = 0.25;

const natural = z.number().int().nonnegative();
const reportSchema = z.object({
  member: natural,
  /** 0 after each start of the replica. */
  sequence: natural,
  /** The replica asks the others for all their numbers. */
  asks: z.boolean(),
  counts: z.array(z.tuple([z.enum(KINDS), z.string().regex(/^[^\u0100-\uffff]*$/), natural.max(2 ** 32)])),
});
type Report = z.infer<typeof reportSchema>;

interface Topic {
  count: number;
  /** Only for patterns. */
  readonly matches: ((channel: ByteString) => boolean) | undefined;
}

interface MemberCounts {
  readonly topics: Record<SubscriptionKind, Map<ByteString, Topic>>;
  bytes: number;
  /** Of the next report. */
  sequence: number;
}

const noCounts = (): MemberCounts => ({ topics: byKind(() => new Map()), bytes: 0, sequence: 0 });

export class SubscriberCounts {
  readonly #replica: RunningReplica;
  readonly #memberBytesMax: number;
  readonly #own = noCounts();
  readonly #others = new Map<number, MemberCounts>();
  /** Names for the next reports, and names with subscribers in earlier reports. */
  readonly #changed = byKind(() => new Set<ByteString>());
  readonly #reported = byKind(() => new Set<ByteString>());
  #asks = false;
  /** Set until the report is committed. */
  #reporting: NodeJS.Timeout | undefined;
  #request: Promise<void> | undefined;
  #isClosed = false;
  /** The members that are up, until the end of this tick. */
  #up: readonly MemberCounts[] | undefined;
  #steps = STEPS_PER_SECOND;
  readonly #budget = {
    step: (count = 1): void => {
      this.#steps -= count;
    },
  };

  /** `bytesMax` limits the memory for the numbers of other replicas. */
  constructor(replica: RunningReplica, bytesMax: number) {
    this.#replica = replica;
    this.#memberBytesMax = bytesMax / replica.genesis.members.length;
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#reporting);
  }

  /** Call it every second. */
  refill(): void {
    this.#steps = STEPS_PER_SECOND;
  }

  /** The number of subscribers of this replica has changed. */
  set(kind: SubscriptionKind, name: ByteString, count: number): void {
    this.#store(this.#own, kind, name, count);
    if (count === 0 && !this.#reported[kind].has(name)) this.#changed[kind].delete(name);
    else this.#changed[kind].add(name);
    this.#reportLater();
  }

  /**
   * Exchanges numbers with the other replicas, once. They then forget the subscribers that this replica had before its start.
   * Resolves when their answers are usually here.
   */
  exchange(): Promise<void> {
    this.#request ??= new Promise((resolve) => {
      this.#ask();
      setTimeout(resolve, REQUEST_MS);
    });
    return this.#request;
  }

  /** Reports may have been lost. */
  forgetOthers(): void {
    this.#others.clear();
    this.#ask();
  }

  #ask(): void {
    this.#asks = true;
    this.#reportLater(0);
  }

  of(kind: SubscriptionKind, name: ByteString): number {
    return this.#members().reduce((sum, { topics }) => sum + (topics[kind].get(name)?.count ?? 0), 0);
  }

  /** The names with subscribers that match a pattern. Throws a `CommandError` when the steps of this second are used. */
  names(kind: SubscriptionKind, pattern = "*"): readonly ByteString[] {
    const matches = globOf(pattern, this.#budget);
    const names = new Set<ByteString>();
    for (const { topics } of this.#members()) {
      for (const name of topics[kind].keys()) {
        if (--this.#steps < 0) throw new CommandError("ERR too many comparisons with patterns in this second; retry");
        if (matches(name)) names.add(name);
      }
    }
    return [...names];
  }

  /** The number of names with subscribers on this replica. */
  localSize(kind: SubscriptionKind): number {
    return this.#own.topics[kind].size;
  }

  /** How many clients get a message on this channel. Patterns do not count when the steps of this second are used. */
  receivers(channel: ByteString, isSharded: boolean): number {
    if (isSharded) return this.of("shard", channel);
    let sum = this.of("channel", channel);
    for (const { topics } of this.#members()) {
      for (const { count, matches } of topics.pattern.values()) {
        if (this.#steps < 0) return sum;
        this.#steps -= COMPARISON_STEPS;
        if (matches!(channel)) sum += count;
      }
    }
    return sum;
  }

  /** Takes a message of `COUNTS_CHANNEL`. */
  receive(text: ByteString): void {
    const report = parseReport(text);
    const { genesis, index } = this.#replica;
    if (report === undefined || report.member === index || report.member >= genesis.members.length) return;
    let member = this.#others.get(report.member);
    if (report.sequence !== member?.sequence) {
      member = noCounts();
      this.#others.set(report.member, member);
      this.#up = undefined;
      this.#asks ||= report.sequence > 0;
    }
    member.sequence = report.sequence + 1;
    for (const [kind, name, count] of report.counts) {
      const hasRoom = member.bytes < this.#memberBytesMax || member.topics[kind].has(name);
      if (hasRoom && name.length <= nameBytesMax(kind)) this.#store(member, kind, name, count);
    }
    if (report.asks) for (const kind of KINDS) for (const name of this.#reported[kind]) this.#changed[kind].add(name);
    this.#reportLater();
  }

  #store(member: MemberCounts, kind: SubscriptionKind, name: ByteString, count: number): void {
    const topics = member.topics[kind];
    if (count === 0) {
      if (topics.delete(name)) member.bytes -= bytesOfSubscription(kind, name);
    } else if (topics.has(name)) topics.get(name)!.count = count;
    else {
      topics.set(name, { count, matches: kind === "pattern" ? globOf(name, this.#budget) : undefined });
      member.bytes += bytesOfSubscription(kind, name);
    }
  }

  #members(): readonly MemberCounts[] {
    if (this.#up === undefined) {
      const { members } = this.#replica.status();
      this.#up = [this.#own, ...[...this.#others].flatMap(([index, counts]) => (members[index]!.up ? counts : []))];
      process.nextTick(() => {
        this.#up = undefined;
      });
    }
    return this.#up;
  }

  #reportLater(delayMs = REPORT_DELAY_MS): void {
    if (this.#isClosed || !(this.#asks || KINDS.some((kind) => this.#changed[kind].size > 0))) return;
    this.#reporting ??= setTimeout(() => this.#submit(this.#nextReport()), delayMs).unref();
  }

  #nextReport(): Report {
    const report: Report = {
      member: this.#replica.index,
      sequence: this.#own.sequence++,
      asks: this.#asks,
      counts: [],
    };
    this.#asks = false;
    let bytes = 0;
    for (const kind of KINDS) {
      for (const name of this.#changed[kind]) {
        if (bytes > REPORT_BYTES) return report;
        const count = this.#own.topics[kind].get(name)?.count ?? 0;
        this.#changed[kind].delete(name);
        if (count > 0) this.#reported[kind].add(name);
        else this.#reported[kind].delete(name);
        report.counts.push([kind, name, count]);
        bytes += JSON.stringify(report.counts.at(-1)).length;
      }
    }
    return report;
  }

  #submit(report: Report): void {
    const words = ["PUBLISH", COUNTS_CHANNEL, JSON.stringify(report)].map(bytesOf);
    this.#replica.submit({ words, user: "", notAfter: this.#replica.now() + RETRY_MS }, (outcome) => {
      this.#reporting = undefined;
      if (outcome.kind === "reply" && outcome.reply.kind !== "error") this.#reportLater();
      else if (!this.#isClosed) this.#reporting = setTimeout(() => this.#submit(report), RETRY_MS).unref();
    });
  }
}

function parseReport(text: ByteString): Report | undefined {
  try {
    return text.length > 2 * REPORT_BYTES ? undefined : reportSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
