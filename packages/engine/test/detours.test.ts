import { describe, expect, it } from "vitest";
import { BLOCK_KIND, DETOUR, HEADS } from "../src/frame-kinds.ts";
import { ScriptedCluster } from "./safety/scripted-cluster.ts";

/** Lets a member report its round trip to member 1, or with 0 that it has no link to it. */
function report(cluster: ScriptedCluster, from: number, tripMs: number): void {
  const heads = cluster.messages(HEADS)[0]!;
  const trips = heads.trips.map((_, member) => (member === 1 ? tripMs : 1));
  cluster.post(from, { ...heads, echo: 0.001, heldMs: 1e6, trips });
}

/** The members that forward the blocks of member 1, by the last request that each one has got. */
function forwarders(cluster: ScriptedCluster): readonly number[] {
  return cluster.others.filter((member) => (cluster.messages(DETOUR, member).at(-1)?.upTo ?? 0) > 0);
}

function withoutLink(setup: ConstructorParameters<typeof ScriptedCluster>[0], trips: readonly number[]) {
  const cluster = new ScriptedCluster(setup);
  for (const [at, tripMs] of trips.entries()) report(cluster, at + 2, tripMs);
  cluster.runtime.linkDown(1);
  return cluster;
}

describe("a member without a link to an author", () => {
  const five = { stakes: [1, 1, 1, 1, 1] };

  it("asks the member with the shortest path, and the next one when that member is gone", () => {
    const cluster = withoutLink(five, [90, 30, 60]);
    expect(forwarders(cluster)).toEqual([3]);
    cluster.runtime.linkDown(3);
    expect(forwarders(cluster)).toContain(4);
  });

  it("asks members with more than f stake, so that a Byzantine one cannot attract the whole detour", () => {
    const cluster = withoutLink({ byzantine: true, stakes: [1, 1, 1, 1, 1, 1] }, [90, 1, 60, 0]);
    expect(forwarders(cluster)).toEqual([3, 4]);
  });

  it("reports no dead link if only a Byzantine member claims to reach the author", () => {
    const cluster = withoutLink({ byzantine: true }, [1, 0]);
    expect(forwarders(cluster)).toEqual([]);
  });

  it("changes its forwarders at most once a second, however often a member changes its report", () => {
    const cluster = withoutLink(five, [90, 30, 60]);
    for (let ms = 0; ms < 900; ms++) {
      report(cluster, 3, ms % 2);
      cluster.run(1);
    }
    expect(cluster.messages(DETOUR)).toHaveLength(1);
  });

  it("renews its request before the forwarder reaches the last round", () => {
    const cluster = withoutLink({}, [5]);
    const { upTo } = cluster.messages(DETOUR)[0]!;
    for (let round = 1; round < upTo; round++) {
      for (const author of cluster.others) cluster.post(2, cluster.proposal(author, round));
      if (round % 16 === 0) cluster.run(1);
    }
    expect(cluster.messages(DETOUR).map((request) => request.upTo > upTo)).toEqual([false, true]);
  });
});

describe("a forwarder", () => {
  const copiesFor = (cluster: ScriptedCluster, member: number) =>
    cluster.framesTo(member).filter((frame) => frame[0] === BLOCK_KIND && frame[2] !== 0);

  it.each([false, true])("sends each block once, and only in the requested rounds (Byzantine: %s)", (byzantine) => {
    const cluster = new ScriptedCluster({ byzantine });
    for (let round = 1; round <= 6; round++) {
      cluster.sendRounds(round, round);
      cluster.send(2, { kind: DETOUR, author: 1, after: 0, upTo: 0 });
      for (const author of [0, 1, 1, 2]) cluster.send(2, { kind: DETOUR, author, after: round === 1 ? 1 : 0, upTo: 4 });
    }
    expect(copiesFor(cluster, 2).map((frame) => [frame[2], frame[8]])).toEqual([2, 3, 4].map((round) => [1, round]));
  });

  it("sends a receiver that is behind only the newest blocks, because more could overflow the queue of their link", () => {
    const cluster = new ScriptedCluster({ tuning: { bulkBytesMax: 1 } });
    cluster.sendRounds(1, 6);
    cluster.send(2, { kind: DETOUR, author: 1, after: 0, upTo: 100 });
    cluster.sendRounds(7, 8);
    expect(copiesFor(cluster, 2).map((frame) => frame[8])).toEqual([6, 7, 8]);
  });

  it("divides those bytes among the authors that a receiver can ask for", () => {
    const start = (bulkBytesMax: number) => {
      const cluster = new ScriptedCluster({ stakes: [1, 1, 1, 1], tuning: { bulkBytesMax } });
      cluster.sendRounds(1, 6);
      cluster.send(2, { kind: DETOUR, author: 1, after: 0, upTo: 100 });
      return copiesFor(cluster, 2);
    };
    expect(start(2 * start(1)[0]!.length)).toHaveLength(1);
  });

  it("forgets a detour with the link of its receiver", () => {
    const cluster = new ScriptedCluster();
    cluster.send(2, { kind: DETOUR, author: 1, after: 0, upTo: 100 });
    cluster.runtime.linkDown(2);
    cluster.runtime.linkUp(2);
    cluster.sendRounds(1, 2);
    expect(copiesFor(cluster, 2)).toEqual([]);
  });

  it("charges the copies to the budget of their receiver", () => {
    const cluster = new ScriptedCluster({ byzantine: true, tuning: { answerBytesPerSecond: 1000 } });
    cluster.send(2, { kind: DETOUR, author: 1, after: 0, upTo: 100 });
    cluster.sendRounds(1, 16);
    const bytes = copiesFor(cluster, 2).reduce((sum, { length }) => sum + length, 0);
    expect(bytes).toBeGreaterThan(500);
    expect(bytes).toBeLessThan(1500);
  });
});
