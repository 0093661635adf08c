// The host for a server under test, without the other servers of a replica.
import { createMetrics } from "@quorate/replica/open";
import { clientIds, type RunningReplica, type ServerHost, SILENT } from "@quorate/server";
import { createTestAccess } from "./access.ts";

/**
 * Creates a `ServerHost`, the object through which a server gets its replica and its settings, for a server under test. By
 * default, the server listens on a free loopback port. `fields` overrides the defaults.
 */
export function testHost(replica: RunningReplica, fields: Partial<ServerHost> = {}): ServerHost {
  return {
    replica,
    access: fields.access ?? createTestAccess(replica),
    listen: { host: "127.0.0.1", port: 0 },
    tls: undefined,
    settings: {},
    logger: SILENT,
    instruments: fields.instruments ?? createMetrics().instruments,
    servers: [],
    openRoutes: () => Promise.resolve([]),
    nextClientId: clientIds(replica),
    ...fields,
  };
}
