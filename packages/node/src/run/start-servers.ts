// Starts the servers of a replica.
import { ConfigurationError } from "@quorate/core";
import type { EtcdSettings } from "@quorate/etcd";
import type { HttpSettings } from "@quorate/http";
import type { RedisSettings } from "@quorate/redis";
import { type ClientServer, clientIds, createAccess, type ServerHost, type Service } from "@quorate/server";
import { SERVICES, serversOf } from "../services/services.ts";
import type { ServerOptions, ServersOptions as StableServers } from "./stable-types.ts";

/**
 * The servers to open, including those of the application's own services. The `ServerOptions` of such a server are under the name
 * of its service, and any further fields there are its `settings`.
 */
export interface ServersWithServices extends StableServers {
  /** Services in addition to the built-in ones. Their modules must be among the `modules` of every replica. */
  readonly services?: readonly Service[];
  readonly [service: string]: unknown;
}

/** The servers to open, with the settings that only the `quorate` command and tests use. */
export interface ServersOptions extends ServersWithServices {
  readonly redis?: (ServerOptions & RedisSettings) | undefined;
  readonly http?: (ServerOptions & HttpSettings) | undefined;
  readonly etcd?: (ServerOptions & EtcdSettings) | undefined;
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
