// Limits what the candidates of a cluster in signed-command mode forward without a user. No operator has approved these observers, and the member
// pays for their commands. Unlimited, they could keep the member's own answer to a roll call waiting until it loses its seat.
//
// A Redis client can sign in at a candidate only as a user that an administrator has bound to that candidate. So only such candidates
// have subscribers, and may report their numbers. Those reports have a rate limit of their own.
import type { Command, MemberNumber, Millis } from "@quorate/core";
import { byteString, payloadBytes } from "@quorate/machine";
import { bindingsOf, hasSignedCommands, type Outcome, type RunningReplica, userNames } from "@quorate/server";
import { failed, isSubscriberReport } from "./forwarding.ts";

const REPORT_BYTES_MAX = 1024;
/**
 * The number of reports that a candidate may forward to a member in one burst, before the rate limit applies. A report is a
 * command that the candidate's replica sends by itself, without a user. A replica makes three reports during one selection of the
 * members, so this number leaves a margin.
 */
const BURST = 8;
const INTERVAL_MS: Millis = 500;
/**
 * The rate limit for reports of subscribers: 100 small ones a second, or two to seven full ones. A server confirms a subscription
 * without its report after a second, so a full one must cost much less than that.
 */
const SUBSCRIBER_REPORT_MS: Millis = 10;
const SUBSCRIBER_BYTES_PER_MS = 128;
/** Each name takes three or four words, and costs each member up to 110 steps, however short it is. */
const SUBSCRIBER_WORDS_PER_MS = 6;

/** A server repeats a report after this refusal. After an error reply, it would also make the report smaller. */
const OVERLOADED: Outcome = { kind: "refused", reason: "overloaded" };

/** A token bucket for each candidate, which is stored as the time at which it is full again. */
type Buckets = Map<MemberNumber, Millis>;

export class CandidateReports {
  readonly #replica: RunningReplica;
  readonly #now: () => Millis;
  readonly #ofReplicas: Buckets = new Map();
  readonly #ofSubscribers: Buckets = new Map();
  /** For the name of each replica, one of the users that were bound to it at this revision of the users. */
  #bound: { readonly revision: number | undefined; readonly users: ReadonlyMap<string, string> } | undefined;

  constructor(replica: RunningReplica, now: () => Millis) {
    this.#replica = replica;
    this.#now = now;
  }

  /** Returns the outcome if this member refuses to submit a command that a candidate has forwarded, and otherwise undefined. */
  refusal(from: MemberNumber, { user, words }: Command): Outcome | undefined {
    const replica = this.#replica;
    if (user !== "" || replica.areMembersSelected !== true || !hasSignedCommands(replica)) return undefined;
    // `forwardingRefusal` has checked that the report names its sender.
    if (isSubscriberReport(words) && this.#hasUsers(byteString(words[1]!))) {
      const sizeMs = payloadBytes(words) / SUBSCRIBER_BYTES_PER_MS + words.length / SUBSCRIBER_WORDS_PER_MS;
      return this.#take(this.#ofSubscribers, from, SUBSCRIBER_REPORT_MS + sizeMs) ? undefined : OVERLOADED;
    }
    const isReport =
      payloadBytes(words) <= REPORT_BYTES_MAX &&
      replica.commands.get(byteString(words[0]!).toLowerCase())?.flags.includes("overtakes") === true;
    if (!isReport)
      return failed("NOPERM without a user, a candidate forwards only its own reports; send the command to a member");
    if (this.#take(this.#ofReplicas, from, INTERVAL_MS)) return undefined;
    return failed("NOPERM the candidate forwards too many reports; try again in a second");
  }

  /** Whether a user is bound to this candidate. */
  #hasUsers(name: string): boolean {
    const replica = this.#replica;
    const revision = replica.usersRevision;
    if (this.#bound === undefined || this.#bound.revision !== revision) {
      const pairs = userNames(replica).flatMap((user) => bindingsOf(replica, user).map((to) => [to, user] as const));
      this.#bound = { revision, users: new Map(pairs) };
    }
    // The bindings of a candidate end when it leaves, without a new revision. Another candidate can then take its name.
    const user = this.#bound.users.get(name);
    return user !== undefined && bindingsOf(replica, user).includes(name);
  }

  #take(buckets: Buckets, from: MemberNumber, costMs: Millis): boolean {
    const now = this.#now();
    const fullAt = Math.max(buckets.get(from) ?? now, now) + costMs;
    if (fullAt > now + BURST * INTERVAL_MS) return false;
    for (const [observer, time] of buckets) if (time <= now) buckets.delete(observer);
    buckets.set(from, fullAt);
    return true;
  }
}
