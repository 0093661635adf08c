// Counts the memory in which the WebSocket library collects a message. The library does not report it.
import type { Socket } from "node:net";
import { gatedClient } from "@quorate/server";
import type { WebSocket } from "ws";

/** The maximum number of fragments of one message, and of the received chunks of one fragment. */
export const MESSAGE_PARTS_MAX = 1024;
/** The memory of such a part, even if it has only one byte. */
const PART_BYTES = 200;
/** The header of a short frame from a client. */
const HEADER_BYTES = 6;
/** The size of a ping and a pong with the largest payloads. */
const KEEP_ALIVE_BYTES = 2 * (HEADER_BYTES + 125);

export function countUnfinishedMessages(webSocket: WebSocket, carrier: Socket): void {
  const reserve = gatedClient(carrier).reservation();
  let [bytes, chunkBytes] = [0, 0];
  // The library parses each chunk between these two listeners.
  carrier.prependListener("data", ({ length }: Buffer) => (bytes += chunkBytes = length));
  carrier.on("data", () => {
    // The number of parts is unknown, so this assumes the worst. The larger term is at least half of the sum.
    reserve(Math.max(bytes, PART_BYTES * Math.min(MESSAGE_PARTS_MAX, Math.ceil(bytes / HEADER_BYTES))));
  });
  webSocket.on("message", () => reserve((bytes = 0)));
  // A larger chunk still counts, because one fragment between its pings would keep all of it in memory.
  const discount = ({ length }: Buffer): void => {
    if (chunkBytes <= KEEP_ALIVE_BYTES) bytes = Math.max(0, bytes - HEADER_BYTES - length);
  };
  webSocket.on("ping", discount).on("pong", discount);
}
