// A running replica as servers see it: its own interface, and the parts that all its connections share. Those parts know only
// `ReplicaApi`, so that no import leads back to this file.
import type { HandlerFactory } from "./connection/extension.ts";
import { SharedByConnections } from "./connection/shared.ts";
import type { Replica } from "./replica.ts";
import type { ReplicaApi } from "./replica-api.ts";

/** A replica as the servers of services see it. */
export interface RunningReplica extends ReplicaApi {
  readonly connections: SharedByConnections;
}

/** Throws unless a replica that an application has passed is a real one, and not an imitation of the stable interface. */
export function assertRunning(replica: Replica): asserts replica is RunningReplica {
  if (!((replica as Partial<RunningReplica> | undefined)?.connections instanceof SharedByConnections))
    throw new TypeError(
      "the first argument is not a replica; pass the result of await createReplica(…), or of cluster.replica(index)",
    );
}

/**
 * A function with which a service intercepts commands on the connections of a replica. It is called once for each replica, and
 * returns a factory that creates one handler for each connection.
 */
export type ConnectionExtension = (replica: RunningReplica) => HandlerFactory;
