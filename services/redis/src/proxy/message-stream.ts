// The published messages of one client, across its links. The client gets the messages of a commit only when they are complete, so
// the index of a commit describes exactly what it has got. A count would not, because replicas match patterns in different orders.
import { type ByteString, copyOf } from "@quorate/machine";
import type { Replica } from "./replica.ts";

export class MessageStream {
  /** The last commit whose messages the client has got; empty if no link can continue them. */
  position = "";
  /** The replicas that could not continue the messages since the last restored link, with their reasons. */
  readonly refusals: Map<Replica, string> = new Map();
  #held = "";
  #hasEnded = false;

  get heldBytes(): number {
    return this.#held.length;
  }

  add(message: ByteString): void {
    if (!this.#hasEnded) this.#held += message;
  }

  /** Moves to a position, and returns the messages up to it. */
  reach(position: ByteString): ByteString {
    const messages = this.#held;
    this.#held = "";
    if (!this.#hasEnded) this.position = copyOf(position);
    return messages;
  }

  /** Drops the messages of an incomplete commit. The next link sends them again. */
  dropHeld(): void {
    this.#held = "";
  }

  /** Passes on no more messages, because a later one would hide a gap. */
  end(): void {
    this.#hasEnded = true;
    this.position = "";
    this.dropHeld();
  }
}
