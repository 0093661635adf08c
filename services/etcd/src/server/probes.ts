// The health probes for orchestrators and load balancers. The answers contain no data, so they need no sign-in.
import type { RunningReplica } from "@quorate/server";
import { Status } from "../wire/status.ts";
import type { Call } from "./call.ts";
import { ETCD_VERSION } from "./cluster.ts";

const SERVING = 1;
const SERVICE_UNKNOWN = 3;

/** Answers a health or version probe with an HTTP status and a body. Returns undefined if the path is not a probe. */
export function probe(
  replica: RunningReplica,
  path: string,
  query: string,
): [status: number, body: object] | undefined {
  if (path === "/version") return [200, { etcdserver: ETCD_VERSION, etcdcluster: ETCD_VERSION, storage: ETCD_VERSION }];
  // A failed liveness probe restarts the replica. So it must not depend on a quorum.
  const isLiveness = path === "/health" && new URLSearchParams(query).get("serializable") === "true";
  if (path === "/livez" || isLiveness) return [200, { health: "true", reason: "" }];
  if (path !== "/health" && path !== "/readyz") return undefined;
  const { ready, why } = replica.ready();
  return [ready ? 200 : 503, { health: String(ready), reason: ready ? "" : why }];
}

/**
 * Reads a gRPC health request, which names a service, and returns the status of that service. As in etcd, the only known service
 * name is the empty string. That service is healthy as long as the server takes calls, even without a quorum.
 */
async function healthOf(call: Call): Promise<number> {
  const { service = "" } = (await call.next<{ readonly service: string }>()) ?? {};
  return service === "" ? SERVING : SERVICE_UNKNOWN;
}

export async function checkHealth(_: unknown, call: Call): Promise<object> {
  const status = await healthOf(call);
  if (status === SERVICE_UNKNOWN) throw new Status("NOTFOUND", "unknown service");
  return { status };
}

export async function watchHealth(_: unknown, call: Call): Promise<never> {
  call.send({ status: await healthOf(call) });
  return await call.unlessOver(new Promise<never>(() => {}));
}
