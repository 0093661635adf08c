// `quorate/service`: the interface for the server of an application's own service (docs/add-a-service.md). It is a preview.
//
// The module of a service imports `@quorate/machine` instead, because the loader of counted code replaces the helpers of that
// package by counted copies.
import type { ListeningServer, Logger, Replica } from "@quorate/server";
import * as deployed from "./run/create-replica.ts";
import type { DeployedReplica, ReplicaOptions } from "./run/stable-types.ts";
import type { ServersWithServices } from "./run/start-servers.ts";

export {
  type ClientServer,
  Connection,
  detached,
  type GatedClient,
  gatedClient,
  type Instruments,
  listenForClients,
  printAddress,
  type Route,
  type RouteHost,
  type RunningReplica,
  type ServerDefinition,
  type ServerHost,
  type Service,
  showCertificate,
  tlsOptions,
} from "@quorate/server";
export type { ServersWithServices } from "./run/start-servers.ts";

/** Starts one replica like `createReplica` of `quorate`. Its option `servers` also takes the application's own services. */
export function createReplica(
  options: ReplicaOptions & { readonly servers?: ServersWithServices },
): Promise<DeployedReplica> {
  return deployed.createReplica(options);
}

/**
 * Opens servers like `openServers` of `quorate`, including those of the application's own services.
 *
 * @example openServers(replica, { services: [presence], presence: { listen } })
 */
export function openServers(
  replica: Replica,
  options: ServersWithServices & { readonly logger?: Logger },
): Promise<readonly ListeningServer[]> {
  return deployed.openServers(replica, options);
}
