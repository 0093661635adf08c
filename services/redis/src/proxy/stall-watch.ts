// Notices a client that keeps memory of the proxy without making progress.
import type { Socket } from "node:net";
import type { ProxyLimits } from "./limits.ts";

export class StallWatch {
  readonly #socket: Socket;
  #unreadMs = 0;
  #unfinishedMs = 0;
  /** The unsent output at the last check. */
  #unsentBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on("drain", () => (this.#unreadMs = 0));
  }

  noteInput(): void {
    this.#unfinishedMs = 0;
  }

  /** Counts the time of one check, and returns the reason to close the client, if there is one. */
  check(
    { checkMs, stallMs }: ProxyLimits,
    hasBegunRequest: boolean,
  ): "reads-nothing" | "unfinished-request" | undefined {
    const socket = this.#socket;
    const isUnread = socket.writableNeedDrain && socket.writableLength >= this.#unsentBytes;
    this.#unsentBytes = socket.writableLength;
    this.#unreadMs = isUnread ? this.#unreadMs + checkMs : 0;
    this.#unfinishedMs = hasBegunRequest && !socket.isPaused() ? this.#unfinishedMs + checkMs : 0;
    if (this.#unreadMs > stallMs) return "reads-nothing";
    return this.#unfinishedMs > stallMs ? "unfinished-request" : undefined;
  }
}
