import { type Committee, encodeCommand } from "@quorate/core";
import { type Answer, type Replica, World, wordsOf } from "@quorate/sim";
import { scaled } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import { HEADS } from "../src/frame-kinds.ts";
import { MachineAdapter } from "../src/machine-adapter.ts";
import { decodeMessage, encodeMessage } from "../src/messages.ts";
import type { Rules } from "../src/options.ts";
import { DIVERGENCE_RECORD } from "../src/record-kinds.ts";
import { committeeOf } from "./committee.ts";

const commandOf = (...words: readonly string[]): Uint8Array =>
  encodeCommand({ words: wordsOf(words), notAfter: 2 ** 47, session: undefined, user: "", clientSignature: undefined });

class Cluster {
  readonly world: World;
  /** For each replica, the availability states that it has had since its last start. */
  readonly seen: Set<string>[];

  constructor(committee: Committee, rules: Partial<Rules> = {}) {
    const failed = (_: Replica, error: unknown): never => {
      throw error;
    };
    this.world = new World({ seed: 1, committee, rules, observer: { failed } });
    this.seen = committee.members.map(() => new Set());
    this.run(100);
    // The first commit always gets a digest.
    this.write(0);
    this.run(10);
  }

  get availabilities(): readonly (string | undefined)[] {
    return this.world.replicas.map(({ runtime }) => runtime?.availability);
  }

  replica(member: number): Replica {
    return this.world.replicas[member]!;
  }

  run(ms: number): void {
    this.world.events.runUntil(this.world.now + ms, () => {
      for (const [member, availability] of this.availabilities.entries()) this.seen[member]!.add(availability ?? "");
      return false;
    });
  }

  write(member: number): void {
    this.replica(member).submit(commandOf("INCR", "count"), () => undefined);
  }

  /** Writes through `member` every 200 ms for a duration of `ms`, so that the cluster is never idle. */
  load(member: number, ms: number): void {
    for (let at = 0; at < ms; at += 200) {
      this.write(member);
      this.run(200);
    }
  }

  /** Makes the state of these members diverge: their next commit also stores a value that differs from member to member. */
  spoil(...members: readonly number[]): void {
    for (const member of members) {
      const { machine } = this.replica(member);
      const { applyInSteps } = machine;
      machine.applyInSteps = (context, groups) => {
        machine.applyInSteps = applyInSteps;
        const extra = { author: 0, timestamp: 0, payload: [commandOf("SET", "value", String(member))] };
        return applyInSteps.call(machine, context, [...groups, extra]);
      };
    }
  }

  restart(...members: readonly number[]): void {
    for (const member of members) this.replica(member).crash();
    for (const member of members) {
      this.replica(member).start();
      this.seen[member]!.clear();
    }
  }

  isFinal(member: number): boolean | undefined {
    return this.replica(member).runtime!.status().divergence?.isFinal;
  }
}

const CRASH = committeeOf(3, 1);
const BYZANTINE = committeeOf(4, 0, 1);

const CASES = [
  ["crash mode", "idle", CRASH],
  ["Byzantine mode", "busy", BYZANTINE],
  ["crash mode", "busy", CRASH],
  ["Byzantine mode", "idle", BYZANTINE],
] as const;

it.each(CASES.slice(0, scaled({ small: 2, all: 4 })))(
  "in %s, only the diverged replica of a cluster that is %s stops, within 3 s",
  (_, load, committee) => {
    const cluster = new Cluster(committee);
    cluster.spoil(1);
    cluster.load(0, load === "busy" ? 3000 : 200);
    if (load === "idle") cluster.run(2000);
    expect(cluster.isFinal(1)).toBe(true);
    cluster.load(0, 4000);
    expect(cluster.seen.map((seen) => seen.has("diverged"))).toEqual(committee.members.map((_, at) => at === 1));
  },
);

it("diverged replicas never serve after a restart, even when the log has forgotten the commit", () => {
  const cluster = new Cluster(CRASH, { gcDepth: 8, weakDepth: 4, checkpointCommits: 4 });
  cluster.spoil(1);
  cluster.load(0, 8000);
  expect(cluster.replica(1).disk.records[0]!.position).toBeGreaterThan(50);
  // Under load, the digest at the start is of a commit that the others have not compared.
  cluster.restart(1);
  cluster.load(0, 1000);
  expect([...cluster.seen[1]!].filter((seen) => seen !== "stopped")).toEqual(["diverged"]);
});

it("replicas that restart before they have compared their digests compare them before they serve", () => {
  const cluster = new Cluster(CRASH);
  cluster.spoil(0, 1, 2);
  cluster.write(0);
  cluster.run(100);
  expect(cluster.availabilities).toEqual(["ready", "ready", "ready"]);
  cluster.restart(0, 1, 2);
  cluster.run(1500);
  expect(cluster.seen.map((seen) => seen.has("ready"))).toEqual([false, false, false]);
  expect([0, 1, 2].map((member) => cluster.isFinal(member))).toEqual([true, true, true]);
});

it("a replica that diverges while it catches up answers no read from that state", () => {
  const cluster = new Cluster(CRASH);
  cluster.replica(2).crash();
  cluster.load(0, 300);
  cluster.run(2000);
  cluster.restart(2);
  cluster.spoil(2);
  const answers = new Set<Answer["kind"]>();
  for (let step = 0; step < 500; step++) {
    cluster.replica(2).read(wordsOf(["GET", "value"]), ({ kind }) => answers.add(kind));
    cluster.run(0.1);
  }
  expect([...answers]).toEqual(["failed"]);
});

it("two replicas that differ serve nothing, also after restarts, until the third one decides", () => {
  const cluster = new Cluster(CRASH);
  cluster.run(2000);
  cluster.replica(2).crash();
  cluster.spoil(1);
  cluster.write(0);
  cluster.run(6500);
  expect([cluster.isFinal(0), cluster.isFinal(1)]).toEqual([false, false]);
  cluster.replica(1).crash();
  cluster.restart(0);
  cluster.run(100);
  expect(cluster.availabilities[0]).toBe("diverged");
  cluster.restart(1, 2);
  cluster.run(3000);
  expect(cluster.availabilities).toEqual(["ready", "diverged", "ready"]);
  expect(cluster.isFinal(1)).toBe(true);
  // A starting replica rightly refuses clients if it hears the diverged member first. Without that member, only an old record could.
  cluster.replica(1).crash();
  cluster.restart(0);
  cluster.run(100);
  expect(cluster.availabilities[0]).toBe("ready");
  expect(cluster.seen[0]).not.toContain("diverged");
});

it("a rebuilt replica no longer counts as different", () => {
  const cluster = new Cluster(CRASH);
  for (const member of [1, 2]) {
    cluster.spoil(member);
    cluster.load(0, 3000);
    expect(cluster.isFinal(member)).toBe(true);
    cluster.replica(member).crash();
    cluster.replica(member).disk.replace();
    cluster.restart(member);
    cluster.load(0, 4000);
  }
  expect(cluster.availabilities).toEqual(["ready", "ready", "ready"]);
  expect(cluster.seen[0]).not.toContain("diverged");
});

it("false digests of a Byzantine member stop no replica, and cause neither records nor further digests", () => {
  const cluster = new Cluster(BYZANTINE);
  const victim = cluster.replica(0);
  const receive = victim.receive.bind(victim);
  let lie = (_checkpoint: number): void => undefined;
  victim.receive = (from, frame) => {
    const message = from === 3 ? decodeMessage(frame, 4) : undefined;
    if (message?.kind !== HEADS) receive(from, frame);
    else lie = (digestIndex) => receive(from, encodeMessage({ ...message, digestIndex, digest: "00" }));
  };
  const digest = vi.spyOn(MachineAdapter.prototype, "digest");
  onTestFinished(() => digest.mockRestore());
  for (let step = 0; step < 30; step++) {
    for (const ahead of [1, -1, 0, 2]) lie(victim.index + ahead);
    cluster.load(1, 200);
  }
  expect(cluster.seen[0]).not.toContain("diverged");
  expect(victim.disk.records.filter(({ bytes }) => bytes[0] === DIVERGENCE_RECORD)).toEqual([]);
  // Each of four replicas takes one in two seconds.
  expect(digest.mock.calls.length).toBeLessThanOrEqual(4 * 3);
});

it("two replicas that differ give no snapshot to the third one, whose copy would decide for its source", () => {
  const cluster = new Cluster(CRASH, { gcDepth: 8, weakDepth: 4, checkpointCommits: 4 });
  cluster.replica(2).crash();
  cluster.load(0, 8000);
  cluster.spoil(1);
  cluster.write(0);
  cluster.run(2000);
  cluster.restart(2);
  cluster.run(8000);
  expect(cluster.availabilities).toEqual(["diverged", "diverged", "recovering"]);
  expect([cluster.isFinal(0), cluster.isFinal(1)]).toEqual([false, false]);
});
