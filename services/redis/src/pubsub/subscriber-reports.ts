// Keeps one server's numbers of subscribers in the replicated state (module/subscribers/shares.ts), and lets a member doubt those of
// failed servers. It does no I/O itself, so that the simulator runs it too.
//
// One report is under way at a time. It has the current numbers of the names that have changed, and is repeated until it is applied.
// The tenants take turns in filling it. A report without an answer is repeated with the same numbers, so that the answer to any
// attempt counts. Otherwise no report would end while commits take longer than the time between two attempts.
import type { MemberNumber, Millis } from "@quorate/core";
import { ByteMap, ByteSet, type ByteString, type Reply, tenantOfName } from "@quorate/machine";
import { KINDS, type SubscriptionKind } from "../module/subscribers/totals.ts";

export interface ReportPorts {
  /** The replica as it is now. `observer` is its name if it is an observer, and otherwise empty. */
  self(): { readonly number: MemberNumber | undefined; readonly isMember: boolean; readonly observer: ByteString };
  /** Submits a command without a user. The reply is undefined if the outcome is a refusal or is unknown. */
  submit(words: readonly ByteString[], answer: (reply: Reply | undefined) => void): void;
  /** Reads the local state. */
  query(words: readonly ByteString[]): Reply | undefined;
  /** Asks a member, possibly this one, for the `series` of its server. Any other answer means that the server has failed. */
  askSeries(member: MemberNumber, answer: (series: unknown) => void): void;
  /** Returns a name of at most 16 bytes that this replica has never used. */
  newSeries(): ByteString;
  /** Monotonic time. */
  now(): Millis;
  /** With a delay of 0, it runs the function after the input of this turn of the event loop. */
  after(delay: Millis, run: () => void): void;
}

/** The longest time for which a confirmation waits without an applied report. Subscribing must work without a quorum. */
const PATIENCE_MS = 1000;
/** The time after which a report without an answer is repeated. It leaves time for further attempts before a doubted share ends. */
const ANSWER_MS = 1000;
const RETRY_MS_MIN = 25;
const RETRY_MS_MAX = 400;
const NAMES_MAX = 256;
const BYTES_MAX = 32 * 1024;

/** The index of a kind in `KINDS` as one byte, and a name. */
type Key = ByteString;

/** A key whose number the state may lack. `change` numbers its first change that no applied report has. */
interface Pending {
  readonly key: Key;
  readonly change: number;
}

/** The keys of a report, with their numbers. */
type Report = readonly (readonly [Key, number])[];

interface Waiter {
  readonly change: number;
  readonly since: Millis;
  done(): void;
}

/** The work of one tenant, oldest first. */
interface Lane {
  readonly changed: ByteMap<Pending>;
  readonly waiters: Set<Waiter>;
}

const keyOf = (kind: SubscriptionKind, name: ByteString): Key => String.fromCharCode(KINDS.indexOf(kind)) + name;
const tenantOf = (key: Key): number => tenantOfName(key.slice(1));

export class SubscriberReports {
  /** The name of the current series; empty before its first report. */
  series: ByteString = "";
  readonly #ports: ReportPorts;
  readonly #counts = new ByteMap<number>();
  /** The keys for which the state may have a number above 0. */
  readonly #reported = new ByteSet();
  /** The lanes that have work, in the order of their turns. */
  readonly #lanes = new Map<number, Lane>();
  /** The keys that have left their lanes, and that no applied report has yet. */
  #batch: Pending[] = [];
  #changes = 0;
  #lastPatternChange = 0;
  /** The number of the last sent report, and of the last applied one in this series. */
  #number = 0;
  #base = 0;
  #state: "idle" | "scheduled" | "sent" | "closed" = "idle";
  /** The report that is under way in the state `sent`, and the time of its last attempt. */
  #sent: Report = [];
  #sentAt: Millis = 0;
  #appliedAt: Millis = Number.NEGATIVE_INFINITY;
  #needsRenewal = false;
  #isTiming = false;
  #namesMax = NAMES_MAX;
  #retryMs = RETRY_MS_MIN;

  constructor(ports: ReportPorts) {
    this.#ports = ports;
  }

  /** Adds a subscriber, or subtracts one. The name has the prefix of its tenant. */
  count(kind: SubscriptionKind, name: ByteString, more: 1 | -1): void {
    const key = keyOf(kind, name);
    const count = (this.#counts.get(key) ?? 0) + more;
    if (count === 0) this.#counts.delete(key);
    else this.#counts.set(key, count);
    // Otherwise subscriptions that come and go in an outage would fill the memory.
    if (count === 0 && !this.#reported.has(key)) this.#laneOf(tenantOf(key)).changed.delete(key);
    else this.#noteChange(key);
    if (kind === "pattern") this.#lastPatternChange = this.#changes;
    this.#schedule(0);
  }

  /**
   * Calls `done` later, when the state has the tenant's changes so far, or when no report was applied for a second. The calls for one
   * tenant keep their order. Returns a function that cancels the call. Returns undefined, and calls nothing, if the state has the
   * changes already.
   */
  whenCounted(tenant: number, done: () => void): (() => void) | undefined {
    if (this.#state === "closed" || this.#oldestChangeOf(tenant) > this.#changes) return undefined;
    const { waiters } = this.#laneOf(tenant);
    const waiter = { change: this.#changes, since: this.#ports.now(), done };
    waiters.add(waiter);
    this.#time(PATIENCE_MS);
    return () => void waiters.delete(waiter);
  }

  /** Whether the state has all changes of this server. */
  get isCurrent(): boolean {
    return this.#lanes.size + this.#batch.length === 0;
  }

  /** Whether the state may lack a change that concerns the receivers of a channel. */
  isPending(kind: "channel" | "shard", name: ByteString): boolean {
    const key = keyOf(kind, name);
    const tenant = tenantOfName(name);
    if (kind === "channel" && this.#oldestChangeOf(tenant) <= this.#lastPatternChange) return true;
    return this.#lanes.get(tenant)?.changed.has(key) === true || this.#batch.some((each) => each.key === key);
  }

  /** Answers a doubt of the own share. Call it every second. */
  check(): void {
    const ports = this.#ports;
    if (this.#state === "sent" && ports.now() - this.#sentAt >= ANSWER_MS) this.#submit(this.#sent);
    const self = ports.self();
    const own = readShares(ports).find(({ replica, series }) => replica === self.number && series === this.series);
    const isTrusted = own?.isDoubted === false && own.number >= this.#base && self.observer === "";
    if (isTrusted) return;
    if (this.#counts.size > 0) {
      this.#needsRenewal = true;
      this.#schedule(0);
    } else if (this.#state === "idle") this.#abandonSeries();
  }

  /** Sends no more reports. The numbers stay in the state until they are doubted, so subscribers count during their switch. */
  close(): void {
    this.#state = "closed";
  }

  #laneOf(tenant: number): Lane {
    let lane = this.#lanes.get(tenant);
    if (lane === undefined) this.#lanes.set(tenant, (lane = { changed: new ByteMap(), waiters: new Set() }));
    return lane;
  }

  #noteChange(key: Key): void {
    const { changed } = this.#laneOf(tenantOf(key));
    this.#changes++;
    if (!changed.has(key)) changed.set(key, { key, change: this.#changes });
  }

  #oldestChangeOf(tenant: number): number {
    const oldest =
      this.#batch.find(({ key }) => tenantOf(key) === tenant) ?? this.#lanes.get(tenant)?.changed.values().next().value;
    return oldest?.change ?? Number.POSITIVE_INFINITY;
  }

  #schedule(delay: Millis): void {
    if (this.#state !== "idle") return;
    this.#state = "scheduled";
    this.#ports.after(delay, () => {
      if (this.#state === "scheduled") this.#send();
    });
  }

  #send(): void {
    this.#release();
    if (this.#batch.length === 0) this.#fillBatch();
    this.#state = this.#batch.length > 0 || this.#needsRenewal ? "sent" : "idle";
    if (this.#state === "idle") return;
    this.#sent = this.#batch.slice(0, this.#namesMax).map(({ key }) => [key, this.#counts.get(key) ?? 0]);
    this.#submit(this.#sent);
  }

  #submit(sent: Report): void {
    const ports = this.#ports;
    const number = ++this.#number;
    this.series ||= ports.newSeries();
    this.#sentAt = ports.now();
    const words = ["SUBSCRIBERS.REPORT", ports.self().observer, this.series, String(number), String(this.#base)];
    for (const [key, count] of sent) {
      words.push(KINDS[key.charCodeAt(0)]!, key.slice(1), String(count));
      if (count > 0) this.#reported.add(key);
    }
    ports.submit(words, (reply) => {
      if (this.#state !== "sent" || sent !== this.#sent) return;
      if (reply?.kind === "simple") return this.#applied(sent, number);
      // A share that refuses even one name is full of numbers that wait for their removal.
      const isFull = reply !== undefined && this.#namesMax === 1 && this.#base > 0;
      if (reply?.kind === "null" || isFull) this.#abandonSeries();
      // A low step limit can refuse a full report.
      else if (reply !== undefined) this.#namesMax = Math.ceil(this.#namesMax / 2);
      this.#retry();
    });
  }

  #fillBatch(): void {
    let bytes = 0;
    // A new iterator passes over all deleted entries at the start of a map, so one for each name would take quadratic time.
    const turns = [...this.#lanes].map(([tenant, lane]) => ({ tenant, lane, rest: lane.changed.values() }));
    // The loop also reaches the turns that it appends.
    for (const turn of turns) {
      const { lane, rest, tenant } = turn;
      const pending = rest.next().value;
      if (pending === undefined) continue;
      if (this.#batch.length >= NAMES_MAX || bytes >= BYTES_MAX) return;
      lane.changed.delete(pending.key);
      this.#batch.push(pending);
      bytes += pending.key.length;
      this.#lanes.delete(tenant);
      this.#lanes.set(tenant, lane);
      turns.push(turn);
    }
  }

  #applied(sent: Report, number: number): void {
    for (const [key, count] of sent) if (count === 0) this.#reported.delete(key);
    this.#batch = this.#batch.slice(sent.length);
    this.#base = number;
    this.#appliedAt = this.#ports.now();
    this.#needsRenewal = false;
    this.#retryMs = RETRY_MS_MIN;
    this.#namesMax = Math.min(NAMES_MAX, this.#namesMax + 1);
    this.#state = "idle";
    this.#schedule(0);
  }

  #retry(): void {
    this.#state = "idle";
    this.#schedule(this.#retryMs);
    this.#retryMs = Math.min(RETRY_MS_MAX, 2 * this.#retryMs);
  }

  /** Lets the next report begin a new series, which must get all numbers. */
  #abandonSeries(): void {
    this.series = "";
    this.#base = 0;
    this.#needsRenewal = false;
    this.#reported.clear();
    for (const key of this.#counts.keys()) this.#noteChange(key);
  }

  /** Calls the waiters whose changes are in the state, or whose patience has ended. */
  #release(): void {
    const now = this.#ports.now();
    let leftMs = Number.POSITIVE_INFINITY;
    for (const [tenant, { changed, waiters }] of this.#lanes) {
      const oldest = waiters.size === 0 ? 0 : this.#oldestChangeOf(tenant);
      for (const waiter of waiters) {
        const ownMs = Math.max(waiter.since, this.#appliedAt) + PATIENCE_MS - now;
        if (waiter.change >= oldest && ownMs > 0) {
          leftMs = Math.min(leftMs, ownMs);
          break;
        }
        waiters.delete(waiter);
        waiter.done();
      }
      if (changed.size + waiters.size === 0) this.#lanes.delete(tenant);
    }
    if (leftMs < Number.POSITIVE_INFINITY) this.#time(leftMs);
  }

  #time(delay: Millis): void {
    if (this.#isTiming) return;
    this.#isTiming = true;
    this.#ports.after(Math.ceil(delay), () => {
      this.#isTiming = false;
      this.#release();
    });
  }
}

/** Doubts the shares of failed servers. Each replica has one, even if it runs no server. */
export class ShareDoubts {
  readonly ports: ReportPorts;

  constructor(ports: ReportPorts) {
    this.ports = ports;
  }

  /** Call it every second. */
  check(): void {
    const { ports } = this;
    if (!ports.self().isMember) return;
    for (const { isDoubted, replica, series } of readShares(ports)) {
      if (isDoubted) continue;
      const doubt = (): void => ports.submit(["SUBSCRIBERS.DOUBT", String(replica), series], () => {});
      ports.askSeries(replica, (answer) => void (answer === series || doubt()));
    }
  }
}

function readShares(ports: ReportPorts) {
  const itemsOf = (each: Reply | undefined): readonly Reply[] => (each?.kind === "array" ? each.items : []);
  const integerOf = (each: Reply | undefined): number => (each?.kind === "integer" ? Number(each.value) : 0);
  return itemsOf(ports.query(["SUBSCRIBERS.LIST"]))
    .map(itemsOf)
    .map(([replica, series, number, isDoubted]) => ({
      replica: integerOf(replica),
      series: series?.kind === "bulk" ? series.value : "",
      number: integerOf(number),
      isDoubted: integerOf(isDoubted) === 1,
    }));
}
