// A process that sends writes to random members at random times, without waiting for replies. Its argument is a `RandomWrites` in
// JSON, and it prints a `Latencies` in JSON.
import { now, pause } from "./clock.ts";
import { etcd } from "./etcd.ts";
import type { ProtocolName, Target } from "./messages.ts";
import type { Line } from "./protocol.ts";
import { redis } from "./redis.ts";

export interface RandomWrites {
  readonly protocol: ProtocolName;
  readonly targets: readonly Target[];
  readonly perSecond: number;
  readonly valueBytes: number;
  /** The time before the measurement. */
  readonly warmMs: number;
  readonly forMs: number;
}

export interface Latencies {
  /** The latencies of the successful writes, in ascending order. */
  readonly ms: readonly number[];
  /** The number of writes that failed or got no reply. */
  readonly failed: number;
  readonly leader: number | undefined;
}

const KEYS = 1000;
const DRAIN_MS = 3000;

const { forMs, perSecond, protocol, targets, valueBytes, warmMs } = JSON.parse(process.argv[2]!) as RandomWrites;
const client = { redis, etcd }[protocol];
/** The send times of the measured writes that have not succeeded yet, by number. */
const open = new Map<number, number>();
const ms: number[] = [];

function answered(number: number, error: string | undefined): void {
  const sentAt = open.get(number);
  if (sentAt === undefined || error !== undefined) return;
  open.delete(number);
  ms.push(now() - sentAt);
}

const connect = (target: Target) =>
  new Promise<Line>((resolve, reject) => {
    const line = client.line(target, { opened: () => resolve(line), answered, ended: reject });
  });
const lines = await Promise.all(targets.map(connect));
const from = now() + warmMs;
for (let at = now(), number = 0; at < from + forMs; at -= (1000 * Math.log(1 - Math.random())) / perSecond, number++) {
  await pause(Math.max(0, at - now()));
  if (at >= from) open.set(number, now());
  lines[Math.floor(Math.random() * lines.length)]!.write(number, `k${number % KEYS}`, "v".repeat(valueBytes));
}
for (const end = now() + DRAIN_MS; open.size > 0 && now() < end;) await pause(20);
const result: Latencies = {
  ms: ms.toSorted((a, b) => a - b),
  failed: open.size,
  leader: await client.leader?.(targets),
};
process.stdout.write(JSON.stringify(result), () => process.exit(0));
