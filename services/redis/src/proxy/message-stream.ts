// The published messages of one client, across its links. The client gets the messages of a commit only when they are complete, so
// the index of a commit describes exactly what it has got. A count would not, because replicas match patterns in different orders.
import { randomUUID } from "node:crypto";
import { type ByteString, copyOf } from "@quorate/machine";
import { instruction } from "./link.ts";
import type { Replica } from "./replica.ts";
import type { Requests } from "./requests.ts";

export class MessageStream {
  /** The last commit whose messages the client has got; empty if no link can continue them. */
  #position = "";
  /** The replicas that could not continue the messages since the last position, with their reasons. */
  readonly refusals: Map<Replica, string> = new Map();
  /** The messages since the position, without their first bytes. */
  #held: ByteString[] = [];
  #heldBytes = 0;
  #hasEnded = false;
  /** Proves that links belong to the same subscriber. No client learns it, so none can end the count of another. */
  readonly #secret = randomUUID();
  #generation = 0;

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Returns the instruction with which the next link counts as the same subscriber as the earlier ones. */
  identifyNextLink(): ByteString {
    return instruction("SUBSCRIBER", this.#secret, ++this.#generation);
  }

  /**
   * Returns the first output for a link after a switch: the subscriptions that have waited, and the instruction for the replay. A
   * link after a move ignores that instruction.
   */
  resume(requests: Requests): ByteString {
    const { oldestArrivedAfter, state } = requests;
    const subscriptions = state.isSubscribed || oldestArrivedAfter >= 0 ? requests.takeSubscriptions() : "";
    // Only a subscriber gets positions regularly, so that of another client may be very old.
    if (subscriptions !== "" && !state.isSubscribed && !this.#hasEnded)
      this.#position = String(Math.max(Number(this.#position), oldestArrivedAfter));
    return subscriptions + instruction("RESTORED", this.#position);
  }

  add(message: ByteString): void {
    if (this.#hasEnded) return;
    this.#held.push(message);
    this.#heldBytes += message.length;
  }

  /** Moves to the position of a frame, and returns the messages up to it. */
  reach(frame: ByteString): ByteString {
    let messages = "";
    for (const message of this.#held) messages += frame[0] + message;
    this.dropHeld();
    this.refusals.clear();
    if (!this.#hasEnded) this.#position = copyOf(frame.slice(1));
    return messages;
  }

  /** Drops the messages of an incomplete commit. The next link sends them again. */
  dropHeld(): void {
    this.#held = [];
    this.#heldBytes = 0;
  }

  /** Passes on no more messages, because a later one would hide a gap. */
  end(): void {
    this.#hasEnded = true;
    this.#position = "";
    this.dropHeld();
  }
}
