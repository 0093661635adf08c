// Handles signals, progress and metrics for `quorate forward`, `quorate bridge relay` and `quorate proxy`. These verbs store nothing.
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { type Instruments, parseAddress } from "@quorate/server";
import { EXIT, UsageError } from "./exit-code.ts";
import type { Context, HostEvent } from "./io.ts";

const CONNECTIONS_MAX = 32;

interface Work {
  /** `cause` returns the event that has aborted `signal`. */
  run(signal: AbortSignal, cause: () => HostEvent | undefined): Promise<unknown>;
  /** Prints the progress, if it has changed. */
  show?(): void;
  readonly showMs?: number;
  /** The answer of `/readyz`, if the verb has that path. */
  isReady?(): boolean;
  /** The value of `--metrics`. */
  readonly metrics: string | undefined;
  measure(instruments: Instruments): void;
}

/**
 * Runs a long-lived task until a signal stops it, and meanwhile shows its progress and serves its metrics. The first signal asks
 * the task to stop. That can take long if the task waits for a server, so a second signal exits the process immediately.
 */
export async function untilStopped({ host }: Context, work: Work): Promise<void> {
  const server = work.metrics === undefined ? undefined : await serveMetrics(work.metrics, work);
  const stop = new AbortController();
  let cause: HostEvent | undefined;
  const onSignal = (event: HostEvent): void => {
    cause ??= event;
    if (stop.signal.aborted) host?.exit(EXIT.failed);
    else stop.abort();
  };
  const removals = (["SIGINT", "SIGTERM", "orphaned"] as const).map((event) => host?.on(event, () => onSignal(event)));
  const timer = work.show && setInterval(work.show, work.showMs);
  try {
    await work.run(stop.signal, () => cause);
  } finally {
    clearInterval(timer);
    for (const remove of removals) remove?.();
    server?.close().closeAllConnections();
  }
}

async function serveMetrics(address: string, { isReady, measure }: Work): Promise<Server> {
  const instruments = (await import("@quorate/replica/instruments")).createInstruments();
  measure(instruments);
  const server = createServer(async ({ url }, response) => {
    if (url === "/readyz" && isReady !== undefined)
      return void (isReady() ? response.end("ok\n") : response.writeHead(503).end("not ok\n"));
    if (url !== "/metrics") return void response.writeHead(404).end("the metrics are at /metrics\n");
    const { contentType, text } = await instruments.scrape();
    response.writeHead(200, { "content-type": contentType }).end(text);
  });
  server.maxConnections = CONNECTIONS_MAX;
  await once(server.listen(parseAddress(address)), "listening").catch(({ code }: NodeJS.ErrnoException) => {
    throw new UsageError(`cannot listen on ${address} (${code}); give another address to --metrics`);
  });
  return server;
}
