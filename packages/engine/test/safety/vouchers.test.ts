// Rules 31 to 33 of docs/safety.md: when a member applies a commit that it cannot count.
import { createCommittee } from "@quorate/core";
import { expect, it } from "vitest";
import { CounterRecord } from "../../src/counter-record.ts";
import { type CounterReport, Vouchers } from "../../src/order/vouchers.ts";
import type { StateMachine } from "../../src/ports.ts";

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

/** Returns what the first of four members does with its next commit, if one member may be Byzantine. */
function conductOf(others: string, isUnrecorded = false): string {
  const members = [0, 1, 2, 3].map((at) => ({ name: `m${at}`, stake: 1, publicKey: new Uint8Array(0) }));
  const committee = createCommittee({ members, fault: { crash: 0, byzantine: 1 } });
  const counterRecord = new CounterRecord();
  const machine = { index: NEXT - 1, lacksCounts: true, counterRecord, isUnrecorded } as StateMachine;
  const vouchers = new Vouchers(committee, 0, machine, () => undefined);
  for (const [at, name] of others.split(" ").entries()) vouchers.reported(at + 1, REPORTS[name]);
  if (vouchers.mayApply(0)) return "applies";
  return counterRecord.waiver.until === NEXT ? "waives" : "waits";
}

it.each([
  ["applies", "applied applied down"],
  ["applies", "waived waived applied"],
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
  expect(cases.map((others) => conductOf(others, true))).toEqual(["waits", "waives", "waives"]);
});
