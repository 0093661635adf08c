// All metrics of a replica, in a registry of its own. docs/operations.md lists them.
//
// No label has unbounded values: unknown commands count as `other`, HTTP requests by the pattern of their route.
import type { StatusReport } from "@quorate/client/api";
import type { Census } from "@quorate/machine";
import { Registry } from "prom-client";
import type { TransportFacts } from "../transport/facts.ts";
import { consensusMetrics } from "./consensus-metrics.ts";
import { Figures } from "./figures.ts";
import { instrumentsOf } from "./instruments.ts";
import type { ReplicaObserver } from "./observer.ts";
import {
  addDiskMetrics,
  addProcessMetrics,
  addStateMetrics,
  addStatusMetrics,
  addTransportMetrics,
} from "./replica-metrics.ts";

export interface MetricsOptions {
  /** Names by author index. */
  readonly members: readonly string[];
  /** Names of the commands that are counted by name. Case does not matter. */
  readonly commands: Iterable<string>;
}

/** The watches of a server. */
export interface WatchFacts {
  readonly count: number;
  /** Revisions by which the slowest watch is behind. */
  readonly lagRevisions: number;
}

/** Read at each scrape. */
export interface MetricsSources {
  status(): StatusReport;
  /** Undefined while there is no state. */
  census(): Census | undefined;
  /** Undefined while no transport is open. */
  transport(): TransportFacts | undefined;
  /** The data directory, if there is one. */
  readonly directory?: string;
}

export interface Metrics {
  readonly observer: ReplicaObserver;
  /** Adds calls of a command by Redis clients. */
  redisCommand(name: string, calls: number): void;
  /** Counts an answered request. `route` is the pattern of the path, such as `/v1/kv/{key}`. */
  httpRequest(route: string, code: number): void;
  /** Counts a refused request or connection. */
  requestRefused(server: string, reason: string): void;
  /** Registers the watches of a server. */
  watchesAt(read: () => WatchFacts): void;
  /** Adds the metrics that are read at each scrape. Called once, when the replica is open. */
  watch(sources: MetricsSources): void;
  readonly contentType: string;
  /** The response of `/metrics`. */
  scrape(): Promise<string>;
  /** Samples of the last hour. */
  readonly figures: Figures;
}

/** Distinct values of a label that servers choose. Further values count as `other`. */
const SERVER_VALUES_MAX = 64;
const OTHER = "other";

export function createMetrics({ members, commands }: MetricsOptions): Metrics {
  const registry = new Registry();
  const instruments = instrumentsOf(registry);
  const { counter, gauge } = instruments;
  const names = new Set([...commands].map((name) => name.toLowerCase()));
  const redisCommands = counter("resp_commands_total", "Commands of Redis clients, by name.", ["cmd"]);
  const httpRequests = counter("http_requests_total", "HTTP requests, by route and status.", ["route", "code"]);
  const refusals = counter("requests_refused_total", "Requests and connections that servers refused, by reason.", [
    "server",
    "reason",
  ]);
  const watches: (() => WatchFacts)[] = [];
  gauge("watchers", "Open watches on all servers.", (set) => set(watches.reduce((sum, read) => sum + read().count, 0)));
  gauge("watch_lag_revisions", "Revisions by which the slowest watch is behind.", (set) =>
    set(Math.max(0, ...watches.map((read) => read().lagRevisions))),
  );
  const routes = limitValues(SERVER_VALUES_MAX);
  const reasons = limitValues(SERVER_VALUES_MAX);
  addProcessMetrics(instruments);
  const figures = new Figures();
  return {
    observer: observedBy(consensusMetrics(instruments), figures.observer),
    figures,
    redisCommand(name, calls) {
      const cmd = name.toLowerCase();
      redisCommands.inc({ cmd: names.has(cmd) ? cmd : OTHER }, calls);
    },
    httpRequest: (route, code) => httpRequests.inc({ route: routes(route), code: String(code) }),
    requestRefused: (server, reason) => refusals.inc({ server, reason: reasons(reason) }),
    watchesAt: (read) => void watches.push(read),
    watch({ census, directory, status, transport }) {
      figures.start({ census, status });
      if (directory !== undefined) addDiskMetrics(instruments, directory);
      addStatusMetrics(instruments, oncePerScrape(status));
      addStateMetrics(instruments, oncePerScrape(census));
      addTransportMetrics(instruments, members, transport);
    },
    contentType: registry.contentType,
    scrape: () => registry.metrics(),
  };
}

function observedBy(metrics: ReplicaObserver, figures: Figures["observer"]): ReplicaObserver {
  return {
    ...metrics,
    answered(kind, tookMs) {
      metrics.answered(kind, tookMs);
      figures.answered(kind, tookMs);
    },
    read(kind, tookMs) {
      metrics.read(kind, tookMs);
      figures.read(kind, tookMs);
    },
    synced(facts) {
      metrics.synced(facts);
      figures.synced(facts);
    },
    committed(facts) {
      metrics.committed(facts);
      figures.committed(facts);
    },
  };
}

/** Returns a function that replaces all but the first `max` distinct values by `other`. */
function limitValues(max: number): (value: string) => string {
  const seen = new Set<string>();
  return (value) => {
    if (!seen.has(value) && seen.size >= max) return OTHER;
    seen.add(value);
    return value;
  };
}

/** A scrape reads all metrics synchronously. This gives all of them the same value. */
function oncePerScrape<Value>(read: () => Value): () => Value {
  let value: { readonly of: Value } | undefined;
  return () => {
    if (value === undefined) {
      value = { of: read() };
      queueMicrotask(() => {
        value = undefined;
      });
    }
    return value.of;
  };
}
