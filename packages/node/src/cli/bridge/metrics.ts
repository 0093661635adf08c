// The metrics of a relayer. docs/bridge.md lists them.
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { Progress } from "@quorate/ledger/bridge";
import { createInstruments } from "@quorate/replica/instruments";
import { parseAddress, type SetValue } from "@quorate/server";
import { UsageError } from "../exit-code.ts";

const CONNECTIONS_MAX = 32;

export async function serveMetrics(address: string, directions: readonly Progress[]): Promise<Server> {
  const { counterOf, gauge, scrape } = createInstruments(() => undefined);
  const labelsOf = ({ from, to }: Progress) => ({ from: `${from}`, to: `${to}` });
  const each = (read: (progress: Progress) => number) => (set: SetValue) => {
    for (const progress of directions) set(read(progress), labelsOf(progress));
  };
  const attempts = (set: SetValue) => {
    for (const progress of directions)
      for (const [result, count] of Object.entries(progress.attempts)) set(count, { ...labelsOf(progress), result });
  };
  const pending = each(({ delivered, sent }) => Math.max(0, sent - delivered));
  const trust = each(({ expiresAt }) => expiresAt - Math.floor(Date.now() / 1000));
  const failed = each(({ failedRounds }) => failedRounds);
  const labels = ["from", "to"];
  gauge("relay_pending_messages", "Messages that no relayer has delivered.", pending, labels);
  gauge("relay_trust_seconds", "Time until the light client expires.", trust, labels);
  counterOf("relay_deliveries_total", "Deliveries of this relayer, by result.", attempts, [...labels, "result"]);
  counterOf("relay_failed_rounds_total", "Rounds that ended with an error.", failed, labels);
  const server = createServer(async ({ url }, response) => {
    if (url !== "/metrics") return void response.writeHead(404).end("use /metrics\n");
    const { contentType, text } = await scrape();
    response.writeHead(200, { "content-type": contentType }).end(text);
  });
  server.maxConnections = CONNECTIONS_MAX;
  await once(server.listen(parseAddress(address)), "listening").catch(({ code }: NodeJS.ErrnoException) => {
    throw new UsageError(`cannot listen on ${address} (${code}); give another address to --metrics`);
  });
  return server;
}
