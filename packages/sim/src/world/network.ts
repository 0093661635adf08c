// Simulated links. Frames of one channel stay in order. A frame that is lost takes the link down, as a broken TCP connection
// does: both ends notice it after a while, and the link comes up again as soon as the network allows it.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import type { Rng } from "../rng.ts";
import { type DelayModel, drawDelay } from "./delays.ts";
import type { Events } from "./events.ts";

export interface Endpoint {
  readonly isUp: boolean;
  linkUp(peer: AuthorIndex): void;
  linkDown(peer: AuthorIndex): void;
  receive(from: AuthorIndex, frame: Uint8Array, channel: Channel): void;
}

/** Decides when the frames of one Byzantine member arrive. */
export interface Gate {
  /**
   * Called with each frame that the Byzantine member sends, so that an attack can delay it. The frame arrives when the
   * implementation calls `deliver`, unless its link has broken in the meantime.
   */
  pass(to: AuthorIndex, frame: Uint8Array, deliver: () => void): void;
  /**
   * Tells the gate about a frame that a member without a gate has sent, and the time at which that frame will arrive. It is
   * called for each such frame, so that the gate can time the Byzantine member's frames relative to the rest of the traffic.
   */
  sent(to: AuthorIndex, frame: Uint8Array, arrival: Millis): void;
}

/** The bandwidth limit that applies to each direction of each simulated link. */
export interface Bandwidth {
  readonly bytesPerSecond: number;
  /** The maximum number of bytes that may be queued on one channel. Above it, the link breaks, as in the real transport. */
  readonly queueBytesMax: number;
}

export const megabits = (perSecond: number): Bandwidth => ({
  bytesPerSecond: perSecond * 125_000,
  queueBytesMax: 16 * 1024 * 1024,
});

export interface NetworkOptions {
  readonly delays: DelayModel;
  /** The bandwidth of the links. By default it is unlimited, so sending a frame takes no time. */
  readonly bandwidth?: Bandwidth | undefined;
  /** Shortest and longest time until members notice a link that broke silently. */
  readonly noticeMs: readonly [Millis, Millis];
}

interface Link {
  readonly ends: readonly [AuthorIndex, AuthorIndex];
  isUp: boolean;
  isBlocked: boolean;
  /** The end whose frames a cut has stopped first. A link that is cut never comes up again. */
  cutFrom: AuthorIndex | undefined;
  /** The earliest time at which the link can come up again after a break. */
  readyAt: Millis;
  /** A counter that increases whenever the link goes down. A frame that was sent under an earlier value is dropped on arrival. */
  generation: number;
  /**
   * For each channel and direction of the link, the time at which the frame that was sent last arrives. A later frame never
   * arrives before that time, which keeps the frames in order.
   */
  readonly arrivals: Map<string, Millis>;
  /** For each sender and channel, the time at which the last queued frame has been sent completely. */
  readonly queues: Map<AuthorIndex, Record<Channel, Millis>>;
}

interface HeldFrame {
  readonly to: AuthorIndex;
  readonly channel: Channel;
  readonly frame: Uint8Array;
  readonly generation: number;
}

export class Network {
  readonly #events: Events;
  readonly #rng: Rng;
  readonly #endpoints: readonly Endpoint[];
  readonly #links: readonly Link[];
  /** The frames that `hold` is delaying, by sender. */
  readonly #held = new Map<AuthorIndex, HeldFrame[]>();
  readonly #factors = new Map<AuthorIndex, number>();
  /**
   * The gate of each Byzantine member that has one, by member. A gate is an object that decides when the frames of that member
   * arrive. `heal` does not remove the gates.
   */
  readonly gates: Map<AuthorIndex, Gate> = new Map();
  delays: DelayModel;
  bandwidth: Bandwidth | undefined;
  readonly #noticeMs: readonly [Millis, Millis];
  /** Share of the frames that are lost. */
  loss = 0;
  frames = 0;
  bytes = 0;
  /** Called for each frame that is sent, with the time at which it will arrive. */
  sent: (from: AuthorIndex, to: AuthorIndex, frame: Uint8Array, arrival: Millis) => void = () => undefined;
  /** Changes or drops frames when they arrive, for canaries and for scripts of Byzantine members. */
  tamper: (frame: Uint8Array, from: AuthorIndex, to: AuthorIndex) => Uint8Array | undefined = (frame) => frame;

  constructor(events: Events, rng: Rng, endpoints: readonly Endpoint[], options: NetworkOptions) {
    this.#events = events;
    this.#rng = rng;
    this.#endpoints = endpoints;
    this.delays = options.delays;
    this.bandwidth = options.bandwidth;
    this.#noticeMs = options.noticeMs;
    this.#links = endpoints.flatMap((_, b) =>
      Array.from(endpoints.slice(0, b).keys(), (a) => ({
        ends: [a, b] as const,
        isUp: false,
        isBlocked: false,
        cutFrom: undefined,
        readyAt: 0,
        generation: 0,
        arrivals: new Map(),
        queues: new Map(),
      })),
    );
  }

  /** Brings up the links of a member that has started. */
  connect(member: AuthorIndex): void {
    for (const link of this.#linksOf(member)) this.#connectLater(link);
  }

  /**
   * Takes down the links of a member that has stopped. If `silently` is true, its peers notice the failure only after `noticeMs`.
   */
  disconnect(member: AuthorIndex, { silently }: { readonly silently: boolean }): void {
    for (const link of this.#linksOf(member)) this.#break(link, silently);
    this.#held.get(member)?.splice(0);
  }

  send(from: AuthorIndex, to: AuthorIndex, channel: Channel, frame: Uint8Array): void {
    const link = this.#linkOf(from, to);
    if (!link.isUp) return;
    this.frames += 1;
    this.bytes += frame.length;
    const held = this.#held.get(from);
    const { generation } = link;
    const gate = this.gates.get(from);
    if (gate !== undefined) gate.pass(to, frame, () => this.#arrive(link, from, { to, channel, frame, generation }));
    else if (held !== undefined) held.push({ to, channel, frame, generation });
    else if (this.loss > 0 && this.#rng.chance(this.loss)) this.#break(link, false);
    else this.#deliver(link, from, to, channel, frame);
  }

  /** Blocks the link between two members, or allows it again. Returns whether that changes something. */
  block(a: AuthorIndex, b: AuthorIndex, isBlocked: boolean): boolean {
    const link = this.#linkOf(a, b);
    if (link.isBlocked === isBlocked) return false;
    link.isBlocked = isBlocked;
    if (isBlocked) this.#break(link, true);
    else this.#connectLater(link);
    return true;
  }

  /**
   * Cuts a link for good. If `isOneWay` is true, the frames of `to` still arrive until `to` notices the silence and closes the link,
   * and `from` notices that later still. Returns false if the link was cut before.
   */
  cut(from: AuthorIndex, to: AuthorIndex, isOneWay: boolean): boolean {
    const link = this.#linkOf(from, to);
    if (link.cutFrom !== undefined) return false;
    link.cutFrom = from;
    if (!isOneWay) this.#break(link, true);
    else
      this.#events.after(this.#drawNoticeMs(), () => {
        if (!link.isUp) return;
        this.#break(link, true);
        this.#endpoints[to]!.linkDown(from);
      });
    return true;
  }

  /**
   * Holds back all frames that a member sends, until `release` is called. The links stay up, so no member sees a failure. Returns
   * false if the member's frames are already held.
   */
  hold(member: AuthorIndex): boolean {
    if (this.#held.has(member)) return false;
    this.#held.set(member, []);
    return true;
  }

  release(member: AuthorIndex): boolean {
    const held = this.#held.get(member);
    this.#held.delete(member);
    for (const { channel, frame, generation, to } of held ?? []) {
      const link = this.#linkOf(member, to);
      if (link.isUp && link.generation === generation) this.#deliver(link, member, to, channel, frame);
    }
    return held !== undefined;
  }

  /** Multiplies the delays of a member's frames. */
  slow(member: AuthorIndex, factor: number): void {
    this.#factors.set(member, factor);
  }

  /** Ends all faults, except for cuts. */
  heal(): void {
    this.loss = 0;
    this.#factors.clear();
    for (const member of this.#endpoints.keys()) this.release(member);
    for (const { ends } of this.#links) this.block(...ends, false);
  }

  #linkOf(a: AuthorIndex, b: AuthorIndex): Link {
    const [low, high] = a < b ? [a, b] : [b, a];
    return this.#links[(high * (high - 1)) / 2 + low]!;
  }

  #linksOf(member: AuthorIndex): readonly Link[] {
    return this.#links.filter(({ ends }) => ends.includes(member));
  }

  #delay(from: AuthorIndex, to: AuthorIndex): Millis {
    return drawDelay(this.delays, from, to, this.#rng) * (this.#factors.get(from) ?? 1);
  }

  /**
   * Queues a frame for sending. Returns the time at which the frame will have been sent, or undefined if its queue is full. The
   * `bulk` channel gets only the bandwidth that the `blocks` channel does not use.
   */
  #enqueue({ queues }: Link, from: AuthorIndex, channel: Channel, bytes: number): Millis | undefined {
    const { now } = this.#events;
    if (this.bandwidth === undefined) return now;
    const bytesPerMs = this.bandwidth.bytesPerSecond / 1000;
    const queue = queues.get(from) ?? { blocks: now, bulk: now };
    queues.set(from, queue);
    if ((queue[channel] - now) * bytesPerMs > this.bandwidth.queueBytesMax) return undefined;
    queue.bulk = Math.max(now, queue.bulk) + bytes / bytesPerMs;
    if (channel === "blocks") queue.blocks = Math.max(now, queue.blocks) + bytes / bytesPerMs;
    return queue[channel];
  }

  #deliver(link: Link, from: AuthorIndex, to: AuthorIndex, channel: Channel, frame: Uint8Array): void {
    const { generation } = link;
    const key = `${from} ${channel}`;
    const leftAt = this.#enqueue(link, from, channel, frame.length);
    if (leftAt === undefined) {
      this.#break(link, false);
      return;
    }
    const time = Math.max(leftAt + this.#delay(from, to), link.arrivals.get(key) ?? 0);
    link.arrivals.set(key, time);
    this.sent(from, to, frame, time);
    for (const gate of this.gates.values()) gate.sent(to, frame, time);
    this.#events.at(time, () => this.#arrive(link, from, { to, channel, frame, generation }));
  }

  #arrive(link: Link, from: AuthorIndex, { channel, frame, generation, to }: HeldFrame): void {
    const endpoint = this.#endpoints[to]!;
    const isCarried = link.generation === generation && link.cutFrom !== from;
    const arrived = isCarried && endpoint.isUp ? this.tamper(frame, from, to) : undefined;
    if (arrived !== undefined) endpoint.receive(from, arrived, channel);
  }

  #connectLater(link: Link): void {
    const { ends, generation } = link;
    const [a, b] = ends;
    this.#events.at(Math.max(link.readyAt, this.#events.now + this.#delay(a, b)), () => {
      const first = this.#endpoints[a]!;
      const second = this.#endpoints[b]!;
      // After a break, the link must not come up before its ends have noticed that it was down.
      if (link.generation !== generation || link.isUp || link.isBlocked || !first.isUp || !second.isUp) return;
      if (link.cutFrom !== undefined) return;
      link.isUp = true;
      link.arrivals.clear();
      link.queues.clear();
      first.linkUp(b);
      second.linkUp(a);
    });
  }

  #drawNoticeMs(): Millis {
    const [least, most] = this.#noticeMs;
    return least + this.#rng.next() * (most - least);
  }

  #break(link: Link, silently: boolean): void {
    if (!link.isUp) return;
    const [a, b] = link.ends;
    const noticeMs = silently ? this.#drawNoticeMs() : this.#delay(a, b);
    link.isUp = false;
    link.generation += 1;
    link.readyAt = this.#events.now + noticeMs;
    this.#events.at(link.readyAt, () => {
      if (this.#endpoints[a]!.isUp) this.#endpoints[a]!.linkDown(b);
      if (this.#endpoints[b]!.isUp) this.#endpoints[b]!.linkDown(a);
      this.#connectLater(link);
    });
  }
}
