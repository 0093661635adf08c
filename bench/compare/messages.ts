// The options that the benchmark passes to its load generator, and the result that it gets back.
import type { Address } from "@quorate/server";

export interface LoadOptions {
  readonly protocol: "redis" | "etcd";
  /** The addresses of the servers, over which the connections are spread. */
  readonly targets: readonly Address[];
  /** The arguments of `AUTH` for Redis. For etcd, it is one token, and the connections then use TLS. */
  readonly signIn?: readonly string[] | undefined;
  readonly connections: number;
  /** The number of commands that a connection sends together. It waits for all their answers before it sends the next batch. */
  readonly pipeline: number;
  /** `write` and `read` repeat a fixed set of keys. `insert` writes a random value to a new random key. */
  readonly operation: "write" | "read" | "insert";
  readonly warmUpMs: number;
  readonly ms: number;
  /** The load ends early when this many commands are answered. */
  readonly countMax?: number;
  /** The rate of all connections together. By default, they send as fast as the answers arrive. */
  readonly perSecond?: number;
}

export interface LoadResult {
  /** The number of answered commands, including those of the warm-up. */
  readonly count: number;
  readonly perSecond: number;
  /** The median latency in milliseconds. */
  readonly median: number;
  readonly p99: number;
}

/** The number of distinct keys that the loads use. A read load needs all of them to exist. */
export const KEYS = 10_000;
export const VALUE_BYTES = 100;
/** The size of a value of the operation `insert`. */
export const INSERT_BYTES = 500;
