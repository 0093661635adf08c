// The metrics of one replica, as its servers see them. Each name gets the prefix `quorate_`. Use base units: seconds and bytes.
import type { FiguresReport } from "@quorate/client/api";

export type Labels = Readonly<Record<string, string>>;

/** A function that sets a metric's value for these labels. */
export type SetValue = (value: number, labels?: Labels) => void;

export interface Counter {
  inc(labels?: Labels, amount?: number): void;
}

export interface Histogram {
  observe(value: number): void;
}

export interface Instruments {
  /**
   * Creates a counter, or returns the existing counter of this name. Each label has at most `valuesMax` distinct values, by
   * default 64. Further values count as `other`.
   */
  counter(name: string, help: string, labels?: readonly string[], valuesMax?: number): Counter;
  histogram(name: string, help: string, buckets: readonly number[]): Histogram;
  /** Registers a gauge. `read` is called at every scrape to set its value. */
  gauge(name: string, help: string, read: (set: SetValue) => void, labels?: readonly string[]): void;
  /** Registers a counter whose total is kept elsewhere. `read` is called at every scrape to set the total. */
  counterOf(name: string, help: string, read: (set: SetValue) => void, labels?: readonly string[]): void;
  /** Returns all metrics in the Prometheus text format. */
  scrape(): Promise<{ readonly contentType: string; readonly text: string }>;
  /** Returns the metric samples of the last hour that are newer than the Unix time `after`; undefined while the replica starts. */
  figures(after: number): FiguresReport | undefined;
  /**
   * Records that a backup exists that was taken at the Unix time `time`. The result of `figures` includes the time of the newest
   * such backup.
   */
  noteBackup(time: number): void;
  /** Registers the function that returns how far the archive is behind, in milliseconds. The result of `figures` includes that. */
  noteArchive(lagMs: () => number): void;
}

/** Returns a function that counts a request or a connection that the server refused. */
export function countRefusals(instruments: Instruments, server: string): (reason: string) => void {
  const help = "Requests and connections that servers refused, by reason.";
  const counter = instruments.counter("requests_refused_total", help, ["server", "reason"]);
  return (reason) => counter.inc({ server, reason });
}
