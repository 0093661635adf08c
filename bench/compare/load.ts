// The load generator: a closed loop on each connection. It gets its options as an argument and prints its result, as JSON.
import { openClient } from "./clients.ts";
import type { LoadOptions, LoadResult } from "./messages.ts";

const options = JSON.parse(process.argv[2]!) as LoadOptions;
const {
  connections,
  countMax = Number.POSITIVE_INFINITY,
  ms,
  perSecond = Number.POSITIVE_INFINITY,
  pipeline,
  targets,
  warmUpMs,
} = options;

const clients = await Promise.all(
  Array.from({ length: connections }, (_, at) => openClient(options, targets[at % targets.length]!)),
);
const latencies: number[] = [];
const beganAt = performance.now();
const from = beganAt + warmUpMs;
let count = 0;
let scheduled = 0;
await new Promise<void>((resolve) => {
  const timer = setTimeout(resolve, warmUpMs + ms);
  for (const client of clients) {
    const next = (): void => {
      if (scheduled >= countMax) return;
      const waitMs = beganAt + (1000 * scheduled) / perSecond - performance.now();
      scheduled += pipeline;
      if (waitMs > 0) setTimeout(send, waitMs);
      else send();
    };
    const send = (): void => {
      const sentAt = performance.now();
      client.send(pipeline, () => {
        if (sentAt >= from) latencies.push(performance.now() - sentAt);
        count += pipeline;
        if (count < countMax) return next();
        clearTimeout(timer);
        resolve();
      });
    };
    next();
  }
});
const measuredMs = performance.now() - from;
for (const client of clients) client.close();
latencies.sort((a, b) => a - b);
const at = (share: number): number => latencies[Math.floor(share * latencies.length)] ?? Number.NaN;
const result: LoadResult = {
  count,
  perSecond: (latencies.length * pipeline * 1000) / measuredMs,
  median: at(0.5),
  p99: at(0.99),
};
process.stdout.write(JSON.stringify(result));
