// Links between replicas in one process, for tests and embedded clusters. They conform to the same suite as the links
// over TLS. Links can be cut in one or both directions.
//
// Each replica has a place in the hub, which is like its machine. A peer is found by its name, and identified by its key.

import { FRAME_BYTES_MAX, invariant, type MemberNumber, toHex } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { publicKeyOf } from "../crypto/keys.ts";
import { decodeJson, encodeJson } from "./inquiry.ts";
import type { LinkPeer, Roster, Transport, TransportEvents } from "./transport.ts";

/** The number of a host in the in-memory network, from 0. In a local cluster, it is the index of the replica. */
type Place = number;

export interface MemoryHubOptions {
  /** The time from a call of `cut` until both ends report the link as down. */
  readonly noticeMs?: number;
  /** Limit for the bytes that wait for one peer on one channel. Above it, the link is reset. */
  readonly queueBytesMax?: number;
}

/** The links between the replicas of a local cluster, which a test can cut and restore. */
export interface Links {
  /**
   * Simulates a network failure that stops the frames from one replica to another. The other direction works until both ends
   * report the link as down, a moment later. Frames in flight are lost, unless `heal` is called before that.
   */
  cut(way: { readonly from: Place; readonly to: Place }): void;
  /** Undoes a `cut`: allows frames in this direction again, and restores the link if it was lost. */
  heal(way: { readonly from: Place; readonly to: Place }): void;
  /** Cuts all links of the replica at `place`, in both directions. */
  isolate(place: Place): void;
  /** Undoes `isolate`: restores all links of the replica at `place`. */
  rejoin(place: Place): void;
}

export interface MemoryHub extends Links {
  /**
   * Creates the transport of the replica at `place`, which stands for a host. The previous transport at that place must be
   * closed.
   */
  transport(place: Place): Transport;
}

const QUEUE_BYTES_MAX = 16 * 1024 * 1024;

export function createMemoryHub(options: MemoryHubOptions = {}): MemoryHub {
  return new Hub(options);
}

interface Frame {
  readonly link: PairLink;
  readonly from: Place;
  readonly to: Place;
  readonly channel: Channel;
  readonly bytes: Uint8Array;
}

interface PairLink {
  readonly ends: readonly [MemoryTransport, MemoryTransport];
  /**
   * The public keys that the two ends had when the link was made, concatenated. They are kept to detect that one end has changed
   * its key since.
   */
  readonly keys: string;
  alive: boolean;
  /** The number of bytes in flight, by receiver and channel. */
  readonly queuedBytes: Map<string, number>;
}

class Hub implements MemoryHub {
  readonly #noticeMs: number;
  readonly #queueBytesMax: number;
  readonly #transports: (MemoryTransport | undefined)[] = [];
  readonly #isolated = new Set<Place>();
  readonly #links = new Map<string, PairLink>();
  readonly #cuts = new Set<string>();
  #frames: Frame[] = [];
  /**
   * The frames that are held back because `cut` has blocked their direction. They are delivered if `heal` is called before the
   * link closes.
   */
  #stopped: Frame[] = [];
  #delivery: NodeJS.Immediate | undefined;

  constructor({ noticeMs = 0, queueBytesMax = QUEUE_BYTES_MAX }: MemoryHubOptions) {
    this.#noticeMs = noticeMs;
    this.#queueBytesMax = queueBytesMax;
  }

  transport(place: Place): Transport {
    if (place >= this.#transports.length) this.#addPlaces(place + 1);
    return new MemoryTransport(place, this);
  }

  cut({ from, to }: { readonly from: Place; readonly to: Place }): void {
    this.#cuts.add(`${from}>${to}`);
    const link = this.#links.get(pairKey(from, to));
    if (link === undefined) return;
    setTimeout(() => {
      if (this.#isCut(from, to)) this.#end(link);
    }, this.#noticeMs);
  }

  heal({ from, to }: { readonly from: Place; readonly to: Place }): void {
    this.#cuts.delete(`${from}>${to}`);
    const isHealed = (frame: Frame): boolean => frame.from === from && frame.to === to;
    // The stopped frames go first, because they are older than all waiting frames.
    this.#frames.unshift(...this.#stopped.filter(isHealed));
    this.#stopped = this.#stopped.filter((frame) => !isHealed(frame));
    this.#deliverSoon();
    this.#link(from, to);
  }

  isolate(place: Place): void {
    this.#isolated.add(place);
    for (const other of this.#others(place)) {
      this.cut({ from: place, to: other });
      this.cut({ from: other, to: place });
    }
  }

  rejoin(place: Place): void {
    this.#isolated.delete(place);
    for (const other of this.#others(place)) {
      this.heal({ from: place, to: other });
      this.heal({ from: other, to: place });
    }
  }

  join(transport: MemoryTransport): void {
    invariant(this.#transports[transport.place] === undefined, "the previous transport at this place is not closed");
    this.#transports[transport.place] = transport;
    for (const other of this.#others(transport.place)) this.#link(transport.place, other);
  }

  /**
   * Applies a change of a transport's key or list of peers. Closes the links that are no longer allowed, after their frames in
   * flight are delivered, and tries to make missing links.
   */
  changed(transport: MemoryTransport): void {
    if (this.#transports[transport.place] !== transport) return;
    for (const other of this.#others(transport.place)) {
      const link = this.#links.get(pairKey(transport.place, other));
      if (link === undefined) this.#link(transport.place, other);
      else if (!link.ends.every((end) => end.allows(link))) setImmediate(() => this.#end(link));
    }
  }

  leave(transport: MemoryTransport): void {
    if (this.#transports[transport.place] !== transport) return;
    this.#transports[transport.place] = undefined;
    for (const other of this.#others(transport.place)) {
      const link = this.#links.get(pairKey(transport.place, other));
      if (link !== undefined) this.#end(link);
    }
  }

  send(from: MemoryTransport, link: PairLink, channel: Channel, bytes: Uint8Array): void {
    if (!link.alive) return;
    const to = otherEnd(link, from).place;
    const key = `${to} ${channel}`;
    const queued = link.queuedBytes.get(key) ?? 0;
    if (queued > 0 && queued + bytes.length > this.#queueBytesMax) {
      this.#end(link);
      return;
    }
    link.queuedBytes.set(key, queued + bytes.length);
    this.#frames.push({ link, from: from.place, to, channel, bytes });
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
    link.ends.find(({ place }) => place === to)?.frame(link, bytes, channel);
  }

  /**
   * Links the replicas at two places if both transports are open, neither direction is cut, and each knows the key of the other.
   */
  #link(one: Place, other: Place): void {
    setImmediate(() => {
      const key = pairKey(one, other);
      const ends = [this.#transports[one], this.#transports[other]] as const;
      if (ends[0] === undefined || ends[1] === undefined || this.#links.has(key) || this.#isCut(one, other)) return;
      this.#connect(key, ends[0], ends[1]);
    });
  }

  #connect(key: string, one: MemoryTransport, other: MemoryTransport): void {
    if (!one.dials(other) && !other.dials(one)) return;
    const there = one.peerOf(other);
    const back = other.peerOf(one);
    if (there === undefined || back === undefined) {
      one.meetStranger(other);
      return;
    }
    const link: PairLink = { ends: [one, other], keys: one.key + other.key, alive: true, queuedBytes: new Map() };
    this.#links.set(key, link);
    one.up(there.number, link);
    other.up(back.number, link);
  }

  #addPlaces(count: number): void {
    while (this.#transports.length < count) this.#transports.push(undefined);
    for (const place of this.#isolated) this.isolate(place);
  }

  #end(link: PairLink): void {
    if (!link.alive) return;
    link.alive = false;
    this.#stopped = this.#stopped.filter((frame) => frame.link !== link);
    const [one, other] = link.ends;
    setImmediate(() => {
      one.down(link);
      other.down(link);
      this.#links.delete(pairKey(one.place, other.place));
      this.#link(one.place, other.place);
    });
  }

  #isCut(one: Place, other: Place): boolean {
    return this.#cuts.has(`${one}>${other}`) || this.#cuts.has(`${other}>${one}`);
  }

  #others(place: Place): Place[] {
    return this.#transports.flatMap((_, index) => (index === place ? [] : [index]));
  }
}

class MemoryTransport implements Transport {
  readonly place: Place;
  /** This transport's public key, in hex. */
  key = "";
  readonly #hub: Hub;
  readonly #links = new Map<MemberNumber, PairLink>();
  readonly #numbers = new Map<PairLink, MemberNumber>();
  #roster: Roster | undefined;
  #events: TransportEvents | undefined;
  #closed = false;

  constructor(place: Place, hub: Hub) {
    this.place = place;
    this.#hub = hub;
  }

  setPeers(roster: Roster): void {
    this.#roster = roster;
    this.key = toHex(publicKeyOf(roster.privateKey));
    setImmediate(() => this.#hub.changed(this));
  }

  async open(events: TransportEvents): Promise<void> {
    invariant(this.#events === undefined, "a transport is opened once");
    invariant(this.#roster !== undefined, "the peers are set before a transport is opened");
    this.#events = events;
    if (!this.#closed) this.#hub.join(this);
  }

  send(to: MemberNumber, channel: Channel, bytes: Uint8Array): void {
    invariant(
      bytes.length > 0 && bytes.length <= FRAME_BYTES_MAX,
      () => `a frame has 1 to ${FRAME_BYTES_MAX} bytes, not ${bytes.length}`,
    );
    const link = this.#links.get(to);
    if (!this.#closed && link !== undefined) this.#hub.send(this, link, channel, bytes);
  }

  flush(): void {
    // The hub delivers all frames at the end of the iteration of the event loop.
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#hub.leave(this);
  }

  /** Returns the peer of this transport that has the public key of `other`, or undefined if there is none. */
  peerOf(other: MemoryTransport): LinkPeer | undefined {
    return this.#roster!.peers.find(({ publicKey }) => toHex(publicKey) === other.key);
  }

  /**
   * Whether this transport tries to connect to `other`. If `other` is in its list of peers, the field `isDialed` of that entry
   * decides. Otherwise it tries only while it has no link at all. That imitates the TLS transport, which dials all configured
   * addresses while it has no link.
   */
  dials(other: MemoryTransport): boolean {
    const named = this.#roster!.peers.filter(({ name }) => name === other.#roster!.name);
    return named.length === 0 ? this.#links.size === 0 : named.some(({ isDialed }) => isDialed);
  }

  allows(link: PairLink): boolean {
    const [one, other] = link.ends;
    return link.keys === one.key + other.key && this.peerOf(otherEnd(link, this)) !== undefined;
  }

  meetStranger(other: MemoryTransport): void {
    const copy = (value: unknown): unknown => decodeJson(encodeJson(value));
    this.#events?.stranger?.(async (request) =>
      other.#closed ? undefined : copy(await other.#events?.inquiry?.(copy(request))),
    );
  }

  up(peer: MemberNumber, link: PairLink): void {
    if (this.#closed || !link.alive) return;
    const earlier = this.#links.get(peer);
    if (earlier !== undefined) this.down(earlier);
    this.#links.set(peer, link);
    this.#numbers.set(link, peer);
    this.#events?.up(peer, false);
  }

  down(link: PairLink): void {
    const peer = this.#numbers.get(link);
    if (this.#closed || peer === undefined) return;
    this.#links.delete(peer);
    this.#numbers.delete(link);
    this.#events?.down(peer);
  }

  frame(link: PairLink, bytes: Uint8Array, channel: Channel): void {
    const from = this.#numbers.get(link);
    if (!this.#closed && from !== undefined) this.#events?.frame(from, new Uint8Array(bytes), channel);
  }
}

function otherEnd({ ends }: PairLink, end: MemoryTransport): MemoryTransport {
  return ends[0] === end ? ends[1] : ends[0];
}

function pairKey(one: Place, other: Place): string {
  return one < other ? `${one} ${other}` : `${other} ${one}`;
}
