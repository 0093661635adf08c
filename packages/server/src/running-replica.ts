// A running replica as servers see it: its own interface, and the parts that all its connections share. Those parts know only
// `ReplicaApi`, so that no import leads back to this file.
import type { HandlerFactory } from "./connection/extension.ts";
import type { SharedByConnections } from "./connection/shared.ts";
import type { ReplicaApi } from "./replica-api.ts";

export interface RunningReplica extends ReplicaApi {
  readonly connections: SharedByConnections;
}

/** Extends the connections of a replica for the commands of a service. It is called once for each replica. */
export type ConnectionExtension = (replica: RunningReplica) => HandlerFactory;
