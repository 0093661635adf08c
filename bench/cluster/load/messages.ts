// The messages between the benchmark and the load generator, which is a separate process. Each request has one response.
import type { Address } from "@quorate/server";

export type ProtocolName = "redis" | "etcd";

/** The client ports of one member. etcd serves gRPC at `http`. */
export interface Target {
  readonly redis: Address;
  readonly http: Address;
}

/** A period of the run, in milliseconds of `now()`, and the replicas that had a fault in it. */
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
}

export type Request =
  | ({ readonly kind: "connect" } & ConnectOptions)
  /** Closed loop: every connection sends the next write when it has the answer to the last. */
  | { readonly kind: "measure-maximum"; readonly ms: number }
  /** Open loop: from now on, writes are sent on a fixed schedule. */
  | { readonly kind: "start-schedule"; readonly perSecond: number }
  /** The response arrives when all connections to these replicas work again, or after `ms`. */
  | { readonly kind: "wait-until-served"; readonly replicas: readonly number[]; readonly ms: number }
  | { readonly kind: "find-leader" }
  /** Stops the load, reads all writes back, and writes the history of the recorded clients to a file. */
  | { readonly kind: "finish"; readonly windows: readonly Window[]; readonly history: string | undefined };

export type Response =
  | { readonly kind: "done" }
  | { readonly kind: "maximum"; readonly perSecond: number }
  | { readonly kind: "leader"; readonly index: number }
  | { readonly kind: "finished"; readonly report: LoadReport }
  | { readonly kind: "failed"; readonly message: string };

/** What clients observed in one window. Healthy replicas are those without a fault in the window. */
export interface WindowReport {
  readonly name: string;
  readonly writes: number;
  /** The longest time without a successful write on one connection to a healthy replica. */
  readonly pauseMs: number;
  /** The replica of that connection, and the start of the pause after the start of the window. */
  readonly pauseAt: number;
  readonly pauseAfterMs: number;
  /** The longest time in which a healthy replica answered no write on any connection. */
  readonly replicaPauseMs: number;
  /** The slowest write to a healthy replica, from the time at which it was due. */
  readonly slowestMs: number;
  /** The time from the start of the window until a replica with a fault answered a write again; -1 if it did not. */
  readonly backMs: number;
  /** Acknowledged writes of healthy replicas around the start of the window, as a share of the writes that were due. */
  readonly course: readonly { readonly afterMs: number; readonly share: number }[];
  /** The longest time for which the load generator itself was delayed. */
  readonly stallMs: number;
  /** Errors on connections to healthy replicas, by kind. */
  readonly errors: Readonly<Record<string, number>>;
  /** Errors on the other connections. */
  readonly errorsElsewhere: Readonly<Record<string, number>>;
}

export interface LoadReport {
  readonly windows: readonly WindowReport[];
  readonly acknowledged: number;
  /** Acknowledged writes that are missing at the end, and the keys of the first ones. */
  readonly lost: number;
  readonly lostNames: readonly string[];
  /** Reads at the end of the run that were rejected and repeated. All replicas are healthy by then. */
  readonly refusedReads: number;
  readonly session: {
    readonly acknowledged: number;
    /** Sent to another replica as well, after a timeout or on purpose. */
    readonly sentAgain: number;
    readonly lost: number;
    readonly doubled: number;
  };
  /** The number of operations in the history. */
  readonly recorded: number;
}
