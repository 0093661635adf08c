// Pub/Sub at one replica (docs/decisions/0051). It delivers each commit to the subscribers, replays recent commits for a subscriber
// that a proxy has moved here, and reports the numbers of subscribers.
//
// Guarantee: a subscriber gets the messages of consecutive commits, each once. If this replica cannot keep that up, it calls `onGap`
// before it delivers a later message.
import type { CommitIndex } from "@quorate/core";
import { DEFAULT_USER, type Publication, tenantOfName } from "@quorate/machine";
import type { Counter, Instruments, RunningReplica } from "@quorate/server";
import { SUBSCRIPTIONS_BYTES_MAX } from "../module/subscribers/shares.ts";
import { bytesOfChanges, bytesOfMessages, Delivery } from "./delivery.ts";
import { isWanted } from "./key-events.ts";
import { byTenant, type Pushes } from "./pushes.ts";
import { type KeptPart, RecentCommits, type Shortfall } from "./recent-commits.ts";
import { ReportQuotas } from "./report-quotas.ts";
import { type ShareWatch, shareWatchOf } from "./share-watch.ts";
import type { Subscriber, SubscriberLink } from "./subscriber.ts";
import { SubscriberReports } from "./subscriber-reports.ts";
import { Subscriptions } from "./subscriptions.ts";

export interface BrokerOptions {
  readonly replica: RunningReplica;
  readonly pushes: Pushes;
  readonly instruments: Instruments;
  /** Must remove all subscribers, because the replica has passed over commits, or repeats some. */
  onGap(): void;
}

export interface Replay {
  readonly client: Subscriber;
  readonly link: SubscriberLink;
  readonly tenant: number;
  /** The present user, and each earlier one that may have made a subscription. */
  readonly users: readonly string[];
  readonly position: CommitIndex;
}

/** Why a subscriber cannot continue at this replica. docs/reference/proxy.md explains the reasons. */
export type GapReason = Shortfall | "behind" | "user-changed";

type ReplaySteps = Generator<undefined, GapReason | undefined>;

export class Broker {
  readonly subscriptions: Subscriptions;
  readonly reports: SubscriberReports;
  readonly quotas: ReportQuotas = new ReportQuotas();
  readonly #options: BrokerOptions;
  readonly #watch: ShareWatch;
  readonly #recent: RecentCommits;
  readonly #replays: Counter;
  readonly #stopListening: () => void;

  constructor(options: BrokerOptions) {
    const { instruments, replica } = (this.#options = options);
    const { memory } = replica.connections.gate;
    this.#watch = shareWatchOf(replica);
    this.reports = this.#watch.reports = new SubscriberReports(this.#watch.ports);
    this.subscriptions = new Subscriptions(
      memory,
      Math.min(memory.bytesMax / 2, SUBSCRIPTIONS_BYTES_MAX),
      this.reports,
    );
    this.#recent = new RecentCommits(memory, replica.appliedIndex);
    this.#stopListening = replica.onPublication((publication) => this.#receive(publication));
    this.#replays = instruments.counter(
      "resp_replays_total",
      "Subscribers that a proxy has moved to this replica, by `continued` or the reason against it.",
      ["outcome"],
    );
    instruments.gauge(
      "resp_recent_message_bytes",
      "Memory of the published messages and key changes that are kept for replays.",
      (set) => set(this.#recent.bytes),
    );
  }

  /** The last commit whose messages this replica has begun to deliver. */
  get last(): CommitIndex {
    return this.#recent.last;
  }

  /** Returns the commit up to which a tenant's subscribers have all messages; undefined during a backlog. */
  positionOf(tenant: number): CommitIndex | undefined {
    return this.#options.pushes.isBehind(tenant) ? undefined : this.last;
  }

  /** Call it every second. */
  check(): void {
    this.reports.check();
    this.quotas.sweep();
    this.#recent.sweep();
  }

  close(): void {
    this.#stopListening();
    this.reports.close();
    if (this.#watch.reports === this.reports) this.#watch.reports = undefined;
    this.subscriptions.close();
    this.#recent.restart(this.last);
  }

  /**
   * Sends a link the messages after a position, and lets it receive new ones in the step in which it has caught up. The caller runs
   * the steps in the client's turns, so a replay delays no delivery. Returns the reason if the link cannot get all messages.
   */
  *replay({ client, link, position, tenant, users }: Replay): ReplaySteps {
    let reason: GapReason | undefined = position > this.last ? "behind" : undefined;
    let reached = position;
    for (; reason === undefined && reached < this.last; yield) {
      const part = this.#recent.get(tenant, ++reached, this.subscriptions.interestOf(client));
      reason = typeof part === "string" ? part : yield* this.#replayPart(client, users, part);
    }
    this.#replays.inc({ outcome: reason ?? "continued" });
    if (reason !== undefined) return reason;
    link.receivesAfter = reached;
    link.sendPosition(reached);
    return undefined;
  }

  /**
   * Replays a commit as long as the users have not changed since that commit. Any client can name a position, and can
   * delay each step by reading slowly. It must get no message from a time at which a user had other permissions, or another tenant.
   */
  *#replayPart(client: Subscriber, users: readonly string[], part: KeptPart): ReplaySteps {
    const { replica } = this.#options;
    const steps = new Delivery(this.subscriptions.audienceOfClient(client), part, true).steps();
    const hasChanged = (user: string): boolean =>
      (replica.userChangedAt(user || DEFAULT_USER) ?? Number.POSITIVE_INFINITY) > part.usersRevisionBefore;
    for (let checkedAt = -1; ; yield) {
      if (checkedAt !== this.last && users.some(hasChanged)) return "user-changed";
      checkedAt = this.last;
      if (steps.next().done === true) return undefined;
    }
  }

  #receive(publication: Publication | undefined): void {
    const { onGap, pushes, replica } = this.#options;
    const { subscriptions } = this;
    if (publication === undefined || publication.index !== this.last + 1) {
      onGap();
      this.#recent.restart(publication === undefined ? replica.appliedIndex : publication.index - 1);
      if (publication === undefined) return;
    }
    const { index, keyEventFlags } = publication;
    const messagesOfTenants = byTenant(publication.messages, ({ channel }) => tenantOfName(channel));
    for (const tenant of new Set([...publication.changes.keys(), ...messagesOfTenants.keys()])) {
      const changes =
        (isWanted(subscriptions.interest, tenant, keyEventFlags) && publication.changes.get(tenant)) || [];
      const messages = messagesOfTenants.get(tenant) ?? [];
      if (changes.length + messages.length === 0 || !subscriptions.hasTenant(tenant)) continue;
      const part = { index, changes, keyEventFlags, messages };
      const delivery = new Delivery(subscriptions.audienceOfTenant(tenant), part, false);
      pushes.add(tenant, delivery.steps(), bytesOfChanges(changes) + bytesOfMessages(messages));
    }
    // A position may include this commit only now that its deliveries are queued.
    this.#recent.add(publication, messagesOfTenants);
  }
}
