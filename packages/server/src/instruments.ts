// The metrics of one replica, as its servers see them. Each name gets the prefix `quorate_`. Use base units: seconds and bytes.
import type { FiguresReport } from "@quorate/client/api";

export type Labels = Readonly<Record<string, string>>;

/** Sets the value for these labels. */
export type SetValue = (value: number, labels?: Labels) => void;

export interface Counter {
  inc(labels?: Labels, amount?: number): void;
}

export interface Histogram {
  observe(value: number): void;
}

export interface Instruments {
  /**
   * Returns the same counter for the same name. Each label has at most `valuesMax` distinct values, by default 64. Further values
   * count as `other`.
   */
  counter(name: string, help: string, labels?: readonly string[], valuesMax?: number): Counter;
  histogram(name: string, help: string, buckets: readonly number[]): Histogram;
  /** `read` is called at every scrape. */
  gauge(name: string, help: string, read: (set: SetValue) => void, labels?: readonly string[]): void;
  /** A counter whose total is read at every scrape. */
  counterOf(name: string, help: string, read: (set: SetValue) => void, labels?: readonly string[]): void;
  /** All metrics in the format of Prometheus. */
  scrape(): Promise<{ readonly contentType: string; readonly text: string }>;
  /** The samples of the last hour that are newer than a Unix time; undefined while the replica starts. */
  figures(after: number): FiguresReport | undefined;
  /** A backup of this Unix time exists. The figures name the newest one. */
  noteBackup(time: number): void;
}

/** Returns a function that counts a request or a connection that the server refused. */
export function countRefusals(instruments: Instruments, server: string): (reason: string) => void {
  const help = "Requests and connections that servers refused, by reason.";
  const counter = instruments.counter("requests_refused_total", help, ["server", "reason"]);
  return (reason) => counter.inc({ server, reason });
}
