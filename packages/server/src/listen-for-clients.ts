import type { Server } from "node:net";
import { listenAt } from "./server.ts";
import type { ServerHost } from "./service.ts";

export type ListenerHost = Pick<ServerHost, "access" | "instruments" | "listen" | "logger" | "replica">;

/**
 * Makes a server of `node:net`, `node:tls`, `node:http` or `node:https` listen behind the replica's gate. Its connections are
 * closed after a freeze. Resolves when the server listens, or rejects with a `ServerError`.
 */
export async function listenForClients(host: ListenerHost, server: Server, name: string): Promise<void> {
  const { freezes, gate } = host.replica.connections;
  gate.guard(server, name, host);
  await listenAt(host.listen, server, name);
  freezes.guard(server, name, host.logger);
}
