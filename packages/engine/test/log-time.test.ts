// Log time while a member is down, so that the other members do not know the same clocks.
import { type Committee, encodeCommand, type Millis } from "@quorate/core";
import { type Replica, World, wordsOf } from "@quorate/sim";
import { expect, it } from "vitest";
import { committeeOf } from "./committee.ts";

const DAY_MS = 86_400_000;
const IDLE_MS = 20_000;

class Cluster {
  readonly world: World;

  constructor(committee: Committee) {
    const failed = (_: Replica, error: unknown): never => {
      throw error;
    };
    this.world = new World({ seed: 1, committee, observer: { failed } });
    this.run(100);
    this.write(0);
  }

  replica(member: number): Replica {
    return this.world.replicas[member]!;
  }

  run(ms: Millis): void {
    this.world.events.runUntil(this.world.now + ms);
  }

  /**
   * Submits a write through `member`, and returns that member's log time when the reply arrives, or undefined without a reply. If
   * the write had acquired a lock, the lock's expiry would be counted from that time.
   */
  write(member: number): Millis | undefined {
    const replica = this.replica(member);
    const words = wordsOf(["INCR", "count"]);
    let time: Millis | undefined;
    replica.submit(
      encodeCommand({ words, notAfter: 2 ** 47, session: undefined, user: "", clientSignature: undefined }),
      ({ kind }) => {
        if (kind === "reply") time = replica.runtime!.logTime;
      },
    );
    this.world.events.runUntil(this.world.now + 5000, () => time !== undefined);
    return time;
  }

  /**
   * Moves the wall clocks of all replicas a day forward and then back, with a write after each move. Log time follows the first
   * move but never runs backwards, so it ends up a day ahead of the clocks.
   */
  jump(): void {
    for (const by of [DAY_MS, -DAY_MS]) {
      for (const { clock } of this.world.replicas) clock.jump(by);
      this.run(1500);
      this.write(0);
    }
  }
}

it.each([
  ["its clock is behind", (cluster: Cluster) => cluster.replica(0).clock.jump(-DAY_MS), 0],
  ["log time is ahead", (cluster: Cluster) => cluster.jump(), DAY_MS],
])("a member that starts while another is down and %s has the time of the third one", (_, prepare, aheadMs) => {
  const cluster = new Cluster(committeeOf(3, 1));
  prepare(cluster);
  cluster.run(1500);
  for (const member of [1, 0]) cluster.replica(member).crash();
  cluster.run(IDLE_MS);
  cluster.replica(0).start();
  cluster.world.events.runUntil(Number.POSITIVE_INFINITY, () => cluster.replica(0).runtime!.availability === "ready");
  const [started, third] = [0, 2].map((member) => cluster.replica(member).runtime!);
  expect(Math.abs(started!.time - third!.time)).toBeLessThan(100);
  expect(Math.abs(started!.aheadMs - aheadMs)).toBeLessThanOrEqual(aheadMs / 1000);
});

it("after a jump, a member that restarts in an idle cluster is at most some seconds behind, despite false reports", () => {
  const cluster = new Cluster(committeeOf(4, 0, 1));
  cluster.jump();
  cluster.run(IDLE_MS);
  const { logTime, time } = cluster.replica(0).runtime!;
  expect(time - logTime).toBeLessThan(2500);
  for (const member of [3, 0]) cluster.replica(member).crash();
  cluster.replica(0).start();
  cluster.run(100);
  expect(cluster.write(1)).toBeDefined();
});
