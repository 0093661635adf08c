// The messages between the benchmark and the load generator, which is a separate process. Each request has one response.
import type { Address } from "@quorate/server";

export type ProtocolName = "redis" | "etcd";

/** The client ports of one member. etcd serves gRPC at `http`. */
export interface Target {
  readonly redis: Address;
  readonly http: Address;
}

/**
 * A period of a benchmark run for which measurements are reported, with the replicas that had a fault in it. The times are
 * milliseconds on the monotonic clock that all processes of the host share.
 */
export interface Window {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  readonly unhealthy: readonly number[];
}

export interface ConnectOptions {
  readonly protocol: ProtocolName;
  readonly targets: readonly Target[];
  readonly connections: number;
  /** Whether to add the clients that check sessions and linearizability. They use commands that only Quorate has. */
  readonly isChecked: boolean;
}

export type Request =
  | ({ readonly kind: "connect" } & ConnectOptions)
  /** Sends this many writes in a closed loop, in which a connection sends its next write when it has the previous answer. */
  | { readonly kind: "warm-up"; readonly writes: number }
  /** Starts an open loop: from now on, writes are sent on a fixed schedule. */
  | { readonly kind: "start-schedule"; readonly perSecond: number }
  /** Waits until all connections to these replicas work again, but at most for `ms`. */
  | { readonly kind: "wait-until-served"; readonly replicas: readonly number[]; readonly ms: number }
  | { readonly kind: "find-leader" }
  /**
   * Stops the load, and reads all acknowledged writes back. If `history` is given, writes the operations that were recorded for
   * the linearizability checker to that file.
   */
  | { readonly kind: "finish"; readonly windows: readonly Window[]; readonly history: string | undefined };

export type Response =
  | { readonly kind: "done" }
  | { readonly kind: "leader"; readonly index: number }
  | { readonly kind: "finished"; readonly report: LoadReport }
  | { readonly kind: "failed"; readonly message: string };

/**
 * What the clients measured in one *window*, that is, one period of a benchmark run, such as the duration of a fault. Healthy
 * replicas are those without a fault in the window.
 */
export interface WindowReport {
  readonly name: string;
  readonly writes: number;
  /** The longest time without a successful write on one connection to a healthy replica. */
  readonly pauseMs: number;
  /**
   * The index of the replica whose connection had the longest pause without a successful write. `pauseAfterMs` is the time from
   * the start of the reported period to the start of that pause.
   */
  readonly pauseAt: number;
  readonly pauseAfterMs: number;
  /** The longest time in which a healthy replica answered no write on any connection. */
  readonly replicaPauseMs: number;
  /** The latency of the slowest write to a healthy replica, measured from the time at which the write was due. */
  readonly slowestMs: number;
  /** The 99th percentile of that latency. Failed writes have no latency, and show only in `perConnection`. */
  readonly p99Ms: number;
  /** The writes that were acknowledged in the window, for each second and each connection to a healthy replica. */
  readonly perConnection: number;
  /** The time from the start of the reported period until a replica that had a fault answered a write again; -1 if it did not. */
  readonly backMs: number;
  /**
   * The throughput over time, shortly before and after the start of the reported period. `afterMs` is the time relative to that
   * start. `share` is the number of writes that healthy replicas acknowledged at that time, divided by the number that the
   * clients were scheduled to send to them.
   */
  readonly course: readonly { readonly afterMs: number; readonly share: number }[];
  /** The longest time for which the load generator itself was delayed. */
  readonly stallMs: number;
  /** The number of errors on connections to healthy replicas, by kind. */
  readonly errors: Readonly<Record<string, number>>;
  /** The number of errors on connections to replicas with a fault, by kind. */
  readonly errorsElsewhere: Readonly<Record<string, number>>;
}

export interface LoadReport {
  readonly windows: readonly WindowReport[];
  readonly acknowledged: number;
  /** The number of acknowledged writes that are missing at the end of the run. `lostNames` has the keys of the first few. */
  readonly lost: number;
  readonly lostNames: readonly string[];
  /**
   * The number of times that a read failed and was retried when the benchmark read the keys back at the end of the run. All
   * replicas are healthy by then, so no read should fail.
   */
  readonly refusedReads: number;
  readonly session: {
    readonly acknowledged: number;
    /** The number of times that a write was sent again to another replica, after a timeout or on purpose. */
    readonly sentAgain: number;
    readonly lost: number;
    readonly doubled: number;
  };
  /** The number of client operations that were recorded for the linearizability checker. */
  readonly recorded: number;
}
