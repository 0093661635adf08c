// Limits what the candidates of a guarded cluster forward without a user. No operator has approved these observers, and the member
// pays for their commands. Unlimited, they could keep the member's own answer to a roll call waiting until it loses its seat.
import type { Command, MemberNumber, Millis } from "@quorate/core";
import { byteString, payloadBytes } from "@quorate/machine";
import { isGuarded, type RunningReplica } from "@quorate/server";

const REPORT_BYTES_MAX = 1024;
/** A selection needs three reports of a replica. */
const BURST = 8;
const INTERVAL_MS: Millis = 500;

export class CandidateReports {
  readonly #replica: RunningReplica;
  readonly #now: () => Millis;
  /** By observer: the time from which it has its whole burst again. */
  readonly #fullAt = new Map<MemberNumber, Millis>();

  constructor(replica: RunningReplica, now: () => Millis) {
    this.#replica = replica;
    this.#now = now;
  }

  /** An error reply, if this member does not write the command. */
  refusal(from: MemberNumber, { user, words }: Command): string | undefined {
    const replica = this.#replica;
    if (user !== "" || replica.areMembersSelected !== true || !isGuarded(replica)) return undefined;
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
