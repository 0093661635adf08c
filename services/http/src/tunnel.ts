// A WebSocket at `/v1/tunnels/NAME` carries one connection of another server of this replica, for clients that cannot open a
// socket. The bytes pass unchanged, so that server signs the client in, and applies its permissions and limits.
import type { Socket } from "node:net";
import { gatedClient, type Tunnel } from "@quorate/server";
import { createWebSocketStream, type WebSocket } from "ws";
import type { ServerContext } from "./exchange.ts";
import { problem } from "./problem.ts";

const PATH = "/v1/tunnels/";
/** The WebSocket close code for a policy violation (RFC 6455). */
const POLICY_VIOLATION = 1008;

export const isTunnelPath = (path: string): boolean => path.startsWith(PATH);

/**
 * Returns the tunnel to the server that the path names, such as the Redis server. A tunnel carries a connection to that server
 * inside a WebSocket. Throws an `HttpProblem` if the replica has no such server.
 */
export function tunnelAt(path: string, { servers }: ServerContext): Tunnel {
  const tunnel = servers.find(({ name }) => path === PATH + name)?.tunnel;
  if (tunnel === undefined)
    throw problem("NOTFOUND", "this replica runs no such server; GET /v1/commands lists the tunnels");
  return tunnel;
}

export class TunnelClient {
  readonly #socket: WebSocket;
  #isAlive = true;

  /**
   * Connects a WebSocket to another server of this replica, such as the Redis server, through `tunnel`. `carrier` is the network
   * socket under the WebSocket.
   */
  constructor(tunnel: Tunnel, socket: WebSocket, carrier: Socket, { limits }: ServerContext) {
    this.#socket = socket;
    const stream = createWebSocketStream(socket);
    gatedClient(carrier).countWrites(stream);
    const connection = tunnel.accept(stream, carrier);
    // Close the socket unless the client signs in, because otherwise clients without credentials could hold all WebSockets. A
    // client that signs out gets the same time again.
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

  /**
   * Pings the client, or closes the WebSocket if the client has not answered the last ping. Called periodically. A WebSocket
   * whose reading is paused stays open, because it cannot read the answers to pings. In that case, the server at the other end of
   * the tunnel limits how long the client may stall.
   */
  ping(): void {
    if (this.#isAlive || this.#socket.isPaused) this.#socket.ping();
    else this.terminate();
    this.#isAlive = false;
  }

  /**
   * Called when the HTTP server shuts down. It does nothing, because the server at the other end of the tunnel shuts down at the
   * same time, and closes the connection after its last reply.
   */
  end(): void {}

  terminate(): void {
    this.#socket.terminate();
  }
}
