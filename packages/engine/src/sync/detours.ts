// Asks other members to forward the blocks of a member to which this replica has no link. `Answers` does the forwarding.
//
// Without a detour, this replica would fetch each such block in a round trip, and the commits of all members would wait for its votes.
// A forwarded block is checked like a fetched one, so safety does not depend on detours. A link that is only slow gets no detour,
// because copies would add to its congestion.
//
// Each keep-alive reports its sender's links. A detour uses the members with the shortest path to the author that together have more
// than f stake. So one of them is honest, and crash mode needs only one. No member reports a link to a dead member, which therefore
// has no detour.
import { type AuthorIndex, honestStake, type Millis, type Round } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import type { Block } from "../dag/block.ts";
import { DETOUR } from "../frame-kinds.ts";
import type { Message } from "../messages.ts";
import type { RoundTrips } from "../time/round-trips.ts";

/** A request covers this many rounds, so that it also ends if its sender has forgotten it. It is renewed after half of them. */
const REQUEST_ROUNDS = 1024;
/**
 * A detour keeps its forwarders for this long, unless one of them loses its link to this replica. Their first blocks need time to
 * arrive, and a Byzantine member must not cause new requests with each report.
 */
const HOLD_MS: Millis = 1000;
/** For this long after a forwarder was late, each other member is preferred to it. */
const LATE_MS: Millis = 10_000;
/** The path through a present forwarder counts as this much shorter, so that jitter does not change the choice. */
const PRESENT_BONUS = { share: 0.1, ms: 2 };
/** Members notice a start or a crash at different times. A link counts as dead only if their reports differ for this long. */
const DEAD_MS: Millis = 3000;

const NO_MEMBERS: readonly AuthorIndex[] = [];

/** A member's report of its links. */
interface Report {
  /** The round trip to each member, or 0 without a link. */
  readonly trips: readonly Millis[];
  readonly unlinked: readonly AuthorIndex[];
  readonly at: Millis;
  /** The time of the first report on this link. */
  readonly since: Millis;
}

interface Detour {
  readonly since: Millis;
  forwarders: readonly AuthorIndex[];
  heldUntil: Millis;
  /** The last round that the forwarders were asked for. */
  upTo: Round;
  /** For each member, when it was last a forwarder while a block arrived first in another way. */
  readonly lateAt: Map<AuthorIndex, Millis>;
}

export class Detours {
  readonly #core: EpochCore;
  readonly #roundTrips: RoundTrips;
  readonly #send: (to: AuthorIndex, message: Message) => void;
  readonly #reports = new Map<AuthorIndex, Report>();
  readonly #detours = new Map<AuthorIndex, Detour>();
  /** For each author, the last round that all members were asked for. */
  readonly #allAskedUpTo: Round[];
  /** For each member, the number of its blocks that a detour has delivered first. */
  readonly deliveredBlocks: number[];

  constructor(core: EpochCore, roundTrips: RoundTrips, send: (to: AuthorIndex, message: Message) => void) {
    this.#core = core;
    this.#roundTrips = roundTrips;
    this.#send = send;
    this.#allAskedUpTo = core.committee.members.map(() => 0);
    this.deliveredBlocks = core.committee.members.map(() => 0);
  }

  /** This replica's report of its links. A new link counts as soon as its round trip is measured. */
  get trips(): readonly Millis[] {
    return this.#core.pacemaker.linked.map((isLinked, member) => {
      const trip = isLinked ? this.#roundTrips.of(member) : undefined;
      return trip === undefined ? 0 : Math.max(1, Math.round(trip));
    });
  }

  /**
   * Whether the other members lack the links to be a quorum without this replica. The ends of a dead link can depend on this replica to
   * forward or sign their blocks. The graph does not show that, because they do not need its blocks.
   */
  get isBridge(): boolean {
    const { committee, self } = this.#core;
    const { stakes, thresholds } = committee;
    const isIndependent = (member: AuthorIndex): boolean => {
      const report = this.#reports.get(member);
      if (report === undefined) return this.has(member);
      const lost = [...new Set([self, ...report.unlinked])].reduce((sum, other) => sum + stakes[other]!, 0);
      return thresholds.total - lost >= thresholds.quorum;
    };
    return stakes.reduce((sum, stake, member) => sum + (isIndependent(member) ? stake : 0), 0) < thresholds.quorum;
  }

  /** Whether the author's blocks take a detour around a link that is down. */
  has(author: AuthorIndex): boolean {
    return this.#detours.has(author);
  }

  reported(from: AuthorIndex, trips: readonly Millis[], now: Millis): void {
    const unlinked = [...trips.keys()].filter((member) => member !== from && trips[member] === 0);
    this.#reports.set(from, { trips, unlinked, at: now, since: this.#reports.get(from)?.since ?? now });
    this.#update(now);
  }

  linkUp(member: AuthorIndex): void {
    this.#end(member);
  }

  linkDown(member: AuthorIndex, now: Millis): void {
    this.#reports.delete(member);
    this.#update(now);
  }

  /** Asks all other members to forward the blocks of an author that has a link, but withholds them. */
  askAll(author: AuthorIndex, upTo: Round): void {
    this.#allAskedUpTo[author] = upTo;
    const others = [...this.#core.committee.members.keys()].filter((member) => member !== author);
    this.#request(others, author);
  }

  /** Call this when a new, valid block has arrived from another member than its own. */
  delivered({ member, round }: Block, from: AuthorIndex, now: Millis): void {
    const detour = this.#detours.get(member);
    const isForwarded = detour?.forwarders.includes(from) === true;
    if (isForwarded || round <= this.#allAskedUpTo[member]!) this.deliveredBlocks[member]! += 1;
    if (detour === undefined) return;
    if (!isForwarded && now >= detour.heldUntil) {
      // A forwarder can have its links and still be frozen, or far behind.
      for (const forwarder of detour.forwarders) detour.lateAt.set(forwarder, now);
      this.#use(member, this.#choose(member, now), now);
    } else if (round > detour.upTo - REQUEST_ROUNDS / 2) this.#renew(member, detour, round);
  }

  /**
   * Returns the members that run, but have no link to `member`. For a link between two other members, both ends must say so. A
   * Byzantine member can therefore blame only a link that is down.
   */
  deadLinksOf(member: AuthorIndex, now: Millis): readonly AuthorIndex[] {
    const { self } = this.#core;
    const isDead = (other: AuthorIndex) => now >= (this.#detours.get(other)?.since ?? now) + DEAD_MS;
    if (member === self) return [...this.#detours.keys()].filter(isDead);
    const report = this.#reports.get(member);
    if (report === undefined) return isDead(member) ? [self] : NO_MEMBERS;
    return report.unlinked.filter((other) => {
      const opposite = this.#reports.get(other);
      if (opposite?.trips[member] !== 0) return false;
      return Math.min(report.at, opposite.at) >= Math.max(report.since, opposite.since) + DEAD_MS;
    });
  }

  #update(now: Millis): void {
    const { pacemaker, self } = this.#core;
    for (const [author, isLinked] of pacemaker.linked.entries()) {
      if (isLinked || author === self) continue;
      const { forwarders = NO_MEMBERS, heldUntil = now } = this.#detours.get(author) ?? {};
      const isIntact = forwarders.every((member) => this.#reports.has(member));
      if (isIntact && now < heldUntil) continue;
      const chosen = this.#choose(author, now);
      if (chosen.length !== forwarders.length || chosen.some((member) => !forwarders.includes(member)))
        this.#use(author, chosen, now);
    }
  }

  /** Returns the best forwarders for the author's blocks, or none if too few members have a link to that author. */
  #choose(author: AuthorIndex, now: Millis): readonly AuthorIndex[] {
    const { stakes, thresholds } = this.#core.committee;
    const detour = this.#detours.get(author);
    const candidates = [...this.#reports].flatMap(([member, { trips }]) => {
      const trip = this.#roundTrips.of(member);
      if (trips[author] === 0 || trip === undefined) return [];
      const pathMs = trip + trips[author]!;
      const bonusMs = detour?.forwarders.includes(member) ? PRESENT_BONUS.ms + PRESENT_BONUS.share * pathMs : 0;
      const lateAt = Math.max(now - LATE_MS, detour?.lateAt.get(member) ?? Number.NEGATIVE_INFINITY);
      return { member, lateAt, ms: pathMs - bonusMs };
    });
    const chosen: AuthorIndex[] = [];
    let stake = 0;
    for (const { member } of candidates.sort((a, b) => a.lateAt - b.lateAt || a.ms - b.ms)) {
      chosen.push(member);
      stake += stakes[member]!;
      if (stake >= honestStake(thresholds)) return chosen;
    }
    return NO_MEMBERS;
  }

  #use(author: AuthorIndex, forwarders: readonly AuthorIndex[], now: Millis): void {
    if (forwarders.length === 0) {
      this.#end(author);
      return;
    }
    const { dag, trace } = this.#core;
    const detour = this.#detours.get(author) ?? { since: now, forwarders, heldUntil: now, upTo: 0, lateAt: new Map() };
    const former = detour.forwarders.filter((member) => !forwarders.includes(member));
    this.#detours.set(author, detour);
    detour.forwarders = forwarders;
    detour.heldUntil = now + HOLD_MS;
    this.#request(former, author);
    this.#renew(author, detour, dag.top);
    trace("detour-chosen", { member: author, forwarders: forwarders.join() });
  }

  #renew(author: AuthorIndex, detour: Detour, round: Round): void {
    detour.upTo = round + REQUEST_ROUNDS;
    this.#request(detour.forwarders, author);
  }

  #end(author: AuthorIndex): void {
    const detour = this.#detours.get(author);
    if (detour === undefined) return;
    this.#detours.delete(author);
    this.#request(detour.forwarders, author);
    this.#core.trace("detour-ended", { member: author });
  }

  /**
   * A request replaces the previous one, so it covers both a dead link and withheld blocks. Otherwise an author could end the
   * forwarding of its withheld blocks by closing its link for a moment.
   */
  #request(members: readonly AuthorIndex[], author: AuthorIndex): void {
    const { dag, pacemaker } = this.#core;
    const detour = this.#detours.get(author);
    for (const member of members) {
      const upTo = Math.max(this.#allAskedUpTo[author]!, detour?.forwarders.includes(member) ? detour.upTo : 0);
      if (pacemaker.linked[member]) this.#send(member, { kind: DETOUR, author, after: dag.headRound(author), upTo });
    }
  }
}
