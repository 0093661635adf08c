// Starts the servers of a replica.
import { ConfigurationError } from "@quorate/core";
import type { EtcdSettings } from "@quorate/etcd";
import type { HttpSettings } from "@quorate/http";
import type { RedisSettings } from "@quorate/redis";
import {
  type ClientServer,
  clientIds,
  createAccess,
  type Listen,
  type ServerHost,
  type ServerTls,
  type Service,
} from "@quorate/server";
import { SERVICES, serversOf } from "../services/services.ts";

/** The listen address and the TLS certificate of one server. Any other fields are the settings of the server's service. */
export interface ServerOptions {
  readonly listen: Listen;
  readonly tls?: ServerTls | undefined;
}

/** The servers to open, by the name of their service. */
export interface ServersOptions {
  readonly redis?: (ServerOptions & RedisSettings) | undefined;
  readonly http?: (ServerOptions & HttpSettings) | undefined;
  readonly etcd?: (ServerOptions & EtcdSettings) | undefined;
  readonly [service: string]: unknown;
  /** Services in addition to the built-in ones. Their modules must be among the `modules` of every replica. */
  readonly services?: readonly Service[];
  /** Whether clients must sign in, even if there are no users. */
  readonly signInRequired?: boolean;
  /** The memory for the clients of all servers. Default: a quarter of the heap, and at most 512 MiB. */
  readonly clientMemoryBytes?: number | undefined;
}

/** Starts the requested servers of a replica. If one fails to start, the others are closed again. */
export async function startServers(
  { services = [], signInRequired = false, clientMemoryBytes, ...wanted }: ServersOptions,
  { replica, logger, instruments }: Pick<ServerHost, "replica" | "logger" | "instruments">,
): Promise<readonly ClientServer[]> {
  const all = [...SERVICES, ...services];
  const known = serversOf(all);
  checkNames(
    Object.keys(wanted),
    known.map(({ name }) => name),
  );
  replica.connections.gate.limitMemory(clientMemoryBytes);
  const servers: ClientServer[] = [];
  const access = createAccess(replica, { required: signInRequired });
  const host = { replica, access, logger, instruments };
  const openRoutes = async () => (await Promise.all(all.map((service) => service.routes?.(host) ?? []))).flat();
  const shared = { ...host, servers, openRoutes, nextClientId: clientIds(replica) };
  for (const service of all) await service.start?.(host);
  try {
    for (const server of known) {
      const options = wanted[server.name] as ServerOptions | undefined;
      if (options === undefined) continue;
      const { listen, tls, ...settings } = options;
      servers.push(await server.start({ ...shared, listen, tls, settings }));
    }
    return servers;
  } catch (error) {
    await Promise.all(servers.map((server) => server.close()));
    throw error;
  }
}

function checkNames(wanted: readonly string[], known: readonly string[]): void {
  const twice = known.find((name, at) => known.indexOf(name) !== at);
  if (twice !== undefined) throw new ConfigurationError(`two services are named ${twice}`, ["rename yours"]);
  const unknown = wanted.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new ConfigurationError(`no service ${unknown} has a server`, [
      `use ${known.join(" or ")}`,
      "add the service to `services`",
    ]);
}
