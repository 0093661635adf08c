// Keeps one server's numbers of subscribers in the replicated state (module/subscribers/shares.ts), and lets a member doubt those of
// failed servers. It does no I/O itself, so that the simulator runs it too.
//
// One report is under way at a time. It has the current numbers of the names that have changed, and is repeated until it is applied.
// A report without an answer is repeated with the same numbers, so that the answer to any attempt counts. Otherwise no report would
// end while commits take longer than the time between two attempts.
//
// Each user has a queue of changes, and the users take turns in filling a report. A client waits for the queue of its own user, and
// for at most one new report of the changes of other users. So the backlog of one user delays no other user.
import type { MemberNumber, Millis } from "@quorate/core";
import { ByteMap, type ByteString, type Reply, tenantOfName } from "@quorate/machine";
import type { HoldAction } from "../module/subscribers/shares.ts";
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

/** The longest time for which a client waits for reports. Subscribing must work without a quorum. */
const PATIENCE_MS = 1000;
/** The time after which a report without an answer is repeated. It leaves time for further attempts before a doubted share ends. */
const ANSWER_MS = 1000;
const RETRY_MS_MIN = 25;
const RETRY_MS_MAX = 400;
const NAMES_MAX = 256;
const BYTES_MAX = 32 * 1024;

/** The link of a proxy that has a subscription. module/subscribers/shares.ts explains its holds. */
export interface Holding {
  readonly holder: ByteString;
  /** Whether a removal ends the subscription itself, which earlier links of the subscriber may still hold. */
  readonly endsEarlierHolds: boolean;
}

/** A name that has tallies. */
interface Topic {
  readonly kind: SubscriptionKind;
  readonly name: ByteString;
  tallyCount: number;
  /** The number of the last change of one of the tallies. */
  change: number;
}

/**
 * The direct subscribers of one topic at this server, or the hold of one link on that topic. A tally exists while it has subscribers,
 * or while the state may count some.
 */
interface Tally {
  readonly key: ByteString;
  readonly topic: Topic;
  /** The link, as of the last change. */
  holding: Holding | undefined;
  count: number;
  /** Whether the state may have a number above 0. */
  isReported: boolean;
  /** The user that has made the last change. */
  user: string;
  /** The lanes in which the tally waits for a report. */
  lanes: readonly Lane[];
}

/** The tallies of a report, with their numbers. */
type Report = readonly (readonly [Tally, number])[];

interface Waiter {
  readonly change: number;
  readonly since: Millis;
  done(): void;
}

/** The work of one user, oldest first. */
interface Lane {
  /** The tallies that wait for a report, each with the number of its first change that no report has. */
  readonly changed: Map<Tally, number>;
  readonly waiters: Set<Waiter>;
  /** The number of the lane's oldest change in the batch. */
  oldestInBatch: number;
}

/** The numbers of the last change in a tenant, and of the last change of one of its patterns. */
interface LastChanges {
  any: number;
  pattern: number;
}

const NONE = Number.POSITIVE_INFINITY;

const keyOf = (kind: SubscriptionKind, name: ByteString, holder: ByteString = ""): ByteString =>
  String.fromCharCode(KINDS.indexOf(kind), holder.length) + holder + name;

function wordsOf({ holding, topic: { kind, name } }: Tally, count: number): readonly ByteString[] {
  if (holding === undefined) return [kind, name, String(count)];
  const removal: HoldAction = holding.endsEarlierHolds ? "end" : "release";
  return [kind, name, count > 0 ? "hold" : removal, holding.holder];
}

export class SubscriberReports {
  /** The name of the current series; empty before its first report. */
  series: ByteString = "";
  readonly #ports: ReportPorts;
  readonly #topics = new ByteMap<Topic>();
  readonly #tallies = new ByteMap<Tally>();
  /** The lanes that have work, by their users, in the order of their turns. */
  readonly #lanes = new ByteMap<Lane>();
  readonly #lastChanges = new Map<number, LastChanges>();
  /** The tallies that have left their lanes, and that no applied report has yet. */
  #batch: Tally[] = [];
  /** The number of changes so far, and its values when the current batch and the last applied batch were filled. */
  #changes = 0;
  #batchFilledAt = 0;
  #appliedFilledAt = 0;
  /** The number of the last sent report, and of the last applied one in this series. */
  #number = 0;
  #base = 0;
  #state: "idle" | "scheduled" | "sent" | "closed" = "idle";
  /** The report that is under way in the state `sent`, and the time of its last attempt. */
  #sent: Report = [];
  #sentAt: Millis = 0;
  #needsRenewal = false;
  #isTiming = false;
  #namesMax = NAMES_MAX;
  #retryMs = RETRY_MS_MIN;

  constructor(ports: ReportPorts) {
    this.#ports = ports;
  }

  /** Adds a subscriber, or subtracts one, in the turn of a user. The name has the prefix of its tenant. */
  count(user: string, kind: SubscriptionKind, name: ByteString, more: 1 | -1, holding?: Holding): void {
    const tally = this.#tallyOf(user, kind, name, holding);
    tally.count += more;
    tally.user = user;
    tally.holding = holding;
    // Subscriptions that come and go in an outage must not fill the memory. Without a report, earlier holds end with their links.
    const endsHolds = holding?.endsEarlierHolds === true && this.#laneOf(user).changed.size <= NAMES_MAX;
    if (tally.count > 0 || tally.isReported || endsHolds) this.#noteChange(tally);
    else this.#forget(tally);
    this.#schedule(0);
  }

  /**
   * Calls `done` later, when the state has the user's changes so far and the other users have had a turn, or after a second. The
   * calls for one user keep their order. Returns a function that cancels the call. Returns undefined, and calls nothing, if the
   * user's tenant has no change to wait for.
   */
  whenCounted(user: string, tenant: number, done: () => void): (() => void) | undefined {
    if (this.#state === "closed" || (this.#lastChanges.get(tenant)?.any ?? 0) < this.#firstAwaitedBy(user))
      return undefined;
    const { waiters } = this.#laneOf(user);
    const waiter = { change: this.#changes, since: this.#ports.now(), done };
    waiters.add(waiter);
    this.#time(PATIENCE_MS);
    return () => void waiters.delete(waiter);
  }

  /** Whether the state has all changes of this server. */
  get isCurrent(): boolean {
    return this.#lastChanges.size === 0;
  }

  /** Whether a user must wait for a change that may concern the receivers of a channel. */
  isPending(user: string, kind: "channel" | "shard", name: ByteString): boolean {
    const ofPatterns = kind === "channel" ? this.#lastChanges.get(tenantOfName(name))?.pattern : undefined;
    const ofChannel = this.#topics.get(keyOf(kind, name))?.change;
    return Math.max(ofPatterns ?? 0, ofChannel ?? 0) >= this.#firstAwaitedBy(user);
  }

  /** Answers a doubt of the own share. Call it every second. */
  check(): void {
    const ports = this.#ports;
    if (this.#state === "sent" && ports.now() - this.#sentAt >= ANSWER_MS) this.#submit(this.#sent);
    const self = ports.self();
    const own = readShares(ports).find(({ replica, series }) => replica === self.number && series === this.series);
    const isTrusted = own?.isDoubted === false && own.number >= this.#base && self.observer === "";
    if (isTrusted) return;
    if (this.#tallies.size > 0) {
      this.#needsRenewal = true;
      this.#schedule(0);
    } else if (this.#state === "idle") this.#abandonSeries();
  }

  /** Sends no more reports. The numbers stay in the state until they are doubted, so subscribers count during their switch. */
  close(): void {
    this.#state = "closed";
  }

  #tallyOf(user: string, kind: SubscriptionKind, name: ByteString, holding: Holding | undefined): Tally {
    const topicKey = keyOf(kind, name);
    const key = holding === undefined ? topicKey : keyOf(kind, name, holding.holder);
    let tally = this.#tallies.get(key);
    if (tally !== undefined) return tally;
    const topic = this.#topics.get(topicKey) ?? { kind, name, tallyCount: 0, change: 0 };
    if (topic.tallyCount++ === 0) this.#topics.set(topicKey, topic);
    tally = { key, topic, holding, count: 0, isReported: false, user, lanes: [] };
    this.#tallies.set(key, tally);
    return tally;
  }

  #laneOf(user: string): Lane {
    let lane = this.#lanes.get(user);
    if (lane === undefined)
      this.#lanes.set(user, (lane = { changed: new Map(), waiters: new Set(), oldestInBatch: NONE }));
    return lane;
  }

  #noteChange(tally: Tally): void {
    const { topic } = tally;
    const change = (topic.change = ++this.#changes);
    const tenant = tenantOfName(topic.name);
    const last = this.#lastChanges.get(tenant) ?? { any: 0, pattern: 0 };
    last.any = change;
    if (topic.kind === "pattern") last.pattern = change;
    this.#lastChanges.set(tenant, last);
    const lane = this.#laneOf(tally.user);
    if (lane.changed.has(tally)) return;
    lane.changed.set(tally, change);
    tally.lanes = [...tally.lanes, lane];
  }

  #forget(tally: Tally): void {
    for (const { changed } of tally.lanes) changed.delete(tally);
    // A tally of the batch may have been forgotten before, and may have a successor.
    if (this.#tallies.get(tally.key) !== tally) return;
    this.#tallies.delete(tally.key);
    const { topic } = tally;
    if (--topic.tallyCount === 0) this.#topics.delete(keyOf(topic.kind, topic.name));
  }

  /** Returns the number of the oldest change for which a client of this user waits. */
  #firstAwaitedBy(user: string): number {
    const lane = this.#lanes.get(user);
    const oldestInLane = lane?.changed.values().next().value;
    return Math.min(this.#appliedFilledAt + 1, lane?.oldestInBatch ?? NONE, oldestInLane ?? NONE);
  }

  #schedule(delay: Millis): void {
    if (this.#state !== "idle") return;
    this.#state = "scheduled";
    this.#ports.after(delay, () => {
      if (this.#state === "scheduled") this.#send();
    });
  }

  #send(): void {
    if (this.#batch.length === 0) this.#fillBatch();
    if (this.#batch.length === 0) {
      this.#appliedFilledAt = this.#changes;
      this.#lastChanges.clear();
    }
    this.#release();
    this.#state = this.#batch.length > 0 || this.#needsRenewal ? "sent" : "idle";
    if (this.#state === "idle") return;
    this.#sent = this.#batch.slice(0, this.#namesMax).map((tally) => [tally, tally.count]);
    this.#submit(this.#sent);
  }

  #submit(sent: Report): void {
    const ports = this.#ports;
    const number = ++this.#number;
    this.series ||= ports.newSeries();
    this.#sentAt = ports.now();
    const words = ["SUBSCRIBERS.REPORT", ports.self().observer, this.series, String(number), String(this.#base)];
    for (const [tally, count] of sent) {
      words.push(...wordsOf(tally, count));
      if (count > 0) tally.isReported = true;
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
    this.#batchFilledAt = this.#changes;
    let bytes = 0;
    // A new iterator passes over all deleted entries at the start of a map, so one for each name would take quadratic time.
    const turns = [...this.#lanes].map(([user, lane]) => ({ user, lane, rest: lane.changed.entries() }));
    // The loop also reaches the turns that it appends.
    for (const turn of turns) {
      const { lane, rest, user } = turn;
      const next = rest.next().value;
      if (next === undefined) continue;
      if (this.#batch.length >= NAMES_MAX || bytes >= BYTES_MAX) return;
      const [tally, change] = next;
      lane.changed.delete(tally);
      lane.oldestInBatch = Math.min(lane.oldestInBatch, change);
      tally.lanes = tally.lanes.filter((each) => each !== lane);
      this.#batch.push(tally);
      bytes += tally.key.length;
      this.#lanes.delete(user);
      this.#lanes.set(user, lane);
      turns.push(turn);
    }
  }

  #applied(sent: Report, number: number): void {
    for (const [tally, count] of sent) {
      tally.isReported = count > 0;
      if (count === 0 && tally.count === 0) this.#forget(tally);
    }
    this.#batch = this.#batch.slice(sent.length);
    if (this.#batch.length === 0) {
      this.#appliedFilledAt = this.#batchFilledAt;
      for (const lane of this.#lanes.values()) lane.oldestInBatch = NONE;
    }
    this.#base = number;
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
    for (const tally of this.#tallies.values()) {
      tally.isReported = false;
      if (tally.count === 0) this.#forget(tally);
      else this.#noteChange(tally);
    }
  }

  /** Calls the waiters whose changes are in the state, or whose patience has ended. */
  #release(): void {
    const now = this.#ports.now();
    let leftMs = NONE;
    for (const [user, { changed, oldestInBatch, waiters }] of this.#lanes) {
      const firstAwaited = waiters.size === 0 ? 0 : this.#firstAwaitedBy(user);
      for (const waiter of waiters) {
        const ownMs = waiter.since + PATIENCE_MS - now;
        if (waiter.change >= firstAwaited && ownMs > 0) {
          leftMs = Math.min(leftMs, ownMs);
          break;
        }
        waiters.delete(waiter);
        waiter.done();
      }
      if (changed.size + waiters.size === 0 && oldestInBatch === NONE) this.#lanes.delete(user);
    }
    if (leftMs < NONE) this.#time(leftMs);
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
