import * as fc from "fast-check";
import { expect, it } from "vitest";
import { BEHIND_MS, CAUGHT_UP_MS, encodeLagReport, Lag, type LagReport, WAITING_MAX } from "./lag.ts";

/** Returns member 0 of a cluster whose other members have these stakes, and the numbers from 1. */
function createMember(stakes = [1, 1], byzantineStake = 0) {
  const state = { now: 0, index: 0 };
  const down = new Set<number>();
  const sent: Uint8Array[] = [];
  const lag = new Lag({
    now: () => state.now,
    index: () => state.index,
    isLinked: (member) => !down.has(member),
    send: (member, frame) => void (member === 1 && sent.push(frame)),
  });
  const members = stakes.map((stake, at) => ({ number: at + 1, stake }));
  lag.setMembers(members, byzantineStake);
  return {
    lag,
    down,
    members,
    sent,
    state,
    /** Delivers a report. By default it comes from a ready member, and has taken no time. */
    receive: (from: number, index: number, more: Partial<LagReport> = {}) =>
      lag.receive(from, encodeLagReport({ index, isReady: true, sentAt: 0, sentAfter: state.now, ...more })),
    isBehindAt(now: number) {
      state.now = now;
      return lag.isBehind;
    },
  };
}

/** Returns a member that has applied the reported commit 1 too late. */
function createLateMember(stakes = [1, 1], byzantineStake = 0) {
  const member = createMember(stakes, byzantineStake);
  for (const { number } of member.members) for (const index of [0, 1]) member.receive(number, index);
  expect(member.isBehindAt(BEHIND_MS)).toBe(true);
  member.state.index = 1;
  expect(member.isBehindAt(BEHIND_MS)).toBe(true);
  return member;
}

const TICK_MS = 50;
const REPORT_MS = 1000;
const PERIOD_MS = 10_000;

const situations = fc.record({
  commitMs: fc.constantFrom(50, 250, 1000),
  /** The monotonic clock of the quick member at the time 0. */
  origin: fc.integer({ min: 0, max: 1e9 }),
  periods: fc.array(
    fc.record({
      /** The speed of the slow member, compared with that of the quick one. */
      speed: fc.constantFrom(0, 0.02, 0.5, 0.9, 1, 1.5, 5),
      /** Whether the reports for the slow member wait until the next period, as behind the blocks of a catch-up. */
      isCongested: fc.boolean(),
    }),
    { minLength: 1, maxLength: 12 },
  ),
});

it("a member is behind soon after it really is, and only until it has caught up", async () => {
  await fc.assert(
    fc.property(situations, ({ commitMs, origin, periods }) => {
      const slow = createMember([1]);
      const quick = createMember([1]);
      /** The slow member has the state that the quick one had at the time `reached`. */
      let reached = 0;
      let wasBehind = false;
      let congestedAt = Number.NEGATIVE_INFINITY;
      for (let now = 0; now < PERIOD_MS * (periods.length + 5); now += TICK_MS) {
        const { isCongested, speed } = periods[Math.floor(now / PERIOD_MS)] ?? { speed: 5, isCongested: false };
        reached = Math.min(now, reached + TICK_MS * speed);
        Object.assign(slow.state, { now, index: Math.floor(reached / commitMs) });
        Object.assign(quick.state, { now: origin + now, index: Math.floor(now / commitMs) });
        if (now % REPORT_MS === 0) for (const { lag } of [slow, quick]) lag.report(!lag.isBehind);
        for (const frame of slow.sent.splice(0)) quick.lag.receive(1, frame);
        if (isCongested) congestedAt = now;
        else for (const frame of quick.sent.splice(0)) slow.lag.receive(1, frame);
        const isBehind = slow.lag.isBehind;
        const lagMs = now - reached;
        const errorMs = REPORT_MS + commitMs + 5 * TICK_MS;
        if (isBehind && !wasBehind) expect(lagMs).toBeGreaterThanOrEqual(BEHIND_MS - errorMs);
        if (wasBehind && !isBehind) expect(lagMs).toBeLessThan(BEHIND_MS + commitMs);
        if (lagMs > BEHIND_MS + errorMs && now > congestedAt + BEHIND_MS + errorMs) expect(isBehind).toBe(true);
        if (quick.lag.isBehind) expect.fail("the quick member is behind");
        wasBehind = isBehind;
      }
      expect(wasBehind).toBe(false);
    }),
  );
});

it("a member stays behind until its lag is below the lower limit", () => {
  const { isBehindAt, receive, state } = createMember();
  const results = [BEHIND_MS - 1, BEHIND_MS, CAUGHT_UP_MS, CAUGHT_UP_MS - 1, BEHIND_MS - 1].map((lagMs) => {
    receive(1, state.index + 1);
    isBehindAt(state.now + lagMs);
    state.index += 1;
    return isBehindAt(state.now);
  });
  expect(results).toEqual([false, true, true, false, false]);
});

it("a member stays behind while no report arrives, and one recent report is enough although another member is silent", () => {
  const { isBehindAt, receive } = createLateMember();
  expect(isBehindAt(600_000)).toBe(true);
  receive(2, 1, { sentAfter: 600_000 - BEHIND_MS });
  expect(isBehindAt(600_000)).toBe(true);
  // This time comes from the clock of an earlier process.
  receive(2, 1, { sentAfter: 1e9 });
  expect(isBehindAt(600_000)).toBe(true);
  receive(2, 1, { sentAfter: 600_001 - BEHIND_MS });
  expect(isBehindAt(600_000)).toBe(false);
});

it("a member stays behind although a second slow member has the same state", () => {
  const { isBehindAt, receive } = createMember();
  receive(1, 1);
  receive(2, 0);
  expect(isBehindAt(BEHIND_MS)).toBe(true);
  receive(2, 0);
  expect(isBehindAt(BEHIND_MS)).toBe(true);
});

it("a long command is a lag only if a later reported commit waits for it", () => {
  const results = [1, 2].map((reported) => {
    const { isBehindAt, receive, state } = createMember();
    receive(1, reported);
    state.index = 1;
    return isBehindAt(60_000);
  });
  expect(results).toEqual([false, true]);
});

it("the tolerated Byzantine stake can neither cause a lag nor end one", () => {
  const current = createMember([2, 2, 1], 2);
  current.receive(1, 1e9);
  current.receive(2, 0);
  expect(current.isBehindAt(60_000)).toBe(false);
  const { isBehindAt, receive } = createLateMember([2, 2, 1], 2);
  receive(1, 0);
  expect(isBehindAt(BEHIND_MS)).toBe(true);
  receive(3, 1);
  expect(isBehindAt(BEHIND_MS)).toBe(false);
});

it("a Byzantine member cannot keep a member behind that has caught up with the only honest one", () => {
  const { isBehindAt, receive } = createLateMember([1, 1], 1);
  receive(1, 1e9);
  receive(2, 1);
  expect(isBehindAt(60_000)).toBe(false);
});

it("a member counts as behind only while another member is linked and ready", () => {
  const { down, lag, members, receive, sent } = createLateMember([1]);
  const steps = [
    () => down.add(1) && lag.report(true),
    () => down.clear(),
    () => receive(1, 2, { isReady: false }),
    () => receive(1, 2),
    () => lag.setMembers(members, 0),
    () => lag.setMembers([], 0),
    () => receive(1, 2),
  ];
  const results = steps.map((step) => {
    step();
    return lag.isBehind;
  });
  expect([results, sent]).toEqual([[false, true, false, true, true, false, false], []]);
});

it("a member that restarts with an older state causes no lag", () => {
  const { isBehindAt, receive } = createMember();
  receive(1, 9);
  receive(1, 0);
  expect(isBehindAt(60_000)).toBe(false);
});

it("a member keeps a bounded number of reports, with the oldest and the newest", () => {
  const { isBehindAt, receive, state } = createMember();
  for (let index = 1; index <= 2 * WAITING_MAX; index++) {
    state.now = index < 2 * WAITING_MAX ? 0 : 1000;
    receive(1, index);
  }
  state.index = WAITING_MAX - 1;
  expect([1000, BEHIND_MS, 1000 + BEHIND_MS].map(isBehindAt)).toEqual([false, false, true]);
});

it("no frame of a Byzantine member throws, or makes a member behind", async () => {
  const frames = fc.array(fc.oneof(fc.uint8Array(), fc.uint8Array({ minLength: 26, maxLength: 26 })));
  await fc.assert(
    fc.property(frames, (all) => {
      const { isBehindAt, lag, receive } = createMember([1, 1, 1], 1);
      receive(2, 0);
      for (const frame of all) lag.receive(1, frame.fill(1, 1, 2));
      lag.report(true);
      expect(isBehindAt(60_000)).toBe(false);
    }),
  );
});
