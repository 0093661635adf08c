// Finds out whether this member has fallen so far behind that its clients should go to another member.
//
// The engine cannot see that lag. If a member gets too little CPU time or bandwidth, the engine's keep-alives wait behind the blocks,
// so each one names a round that the member has just reached. The duration of a read does not show the lag either, because reads
// are slow on all members of an overloaded or distant cluster.
//
// So each member reports its last applied commit every second on the bulk channel, where the report passes the waiting blocks.
// A request of `transport/peers.ts` cannot carry the report, because it drops an answer that takes more than a second.
//
//   current ──a reported commit is still missing here 4 s after the report arrived──► behind
//      ▲───────the commit of a recent report is applied within 2 s of its arrival───────┘
//
// A report that is late or missing causes neither transition. Each transition needs the reports of ready members with more stake
// than may be Byzantine. Without such members, clients have no better replica, and this member does not count as behind. Safety
// does not depend on any of this, because a read always waits for its commit.
import type { CommitIndex, EpochMember, MemberNumber, Millis } from "@quorate/core";

/** The frame kind (first byte) of a report, which follows the kinds of `transport/peers.ts`. */
export const LAG_REPORT = 66;
/** The lag from which a member is behind. It is less than half of the default deadline of a command. */
export const BEHIND_MS: Millis = 4000;
/** The lag below which a member has caught up. With only one limit, the readiness of a member at that limit would flap. */
export const CAUGHT_UP_MS: Millis = BEHIND_MS / 2;
/** The maximum number of waiting reports that are kept for one member. Further ones replace the newest. */
export const WAITING_MAX = 64;

export interface LagReport {
  readonly isReady: boolean;
  readonly index: CommitIndex;
  /** The sender's monotonic time. */
  readonly sentAt: Millis;
  /** A time on the recipient's monotonic clock before which the report was not sent. */
  readonly sentAfter: Millis;
}

/** The positions in the frame. The layout is fixed, so that a flood of malformed frames costs no parsing. */
const AT = { isReady: 1, index: 2, sentAt: 10, sentAfter: 18, end: 26 } as const;

export function encodeLagReport({ index, isReady, sentAfter, sentAt }: LagReport): Uint8Array {
  const frame = Buffer.alloc(AT.end);
  frame[0] = LAG_REPORT;
  frame[AT.isReady] = Number(isReady);
  frame.writeDoubleBE(index, AT.index);
  frame.writeDoubleBE(sentAt, AT.sentAt);
  frame.writeDoubleBE(sentAfter, AT.sentAfter);
  return frame;
}

export function decodeLagReport(frame: Uint8Array): LagReport | undefined {
  if (frame.length !== AT.end) return undefined;
  const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  return {
    isReady: frame[AT.isReady] === 1,
    index: view.getFloat64(AT.index),
    sentAt: view.getFloat64(AT.sentAt),
    sentAfter: view.getFloat64(AT.sentAfter),
  };
}

class Peer {
  stake = 0;
  /** Whether the member was ready according to its last report. */
  isReady = false;
  /** Whether the member's last finished report has shown that this member is current. A new lag cancels that. */
  isMatched = false;
  /** The member's monotonic clock minus the local one, less the transit time of its last report. */
  offset: Millis = Number.NEGATIVE_INFINITY;
  /** The reports of commits that this member has not applied yet, oldest first. */
  readonly waiting: { readonly index: CommitIndex; readonly sentAfter: Millis; readonly arrivedAt: Millis }[] = [];

  /** Removes the reports of the commits up to `index`. */
  finish(index: CommitIndex, now: Millis): void {
    while (this.waiting.length > 0 && this.waiting[0]!.index <= index) {
      const { arrivedAt, sentAfter } = this.waiting.shift()!;
      // During a catch-up, a report can wait behind bulk data for as long as its commit does.
      this.isMatched = now - arrivedAt < CAUGHT_UP_MS && now - sentAfter < BEHIND_MS;
    }
  }
}

export interface LagPorts {
  /** Returns the monotonic time. */
  now(): Millis;
  /** Returns the last applied commit. */
  index(): CommitIndex;
  isLinked(member: MemberNumber): boolean;
  /** Sends a frame on the bulk channel. */
  send(member: MemberNumber, frame: Uint8Array): void;
}

export class Lag {
  readonly #ports: LagPorts;
  /** A peer outlasts its link, because the link of a slow member is reset whenever too much data waits for that member. */
  #peers = new Map<MemberNumber, Peer>();
  #byzantineStake = 0;
  #isBehind = false;
  /** Whether this member was ready at its last periodic report. */
  #isReady = false;

  constructor(ports: LagPorts) {
    this.#ports = ports;
  }

  get isBehind(): boolean {
    this.compare();
    // If too few honest members are ready, a Byzantine one could otherwise keep this member behind forever.
    return this.#isBehind && this.#includesHonest(({ isMatched }) => !isMatched);
  }

  /** Sets the other members. The list is empty unless this replica is a member itself. */
  setMembers(members: readonly Pick<EpochMember, "number" | "stake">[], byzantineStake: number): void {
    this.#byzantineStake = byzantineStake;
    this.#peers = new Map(members.map(({ number }) => [number, this.#peers.get(number) ?? new Peer()]));
    for (const { number, stake } of members) this.#peers.get(number)!.stake = stake;
  }

  /** Sends a report to each other member. Call it every second. */
  report(isReady: boolean): void {
    this.#isReady = isReady;
    for (const member of this.#peers.keys()) this.reportTo(member);
  }

  /** Sends a report to one member. Call it when the link comes up, because a catch-up can then fill the bulk channel. */
  reportTo(member: MemberNumber): void {
    const peer = this.#peers.get(member);
    if (peer === undefined || !this.#ports.isLinked(member)) return;
    const sentAt = this.#ports.now();
    const report = { isReady: this.#isReady, index: this.#ports.index(), sentAt, sentAfter: sentAt + peer.offset };
    this.#ports.send(member, encodeLagReport(report));
  }

  receive(from: MemberNumber, frame: Uint8Array): void {
    const peer = this.#peers.get(from);
    const report = decodeLagReport(frame);
    if (peer === undefined || report === undefined) return;
    const { index, isReady, sentAfter, sentAt } = report;
    const { waiting } = peer;
    const arrivedAt = this.#ports.now();
    peer.offset = sentAt - arrivedAt;
    peer.isReady = isReady;
    // After a restart, the member can have an older state than it has reported.
    while (waiting.length > 0 && waiting.at(-1)!.index > index) waiting.pop();
    // A time in the future belongs to the clock of an earlier process of this replica.
    const recentAfter = sentAfter <= arrivedAt ? sentAfter : Number.NEGATIVE_INFINITY;
    waiting[Math.min(waiting.length, WAITING_MAX - 1)] = { index, sentAfter: recentAfter, arrivedAt };
    if (index <= this.#ports.index()) peer.finish(this.#ports.index(), arrivedAt);
  }

  /** Compares the reports with the state. Call it after each commit, because one iteration can apply commits for many seconds. */
  compare(): void {
    const now = this.#ports.now();
    // This comes first, so that a member is not behind just because the reported commit was a long one.
    for (const peer of this.#peers.values()) peer.finish(this.#ports.index(), now);
    if (this.#includesHonest(({ waiting }) => now - (waiting[0]?.arrivedAt ?? now) >= BEHIND_MS)) {
      this.#isBehind = true;
      for (const peer of this.#peers.values()) peer.isMatched = false;
    } else if (this.#isBehind) this.#isBehind = !this.#includesHonest(({ isMatched }) => isMatched);
  }

  /** Whether the linked and ready members that meet the condition include an honest one. */
  #includesHonest(condition: (peer: Peer) => boolean): boolean {
    let stake = 0;
    for (const [member, peer] of this.#peers)
      if (peer.isReady && condition(peer) && this.#ports.isLinked(member)) stake += peer.stake;
    return stake > this.#byzantineStake;
  }
}
