// The metrics of a replica. Its servers add their own with `instruments`. docs/reference/metrics.md lists all.
import type { StatusReport } from "@quorate/client/api";
import type { Stats } from "@quorate/machine";
import type { Instruments, ServerTls } from "@quorate/server";
import type { TransportFacts } from "../transport/facts.ts";
import { consensusMetrics } from "./consensus-metrics.ts";
import { Figures } from "./figures.ts";
import { createInstruments } from "./instruments.ts";
import type { ReplicaObserver } from "./observer.ts";
import {
  addCertificateMetrics,
  addDiskMetrics,
  addProcessMetrics,
  addStateMetrics,
  addStatusMetrics,
  addTransportMetrics,
  freeBytesIn,
} from "./replica-metrics.ts";

/** The sources of the metrics that are read at each scrape. */
export interface MetricsSources {
  status(): StatusReport;
  /** Returns the statistics of the state machine, or undefined while there is no state. */
  stats(): Stats | undefined;
  /** Returns the counters of the transport, or undefined while no transport is open. */
  transport(): TransportFacts | undefined;
  /** The TLS certificates that the servers currently use, by server name. */
  readonly certificates?: ReadonlyMap<string, ServerTls>;
  /** The data directory, if there is one. */
  readonly directory?: string;
}

export interface Metrics {
  readonly observer: ReplicaObserver;
  readonly instruments: Instruments;
  /** Adds the metrics that are read at each scrape. Called once, when the replica is open. */
  watch(sources: MetricsSources): void;
  /** Stops sampling the figures for the console. */
  stop(): void;
}

export function createMetrics(): Metrics {
  const figures = new Figures();
  const instruments = createInstruments({
    figures: (after) => figures.report(after),
    noteArchive: (lagMs) => figures.noteArchive(lagMs),
    noteBackup: (time) => figures.noteBackup(time),
  });
  addProcessMetrics(instruments);
  return {
    observer: observedBy(consensusMetrics(instruments), figures.observer),
    instruments,
    stop: () => figures.stop(),
    watch({ certificates = new Map(), stats, directory, status, transport }) {
      figures.start({
        stats,
        status,
        freeBytes: () => (directory === undefined ? undefined : freeBytesIn(directory)),
      });
      if (directory !== undefined) addDiskMetrics(instruments, directory);
      addStatusMetrics(instruments, oncePerScrape(status));
      addStateMetrics(instruments, oncePerScrape(stats));
      addTransportMetrics(instruments, transport);
      addCertificateMetrics(instruments, certificates);
    },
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

/**
 * Caches the result of `read` for one scrape, so that all metrics see the same value. This works because a scrape reads all
 * metrics synchronously.
 */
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
