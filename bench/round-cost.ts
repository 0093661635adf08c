// What a round costs one member in Byzantine mode, by the size of the committee. Simulated, so the counts are exact and do not depend
// on the machine. docs/reference/measurements.md contains the table.
import { encodeCommand, encodeUtf8 } from "@quorate/core";
import { committeeOf, type DelayModel, equalStakes, regionDelays, World } from "@quorate/sim";
import { mean, SEED } from "./latency.ts";

export interface RoundCostOptions {
  readonly members: number;
  /**
   * The location of the members. With `one site`, a message takes 2 to 2.4 ms. With `five regions`, the members are spread over
   * continents.
   */
  readonly place: "one site" | "five regions";
  readonly rounds: number;
  /** The number of members that submit commands in every round. Each command has about 100 bytes. Default: all members. */
  readonly writers?: number;
}

/** The cost of one round for one member, as the mean over all members. */
export interface RoundCost {
  readonly checks: number;
  readonly logBytes: number;
  readonly sentBytes: number;
  readonly syncs: number;
  /** The mean time from the submission of a command to its reply. The simulated members take no CPU time. */
  readonly latencyMs: number;
  /** The number of rounds in which all slots are decided, at the member that is furthest behind at the end of the run. */
  readonly decidedRounds: number;
}

const SETTLE_MS = 1_500;
const WARM_UP_ROUNDS = 3;
const ROUND_MS_MAX = 2_000;
const COMMAND = encodeCommand({
  words: ["SET", "k", "v".repeat(84)].map(encodeUtf8),
  notAfter: Number.MAX_SAFE_INTEGER,
  session: undefined,
  user: "",
  clientSignature: undefined,
});

export function benchRoundCost(sizes: readonly number[]): readonly object[] {
  return (["one site", "five regions"] as const).flatMap((place) =>
    sizes.map((members) => {
      const { checks, latencyMs, logBytes, sentBytes } = roundCost({ members, place, rounds: 10 });
      const costs = { checks: Math.round(checks), "log, kB": logBytes / 1000, "sent, kB": sentBytes / 1000 };
      return { place, members, ...costs, "latency, ms": Math.round(latencyMs) };
    }),
  );
}

export function roundCost({ members, place, rounds, writers = members }: RoundCostOptions): RoundCost {
  const { events, network, replicas } = new World({
    seed: SEED,
    committee: committeeOf({
      stakes: equalStakes(members),
      fault: { byzantine: Math.floor((members - 1) / 3), crash: 0 },
    }),
    delays: delaysOf(place, members),
    // The logs keep all records, because no state becomes durable.
    disk: { syncMs: 0.5, syncTailMs: 0.1, flushEveryMs: 1e9 },
    observer: {
      failed(_, error) {
        throw error;
      },
    },
  });
  events.runUntil(SETTLE_MS);
  const latencies: number[] = [];
  const write = (member: number): void => {
    const sentAt = events.now;
    replicas[member]!.submit(COMMAND, ({ kind }) => {
      if (kind !== "reply") throw new Error(`member ${member} gave no reply: ${kind}`);
      latencies.push(events.now - sentAt);
      write(member);
    });
  };
  // Each writer gets two clients, because a single client has a command in each round only if it is alone in the cluster.
  for (let member = 0; member < writers; member++) for (let at = writers > 1 ? 2 : 1; at > 0; at--) write(member);

  const decided = (): number[] => replicas.map(({ runtime }) => runtime!.status().undecidedRound - 1);
  const sampleAfter = (round: number) => {
    const until = events.now + round * ROUND_MS_MAX;
    while (Math.min(...decided()) < round && events.now < until) events.runUntil(events.now + 0.5);
    return {
      round: mean(decided()),
      checks: mean(replicas.map(({ runtime }) => runtime!.counters.checks)),
      syncs: mean(replicas.map(({ runtime }) => runtime!.counters.syncs)),
      logBytes: mean(replicas.map(({ disk }) => disk.records.reduce((sum, { bytes }) => sum + bytes.length, 0))),
      sentBytes: network.bytes / members,
    };
  };
  const first = sampleAfter(WARM_UP_ROUNDS);
  latencies.length = 0;
  const last = sampleAfter(WARM_UP_ROUNDS + rounds);
  const perRound = (figure: keyof typeof first): number => (last[figure] - first[figure]) / (last.round - first.round);
  return {
    checks: perRound("checks"),
    logBytes: perRound("logBytes"),
    sentBytes: perRound("sentBytes"),
    syncs: perRound("syncs"),
    latencyMs: mean(latencies),
    decidedRounds: Math.min(...decided()),
  };
}

function delaysOf(place: RoundCostOptions["place"], members: number): DelayModel {
  if (place === "one site") return { kind: "even", from: 2, to: 2.4 };
  const regions = ["virginia", "washington", "dublin", "tokyo", "saopaulo"] as const;
  return regionDelays(Array.from({ length: members }, (_, member) => regions[member % regions.length]!));
}
