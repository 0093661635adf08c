// Rules 31 to 33 of docs/safety.md: when a member applies a commit that it cannot count.
import { createCommittee, equalBytes } from "@quorate/core";
import { expect, it } from "vitest";
import { CounterRecord } from "../../src/counter-record.ts";
import { encodeMotion, type Motion } from "../../src/order/motions.ts";
import { type CounterReport, Vouchers } from "../../src/order/vouchers.ts";
import type { Commit, StateMachine } from "../../src/ports.ts";
import { ScriptedCluster, type Setup } from "./scripted-cluster.ts";

const NEXT = 10;
const WAITING: CounterReport = {
  appliedIndex: NEXT - 1,
  counterDecidedAt: 0,
  lacksCounts: true,
  isUnsure: false,
  waiver: new CounterRecord().waiver,
};
const REPORTS: Readonly<Record<string, CounterReport | undefined>> = {
  down: undefined,
  waiting: WAITING,
  behind: { ...WAITING, appliedIndex: NEXT - 2 },
  counting: { ...WAITING, lacksCounts: false },
  unsure: { ...WAITING, isUnsure: true },
  decided: { ...WAITING, counterDecidedAt: NEXT },
  waived: { ...WAITING, waiver: { after: 0, until: NEXT, isApplied: false } },
  applied: { ...WAITING, appliedIndex: NEXT },
  vouching: { ...WAITING, appliedIndex: NEXT, lacksCounts: false },
  stopped: {
    ...WAITING,
    appliedIndex: NEXT,
    counterDecidedAt: NEXT,
    waiver: { after: NEXT, until: NEXT + 1, isApplied: false },
  },
};

/** Returns a commit with motions for the commit `NEXT`, each given with its author, such as `1:waive`. */
function commitOf(index: number, motions: string): Commit {
  const blocks = [...motions.matchAll(/(\d):(\w+)/g)].map(([, author, motion]) => {
    const bytes = encodeMotion(motion as Motion, NEXT);
    return { author: Number(author), payload: Uint8Array.of(bytes.length, 0, 0, 0, ...bytes) };
  });
  return { index, blocks } as unknown as Commit;
}

/** Returns what the first of four members does with its next commit, if one member may be Byzantine. */
function conductOf(others: string, { hasOtherCounts = true, isUnrecorded = false, motions = "" } = {}): string {
  const members = [0, 1, 2, 3].map((at) => ({ name: `m${at}`, stake: 1, publicKey: new Uint8Array(0) }));
  const committee = createCommittee({ members, fault: { crash: 0, byzantine: 1 } });
  const counterRecord = new CounterRecord();
  const machine = { index: NEXT - 1, lacksCounts: true, hasOtherCounts, counterRecord, isUnrecorded } as StateMachine;
  const moved: Uint8Array[] = [];
  const vouchers = new Vouchers(committee, 0, {
    machine,
    submit: (motion) => moved.push(motion),
    trace: () => undefined,
  });
  for (const [at, name] of others.split(" ").entries()) vouchers.reported(at + 1, REPORTS[name]);
  const commits = [commitOf(NEXT, ""), commitOf(NEXT + 1, motions)];
  if (vouchers.mayApply(commits, 0)) return counterRecord.waiver.until === NEXT - 1 ? "counts" : "applies";
  if (moved.length > 0) return equalBytes(moved[0]!, encodeMotion("waive", NEXT)) ? "moves to waive" : "moves to count";
  return counterRecord.waiver.until === NEXT ? "waives" : "waits";
}

it.each([
  ["applies", "applied applied down"],
  ["moves to waive", "waived waived applied"],
  ["waives", "waived waived waiting"],
  ["waits", "applied counting counting"],
  ["waits", "stopped stopped stopped"],
  ...["down", "behind", "counting", "vouching", "unsure", "decided", "stopped"].map((last) => [
    "waits",
    `waived waived ${last}`,
  ]),
])("a member without the counts %s if the other members are: %s", (conduct, others) => {
  expect(conductOf(others!)).toBe(conduct);
});

it("a member that has lost its disk takes over only the waiver of an honest member, and does not rely on it", () => {
  const cases = ["waived waiting waiting", "waived waived down", "waived waived waived"];
  expect(cases.map((others) => conductOf(others, { isUnrecorded: true }))).toEqual(["waits", "waives", "waives"]);
});

it.each([
  ["moves to count", ""],
  ["moves to count", "1:waive 1:waive"],
  ["applies", "1:waive 2:waive 3:count"],
  ["counts", "1:waive 3:count 2:waive"],
])("a member with a waiver and with the counts in force %s after the motions '%s'", (conduct, motions) => {
  expect(conductOf("waived waived down", { hasOtherCounts: false, isUnrecorded: true, motions })).toBe(conduct);
});

function awaitingOutcome(setup: Setup): ScriptedCluster {
  const cluster = new ScriptedCluster(setup);
  Object.assign(cluster.machine, { lacksCounts: true, hasOtherCounts: true });
  cluster.machine.counterRecord.waive({ after: 0, until: 1, isApplied: false });
  return cluster;
}

it.each([
  { commands: 1, waitingBytesMax: 100_000, signs: true },
  { commands: 1, waitingBytesMax: 100, signs: false },
  { commands: 0, waitingBytesMax: 100, signs: true },
] as const)(
  "a member that awaits an outcome signs only as many commands as an honest author can have: %j",
  ({ commands, signs, waitingBytesMax }) => {
    const cluster = awaitingOutcome({ byzantine: true, tuning: { blockBytesMax: 0, waitingBytesMax } });
    for (let round = 1; round <= 8; round++) {
      cluster.send(1, cluster.proposal(1, round, { commands, tick: true }));
      cluster.sendRounds(round, round, { commands, tick: true });
    }
    expect([cluster.machine.index, cluster.head(1)]).toEqual([0, 8]);
    expect(cluster.signs(1, cluster.proposal(1, 9))).toBe(signs);
  },
);

it("a member that awaits an outcome signs a motion, however many commands of its author the log replays", () => {
  const cluster = awaitingOutcome({ byzantine: true, tuning: { blockBytesMax: 0, waitingBytesMax: 100 } });
  cluster.sendRounds(1, 8, { commands: 1 });
  cluster.restart("kill");
  expect([cluster.machine.index, cluster.head(1)]).toEqual([0, 8]);
  expect(cluster.signs(1, cluster.proposal(1, 9, { commands: 1 }))).toBe(true);
});

it.each(["an outcome", "vouchers"])("a member that awaits %s makes ever fewer blocks, until that wait ends", (what) => {
  const cluster = awaitingOutcome({});
  if (what === "vouchers") {
    // A member that has made a decision cannot waive.
    cluster.machine.counterRecord.lift();
    cluster.machine.counterRecord.decided(1);
  }
  cluster.sendRounds(1, 4, { tick: true });
  cluster.run(6000);
  cluster.sendRounds(5, 400, { tick: true });
  const { length } = cluster.ownRounds;
  expect(length).toBeLessThan(310);
  cluster.machine.lacksCounts = false;
  cluster.sendRounds(401, 410, { tick: true });
  expect(cluster.ownRounds.length).toBeGreaterThanOrEqual(length + 10);
});

it("a member that has waited long makes only a few blocks at full speed for each further waived commit", () => {
  const cluster = awaitingOutcome({});
  cluster.sendRounds(1, 400, { tick: true });
  const { length } = cluster.ownRounds;
  cluster.machine.counterRecord.waive({ after: 0, until: 2, isApplied: false });
  cluster.sendRounds(401, 500, { tick: true });
  expect(cluster.machine.index).toBe(1);
  expect(cluster.ownRounds.length - length).toBeGreaterThan(16);
  expect(cluster.ownRounds.length - length).toBeLessThan(60);
});
