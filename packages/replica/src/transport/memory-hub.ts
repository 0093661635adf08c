// Links between replicas in one process, for tests and embedded clusters. They conform to the same suite as the links
// over TLS. Links can be cut in one or both directions.
//
// Each replica has a place in the hub, which is like its machine. A peer is found by its name, and identified by its key.

import { FRAME_BYTES_MAX, invariant, type MemberNumber, toHex } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { publicKeyOf } from "../crypto/keys.ts";
import { decodeJson, encodeJson } from "./inquiry.ts";
import type { LinkPeer, Roster, Transport, TransportEvents } from "./transport.ts";

/** A whole number from 0. */
type Place = number;

export interface MemoryHubOptions {
  /** Time from a cut until both ends report the link as down. */
  readonly noticeMs?: number;
  /** Limit for the bytes that wait for one peer on one channel. Above it, the link is reset. */
  readonly queueBytesMax?: number;
}

export interface MemoryHub {
  /** Creates a transport at a place. The previous one there must be closed. */
  transport(place: Place): Transport;
  /**
   * Stops frames in one direction. The other direction works until both ends notice. Frames in flight are lost, or
   * arrive if the cut is healed before that.
   */
  cut(way: { readonly from: Place; readonly to: Place }): void;
  /** Allows frames again, and restores a lost link. */
  heal(way: { readonly from: Place; readonly to: Place }): void;
  /** Cuts all links of a place, in both directions. */
  isolate(place: Place): void;
  rejoin(place: Place): void;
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
  /** The keys of both ends when the link was made. */
  readonly keys: string;
  alive: boolean;
  /** Bytes in flight, by receiver and channel. */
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
  /** Frames that a cut stopped. They are delivered if it is healed before the link ends. */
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
    // Older than all waiting frames.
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

  /** Ends the links that the new roster does not allow, after their frames in flight. */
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

  /** Links two places if both are open, nothing is cut, and each knows the key of the other. */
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
    const [there, back] = [one.peerOf(other), other.peerOf(one)];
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
  /** The own public key, in hex. */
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

  /** The entry of the roster that has the key of the other transport. */
  peerOf(other: MemoryTransport): LinkPeer | undefined {
    return this.#roster!.peers.find(({ publicKey }) => toHex(publicKey) === other.key);
  }

  /** A replica without links also asks replicas that are not its peers, as it asks all configured addresses. */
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
