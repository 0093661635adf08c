// The main metrics of etcd under its own names, for the alerts and dashboards that its users have. They leave out tenants' keys.
import type { Method } from "../wire/schema.ts";
import { ETCD_VERSION } from "./cluster.ts";
import { type ServerParts, statusNumber } from "./handler.ts";

export const METRICS_TYPE = "text/plain; version=0.0.4";

/** The names of gRPC's status codes, indexed by code. */
const CODE_NAMES =
  `OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted
  FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated`.split(/\s+/);
const BIDIRECTIONAL = ["Watch", "LeaseKeepAlive"];

export class EtcdMetrics {
  /** The number of finished calls of each method, indexed by gRPC status code. */
  readonly #handled = new Map<Method, number[]>();

  count(method: Method, code: number): void {
    const counts = this.#handled.get(method) ?? CODE_NAMES.map(() => 0);
    counts[code]!++;
    this.#handled.set(method, counts);
  }

  print(server: ServerParts): string {
    const { callers, replica, watches } = server;
    const status = (field: string): number => statusNumber(replica, 0, field);
    const bytes = status("key-bytes") + status("history-bytes");
    const lags = Array.from(watches.list(), ({ lag }) => lag);
    const samples: Record<string, number | undefined> = {
      [`etcd_server_version{server_version="${ETCD_VERSION}"}`]: 1,
      etcd_server_has_leader: Number(replica.ready().ready),
      etcd_server_leader_changes_seen_total: 0,
      etcd_server_proposals_committed_total: replica.status().commitIndex,
      etcd_server_proposals_applied_total: replica.appliedIndex,
      etcd_server_proposals_pending: replica.connections.openWrites + callers.waitingCount,
      etcd_server_quota_backend_bytes: server.quotaOf(bytes),
      etcd_mvcc_db_total_size_in_bytes: bytes,
      etcd_mvcc_db_total_size_in_use_in_bytes: bytes,
      etcd_debugging_mvcc_keys_total: status("keys"),
      etcd_debugging_mvcc_current_revision: status("revision"),
      etcd_debugging_mvcc_compact_revision: status("compacted"),
      etcd_debugging_mvcc_watcher_total: lags.length,
      etcd_debugging_mvcc_slow_watcher_total: lags.filter((lag) => lag > 0).length,
    };
    const lines = Object.entries(samples).flatMap(([name, value]) => {
      const type = /^etcd_server_leader_changes/.test(name) ? "counter" : "gauge";
      return value === undefined ? [] : [`# TYPE ${name.split("{")[0]} ${type}`, `${name} ${value}`];
    });
    return `${[...lines, "# TYPE grpc_server_handled_total counter", ...this.#handledLines()].join("\n")}\n`;
  }

  *#handledLines(): Generator<string> {
    for (const [{ isStream, name, path }, counts] of this.#handled) {
      const [, service, method] = path.split("/");
      const type = BIDIRECTIONAL.includes(name) ? "bidi_stream" : isStream ? "server_stream" : "unary";
      const labels = `grpc_method="${method}",grpc_service="${service}",grpc_type="${type}"`;
      for (const [code, count] of counts.entries())
        if (count > 0) yield `grpc_server_handled_total{grpc_code="${CODE_NAMES[code]}",${labels}} ${count}`;
    }
  }
}
