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
  /** Takes a frame of that member. It arrives at the moment of `deliver`, unless its link has broken since. */
  pass(to: AuthorIndex, frame: Uint8Array, deliver: () => void): void;
  /** Called for each frame of a member without a gate. */
  sent(to: AuthorIndex, frame: Uint8Array, arrival: Millis): void;
}

/** Of each direction of each link. */
export interface Bandwidth {
  readonly bytesPerSecond: number;
  /** If more bytes wait on one channel, the link breaks, as in the real transport. */
  readonly queueBytesMax: number;
}

export const megabits = (perSecond: number): Bandwidth => ({
  bytesPerSecond: perSecond * 125_000,
  queueBytesMax: 16 * 1024 * 1024,
});

export interface NetworkOptions {
  readonly delays: DelayModel;
  /** Default: frames need no time to leave. */
  readonly bandwidth?: Bandwidth | undefined;
  /** Shortest and longest time until members notice a link that broke silently. */
  readonly noticeMs: readonly [Millis, Millis];
}

interface Link {
  readonly ends: readonly [AuthorIndex, AuthorIndex];
  isUp: boolean;
  isBlocked: boolean;
  /** Not before then the link comes up again. */
  readyAt: Millis;
  /** Changes whenever the link goes down: frames under way are lost. */
  generation: number;
  /** When the last frame of each channel and direction arrives. */
  readonly arrivals: Map<string, Millis>;
  /** By sender: when the last frame of each channel has left. */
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
  /** Frames of members whose frames are delayed. */
  readonly #held = new Map<AuthorIndex, HeldFrame[]>();
  readonly #factors = new Map<AuthorIndex, number>();
  /** By sender. `heal` does not remove them. */
  readonly gates: Map<AuthorIndex, Gate> = new Map();
  delays: DelayModel;
  bandwidth: Bandwidth | undefined;
  readonly #noticeMs: readonly [Millis, Millis];
  /** Share of the frames that are lost. */
  loss = 0;
  frames = 0;
  bytes = 0;
  /** Called for each frame that leaves, with the time of its arrival. */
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
        readyAt: 0,
        generation: 0,
        arrivals: new Map(),
        queues: new Map(),
      })),
    );
  }

  /** A member has started: its links come up. */
  connect(member: AuthorIndex): void {
    for (const link of this.#linksOf(member)) this.#connectLater(link);
  }

  /** A member has stopped: its links go down. `silently`: its peers must notice by themselves. */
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

  /** Delays all frames that a member sends, until `release`. No member notices. */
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

  /** Ends all faults. */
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

  /** Returns when the frame has left; undefined if its queue is full. `bulk` gets the bandwidth that `blocks` leaves. */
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
    const arrived = link.generation === generation && endpoint.isUp ? this.tamper(frame, from, to) : undefined;
    if (arrived !== undefined) endpoint.receive(from, arrived, channel);
  }

  #connectLater(link: Link): void {
    const { ends, generation } = link;
    const [a, b] = ends;
    this.#events.at(Math.max(link.readyAt, this.#events.now + this.#delay(a, b)), () => {
      const [first, second] = [this.#endpoints[a]!, this.#endpoints[b]!];
      // After a break, the link must not come up before its ends have noticed that it was down.
      if (link.generation !== generation || link.isUp || link.isBlocked || !first.isUp || !second.isUp) return;
      link.isUp = true;
      link.arrivals.clear();
      link.queues.clear();
      first.linkUp(b);
      second.linkUp(a);
    });
  }

  #break(link: Link, silently: boolean): void {
    if (!link.isUp) return;
    const [a, b] = link.ends;
    const [least, most] = this.#noticeMs;
    const noticeMs = silently ? least + this.#rng.next() * (most - least) : this.#delay(a, b);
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
