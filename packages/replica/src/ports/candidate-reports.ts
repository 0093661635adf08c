// Limits what the candidates of a cluster in signed-command mode forward without a user. No operator has approved these observers, and the member
// pays for their commands. Unlimited, they could keep the member's own answer to a roll call waiting until it loses its seat.
import type { Command, MemberNumber, Millis } from "@quorate/core";
import { byteString, payloadBytes } from "@quorate/machine";
import { hasSignedCommands, type RunningReplica } from "@quorate/server";

const REPORT_BYTES_MAX = 1024;
/**
 * The number of reports that a candidate may forward to a member in one burst, before the rate limit applies. A report is a
 * command that the candidate's replica sends by itself, without a user. A replica makes three reports during one selection of the
 * members, so this number leaves a margin.
 */
const BURST = 8;
const INTERVAL_MS: Millis = 500;

export class CandidateReports {
  readonly #replica: RunningReplica;
  readonly #now: () => Millis;
  /**
   * The rate limits for the reports that the replicas of candidates forward to this member. Each limit is a token bucket, which
   * is stored as the time at which it is full again.
   */
  readonly #fullAt = new Map<MemberNumber, Millis>();

  constructor(replica: RunningReplica, now: () => Millis) {
    this.#replica = replica;
    this.#now = now;
  }

  /** Returns an error reply if this member refuses to submit a command that a candidate has forwarded, and otherwise undefined. */
  refusal(from: MemberNumber, { user, words }: Command): string | undefined {
    const replica = this.#replica;
    if (user !== "" || replica.areMembersSelected !== true || !hasSignedCommands(replica)) return undefined;
    const isReport =
      payloadBytes(words) <= REPORT_BYTES_MAX &&
      replica.commands.get(byteString(words[0]!).toLowerCase())?.flags.includes("overtakes") === true;
    if (!isReport)
      return "NOPERM without a user, a candidate forwards only its own reports; send the command to a member";
    return this.#take(from) ? undefined : "NOPERM the candidate forwards too many reports; try again in a second";
  }

  #take(from: MemberNumber): boolean {
    const now = this.#now();
    const fullAt = Math.max(this.#fullAt.get(from) ?? now, now) + INTERVAL_MS;
    if (fullAt > now + BURST * INTERVAL_MS) return false;
    for (const [observer, time] of this.#fullAt) if (time <= now) this.#fullAt.delete(observer);
    this.#fullAt.set(from, fullAt);
    return true;
  }
}
