// A transport that can be disconnected and slowed down while it is open, to try faults and distances on a local cluster.

import type { MemberNumber, Millis } from "@quorate/core";
import { type Channel, isProposal } from "@quorate/engine";
import type { Roster, Transport, TransportEvents } from "./transport.ts";

export interface LinkFaults {
  readonly isCut: boolean;
  readonly isSlow: boolean;
  /** Whether the replica equivocates, by sending a second, different block after each of its proposals. */
  readonly isEquivocating: boolean;
}

/** The delay that is added to each frame from a peer, by the name of that peer. */
export type LinkDelays = Readonly<Record<string, Millis>>;

export const NO_LINK_FAULTS: LinkFaults = { isCut: false, isSlow: false, isEquivocating: false };

/** The byte offset of the timestamp in an encoded block. */
const TIME_OFFSET = 16;
const TWIN_MS = 20;
/** The delay that a slow link adds to each incoming frame. */
const SLOW_MS = 200;

export class BreakableTransport implements Transport {
  readonly #create: () => Transport;
  /**
   * The underlying transport. It is undefined while the links are cut, because the real links must be closed for the other
   * replicas to notice the cut.
   */
  #transport: Transport | undefined;
  #events: TransportEvents | undefined;
  readonly #up = new Set<MemberNumber>();
  #roster: Roster | undefined;
  #faults: LinkFaults;
  #delays: ReadonlyMap<string, Millis> = new Map();
  /**
   * The promise of the latest call of `set`, which may open or close the underlying transport. The next call waits for it, so
   * that opening and closing never overlap.
   */
  #changing: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(create: () => Transport, faults: LinkFaults) {
    this.#create = create;
    this.#faults = faults;
  }

  setPeers(roster: Roster): void {
    this.#roster = roster;
    this.#transport?.setPeers(roster);
  }

  async open(events: TransportEvents): Promise<void> {
    this.#events = events;
    await this.set(this.#faults);
  }

  send(to: MemberNumber, channel: Channel, bytes: Uint8Array): void {
    if (!this.#up.has(to)) return;
    this.#transport?.send(to, channel, bytes);
    if (this.#faults.isEquivocating && isProposal(bytes)) setTimeout(() => this.#sendTwin(to, bytes), TWIN_MS);
  }

  /**
   * Simulates an equivocation: sends a copy of a proposal with a different timestamp, after the receiver has had time to sign the
   * original.
   */
  #sendTwin(to: MemberNumber, block: Uint8Array): void {
    if (!this.#up.has(to)) return;
    const twin = Uint8Array.from(block);
    twin[TIME_OFFSET]! ^= 1;
    this.#transport?.send(to, "blocks", twin);
    this.#transport?.flush();
  }

  flush(): void {
    this.#transport?.flush();
  }

  announcePause(): void {
    this.#transport?.announcePause?.();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#changing;
    await this.#transport?.close();
  }

  set(faults: LinkFaults): Promise<void> {
    this.#faults = faults;
    this.#changing = this.#changing.then(() => this.#apply());
    return this.#changing;
  }

  setDelays(delays: LinkDelays): void {
    this.#delays = new Map(Object.entries(delays));
  }

  #delayOf(peer: MemberNumber): Millis {
    const slowMs = this.#faults.isSlow ? SLOW_MS : 0;
    // Each replica that `quorate start` runs has this transport, and normally no delays.
    if (this.#delays.size === 0) return slowMs;
    const name = this.#roster?.peers.find(({ number }) => number === peer)?.name ?? "";
    return slowMs + (this.#delays.get(name) ?? 0);
  }

  async #apply(): Promise<void> {
    if (this.#isClosed || this.#events === undefined) return;
    const { isCut } = this.#faults;
    if (!isCut && this.#transport === undefined) {
      const transport = this.#create();
      this.#transport = transport;
      transport.setPeers(this.#roster!);
      await transport.open(this.#eventsOf(transport, this.#events));
    } else if (isCut && this.#transport !== undefined) {
      const transport = this.#transport;
      this.#transport = undefined;
      for (const peer of this.#up) this.#events.down(peer);
      this.#up.clear();
      await transport.close();
    }
  }

  #eventsOf(transport: Transport, events: TransportEvents): TransportEvents {
    const isCurrent = () => this.#transport === transport && !this.#isClosed;
    return {
      ...events,
      up: (peer, isLoopback) => {
        this.#up.add(peer);
        events.up(peer, isLoopback);
      },
      down: (peer) => {
        if (isCurrent() && this.#up.delete(peer)) events.down(peer);
      },
      frame: (from, bytes, channel) => {
        const delayMs = this.#delayOf(from);
        if (delayMs === 0) events.frame(from, bytes, channel);
        // Timers of the same length run in order, so frames stay in order.
        else setTimeout(() => isCurrent() && this.#up.has(from) && events.frame(from, bytes, channel), delayMs);
      },
    };
  }
}
