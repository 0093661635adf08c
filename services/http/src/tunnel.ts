// A WebSocket at `/v1/tunnels/NAME` carries one connection of another server of this replica, for clients that cannot open a
// socket. The bytes pass unchanged, so that server signs the client in, and applies its permissions and limits.
import type { Socket } from "node:net";
import type { Tunnel } from "@quorate/server";
import { createWebSocketStream, type WebSocket } from "ws";
import type { ServerContext } from "./exchange.ts";
import { problem } from "./problem.ts";

const PATH = "/v1/tunnels/";
/** A close code of RFC 6455. */
const POLICY_VIOLATION = 1008;

export const isTunnelPath = (path: string): boolean => path.startsWith(PATH);

/** Throws an `HttpProblem` if the replica has no such server. */
export function tunnelAt(path: string, { servers }: ServerContext): Tunnel {
  const tunnel = servers.find(({ name }) => path === PATH + name)?.tunnel;
  if (tunnel === undefined)
    throw problem("NOTFOUND", "this replica runs no such server; GET /v1/commands lists the tunnels");
  return tunnel;
}

export class TunnelClient {
  readonly #socket: WebSocket;
  #isAlive = true;

  /** `carrier` is the connection under the WebSocket. */
  constructor(tunnel: Tunnel, socket: WebSocket, carrier: Socket, { limits }: ServerContext) {
    this.#socket = socket;
    const stream = createWebSocketStream(socket);
    const connection = tunnel.accept(stream, carrier);
    // Otherwise clients without credentials could hold all WebSockets. A client can also sign out, and then has the same time again.
    let wasAllowedIn = false;
    const signInTimer = setInterval(() => {
      const isAllowedIn = connection?.isAllowedIn === true;
      if (!isAllowedIn && !wasAllowedIn) socket.close(POLICY_VIOLATION, "not signed in");
      wasAllowedIn = isAllowedIn;
    }, limits.headTimeoutMs).unref();
    socket.on("pong", () => {
      this.#isAlive = true;
    });
    socket.on("error", () => socket.terminate());
    socket.once("close", () => {
      clearInterval(signInTimer);
      stream.destroy();
    });
  }

  /** Called periodically. A paused socket does not see the answers to pings; the other server limits how long a client may stall. */
  ping(): void {
    if (this.#isAlive || this.#socket.isPaused) this.#socket.ping();
    else this.terminate();
    this.#isAlive = false;
  }

  /** The other server closes at the same time, and ends the connection after its last reply. */
  end(): void {}

  terminate(): void {
    this.#socket.terminate();
  }
}
