// Hides lost packets on a long link. TCP needs more than a round trip to repair a loss, and all later frames wait for the repair.
//
// A link can therefore have further connections, its lanes. Each write of the channel `blocks` is repeated on the next lane in turn,
// together with the frames since that lane's last turn. Both ends count the frames, and the receiver takes each frame from the
// connection that brings it first. The connection `blocks` still carries all frames, so a lane may fail at any byte.
//
// Two rules keep the copies from harming a thin link. Their bytes have a budget, which starts small and doubles with each lane, and
// lanes open one at a time. So each new lane is a probe. And the receiver closes all lanes if the copies wait in a queue.
// `LaneLimit` then delays the next probe, and stops it earlier.
import { type Millis, Reader, Writer } from "@quorate/core";
import { HEADS } from "@quorate/engine";
import { Congestion } from "./congestion.ts";
import type { LaneEnd, LinkEnd, PeerCounters } from "./facts.ts";
import { LENGTH_BYTES } from "./frame-reader.ts";
import { LANES_MAX, type LaneLimit } from "./lane-limit.ts";
import type { Wire } from "./wire.ts";

/** The largest copy. It fits into one packet. A larger frame is not repeated. */
export const COPY_BYTES_MAX = 1300;
/** The most bytes of a copy's time, and also of a frame's number and length together. */
const FIELD_BYTES = 10;
/** The bytes that IP, TCP and TLS add to a write, and those of a packet that only acknowledges it. */
const HEADER_BYTES = 74;
const ACK_BYTES = 52;
/** With all lanes, the copies may have this many times the bytes of the writes that they repeat. Each missing lane halves that. */
const SHARE_MAX = 4;
const CREDIT_BYTES_MAX = LANES_MAX * COPY_BYTES_MAX;
/** The receiver drops a copied frame that is further ahead of the next frame. */
export const AHEAD_MAX = 1024;

export type LaneWire = Pick<
  Wire,
  "backlogBytes" | "flush" | "frameBytesMax" | "keepAlive" | "owner" | "receivedAt" | "reset" | "resume" | "send"
>;

export interface LanesOwner {
  /** Called with each frame of the channel `blocks`, once and in order. */
  frame(bytes: Uint8Array): void;
  /** Called if the peer has sent an invalid copy. The owner must close the link. */
  violated(end: LinkEnd, detail: string): void;
}

interface Lane {
  readonly wire: LaneWire;
  /** The number of frames that were sent before the lane's last turn. */
  sent: number;
}

export class Lanes {
  readonly #counters: PeerCounters;
  readonly #limit: LaneLimit;
  readonly #owner: LanesOwner;
  /** The open lanes, in the order of their next turns. */
  #lanes: Lane[] = [];
  /** The newest small frames that fit into one copy, oldest first. */
  readonly #recent: { readonly number: number; readonly frame: Uint8Array }[] = [];
  #recentBytes = 0;
  #sent = 0;
  /** The bytes of the small frames since the last write, without keep-alives. */
  #newBytes = 0;
  #creditBytes = 0;
  /** The number of frames that the connection `blocks` has brought. `#delivered` also counts those that a lane brought first. */
  #received = 0;
  #delivered = 0;
  /** The copied frames that wait for an earlier frame, by number. */
  readonly #ahead = new Map<number, Uint8Array>();
  #congestion = new Congestion<Lane>();
  /** The number of lanes when the newest one opened. Lanes that the peer closes together end here one by one. */
  #reached = 0;

  constructor(counters: PeerCounters, limit: LaneLimit, owner: LanesOwner) {
    this.#limit = limit;
    this.#counters = counters;
    this.#owner = owner;
  }

  get count(): number {
    return this.#lanes.length;
  }

  get wires(): readonly LaneWire[] {
    return this.#lanes.map(({ wire }) => wire);
  }

  /** Whether it is time to try one more lane. */
  mayGrow(now: Millis): boolean {
    return this.count < this.#limit.at(now) && !this.#congestion.isSuspected(now);
  }

  /** Adds a connection that has finished its handshake, and is paused. */
  add(wire: LaneWire): void {
    const lane = { wire, sent: this.#sent };
    this.#lanes.push(lane);
    this.#reached = this.count;
    wire.frameBytesMax = COPY_BYTES_MAX;
    wire.owner = {
      frame: (copy) => this.#receiveCopy(lane, copy),
      ended: (end, detail) =>
        end === "oversize" ? this.#owner.violated(end, `${detail} (lane)`) : this.#end([lane], "closed"),
      drained: () => {},
    };
    // The peer learns the lane's delay from this empty copy, before the larger budget can fill a queue.
    this.#write(lane, this.#copyFor(lane));
    wire.resume();
  }

  /** Call this if a lane could not be opened. */
  dialFailed(): void {
    this.#counters.lanesEnded.failed += 1;
    this.#limit.pause(performance.now());
  }

  /** Call this with each frame that is queued on the connection `blocks`. */
  sent(frame: Uint8Array): void {
    const number = this.#sent++;
    if (this.count === 0 || 2 * FIELD_BYTES + frame.length > COPY_BYTES_MAX) return;
    // A keep-alive causes no copy, so an idle link repeats nothing. Later copies contain it, because their frames would wait for it.
    if (frame[0] !== HEADS) this.#newBytes += LENGTH_BYTES + frame.length;
    this.#recent.push({ number, frame });
    this.#recentBytes += FIELD_BYTES + frame.length;
    while (FIELD_BYTES + this.#recentBytes > COPY_BYTES_MAX)
      this.#recentBytes -= FIELD_BYTES + this.#recent.shift()!.frame.length;
  }

  /** Repeats the recent frames on the next lane, if there are new ones and the budget allows it. */
  flush(): void {
    const newBytes = this.#newBytes;
    this.#newBytes = 0;
    const lane = this.#lanes[0];
    if (newBytes === 0 || lane === undefined) return;
    const share = SHARE_MAX / 2 ** (LANES_MAX - this.count);
    this.#creditBytes = Math.min(CREDIT_BYTES_MAX, this.#creditBytes + share * (HEADER_BYTES + newBytes));
    if (this.#creditBytes < 0) return;
    this.#lanes.push(this.#lanes.shift()!);
    if (lane.wire.backlogBytes > 0) return;
    const copy = this.#copyFor(lane);
    this.#creditBytes -= HEADER_BYTES + LENGTH_BYTES + copy.length + ACK_BYTES;
    this.#write(lane, copy);
  }

  /** Call this with each frame from the connection `blocks`. */
  received(frame: Uint8Array): void {
    if (this.#received++ === this.#delivered) this.#deliver(frame);
  }

  /** Sends keep-alives, and closes each lane that has been silent for too long, for example because only its route has failed. */
  tick(now: Millis, times: { readonly keepAliveMs: Millis; readonly silenceMs: Millis }): void {
    for (const lane of this.#lanes) {
      if (now - lane.wire.receivedAt > times.silenceMs) this.#end([lane], "silent");
      else lane.wire.keepAlive(now - times.keepAliveMs / 2);
    }
  }

  /** Closes all lanes. The connection `blocks` may stay open, and get new lanes later. */
  close(): void {
    if (this.count > 0) this.#remove(this.#lanes);
    this.#ahead.clear();
  }

  #copyFor({ sent }: Lane): Uint8Array {
    const writer = new Writer(FIELD_BYTES + this.#recentBytes);
    writer.varint(Math.floor(performance.now()));
    for (const { frame, number } of this.#recent) {
      if (number < sent) continue;
      writer.varint(number);
      writer.sized(frame);
    }
    return writer.written();
  }

  #write(lane: Lane, copy: Uint8Array): void {
    lane.sent = this.#sent;
    this.#counters.laneBytesOut += LENGTH_BYTES + copy.length;
    lane.wire.send(copy);
    lane.wire.flush();
  }

  #receiveCopy(lane: Lane, copy: Uint8Array): void {
    this.#counters.laneBytesIn += LENGTH_BYTES + copy.length;
    const reader = new Reader(copy);
    const sentAt = reader.varint();
    let isValid = reader.failure === undefined;
    while (isValid && reader.remaining > 0) {
      const number = reader.varint();
      const frame = reader.sized(COPY_BYTES_MAX);
      isValid = reader.failure === undefined && frame.length > 0;
      const lead = number - this.#delivered;
      if (!isValid || lead < 0 || lead > AHEAD_MAX || this.#ahead.has(number)) continue;
      this.#counters.laneFramesFirst += 1;
      // The engine keeps views into a frame, so each one needs its own array.
      if (lead === 0) this.#deliver(new Uint8Array(frame));
      else this.#ahead.set(number, new Uint8Array(frame));
    }
    if (!isValid) this.#owner.violated("malformed", "a copy is invalid (lane)");
    else if (this.#congestion.isShownBy(lane, sentAt, performance.now())) this.#end(this.#lanes, "congested");
  }

  /** Delivers the next frame, and then the copied frames that have waited for it. */
  #deliver(next: Uint8Array): void {
    for (let frame: Uint8Array | undefined = next; frame !== undefined; frame = this.#ahead.get(this.#delivered)) {
      this.#ahead.delete(this.#delivered++);
      this.#owner.frame(frame);
    }
  }

  #end(ended: readonly Lane[], end: LaneEnd): void {
    this.#counters.lanesEnded[end] += ended.length;
    this.#remove(ended);
  }

  /** A reset also discards the copies that wait in the kernels of both ends, so a congested link recovers at once. */
  #remove(ended: readonly Lane[]): void {
    for (const { wire } of ended) wire.reset();
    this.#lanes = this.#lanes.filter((lane) => !ended.includes(lane));
    if (this.count === 0) this.#congestion = new Congestion();
    this.#limit.lowerBelow(this.#reached, performance.now());
  }
}
