// What the benchmark asks of its load generator, and the answer.
import type { Address } from "@quorate/server";

export interface LoadOptions {
  readonly protocol: "redis" | "etcd";
  /** The connections are spread over them. */
  readonly targets: readonly Address[];
  readonly connections: number;
  /** Commands that a connection sends together. It waits for all answers before it sends the next ones. */
  readonly pipeline: number;
  readonly operation: "write" | "read";
  readonly warmUpMs: number;
  readonly ms: number;
}

export interface LoadResult {
  readonly perSecond: number;
  /** Latency in milliseconds. */
  readonly median: number;
  readonly p99: number;
}

/** Keys that writes use. Reads need all of them. */
export const KEYS = 10_000;
export const VALUE_BYTES = 100;
