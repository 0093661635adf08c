// Measures writes of five members on four continents, compared with the least time that a protocol with a leader needs there.
// Simulated, with exact delays and disks that take no time. docs/comparison.md contains the table.
import { encodeCommand, encodeUtf8, oneWayDelayMs, type RegionName } from "@quorate/core";
import { committeeOf, equalStakes, World } from "@quorate/sim";
import { mean, SEED } from "./latency.ts";

const REGIONS: readonly RegionName[] = ["virginia", "washington", "dublin", "tokyo", "saopaulo"];
const MEMBERS = [...REGIONS.keys()];
const SETTLE_MS = 3_000;
const WRITES = 250;
/** The time between two writes of one member. */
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

/** Returns table rows with the write latency of a client in each region, in milliseconds. */
export function benchRegions(): readonly object[] {
  const row = (system: string, times: readonly number[]) => ({
    system,
    ...Object.fromEntries(REGIONS.map((region, at) => [region, Math.round(times[at]!)])),
    mean: Math.round(mean(times)),
  });
  const leaders = REGIONS.map((leader) => ({ leader, times: REGIONS.map((region) => withLeader(leader, region)) }));
  leaders.sort((a, b) => mean(a.times) - mean(b.times));
  const alone = MEMBERS.map((member) => simulate([member])[0]!);
  const lone = MEMBERS.map((member) => simulate([member], LONE_PAUSE_MS)[0]!);
  return [
    row("Quorate, lone writes of this region", lone),
    row(
      "leader in this region",
      REGIONS.map((region) => withLeader(region, region)),
    ),
    row("Quorate, only this region writes", alone),
    row("Quorate, all regions write", simulate(MEMBERS)),
    ...[leaders[0]!, leaders.at(-1)!].map(({ leader, times }) => row(`leader in ${leader}`, times)),
  ];
}

/**
 * Returns the lowest write latency that a protocol with a leader can have: a round trip from the client to the leader, plus a
 * round trip from the leader to the nearest majority.
 */
function withLeader(leader: RegionName, client: RegionName): number {
  const trip = (region: RegionName): number => (region === leader ? 0 : 2 * oneWayDelayMs(leader, region));
  return trip(client) + REGIONS.map(trip).sort((a, b) => a - b)[REGIONS.length >> 1]!;
}

/** Simulates the cluster while the given members write, and returns the mean latency of each writer. */
function simulate(writers: readonly number[], pauseMs = PAUSE_MS): readonly number[] {
  const matrix = REGIONS.map((from) => REGIONS.map((to) => oneWayDelayMs(from, to)));
  const { events, replicas } = new World({
    seed: SEED,
    committee: committeeOf({ stakes: equalStakes(REGIONS.length), fault: { crash: 2, byzantine: 0 } }),
    delays: { kind: "places", places: MEMBERS, matrix, jitter: 0 },
    disk: { syncMs: 0, syncTailMs: 0, flushEveryMs: 50 },
  });
  events.runUntil(SETTLE_MS);
  const latencies = writers.map((): number[] => []);
  for (let nth = 0; nth < WRITES; nth++)
    for (const [at, member] of writers.entries()) {
      const sentAt = events.now;
      replicas[member]!.submit(COMMAND, ({ kind }) => {
        if (kind !== "reply") throw new Error(`member ${member} gave no reply: ${kind}`);
        latencies[at]!.push(events.now - sentAt);
      });
      events.runUntil(events.now + pauseMs / writers.length);
    }
  events.runUntil(events.now + SETTLE_MS);
  return latencies.map(mean);
}
