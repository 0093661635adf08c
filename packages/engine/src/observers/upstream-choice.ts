// Chooses the peers from which an observer takes commits, and to which it forwards.
//
//   feeders ──no feeder is up to date, or has the next commit──► feeders and members ──5 s without that──► feeders
//
// An observer with feeders has links to the members only during this fallback. At long intervals, it bypasses its feeders to
// check them.
import type { MemberNumber, Millis } from "@quorate/core";
import type { EpochChain } from "../epochs/epoch-chain.ts";
import type { Peers } from "../epochs/peers.ts";

/**
 * How long an observer waits for its feeders (the observers that supply it with commits) before it gets commits from the members
 * instead. The wait gives the links time to come up, for example.
 */
const PATIENCE_MS: Millis = 1000;
const FALLBACK_MS: Millis = 5000;
/**
 * How long an observer avoids a source that has timed out or has sent an invalid proof. An observer that is not up to date still
 * uses such a source.
 */
const AVOID_MS: Millis = 60_000;

export class UpstreamChoice {
  readonly #epochs: EpochChain;
  readonly #peers: Peers;
  readonly #avoidedUntil = new Map<MemberNumber, Millis>();
  readonly #hasFeeders: () => boolean;
  readonly #checkMs: Millis;
  #checkedAt: Millis | undefined;
  #lacksSince: Millis | undefined;
  #fallbackUntil: Millis = Number.NEGATIVE_INFINITY;
  #isFallingBack = false;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(epochs: EpochChain, peers: Peers, checkMs: Millis, hasFeeders: () => boolean) {
    this.#checkMs = checkMs;
    this.#hasFeeders = hasFeeders;
    this.#epochs = epochs;
    this.#peers = peers;
  }

  get usesMembers(): boolean {
    return this.#isFallingBack || !this.#hasFeeders();
  }

  /**
   * Returns the peers to which the observer may forward requests: the observers that supply it with commits and are up to date,
   * or else the members that run the newest epoch. Peers that are being avoided, for example after a timeout, are returned only
   * if there are no others.
   */
  upstreams(now: Millis): readonly MemberNumber[] {
    const tiers = [this.#running("feeder"), this.usesMembers ? this.#running("member") : []];
    return [...tiers.map((peers) => this.#trusted(peers, now)), ...tiers].find(({ length }) => length > 0) ?? [];
  }

  /**
   * Returns the peers from which this observer may fetch commits. Normally these are the other observers that are configured to
   * supply it. If there are no such observers, or if they cannot supply the commits, the result also includes `members`.
   */
  sources(members: readonly MemberNumber[], isCurrent: boolean, now: Millis): readonly MemberNumber[] {
    const all = [...this.#running("feeder"), ...(this.usesMembers ? members : [])].sort((a, b) => a - b);
    const trusted = this.#trusted(all, now);
    return isCurrent && trusted.length > 0 ? trusted : all;
  }

  avoid(source: MemberNumber, now: Millis, forMs: Millis = AVOID_MS): void {
    this.#avoidedUntil.set(source, Math.max(now + forMs, this.#avoidedUntil.get(source) ?? now));
  }

  /**
   * Decides whether this observer must get its commits directly from the members, because the observers that are configured to
   * supply it (its feeders) are failing. `isSupplied` says whether it currently gets the commits that it needs. Returns whether
   * `usesMembers` has changed.
   */
  run(now: Millis, isSupplied: boolean): boolean {
    const hasFeeders = this.#hasFeeders();
    // An observer that is up to date has an iteration in each second, so the check needs no timer.
    if (now >= (this.#checkedAt ??= now) + this.#checkMs) {
      this.#checkedAt = now;
      for (const feeder of this.#running("feeder")) this.avoid(feeder, now, FALLBACK_MS);
    }
    const lacks = hasFeeders && (!isSupplied || this.#trusted(this.#running("feeder"), now).length === 0);
    this.#lacksSince = lacks ? (this.#lacksSince ?? now) : undefined;
    const dueAt = (this.#lacksSince ?? Number.POSITIVE_INFINITY) + (this.#isFallingBack ? 0 : PATIENCE_MS);
    if (now >= dueAt) this.#fallbackUntil = now + FALLBACK_MS;
    const was = this.usesMembers;
    this.#isFallingBack = hasFeeders && now < this.#fallbackUntil;
    this.wakeAt = this.#isFallingBack ? this.#fallbackUntil : dueAt;
    return was !== this.usesMembers;
  }

  #trusted(peers: readonly MemberNumber[], now: Millis): readonly MemberNumber[] {
    return peers.filter((peer) => now >= (this.#avoidedUntil.get(peer) ?? now));
  }

  #running(role: "feeder" | "member"): MemberNumber[] {
    const { epoch } = this.#epochs.epoch;
    return [...this.#peers.linked]
      .filter(([peer, link]) => this.#peers.roleOf(peer) === role && !link.isIgnored && link.runs(epoch))
      .map(([peer]) => peer);
  }
}
