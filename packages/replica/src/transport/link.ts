// A link between two members has two connections: one for blocks, and one for bulk data, so that votes do not wait behind bulk
// data. The link is up while both are open; if one fails, both close. Catch-up data is written only while no blocks wait.
// A link may also have lanes (`lanes.ts`), which close with it.

import { FRAME_BYTES_MAX } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { PAUSE_MS_MAX } from "@quorate/server";
import type { LinkEnd, PeerCounters } from "./facts.ts";
import { LENGTH_BYTES } from "./frame-reader.ts";
import type { LaneLimit } from "./lane-limit.ts";
import { Lanes } from "./lanes.ts";
import type { Wire } from "./wire.ts";

export interface LinkOwner {
  up(link: Link): void;
  frame(link: Link, bytes: Uint8Array, channel: Channel): void;
  /** Called once when the link has closed, even if it was never up. It is never called during `send`. */
  ended(link: Link, end: LinkEnd, detail: string): void;
}

export interface LinkOptions {
  /** Whether this side dialed the link. */
  readonly isOutgoing: boolean;
  /** A random id that the dialing replica chooses each time its process starts. Together with `attempt`, it identifies the link. */
  readonly boot: number;
  readonly attempt: number;
  /** Undefined if this replica allows no lanes. */
  readonly laneLimit: LaneLimit | undefined;
  readonly queueBytesMax: number;
  readonly counters: PeerCounters;
  readonly owner: LinkOwner;
}

/**
 * How long a link stays open after the peer has closed one of its two connections, so that the other connection can deliver its
 * last frames.
 */
const CLOSING_MS = 100;

export class Link {
  readonly isOutgoing: boolean;
  readonly createdAt: number = performance.now();
  /** Whether this side dialed the link, and has sent its first frame (the hello) to the peer. */
  hasGreeted = false;
  readonly boot: number;
  readonly attempt: number;
  /** Undefined if this replica allows no lanes. */
  readonly lanes: Lanes | undefined;
  readonly #options: LinkOptions;
  readonly #wires: { [channel in Channel]?: Wire } = {};
  #closing: NodeJS.Timeout | undefined;
  #up = false;
  #ended = false;

  constructor(options: LinkOptions) {
    this.isOutgoing = options.isOutgoing;
    this.boot = options.boot;
    this.attempt = options.attempt;
    this.#options = options;
    this.lanes = options.laneLimit
      ? new Lanes(options.counters, options.laneLimit, {
          // The owner of an earlier frame of the same copy may have closed the link.
          frame: (bytes) => this.#ended || this.#receive(bytes, "blocks"),
          violated: (end, detail) => this.end(end, detail),
        })
      : undefined;
  }

  get isEnded(): boolean {
    return this.#ended;
  }

  get isLoopback(): boolean {
    return this.#wires.blocks?.isLoopback === true;
  }

  has(channel: Channel): boolean {
    return this.#wires[channel] !== undefined;
  }

  backlogBytes(channel: Channel): number {
    return this.#wires[channel]?.backlogBytes ?? 0;
  }

  /**
   * Adds one of the link's two connections. The connection must have finished its handshake, and must be paused. When the second
   * one is added, the link is up and both resume.
   */
  add(channel: Channel, wire: Wire): void {
    this.#wires[channel] = wire;
    wire.frameBytesMax = FRAME_BYTES_MAX;
    const lanes = channel === "blocks" ? this.lanes : undefined;
    wire.owner = {
      frame: lanes === undefined ? (bytes) => this.#receive(bytes, channel) : (bytes) => lanes.received(bytes),
      ended: (end, detail) => this.#wireEnded(end, `${detail} (${channel})`),
      drained: () => this.#wires["bulk"]?.flush(),
    };
    const { blocks, bulk } = this.#wires;
    if (blocks === undefined || bulk === undefined) return;
    this.#up = true;
    blocks.receivedAt = bulk.receivedAt = performance.now();
    this.#options.owner.up(this);
    blocks.resume();
    bulk.resume();
  }

  /** Queues a frame for `flush`. Does nothing while the link is down. */
  send(channel: Channel, bytes: Uint8Array): void {
    const wire = this.#wires[channel];
    if (!this.#up || wire === undefined) return;
    const { counters, queueBytesMax } = this.#options;
    const backlog = wire.backlogBytes;
    if (backlog > 0 && backlog + bytes.length > queueBytesMax) {
      this.endLater("slow", `${backlog} bytes wait on ${channel}; the limit is ${queueBytesMax}`);
      return;
    }
    wire.send(bytes);
    if (channel === "blocks") this.lanes?.sent(bytes);
    counters.framesOut += 1;
    counters.bytesOut += LENGTH_BYTES + bytes.length;
  }

  flush(): void {
    const { blocks, bulk } = this.#wires;
    blocks?.flush();
    this.lanes?.flush();
    if (blocks?.backlogBytes === 0) bulk?.flush();
  }

  announcePause(): void {
    for (const wire of Object.values(this.#wires)) wire.announcePause();
  }

  /**
   * Does the periodic work of a link. It sends keep-alives, and closes the link if the peer has been silent for too long without
   * announcing a pause. A link needs two connections, so the method also closes it if the second one has not arrived in time.
   */
  tick(
    now: number,
    times: { readonly keepAliveMs: number; readonly silenceMs: number; readonly handshakeMs: number },
  ): void {
    if (!this.#up) {
      if (now - this.createdAt > times.handshakeMs) this.end("timeout", "the second connection did not arrive");
      return;
    }
    const wires = Object.values(this.#wires);
    const isPaused = wires.some(({ peerPausedAt }) => peerPausedAt !== undefined && now - peerPausedAt < PAUSE_MS_MAX);
    if (isPaused) for (const wire of this.#allWires()) wire.receivedAt = now;
    for (const wire of wires) {
      // Half an interval, so that an early timer does not skip a keep-alive.
      wire.keepAlive(now - times.keepAliveMs / 2);
      if (now - wire.receivedAt > times.silenceMs) {
        this.end("silent", `nothing received for ${Math.round(now - wire.receivedAt)} ms`);
        return;
      }
    }
    this.lanes?.tick(now, times);
    // Catch-up makes some progress even if blocks always wait.
    this.#wires["bulk"]?.flush();
  }

  /** Reports that this process was stopped or busy for `ms` milliseconds. That time does not count as silence of the peer. */
  addPause(ms: number): void {
    for (const wire of this.#allWires()) wire.receivedAt += ms;
  }

  #allWires(): readonly Pick<Wire, "receivedAt">[] {
    return [...Object.values(this.#wires), ...(this.lanes?.wires ?? [])];
  }

  /**
   * Closes the link now, but calls the owner's `ended` callback only in a later turn of the event loop. The caller may be in the
   * middle of an iteration that the callback must not interrupt.
   */
  endLater(end: LinkEnd, detail: string): void {
    if (this.#ended) return;
    this.#close();
    setImmediate(() => this.#options.owner.ended(this, end, detail));
  }

  /** Sends the queued frames and closes the link. Does not call the owner's `ended` callback. */
  async finish(withinMs: number): Promise<void> {
    if (this.#ended) return;
    this.#ended = true;
    this.#up = false;
    clearTimeout(this.#closing);
    this.lanes?.close();
    await Promise.all(Object.values(this.#wires).map((wire) => wire.finish(withinMs)));
  }

  #wireEnded(end: LinkEnd, detail: string): void {
    if (end !== "closed" || !this.#up || this.#closing !== undefined) this.end(end, detail);
    else this.#closing = setTimeout(() => this.end(end, detail), CLOSING_MS);
  }

  #receive(bytes: Uint8Array, channel: Channel): void {
    const { counters, owner } = this.#options;
    counters.framesIn += 1;
    counters.bytesIn += LENGTH_BYTES + bytes.length;
    owner.frame(this, bytes, channel);
  }

  /** Closes the link, and calls the owner's `ended` callback immediately. Do not call this method during `send`. */
  end(end: LinkEnd, detail: string): void {
    if (this.#ended) return;
    this.#close();
    this.#options.owner.ended(this, end, detail);
  }

  #close(): void {
    this.#ended = true;
    this.#up = false;
    clearTimeout(this.#closing);
    this.lanes?.close();
    for (const wire of Object.values(this.#wires)) wire.reset();
  }
}
