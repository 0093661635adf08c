import type { Server } from "node:net";
import { setImmediate } from "node:timers/promises";

/** The number of connections that can wait for a listener: Linux admits one more than the default backlog of Node.js. */
const BACKLOG = 512;

/**
 * Resolves when a listener has accepted the connections that wait in its backlog. Node.js may accept only one connection per
 * iteration of the event loop, so this waits until an iteration accepts none, or until as many as the backlog holds have been
 * accepted.
 */
export async function acceptBacklog(server: Server): Promise<void> {
  let accepted = 0;
  const count = (): void => void accepted++;
  server.on("connection", count).on("drop", count);
  for (let before = -1; before < accepted && accepted < BACKLOG;) {
    before = accepted;
    // Wait twice, because the first wait may end in the current iteration of the event loop.
    await setImmediate();
    await setImmediate();
  }
  server.off("connection", count).off("drop", count);
}
