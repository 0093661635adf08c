// A member in the conformance suite of transports. It sends numbered frames, and records every violation of the `Transport`
// contract: up and down alternate; frames arrive only in between, in order, complete, and from one link only; nothing arrives
// during a call or after `close`.

import type { MemberNumber } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import type { Inquire, Transport, TransportEvents } from "../../src/transport/transport.ts";

/** The size of the header of a test frame, which holds the sender, the link, the channel and the frame's number. */
const HEADER_BYTES = 12;

interface Link {
  /**
   * The id of this link. No other link of this member has the same id, even after the member has restarted with a new transport.
   */
  readonly id: number;
  readonly sent: Record<Channel, number>;
  readonly received: Record<Channel, number>;
  /** The id that the peer uses for this link. Undefined until the peer's first frame arrives. */
  remoteId: number | undefined;
}

export class TransportMember implements TransportEvents {
  readonly member: MemberNumber;
  readonly transport: Transport;
  readonly links: Map<MemberNumber, Link> = new Map();
  /** The events so far, such as "up 1" and "down 1". */
  readonly events: string[] = [];
  readonly violations: string[] = [];
  onFrame: (bytes: Uint8Array) => void = () => {};
  /** An optional handler that receives frames without validation, for checks that send frames in their own format. */
  onRawFrame: ((bytes: Uint8Array) => void) | undefined;
  /** The answers that this member has received to the single requests (inquiries) that it has sent through its transport. */
  readonly answers: unknown[] = [];
  readonly #instance: number;
  #links = 0;
  #closed = false;
  #calling = false;

  /**
   * Creates a test member on a transport. If a test simulates a restart by creating the same member again, it must pass a
   * different `instance`.
   */
  constructor(member: MemberNumber, instance: number, transport: Transport) {
    this.member = member;
    this.#instance = instance;
    this.transport = transport;
  }

  async open(): Promise<void> {
    this.#calling = true;
    const opened = this.transport.open(this);
    this.#calling = false;
    await opened;
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.transport.close();
  }

  /** Sends a frame of about `length` bytes. */
  send(to: MemberNumber, channel: Channel, length: number): void {
    const link = this.links.get(to);
    if (link === undefined) return;
    const bytes = new Uint8Array(Math.max(length, HEADER_BYTES));
    const view = new DataView(bytes.buffer);
    view.setUint16(0, this.member);
    view.setUint32(2, link.id);
    view.setUint16(6, channel === "blocks" ? 0 : 1);
    view.setUint32(8, link.sent[channel]);
    for (let index = HEADER_BYTES; index < bytes.length; index++) bytes[index] = fillerAt(bytes, index);
    link.sent[channel] += 1;
    this.#calling = true;
    this.transport.send(to, channel, bytes);
    this.#calling = false;
  }

  broadcast(channel: Channel, length: number): void {
    for (const peer of this.links.keys()) this.send(peer, channel, length);
  }

  /** Returns the number of frames sent to a peer on this channel of the current link. */
  sent(to: MemberNumber, channel: Channel): number {
    return this.links.get(to)?.sent[channel] ?? 0;
  }

  /** Returns the number of frames received from a peer on this channel of the current link. */
  received(from: MemberNumber, channel: Channel): number {
    return this.links.get(from)?.received[channel] ?? 0;
  }

  up(peer: MemberNumber): void {
    this.#event(`up ${peer}`);
    if (this.links.has(peer)) this.#violation(`two events "up ${peer}" in a row`);
    this.links.set(peer, {
      id: this.#instance * 65_536 + this.#links++,
      sent: { blocks: 0, bulk: 0 },
      received: { blocks: 0, bulk: 0 },
      remoteId: undefined,
    });
  }

  down(peer: MemberNumber): void {
    this.#event(`down ${peer}`);
    if (!this.links.delete(peer)) this.#violation(`event "down ${peer}" without an "up"`);
  }

  frame(from: MemberNumber, bytes: Uint8Array, channel: Channel): void {
    if (this.#closed) this.#violation(`frame from ${from} after close`);
    if (this.#calling) this.#violation(`frame from ${from} during a call`);
    const link = this.links.get(from);
    if (link === undefined) this.#violation(`frame from ${from}, which is not up`);
    else if (this.onRawFrame !== undefined) this.onRawFrame(bytes);
    else this.#check(from, link, bytes, channel);
  }

  stranger(inquire: Inquire): void {
    inquire({ from: this.member }).then(
      (answer) => this.answers.push(answer),
      () => undefined,
    );
  }

  async inquiry(request: unknown): Promise<unknown> {
    return { request, by: this.member };
  }

  #check(from: MemberNumber, link: Link, bytes: Uint8Array, reported: Channel): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const channel: Channel = view.getUint16(6) === 0 ? "blocks" : "bulk";
    const id = view.getUint32(2);
    const number = view.getUint32(8);
    link.remoteId ??= id;
    if (view.getUint16(0) !== from) this.#violation(`frame of ${view.getUint16(0)} delivered as one of ${from}`);
    if (channel !== reported) this.#violation(`frame from ${from} on ${channel} delivered on ${reported}`);
    if (id !== link.remoteId) this.#violation(`frame from ${from} of another link`);
    if (number !== link.received[channel]) {
      this.#violation(`frame ${number} from ${from} on ${channel} instead of frame ${link.received[channel]}`);
    }
    for (let index = HEADER_BYTES; index < bytes.length; index++) {
      if (bytes[index] === fillerAt(bytes, index)) continue;
      this.#violation(`frame ${number} from ${from} on ${channel} was changed`);
      break;
    }
    link.received[channel] += 1;
    this.onFrame(bytes);
  }

  #event(name: string): void {
    this.events.push(name);
    if (this.#closed) this.#violation(`event "${name}" after close`);
    if (this.#calling) this.#violation(`event "${name}" during a call`);
  }

  #violation(what: string): void {
    this.violations.push(`member ${this.member}: ${what}`);
  }
}

/**
 * Returns the byte that a test frame must have at `index`, after its header. The byte is computed from the header, so that the
 * receiver can verify the content of the frame.
 */
function fillerAt(bytes: Uint8Array, index: number): number {
  return (bytes[11]! + bytes[0]! * 7 + index * 13 + (index >> 8)) & 255;
}
