import { describe, expect, it } from "vitest";
import { votesFor } from "../src/drawing/votes.ts";
import { SimulatedCluster } from "../src/simulation/cluster.ts";

const options = { seed: 7, stakes: [1, 1, 1, 1, 1], fault: { byzantine: 0, crash: 2 }, delayMs: 20 };

describe("SimulatedCluster", () => {
  it.each([2, 4, 16])("has a graph whose lines are the votes that the engine counts, with a window of %i", (window) => {
    const cluster = new SimulatedCluster({ ...options, window, delayMs: 8 * window });
    const { events } = cluster.world;
    for (let nth = 0; nth < 50; nth++)
      events.at(1000 + 17 * nth, () => cluster.write(nth % 5, ["INCR", "n"], () => {}));
    events.runUntil(1900);
    const rounds = cluster.graph(60);
    const blocks = rounds.flatMap(({ blocks }, at) => blocks.flatMap((block) => (block ? { ...block, at } : [])));
    expect(blocks.length).toBeGreaterThan(200);
    for (const { at, author, votes } of blocks) {
      // A member votes for its own block by making it.
      const others = votesFor(rounds, at, author, window).filter((vote) => vote.author !== author);
      expect(others.length + 1).toBe(votes);
    }
  });

  it("answers writes while a minority is down, and a restarted member has the same state", () => {
    const cluster = new SimulatedCluster(options);
    const replies: unknown[] = [];
    const incr = (member: number) => cluster.write(member, ["INCR", "n"], (reply) => replies.push(reply));
    cluster.world.events.runUntil(500);
    incr(0);
    cluster.world.events.runUntil(1000);
    cluster.world.replicas[3]!.crash();
    cluster.world.replicas[4]!.crash();
    incr(1);
    cluster.world.events.runUntil(2500);
    cluster.world.replicas[3]!.start();
    cluster.world.replicas[4]!.disk.replace();
    cluster.world.replicas[4]!.start();
    cluster.world.events.runUntil(6000);
    incr(3);
    cluster.world.events.runUntil(7000);
    expect(replies).toEqual([1, 2, 3].map((value) => ({ kind: "integer", value })));
    for (const member of [0, 3, 4]) expect(cluster.peek(member, ["GET", "n"])).toEqual({ kind: "bulk", value: "3" });
    const rounds = cluster.graph(20);
    expect(rounds.at(-1)!.blocks.some((block) => block !== null)).toBe(true);
  });
});
