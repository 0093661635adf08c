// Tests of members that lose their disks. Each test controls when frames arrive.
import { expect, it } from "vitest";
import { ManualReplica } from "./manual-replica.ts";

interface Frame {
  readonly from: number;
  readonly to: number;
  readonly frame: Uint8Array;
}

/** A cluster of manually driven replicas whose links are all up. Frames stay in transit until the test lets them arrive. */
class ManualCluster {
  readonly replicas: ManualReplica[];
  #underWay: Frame[] = [];

  constructor(members: number) {
    this.replicas = Array.from({ length: members }, (_, self) => new ManualReplica(self, members));
    for (const [self, replica] of this.replicas.entries()) {
      replica.finishSync();
      for (const peer of this.replicas.keys()) if (peer !== self) replica.runtime.linkUp(peer);
    }
  }

  loseDisk(member: number): void {
    this.#underWay = this.#underWay.filter(({ from, to }) => from !== member && to !== member);
    const replica = new ManualReplica(member, this.replicas.length, { lostDisk: true });
    this.replicas[member] = replica;
    replica.finishSync();
    for (const [peer, { runtime }] of this.replicas.entries()) {
      if (peer === member) continue;
      runtime.linkDown(member);
      runtime.linkUp(member);
      replica.runtime.linkUp(peer);
    }
  }

  /**
   * Runs the replicas until `until` returns true. Meanwhile, a frame is delivered only if `arrives` returns true for its sender
   * and its receiver.
   */
  run(arrives: (from: number, to: number) => boolean, until: () => boolean): void {
    for (let step = 0; !until(); step++) {
      if (step > 5000) throw new Error("the condition does not come true");
      for (const [from, replica] of this.replicas.entries()) {
        replica.iterate();
        replica.finishSync();
        this.#underWay.push(...replica.sent.splice(0).map((sent) => ({ from, ...sent })));
      }
      const arriving = this.#underWay.filter(({ from, to }) => arrives(from, to));
      this.#underWay = this.#underWay.filter((frame) => !arriving.includes(frame));
      for (const { frame, from, to } of arriving) this.replicas[to]!.runtime.receive(from, frame);
    }
  }

  round(member: number): number {
    return this.replicas[member]!.runtime.status().round;
  }
}

const among =
  (...groups: readonly (readonly number[])[]) =>
  (from: number, to: number) =>
    groups.some((group) => group.includes(from) && group.includes(to));

it("all members agree on the last block of a member that lost its disk, even if few others have it", () => {
  const cluster = new ManualCluster(5);
  const author = 0;
  const late = 1;
  const second = 2;
  const third = 3;
  const witness = 4;
  const rest = [author, second, third];
  const logs = () => cluster.replicas.map(({ applied }) => applied.join(" "));
  const all = () => true;
  cluster.run(all, () => cluster.replicas.every(({ runtime }) => runtime.availability === "ready"));
  cluster.replicas[author]!.submit("x");
  cluster.run(among([author, witness]), () => cluster.round(witness) === 1);
  cluster.loseDisk(author);
  // The members that reply to the author do not know its block, and go on without it.
  const isHeard = (from: number, to: number) => to !== late || from === author;
  cluster.run(
    (from, to) => among([late, ...rest])(from, to) && isHeard(from, to),
    () => cluster.round(second) === 2,
  );
  // One of them gets the block now, and votes for it. The others do not see that.
  cluster.replicas[second]!.submit("y");
  let steps = 0;
  cluster.run(among([late, witness], rest), () => ++steps > 1000);
  expect(logs()[late]).toBe("x");
  cluster.run(all, () => logs().every((log) => log.includes("x") && log.includes("y")));
  expect(new Set(logs()).size).toBe(1);
});
