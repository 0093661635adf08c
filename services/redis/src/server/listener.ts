// The port for Redis clients, of a replica or of the proxy.
import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { type ServerTls, tlsOptions } from "@quorate/server";
import type { RedisLimits } from "./limits.ts";

export const TOO_MANY = "-ERR max number of clients reached\r\n";
const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 300_000 };
/**
 * The number of TCP connections that the listener accepts beyond the client limit `clientsMax`. They are for clients that must
 * still be told that the limit is reached, and for clients that are in the TLS handshake.
 */
const EXTRA_CONNECTIONS = 256;

export interface Listener {
  readonly server: Server;
  /** Closes all connections, including those that are still in their TLS handshake. */
  destroyConnections(): void;
}

export function createListener(
  tls: ServerTls | undefined,
  { clientsMax, handshakeMs }: Pick<RedisLimits, "clientsMax" | "handshakeMs">,
  accept: (socket: Socket) => void,
): Listener {
  const server =
    tls === undefined
      ? createServer(SOCKET_OPTIONS, accept)
      : createTlsServer({ handshakeTimeout: handshakeMs, ...tlsOptions(tls), ...SOCKET_OPTIONS }, accept);
  server.maxConnections = clientsMax + EXTRA_CONNECTIONS;
  const sockets = new Set<Socket>();
  server.on("connection", (socket: Socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });
  return {
    server,
    destroyConnections() {
      for (const socket of sockets) socket.destroy();
    },
  };
}
