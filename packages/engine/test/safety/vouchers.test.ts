// Rules 31 and 32 of docs/safety.md: when a member applies a commit that it cannot count, and when it skips the counters.
import { COUNTERS, COUNTERS_OFF, COUNTERS_ONCE, createCommittee, NOTHING, printSkip, type Skip } from "@quorate/core";
import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { type CounterReport, Vouchers } from "../../src/apply/vouchers.ts";
import { decodeFrame, encodeFrame, type Frame } from "../../src/epochs/frames.ts";
import { type SkipPromise, SkipRecords } from "../../src/epochs/skip-records.ts";
import { SKIP_STATUS } from "../../src/frame-kinds.ts";
import type { StateMachine } from "../../src/ports.ts";
import { SkipAgreement } from "../../src/skips/agreement.ts";
import { MARK, MARK_NUMBERS, WorkMark } from "../../src/skips/work-mark.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const NEXT = 10;
const SIGNATURE = new Uint8Array(64);
const members = [0, 1, 2, 3].map((number) => ({ name: `m${number}`, number, stake: 1, publicKey: new Uint8Array(0) }));
const epoch = { epoch: 0, start: 0, members, fault: { crash: 0, byzantine: 1 } };
const committee = createCommittee(epoch);
const nothing = (): undefined => undefined;

type Mark = Partial<Record<keyof typeof MARK, number>>;
const FAILED: Mark = { running: NEXT, suspect: NEXT, place: 3, seen: 2 };
const REBOOTED: Mark = { isKnown: 0, released: 0 };

/** Starts the agreement of the first of four members, of which one may be Byzantine. */
function startMember(found: Mark = {}, { counterDecidedAt = 0, index = NEXT - 1, records = [] as Uint8Array[] } = {}) {
  const numbers = new Float64Array(MARK_NUMBERS);
  for (const [name, value] of Object.entries({ isKnown: 1, released: index, ...found }))
    numbers[MARK[name as keyof Mark]] = value;
  const sent: Frame[] = [];
  const discardState = vi.fn();
  const agreement = new SkipAgreement({
    cluster: "",
    epochs: { committee, epoch, self: members[0], at: () => epoch, epochOf: () => 0 },
    history: { index },
    keys: { sign: () => SIGNATURE, verify: () => true },
    machine: { counterDecidedAt, skipsOf: () => [] },
    host: {
      mark: new WorkMark(numbers, nothing),
      discardState,
      records,
      keep: (record: Uint8Array) => records.push(record),
    },
    trace: nothing,
    changed: nothing,
    send: (_: number, frame: Frame) => sent.push(frame),
    isCopying: () => false,
    isUnrecorded: () => false,
    reader: () => ({ read: nothing }),
  } as never);
  agreement.start();
  /** Returns the name of the skip that the member signs after these statuses of the others. */
  const signs = (others: string): string => {
    for (const [at, name] of others.split(" ").entries()) agreement.reported(at + 1, STATUSES[name]!);
    agreement.run(0);
    agreement.inform(1, 0);
    const last = sent.at(-1);
    const skip = last?.kind === SKIP_STATUS ? last.reports[0]?.promise.proposal?.skips.at(-1) : undefined;
    return skip === undefined ? "no skip" : printSkip(NEXT, skip);
  };
  return { agreement, discardState, records, signs };
}

function statusWith(parts: Partial<SkipPromise>) {
  const usual = {
    index: NEXT,
    skips: [],
    place: COUNTERS,
    seen: 0,
    isSure: true,
    hasCounterDecided: false,
    proposal: undefined,
  };
  const reports = [{ promise: { ...usual, ...parts }, isAsking: false, signature: SIGNATURE }];
  return { kind: SKIP_STATUS, epoch: 0, applied: NEXT - 1, reports } as const;
}
const signing = (skip: Skip, isForced = false) => statusWith({ proposal: { skips: [skip], isForced } });
const STATUSES: Readonly<Record<string, ReturnType<typeof statusWith>>> = {
  lacking: statusWith({}),
  failed: statusWith({ place: 3 }),
  unsure: statusWith({ isSure: false }),
  silent: { ...statusWith({}), reports: [] },
  finished: { ...statusWith({}), applied: NEXT, reports: [] },
  once: signing(COUNTERS_ONCE),
  retry: signing(NOTHING, true),
  forced: signing(COUNTERS_OFF, true),
  refused: statusWith({ place: 3, seen: 2, hasCounterDecided: true }),
  off: signing(COUNTERS_OFF),
};

const WAITING: CounterReport = {
  appliedIndex: NEXT - 1,
  counterDecidedAt: 0,
  lacksCounts: true,
  isStuck: true,
  skipCount: 0,
};
const REPORTS: Readonly<Record<string, CounterReport | undefined>> = {
  down: undefined,
  waiting: WAITING,
  failed: { ...WAITING, lacksCounts: false },
  skipping: { ...WAITING, skipCount: 1 },
  behind: { ...WAITING, appliedIndex: NEXT - 2 },
  counting: { ...WAITING, lacksCounts: false, isStuck: false },
  unsure: { ...WAITING, isStuck: false },
  applied: { ...WAITING, appliedIndex: NEXT },
  vouching: { ...WAITING, appliedIndex: NEXT, lacksCounts: false, isStuck: false },
  stopped: { ...WAITING, appliedIndex: NEXT, counterDecidedAt: NEXT },
};

/** Returns what a member without the counts does with its next commit. */
function conductOf(others: string, mark: Mark = {}): string {
  const { agreement } = startMember(mark);
  const machine: Partial<StateMachine> = { index: NEXT - 1, lacksCounts: true, agreement };
  const vouchers = new Vouchers(committee, 0, machine as StateMachine, nothing);
  for (const [at, name] of others.split(" ").entries()) vouchers.reported(at + 1, REPORTS[name]);
  if (vouchers.mayApply(0)) return "applies";
  return agreement.isHeld ? "promises" : "waits";
}

it.each([
  ["applies", "applied applied down"],
  ["promises", "waiting waiting waiting"],
  ["promises", "waiting waiting applied"],
  ["promises", "failed failed failed"],
  ["waits", "applied counting counting"],
  ["waits", "stopped stopped stopped"],
  ...["down", "behind", "skipping", "counting", "vouching", "unsure", "stopped"].map((last) => [
    "waits",
    `waiting waiting ${last}`,
  ]),
])("a member without the counts %s if the other members are: %s", (conduct, others) => {
  expect(conductOf(others!)).toBe(conduct);
});

it.each([
  ["applies", { released: NEXT }],
  ["waits", { released: NEXT, decided: NEXT }],
  ["waits", { seen: 2, decided: NEXT }],
  ["waits", REBOOTED],
])("a member without the counts %s if all others wait, and its mark is %j", (conduct, mark) => {
  expect(conductOf("waiting waiting waiting", mark)).toBe(conduct);
});

it("a member asks for a snapshot exactly if an honest member has been past its commit for 1 s, and none vouches", async () => {
  const name = fc.constantFrom("down", "waiting", "applied", "stopped", "stopped");
  const event = fc.constantFrom("none", "none", "none", "snapshot", "counts");
  const step = fc.record({ others: fc.tuple(name, name, name), ms: fc.constantFrom(1, 499, 500, 1000), event });
  let requests = 0;
  const property = fc.property(fc.array(step, { minLength: 20 }), (steps) => {
    const machine = { index: NEXT - 1, lacksCounts: true };
    const vouchers = new Vouchers(committee, 0, machine as StateMachine, nothing);
    let now = 0;
    let passedSince: number | undefined;
    for (const { event, ms, others } of steps) {
      now += ms;
      machine.lacksCounts = event !== "counts";
      // The other members can be past the snapshot too.
      if (event === "snapshot") {
        vouchers.replaced();
        passedSince = undefined;
        expect(vouchers.needsState).toBe(false);
      }
      for (const [at, other] of others.entries()) vouchers.reported(at + 1, REPORTS[other]);
      vouchers.run(now);
      const hasHonest = (...names: string[]): boolean => others.filter((other) => names.includes(other)).length > 1;
      const mayApply = !machine.lacksCounts || hasHonest("applied");
      passedSince = !mayApply && hasHonest("applied", "stopped") ? (passedSince ?? now) : undefined;
      expect([vouchers.mayApply(now), vouchers.needsState]).toEqual([mayApply, now - (passedSince ?? now) >= 1000]);
      requests += Number(vouchers.needsState);
    }
  });
  await fc.assert(property);
  expect(requests).toBeGreaterThan(0);
});

it("a member that has waited long refuses clients until a snapshot takes it past the commit", () => {
  const machine = { index: NEXT - 1, lacksCounts: true };
  const vouchers = new Vouchers(committee, 0, machine as StateMachine, nothing);
  const isBlockedAt = (now: number): boolean => {
    vouchers.mayApply(now);
    vouchers.run(now);
    return vouchers.isBlocked;
  };
  expect([0, 4999, 5000].map(isBlockedAt)).toEqual([false, false, true]);
  machine.index = NEXT;
  vouchers.replaced();
  expect([6000, 10_999, 11_000].map(isBlockedAt)).toEqual([false, false, true]);
});

it("a mark does not vouch for the commits of a state that it has found", () => {
  const mark = new WorkMark(new Float64Array(MARK_NUMBERS), nothing);
  mark.resume(NEXT);
  mark.reached(NEXT + 1);
  expect([mark.vouchesFor(NEXT), mark.vouchesFor(NEXT + 1)]).toEqual([false, true]);
});

it("a mark does not vouch for commits that a forced skip has overruled", () => {
  const { agreement } = startMember({ released: NEXT + 5 });
  const signatures = new Map([1, 2, 3].map((member) => [member, SIGNATURE]));
  expect(agreement.isVouched).toBe(true);
  agreement.decided({ epoch: 0, index: NEXT, skips: [{ place: 3, isRest: false }], isForced: true, signatures }, true);
  expect(agreement.isVouched).toBe(false);
});

it.each([
  ["10/3", "lacking failed failed"],
  ["10/counters+", "lacking lacking failed"],
  ["10/counters", "lacking lacking finished"],
  ["no skip", "lacking lacking silent"],
  ["no skip", "lacking lacking unsure"],
  ["no skip", "failed failed finished"],
])("a member that work has ended signs %s if the other members are: %s", (skip, others) => {
  expect(startMember(FAILED).signs(others)).toBe(skip);
});

it("the members skip the work instead of the counters, if an honest one has released a decision in that commit", () => {
  expect(startMember({ ...FAILED, decided: NEXT }).signs("lacking lacking refused")).toBe("10/3+");
});

it.each([
  ["10/counters+", 0],
  ["no skip", NEXT],
])("after a promise and a loss of power, a member signs %s if a counter last decided in commit %i", (skip, decided) => {
  const { records } = startMember({ ...FAILED, decided });
  expect(startMember(REBOOTED, { records }).signs("lacking lacking lacking")).toBe(skip);
});

it.each([
  ["10/counters", "once once silent", 0],
  ["no skip", "once once once", NEXT],
  ["no skip", "once finished finished", 0],
  ["no skip", "off off off", 0],
  ["no skip", "forced forced forced", 0],
  ["10/nothing", "retry retry silent", NEXT],
  ["no skip", "retry silent silent", 0],
])(
  "a member that has finished signs %s if the others are %s, and a counter last decided in commit %i",
  (skip, others, counterDecidedAt) => {
    expect(startMember({}, { counterDecidedAt, index: NEXT }).signs(others)).toBe(skip);
  },
);

function decisionOf(...skips: readonly Skip[]) {
  const signatures = new Map(members.map(({ number }) => [number, SIGNATURE]));
  return { epoch: 0, index: NEXT, skips, isForced: skips.includes(NOTHING), signatures };
}

it.each([
  { discards: 0, lists: [[COUNTERS_ONCE], [NOTHING], [COUNTERS_ONCE, NOTHING]] },
  { discards: 0, lists: [[NOTHING], [COUNTERS_OFF, NOTHING]] },
  { discards: 1, lists: [[COUNTERS_OFF]] },
])("a decision discards no state if a member may have signed it without a promise: case %#", ({ discards, lists }) => {
  const { agreement, discardState } = startMember({}, { index: NEXT });
  for (const skips of lists) agreement.decided(decisionOf(...skips), true);
  expect(discardState).toHaveBeenCalledTimes(discards);
});

it("a member that learns of a withheld decision adds its next skip of nothing to that decision", () => {
  const { agreement, records, signs } = startMember(FAILED);
  signs("lacking lacking finished");
  agreement.force(NEXT, NOTHING);
  agreement.decided(decisionOf(COUNTERS_ONCE), true);
  agreement.force(NEXT, NOTHING);
  expect(new SkipRecords(records).promises.get(NEXT)?.proposal?.skips).toEqual([COUNTERS_ONCE, NOTHING]);
});

it("no promise can make the skip of the remaining commands one that names no work", () => {
  expect(decodeFrame(encodeFrame(statusWith({ seen: NOTHING.place - 1 })))).toBeUndefined();
});

it("a member that waits for vouchers drops blocks at the limit of its backlog, until that wait ends", () => {
  const cluster = new ScriptedCluster({ tuning: { backlogBytesMax: 0 } });
  cluster.machine.lacksCounts = true;
  cluster.sendRounds(1, 20, { commands: 1 });
  expect(cluster.machine.index).toBe(0);
  expect(cluster.head(1)).toBeLessThan(5);
  cluster.machine.lacksCounts = false;
  cluster.run(100);
  expect(cluster.machine.index).toBeGreaterThan(0);
});
