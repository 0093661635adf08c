// Drops the input that clients have sent to a frozen process. A client may have repeated such a command at another replica, and
// written again since. The old attempt would then overwrite an acknowledged write.
//
// After a freeze, the event loop can deliver input before it runs any timer. So each submission asks `isThawing` first.
import type { Server, Socket } from "node:net";
import { performance } from "node:perf_hooks";
import { setImmediate } from "node:timers/promises";
import type { Logger } from "../log.ts";
import type { ReplicaApi } from "../replica-api.ts";
import { acceptBacklog } from "./backlog.ts";

/** The shortest freeze that closes connections. The HAProxy of docs/redis.md leaves a replica after 2 s at the earliest. */
const FREEZE_MS = 1500;
const CHECK_MS = 1000;

export class Freezes {
  readonly #replica: Pick<ReplicaApi, "frozenMs">;
  /** For each listener, the function that closes its connections. */
  readonly #listeners = new Map<Server, (frozenMs: number) => void>();
  #checkedAt = performance.now();
  /** The number of listeners whose backlog may still hold a connection from a freeze. */
  #thawing = 0;

  constructor(replica: Pick<ReplicaApi, "frozenMs">) {
    this.#replica = replica;
  }

  /** Closes the connections of a listener after each freeze, including those in its backlog. Call it when the server listens. */
  guard(server: Server, name: string, logger: Logger): void {
    const sockets = new Set<Socket>();
    server.on("connection", (socket) => {
      if (this.isThawing()) socket.destroy();
      else sockets.add(socket.once("close", () => sockets.delete(socket)));
    });
    this.#listeners.set(server, (frozenMs) => {
      logger.warn(
        { server: name, frozenMs, connections: sockets.size },
        "closed all client connections after a freeze",
      );
      for (const socket of sockets) socket.destroy();
    });
    const timer = setInterval(() => this.isThawing(), CHECK_MS).unref();
    server.once("close", () => {
      clearInterval(timer);
      this.#listeners.delete(server);
    });
  }

  /** Whether input may be from a freeze, and must not run. The first call after a freeze closes the connections. */
  isThawing(): boolean {
    const sinceMs = performance.now() - this.#checkedAt;
    this.#checkedAt += sinceMs;
    const frozenMs = sinceMs < FREEZE_MS ? 0 : (this.#replica.frozenMs?.(sinceMs) ?? 0);
    if (frozenMs >= FREEZE_MS) this.#thaw(Math.round(frozenMs));
    return this.#thawing > 0;
  }

  #thaw(frozenMs: number): void {
    for (const [server, closeAll] of this.#listeners) {
      this.#thawing++;
      closeAll(frozenMs);
      // A TLS socket reports its end one iteration of the event loop after the socket below it.
      void acceptBacklog(server)
        .then(() => setImmediate())
        .then(() => this.#thawing--);
    }
  }
}
