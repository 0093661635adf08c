// The metrics that the HTTP server counts and serves.
import type { FiguresReport } from "@quorate/client/api";

export interface HttpMetrics {
  httpRequest(route: string, code: number): void;
  requestRefused(server: string, reason: string): void;
  watchesAt(read: () => { readonly count: number; readonly lagRevisions: number }): void;
  readonly contentType: string;
  scrape(): Promise<string>;
  readonly figures: { report(after: number): FiguresReport | undefined };
}
