// Links between members in one process, for tests and embedded clusters. They conform to the same suite as the links
// over TLS. Links can be cut in one or both directions.

import { type AuthorIndex, FRAME_BYTES_MAX, invariant } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import type { Transport, TransportEvents } from "./transport.ts";

export interface MemoryHubOptions {
  readonly members: number;
  /** Time from a cut until both ends report the link as down. */
  readonly noticeMs?: number;
  /** Limit for the bytes that wait for one peer on one channel. Above it, the link is reset. */
  readonly queueBytesMax?: number;
}

export interface MemoryHub {
  /** Creates a transport for a member. The previous one must be closed. */
  transport(member: AuthorIndex): Transport;
  /**
   * Stops frames in one direction. The other direction works until both ends notice. Frames in flight are lost, or
   * arrive if the cut is healed before that.
   */
  cut(way: { readonly from: AuthorIndex; readonly to: AuthorIndex }): void;
  /** Allows frames again, and restores a lost link. */
  heal(way: { readonly from: AuthorIndex; readonly to: AuthorIndex }): void;
  /** Cuts all links of a member, in both directions. */
  isolate(member: AuthorIndex): void;
  rejoin(member: AuthorIndex): void;
}

const QUEUE_BYTES_MAX = 16 * 1024 * 1024;

export function createMemoryHub(options: MemoryHubOptions): MemoryHub {
  return new Hub(options);
}

interface Frame {
  readonly link: PairLink;
  readonly from: AuthorIndex;
  readonly to: AuthorIndex;
  readonly channel: Channel;
  readonly bytes: Uint8Array;
}

interface PairLink {
  readonly ends: readonly [MemoryTransport, MemoryTransport];
  alive: boolean;
  /** Bytes in flight, by receiver and channel. */
  readonly queuedBytes: Map<string, number>;
}

class Hub implements MemoryHub {
  readonly #members: number;
  readonly #noticeMs: number;
  readonly #queueBytesMax: number;
  readonly #transports: (MemoryTransport | undefined)[];
  readonly #links = new Map<string, PairLink>();
  readonly #cuts = new Set<string>();
  #frames: Frame[] = [];
  /** Frames that a cut stopped. They are delivered if it is healed before the link ends. */
  #stopped: Frame[] = [];
  #delivery: NodeJS.Immediate | undefined;

  constructor({ members, noticeMs = 0, queueBytesMax = QUEUE_BYTES_MAX }: MemoryHubOptions) {
    this.#members = members;
    this.#noticeMs = noticeMs;
    this.#queueBytesMax = queueBytesMax;
    this.#transports = Array.from({ length: members }, () => undefined);
  }

  transport(member: AuthorIndex): Transport {
    invariant(member >= 0 && member < this.#members, () => `member ${member} of ${this.#members}`);
    return new MemoryTransport(member, this);
  }

  cut({ from, to }: { readonly from: AuthorIndex; readonly to: AuthorIndex }): void {
    this.#cuts.add(`${from}>${to}`);
    const link = this.#links.get(pairKey(from, to));
    if (link === undefined) return;
    setTimeout(() => {
      if (this.#isCut(from, to)) this.#end(link);
    }, this.#noticeMs);
  }

  heal({ from, to }: { readonly from: AuthorIndex; readonly to: AuthorIndex }): void {
    this.#cuts.delete(`${from}>${to}`);
    const isHealed = (frame: Frame): boolean => frame.from === from && frame.to === to;
    // Older than all waiting frames.
    this.#frames.unshift(...this.#stopped.filter(isHealed));
    this.#stopped = this.#stopped.filter((frame) => !isHealed(frame));
    this.#deliverSoon();
    this.#link(from, to);
  }

  isolate(member: AuthorIndex): void {
    for (const other of this.#others(member)) {
      this.cut({ from: member, to: other });
      this.cut({ from: other, to: member });
    }
  }

  rejoin(member: AuthorIndex): void {
    for (const other of this.#others(member)) {
      this.heal({ from: member, to: other });
      this.heal({ from: other, to: member });
    }
  }

  join(transport: MemoryTransport): void {
    invariant(this.#transports[transport.member] === undefined, "the previous transport of this member is not closed");
    this.#transports[transport.member] = transport;
    for (const other of this.#others(transport.member)) this.#link(transport.member, other);
  }

  leave(transport: MemoryTransport): void {
    if (this.#transports[transport.member] !== transport) return;
    this.#transports[transport.member] = undefined;
    for (const other of this.#others(transport.member)) {
      const link = this.#links.get(pairKey(transport.member, other));
      if (link !== undefined) this.#end(link);
    }
  }

  send(from: MemoryTransport, to: AuthorIndex, channel: Channel, bytes: Uint8Array): void {
    const link = this.#links.get(pairKey(from.member, to));
    if (link === undefined || !link.alive || !from.isUp(to, link)) return;
    const key = `${to} ${channel}`;
    const queued = link.queuedBytes.get(key) ?? 0;
    if (queued > 0 && queued + bytes.length > this.#queueBytesMax) {
      this.#end(link);
      return;
    }
    link.queuedBytes.set(key, queued + bytes.length);
    this.#frames.push({ link, from: from.member, to, channel, bytes });
    this.#deliverSoon();
  }

  #deliverSoon(): void {
    this.#delivery ??= setImmediate(() => {
      this.#delivery = undefined;
      const frames = this.#frames;
      this.#frames = [];
      for (const frame of frames) this.#deliver(frame);
    });
  }

  #deliver(frame: Frame): void {
    const { bytes, channel, from, link, to } = frame;
    if (!link.alive) return;
    if (this.#cuts.has(`${from}>${to}`)) {
      this.#stopped.push(frame);
      return;
    }
    const key = `${to} ${channel}`;
    link.queuedBytes.set(key, (link.queuedBytes.get(key) ?? 0) - bytes.length);
    link.ends.find(({ member }) => member === to)?.frame(link, from, bytes);
  }

  /** Links two members if both are open and nothing is cut. */
  #link(one: AuthorIndex, other: AuthorIndex): void {
    setImmediate(() => {
      const key = pairKey(one, other);
      const ends = [this.#transports[one], this.#transports[other]] as const;
      if (ends[0] === undefined || ends[1] === undefined || this.#links.has(key) || this.#isCut(one, other)) return;
      const link: PairLink = { ends: [ends[0], ends[1]], alive: true, queuedBytes: new Map() };
      this.#links.set(key, link);
      ends[0].up(other, link);
      ends[1].up(one, link);
    });
  }

  #end(link: PairLink): void {
    if (!link.alive) return;
    link.alive = false;
    this.#stopped = this.#stopped.filter((frame) => frame.link !== link);
    const [one, other] = link.ends;
    setImmediate(() => {
      one.down(other.member, link);
      other.down(one.member, link);
      this.#links.delete(pairKey(one.member, other.member));
      this.#link(one.member, other.member);
    });
  }

  #isCut(one: AuthorIndex, other: AuthorIndex): boolean {
    return this.#cuts.has(`${one}>${other}`) || this.#cuts.has(`${other}>${one}`);
  }

  #others(member: AuthorIndex): AuthorIndex[] {
    return this.#transports.flatMap((_, index) => (index === member ? [] : [index]));
  }
}

class MemoryTransport implements Transport {
  readonly member: AuthorIndex;
  readonly #hub: Hub;
  readonly #up = new Map<AuthorIndex, PairLink>();
  #events: TransportEvents | undefined;
  #closed = false;

  constructor(member: AuthorIndex, hub: Hub) {
    this.member = member;
    this.#hub = hub;
  }

  async open(events: TransportEvents): Promise<void> {
    invariant(this.#events === undefined, "a transport is opened once");
    this.#events = events;
    if (!this.#closed) this.#hub.join(this);
  }

  send(to: AuthorIndex, channel: Channel, bytes: Uint8Array): void {
    invariant(
      bytes.length > 0 && bytes.length <= FRAME_BYTES_MAX,
      () => `a frame has 1 to ${FRAME_BYTES_MAX} bytes, not ${bytes.length}`,
    );
    if (!this.#closed) this.#hub.send(this, to, channel, bytes);
  }

  flush(): void {
    // The hub delivers all frames at the end of the turn of the event loop.
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#hub.leave(this);
  }

  isUp(peer: AuthorIndex, link: PairLink): boolean {
    return this.#up.get(peer) === link;
  }

  up(peer: AuthorIndex, link: PairLink): void {
    if (this.#closed || !link.alive) return;
    this.#up.set(peer, link);
    this.#events?.up(peer, false);
  }

  down(peer: AuthorIndex, link: PairLink): void {
    if (this.#closed || this.#up.get(peer) !== link) return;
    this.#up.delete(peer);
    this.#events?.down(peer);
  }

  frame(link: PairLink, from: AuthorIndex, bytes: Uint8Array): void {
    if (this.#closed || this.#up.get(from) !== link) return;
    this.#events?.frame(from, new Uint8Array(bytes));
  }
}

function pairKey(one: AuthorIndex, other: AuthorIndex): string {
  return one < other ? `${one} ${other}` : `${other} ${one}`;
}
