// A transport that can be disconnected and slowed down while it is open, to try faults on a local cluster.

import type { MemberNumber } from "@quorate/core";
import { type Channel, isProposal } from "@quorate/engine";
import type { Roster, Transport, TransportEvents } from "./transport.ts";

export interface LinkFaults {
  readonly isCut: boolean;
  readonly isSlow: boolean;
  /** Proposes another block besides each own one. */
  readonly isEquivocating: boolean;
}

export const NO_LINK_FAULTS: LinkFaults = { isCut: false, isSlow: false, isEquivocating: false };

/** The time stamp of a block begins here. */
const TIME_OFFSET = 16;
const TWIN_MS = 20;
/** Added to each frame that arrives. */
const SLOW_MS = 200;

export class BreakableTransport implements Transport {
  readonly #create: () => Transport;
  /** Undefined while disconnected: the others must notice it, so the real links are closed. */
  #transport: Transport | undefined;
  #events: TransportEvents | undefined;
  readonly #up = new Set<MemberNumber>();
  #roster: Roster | undefined;
  #faults: LinkFaults;
  /** The steps of opening and closing, one after the other. */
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

  /** Sends the block with another time stamp, after the receiver has signed the first one. */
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
        if (!this.#faults.isSlow) events.frame(from, bytes, channel);
        // Timers of the same length run in order, so frames stay in order.
        else setTimeout(() => isCurrent() && this.#up.has(from) && events.frame(from, bytes, channel), SLOW_MS);
      },
    };
  }
}
