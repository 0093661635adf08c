// A running replica as servers see it: its own interface, and the parts that all its connections share. Those parts know only
// `ReplicaApi`, so that no import leads back to this file.
import type { HandlerFactory } from "./connection/extension.ts";
import type { SharedByConnections } from "./connection/shared.ts";
import type { ReplicaApi } from "./replica-api.ts";

export interface RunningReplica extends ReplicaApi {
  readonly connections: SharedByConnections;
}

/**
 * A function with which a service intercepts commands on the connections of a replica. It is called once for each replica, and
 * returns a factory that creates one handler for each connection.
 */
export type ConnectionExtension = (replica: RunningReplica) => HandlerFactory;
