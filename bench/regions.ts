// Measures the latency of members in distant regions, with and without a window, compared with the least time that a protocol with a
// leader needs there. Simulated, with exact delays. docs/regions.md and docs/comparison.md contain the tables.
import { chooseWindow, delaysBetween, encodeCommand, encodeUtf8, type RegionName } from "@quorate/core";
import { committeeOf, createRng, equalStakes, World } from "@quorate/sim";
import { mean, SEED } from "./latency.ts";
import { lossyConnection } from "./lossy-connection.ts";

export const FIVE: readonly RegionName[] = ["virginia", "washington", "dublin", "tokyo", "saopaulo"];
/** The window that `quorate init` chooses for the five regions. All cases use it, even those for which it is a bad choice. */
const WINDOW = 16;
const SETTLE_MS = 3_000;
/** The time under load before the measurement begins, in which late members lose their slots. */
const WARM_MS = 2_000;
/** The mean time between two requests of one member. */
const PAUSE_MS = 40;
/** The time between two lone writes, which is longer than any round trip. */
const LONE_PAUSE_MS = 400;
const COMMAND = encodeCommand({
  words: ["INCR", "counter"].map(encodeUtf8),
  notAfter: Number.MAX_SAFE_INTEGER,
  session: undefined,
  user: "",
  clientSignature: undefined,
});
const QUERY = ["GET", "counter"].map(encodeUtf8);

interface Load {
  readonly regions: readonly RegionName[];
  /** The only member with clients. Its requests are evenly spaced. Default: all members get requests, at random times. */
  readonly writer?: number;
  readonly pauseMs?: number;
  readonly forMs?: number;
  /** Whether the clients also read, and the reads are measured instead of the writes. */
  readonly measuresReads?: boolean;
  /** The share of lost packets. The links have no lanes. */
  readonly loss?: number;
  readonly syncMs?: number;
}

const CASES: Readonly<Record<string, Load>> = {
  "five regions": { regions: FIVE },
  "five regions, reads": { regions: FIVE, measuresReads: true },
  "five regions, 1 write/s": { regions: FIVE, pauseMs: 5_000, forMs: 60_000 },
  "five regions, 1 % lost, no lanes": { regions: FIVE, loss: 0.01, forMs: 40_000 },
  "three regions": { regions: FIVE.slice(0, 3) },
  "two zones and a far region": { regions: ["virginia", "virginia", "dublin"], syncMs: 0.5, forMs: 3_000 },
  "three zones": { regions: ["virginia", "virginia", "virginia"], syncMs: 0.5, forMs: 3_000 },
};

/** Returns two tables of mean latencies in milliseconds: by the client's region for five regions, and for several clusters. */
export function benchRegions(): Readonly<Record<"five" | "cases", readonly Readonly<Record<string, unknown>>[]>> {
  const row = (system: string, times: readonly number[]) => ({
    system,
    ...Object.fromEntries(FIVE.map((region, at) => [region, Math.round(times[at]!)])),
    mean: Math.round(mean(times)),
  });
  const results = Object.entries(CASES).map(([name, load]) => {
    return { name, load, plain: simulate(load, 1), windowed: simulate(load, WINDOW), leaders: withLeaders(load) };
  });
  const { leaders, plain, windowed } = results[0]!;
  const alone = (pauseMs: number) => FIVE.flatMap((_, writer) => simulate({ regions: FIVE, writer, pauseMs }, 1));
  const inOwnRegion = FIVE.map((region, client) => leaders.find(({ leader }) => leader === region)!.times[client]!);
  const averaged = FIVE.map((_, client) => mean(leaders.map(({ times }) => times[client]!)));
  const rounded = (times: readonly number[]): number => Number(mean(times).toFixed(mean(times) < 20 ? 1 : 0));
  return {
    five: [
      row("Quorate, lone writes of this region", alone(LONE_PAUSE_MS)),
      row("leader in this region", inOwnRegion),
      row("Quorate, only this region writes", alone(PAUSE_MS)),
      row("Quorate, all regions write", plain),
      row(`Quorate, all regions write, window of ${WINDOW}`, windowed),
      row(`best leader, in ${leaders[0]!.leader}`, leaders[0]!.times),
      row("average leader", averaged),
      row(`worst leader, in ${leaders.at(-1)!.leader}`, leaders.at(-1)!.times),
    ],
    cases: results.map(({ leaders, load: { regions }, name, plain, windowed }) => ({
      case: name,
      "no window": rounded(plain),
      [`window of ${WINDOW}`]: rounded(windowed),
      "best leader": rounded(leaders[0]!.times),
      "window that `init` chooses": chooseWindow(committeeIn(regions), delaysBetween(regions)),
    })),
  };
}

const committeeIn = ({ length }: readonly RegionName[]) =>
  committeeOf({ stakes: equalStakes(length), fault: { crash: length >> 1, byzantine: 0 } });

/**
 * Returns, for a leader in each region and with the best one first, the lowest mean latency that the clients of each member can have:
 * a round trip to the leader, plus a round trip from the leader to its nearest majority. A read uses no lease.
 */
function withLeaders({ loss = 0, measuresReads = false, pauseMs = PAUSE_MS, regions, syncMs = 0 }: Load) {
  const delay = delaysBetween(regions);
  const rng = createRng(`leaders ${SEED}`);
  /** The delays that losses add to the frames of each connection. A leader's links carry a frame for each write. */
  const stalls = regions.map((_, from) =>
    regions.map((_, to) => {
      const addedMs = lossyConnection(2 * delay(from, to), loss, rng);
      return Array.from({ length: loss === 0 ? 1 : 20_000 }, (_, frame) => addedMs((frame * pauseMs) / regions.length));
    }),
  );
  const trip = (from: number, to: number): number =>
    from === to ? 0 : 2 * delay(from, to) + rng.pick(stalls[from]![to]!) + rng.pick(stalls[to]![from]!);
  const request = (client: number, leader: number): number => {
    const majority = regions.map((_, to) => trip(leader, to)).sort((a, b) => a - b)[regions.length >> 1]!;
    return trip(client, leader) + majority + (measuresReads ? 0 : syncMs);
  };
  return regions
    .map((leader, at) => ({
      leader,
      times: regions.map((_, client) => mean(Array.from({ length: 500 }, () => request(client, at)))),
    }))
    .sort((a, b) => mean(a.times) - mean(b.times));
}

/** Simulates the cluster under this load, and returns the mean latency of each member that has clients. */
function simulate(load: Load, window: number): readonly number[] {
  const { forMs = 8_000, loss, measuresReads = false, pauseMs = PAUSE_MS, regions, syncMs = 0, writer } = load;
  const members = [...regions.keys()];
  const delay = delaysBetween(regions);
  const rng = createRng(`clients ${SEED}`);
  const matrix = members.map((from) => members.map((to) => delay(from, to)));
  const { events, network, replicas } = new World({
    seed: SEED,
    committee: { ...committeeIn(regions), window },
    delays: { kind: "places", places: members, matrix, jitter: 0 },
    disk: { syncMs, syncTailMs: 0, flushEveryMs: 50 },
  });
  if (loss !== undefined) {
    const losses = rng.fork("losses");
    const send = network.send.bind(network);
    const connections = matrix.map((row) =>
      row.map((ms) => ({ blocks: lossyConnection(2 * ms, loss, losses), bulk: lossyConnection(2 * ms, loss, losses) })),
    );
    network.send = (from, to, channel, frame) => {
      network.slow(from, 1 + connections[from]![to]![channel](events.now) / delay(from, to));
      send(from, to, channel, frame);
    };
  }
  const from = SETTLE_MS + WARM_MS;
  const to = SETTLE_MS + WARM_MS + forMs;
  let waiting = 0;
  const schedule = (member: number, isRead: boolean): readonly number[] => {
    const latencies: number[] = [];
    const pause = (): number => (writer === undefined ? rng.exponential(pauseMs) : pauseMs);
    for (let at = SETTLE_MS + pause(); at < to; at += pause()) {
      const sentAt = at;
      const done = ({ kind }: { readonly kind: string }): void => {
        if (kind !== "reply") throw new Error(`member ${member} gave no reply: ${kind}`);
        waiting -= 1;
        if (sentAt >= from) latencies.push(events.now - sentAt);
      };
      waiting += 1;
      events.at(at, () => (isRead ? replicas[member]!.read(QUERY, done) : replicas[member]!.submit(COMMAND, done)));
    }
    return latencies;
  };
  const clients = writer === undefined ? members : [writer];
  const writes = clients.map((member) => schedule(member, false));
  const measured = measuresReads ? clients.map((member) => schedule(member, true)) : writes;
  events.runUntil(to + SETTLE_MS);
  if (waiting > 0) throw new Error(`${waiting} requests got no reply`);
  return measured.map(mean);
}
