// The part of a supervisor that only an observer uses: its entry in the membership, the age of its state, its sources, and the
// forwarding of requests.
import type { CommitIndex, Millis, Observer } from "@quorate/core";
import { type Divergence, encodeDivergence } from "../apply/divergence.ts";
import type { EpochChain } from "../epochs/epoch-chain.ts";
import type { Follower } from "../epochs/follower.ts";
import { DIFFERENCES_MAX, type History } from "../epochs/history.ts";
import type { Peers } from "../epochs/peers.ts";
import { type Batch, Relay } from "../epochs/relay.ts";
import type { Tuning } from "../options.ts";
import type { BlockLog, Loop, Ticket } from "../ports.ts";
import type { Keys } from "../supervisor-interface.ts";
import type { Tracer } from "../trace-events.ts";
import { Forwarder } from "./forwarder.ts";
import { UpstreamChoice } from "./upstream-choice.ts";

/**
 * The placeholder for an unknown age. The age of an observer's state is the time since a source last confirmed that state as up
 * to date. This value is reported if no source has done so.
 */
export const AGE_MS_MAX: Millis = 2 ** 40;
/**
 * An observer's state counts as up to date if it was known to be so less than this time ago. The limit must allow for an idle
 * cluster, in which a source delays its answer to each request by a second. An observer that follows another observer is then up
 * to two such delays behind.
 */
export const CURRENT_MS: Millis = 5000;

interface ObservationPorts<T extends Ticket> {
  readonly epochs: EpochChain;
  readonly history: History<T>;
  readonly keys: Keys;
  readonly blockLog: BlockLog;
  readonly loop: Loop;
  readonly trace: Tracer;
  readonly peers: Peers;
  readonly tuning: Tuning;
  follower(): Follower<T>;
  /**
   * Sets the observer's clock to the cluster's time, as reported by the peer to which the observer forwards requests. `aheadMs`
   * is how far that time is ahead of the wall clocks.
   */
  setClock(time: Millis, aheadMs: Millis): void;
}

export class Observation<T extends Ticket> {
  readonly #ports: ObservationPorts<T>;
  readonly choice: UpstreamChoice;
  readonly forwarder: Forwarder;
  readonly #relay: Relay;
  /**
   * This replica's entry among the observers in the state, even if it has been removed. Undefined if the state names no key of
   * this replica as an observer.
   */
  self: Observer | undefined;
  /**
   * The detected difference between this observer's state and that of the members; undefined if there is none. The difference is
   * also recorded in the block log, and its flag `isFinal` is set only once that record is durable.
   */
  divergence: Divergence | undefined;
  #wasCurrent = false;

  constructor(ports: ObservationPorts<T>) {
    const { epochs, history, keys, loop, peers, setClock, tuning } = ports;
    this.#ports = ports;
    this.choice = new UpstreamChoice(epochs, peers, tuning.feederCheckMs, () => (this.self?.feeders.length ?? 0) > 0);
    this.#relay = new Relay(epochs, keys, tuning.followedBytesMax / 4);
    this.forwarder = new Forwarder({
      loop,
      send: peers.send,
      waitingBytesMax: tuning.waitingBytesMax,
      upstreams: () => this.choice.upstreams(loop.now()),
      isByzantine: () => epochs.epoch.fault.byzantine > 0,
      applied: () => ({ index: history.index, isPartial: history.partial !== undefined }),
      setClock,
    });
  }

  get relay(): Relay | undefined {
    return this.self && this.#relay;
  }

  /**
   * The time that has passed since a source last confirmed that this observer's state was up to date. It is at most `AGE_MS_MAX`.
   */
  get ageMs(): Millis {
    const { follower, loop } = this.#ports;
    return Math.min(AGE_MS_MAX, Math.floor(loop.now() - follower().currentAt));
  }

  /** Whether this replica is an observer that is up to date. */
  get isCurrent(): boolean {
    return this.self?.removedAt === 0 && this.divergence === undefined && this.ageMs < CURRENT_MS;
  }

  get wakeAt(): Millis {
    const staleAt = this.isCurrent ? this.#ports.follower().currentAt + CURRENT_MS : Number.POSITIVE_INFINITY;
    return this.self ? Math.min(staleAt, this.choice.wakeAt, this.forwarder.wakeAt) : Number.POSITIVE_INFINITY;
  }

  /**
   * Looks up this replica among the observers in the state, and updates `self`. Call it when the membership has changed, unless
   * this replica is a member or a learner.
   */
  findSelf(): Observer | undefined {
    const { history, keys, trace } = this.#ports;
    const before = this.self;
    const isOwn = ({ number, publicKey }: Observer): boolean =>
      before ? number === before.number : keys.owns(publicKey);
    const removedAt: CommitIndex = history.index;
    // One commit can remove more observers than the state remembers.
    this.self = history.membership.observers.find(isOwn) ?? (before && { ...before, removedAt });
    if (before === undefined) this.forwarder.turn = this.self?.number ?? 0;
    else if (before.removedAt === 0 && this.self!.removedAt > 0) trace("follower-removed", { commit: removedAt });
    return this.self;
  }

  /** Stops acting as an observer, including the forwarding of requests. Call it when this replica is a member or a learner. */
  end(): void {
    if (this.self === undefined) return;
    this.self = undefined;
    this.#wasCurrent = false;
    this.#relay.clear();
    this.forwarder.stop();
  }

  verified(batch: Batch, epoch: number): void {
    if (this.self !== undefined && this.#ports.peers.hasObservers) this.#relay.add(batch, epoch);
    else this.#relay.clear();
  }

  /**
   * Runs one iteration of the observer: checks whether its state has diverged, forwards its clients' requests, and chooses the
   * peers that supply it. Returns whether the observer now needs links to different peers.
   */
  run(now: Millis): boolean {
    const { history, trace } = this.#ports;
    if (this.self === undefined) return false;
    if (this.self.removedAt > 0) this.forwarder.stop();
    if (history.differences.length >= DIFFERENCES_MAX && this.divergence === undefined) this.#diverged();
    // The answer sets the clock, from which commands get their deadlines.
    if (this.isCurrent && !this.#wasCurrent) this.forwarder.advanceTime(0);
    this.#wasCurrent = this.isCurrent;
    this.forwarder.run(now);
    const follower = this.#ports.follower();
    const isChanged = this.choice.run(now, this.isCurrent && (follower.isCaughtUp || !follower.needsState));
    if (isChanged && this.choice.usesMembers) trace("follower-falls-back", { commit: history.index });
    return isChanged;
  }

  /**
   * Records in the block log that this observer's state differs from that of the members. The record must name a member that
   * disagrees. It always names member 0, because the observer does not know which member a received digest came from.
   */
  #diverged(): void {
    const { history, blockLog } = this.#ports;
    const decision = { isFinal: true, differences: [{ member: 0, commit: history.differences[0]! }] };
    this.divergence = { ...decision, isFinal: false };
    blockLog.append(0, encodeDivergence(decision));
    blockLog.sync(() => void (this.divergence = decision));
  }
}
