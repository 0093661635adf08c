// One write in an idle simulated cluster, as the member that received it sees the block graph.
import type { GraphRound } from "@quorate/client/api";
import { SimulatedCluster } from "../simulation/cluster.ts";

export const NAMES: readonly string[] = ["A", "B", "C", "D"];
export const QUORUM = 3;

/** The simulated time by which the cluster has started and has become idle. */
const IDLE_MS = 2_000;

export interface FollowedWrite {
  /** The slot of the block that contains the write's command. */
  readonly slot: { readonly round: number; readonly author: number };
  /**
   * Three copies of the block graph: when the write's block has just been made, when another member has voted for that block, and
   * when it is committed.
   */
  readonly moments: readonly (readonly GraphRound[])[];
}

export function followWrite(): FollowedWrite {
  const cluster = new SimulatedCluster({
    seed: 2,
    stakes: NAMES.map(() => 1),
    fault: { byzantine: 0, crash: 1 },
    delayMs: 25,
  });
  const { events, replicas } = cluster.world;
  events.runUntil(IDLE_MS);
  const runtime = replicas[0]!.runtime!;
  const round = runtime.status().round + 1;
  cluster.write(0, ["SET", "a", "1"], () => {});
  const until = (holds: (first: GraphRound) => boolean): readonly GraphRound[] => {
    while (events.now < 2 * IDLE_MS) {
      const rounds = runtime.graph(round).filter((each) => each.round >= round);
      if (rounds[0] !== undefined && holds(rounds[0])) return rounds;
      events.runUntil(events.now + 0.1);
    }
    throw new Error("the simulated write was not committed");
  };
  const moments = [
    until(({ blocks }) => blocks[0] !== null),
    until(({ blocks }) => blocks[0]!.votes === QUORUM - 1),
    until(({ slots }) => slots[0] === "direct"),
  ];
  return { slot: { round, author: 0 }, moments };
}
