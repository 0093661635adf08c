import type { Millis, TimedWork } from "@quorate/core";
import { byteString, bytesOf, EXPIRED, NULL, POSTPONED } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { clusterOf, Driver, encoded } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it, onTestFinished, vi } from "vitest";
import { Resubmissions } from "./resubmissions.ts";
import type { Outcome, Submission } from "./submission.ts";

const BYTES_MAX = 1_000_000;
const SCRIPT = "for i = 1, tonumber(ARGV[2]) do end return redis.call('RPUSH', KEYS[1], ARGV[1])";

/** Creates a fake replica that accepts up to `room` uncommitted commands, and commits them when the test calls `commit`. */
function replicaWith(room: number, batchSize = 100) {
  const driver = new Driver({ time: 1, config: { stepsPerCommit: 2000 } });
  const log: { submission: Submission; answer(outcome: Outcome): void }[] = [];
  const clock = { now: 0 };
  driver.machine.observer.timer = { now: () => 0, timed: () => undefined };
  const resubmissions = new Resubmissions({
    machine: driver.machine,
    author: () => 0,
    send: (submission, answer) =>
      log.length < room ? log.push({ submission, answer }) : answer({ kind: "refused", reason: "overloaded" }),
    now: () => clock.now,
    pausedMs: () => 4000,
    after: (delay, run) => setTimeout(run, delay),
    batchSize,
    bytesMax: BYTES_MAX,
  });
  /**
   * Commits the first `count` waiting commands and answers them. Commands for which `isLate` returns true expire instead of
   * running.
   */
  const commit = (count: number, isLate = (_: Submission): boolean => false): void => {
    const { machine, time } = driver;
    const block = log.splice(0, count);
    const payload = block.map(({ submission }) =>
      encoded(submission.words.map(byteString), isLate(submission) ? { notAfter: 0 } : {}),
    );
    const { replies, work } = machine.apply({ index: machine.index + 1, time, chainDigest: "" }, [
      { author: 0, timestamp: time, payload },
    ]);
    for (const [at, { answer, submission }] of block.entries()) {
      const reply = replies[0]![at]!;
      const outcome: Outcome = { kind: "reply", reply, index: machine.index, block: undefined, work: work[0]![at] };
      if (reply === POSTPONED) resubmissions.postponed(submission, answer, 0);
      else if (reply === EXPIRED) resubmissions.expired(submission, answer, 0, outcome);
      else {
        resubmissions.ended(submission);
        answer(outcome);
      }
    }
    resubmissions.committed(0);
  };
  const origins = Array.from({ length: 30 }, () => ({}));
  const outcomes: { origin: number; outcome?: Outcome }[] = [];
  const submit = (origin: number, isLarge: boolean, user = ""): void => {
    const slot: (typeof outcomes)[number] = { origin };
    const words = ["EVAL", SCRIPT, "1", `list${origin}`, String(outcomes.push(slot)), isLarge ? "50000" : "0"].map(
      bytesOf,
    );
    resubmissions.submit({ words, user, notAfter: 0, pauseMsMax: 10_000, origin: origins[origin] }, (outcome) => {
      expect(slot.outcome).toBeUndefined();
      slot.outcome = outcome;
    });
  };
  return { clock, commit, log, origins, outcomes, resubmissions, submit };
}

function useFakeTimers(): void {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
}

it("postponed commands, and those that find the queue full, are applied once, in the order of their origin", async () => {
  useFakeTimers();
  const step = fc.oneof(
    fc.tuple(fc.nat(2), fc.boolean()),
    fc.tuple(fc.nat(2), fc.boolean()),
    fc.integer({ min: 0, max: 5 }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), fc.constantFrom(3, 100), (steps, room) => {
      const { commit, log, outcomes, resubmissions, submit } = replicaWith(room);
      for (const each of steps) {
        if (typeof each !== "number") submit(...each);
        else if (each > 0) commit(each);
        else vi.runOnlyPendingTimers();
      }
      for (; log.length > 0 || resubmissions.isWaiting; vi.runOnlyPendingTimers()) commit(100);
      const lengths = [0, 0, 0];
      for (const { origin, outcome } of outcomes) {
        expect(outcome).toMatchObject({ reply: { kind: "integer", value: ++lengths[origin]! } });
      }
    }),
    { numRuns: scaled({ small: 40, all: 1000 }) },
  );
});

it("commands that expire during a pause are applied at most once, and never after a later command of their origin", async () => {
  useFakeTimers();
  const step = fc.oneof(
    fc.tuple(fc.nat(2), fc.boolean()),
    fc.record({ count: fc.integer({ min: 1, max: 5 }), lateCount: fc.nat(5) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), fc.constantFrom(3, 100), (steps, room) => {
      const { commit, log, outcomes, resubmissions, submit } = replicaWith(room);
      for (const each of steps) {
        if (Array.isArray(each)) submit(...each);
        else {
          let left = each.lateCount;
          commit(each.count, ({ origin }) => origin !== undefined && left-- > 0);
        }
      }
      for (; log.length > 0 || resubmissions.isWaiting; vi.runOnlyPendingTimers()) commit(100);
      const lengths = [0, 0, 0];
      for (const { origin, outcome } of outcomes) {
        if (outcome?.kind !== "reply" || outcome.reply !== EXPIRED)
          expect(outcome).toMatchObject({ reply: { kind: "integer", value: ++lengths[origin]! } });
      }
    }),
    { numRuns: scaled({ small: 40, all: 1000 }) },
  );
});

it("an expired command gets the time of the pauses, up to its limit, unless it was overtaken", () => {
  const { commit, log, origins, outcomes, submit } = replicaWith(100);
  for (const origin of [0, 0, 1, 1, 2]) submit(origin, false);
  commit(3, () => true);
  commit(1);
  commit(1, () => true);
  commit(1);
  expect(log.map(({ submission }) => submission.notAfter)).toEqual([4000, 4000, 4000]);
  commit(3, ({ origin }) => origin === origins[2]);
  for (let count = 0; count < 10; count++) commit(1, ({ origin }) => origin !== undefined);
  expect(outcomes.map(({ outcome }) => outcome?.kind === "reply" && outcome.reply)).toMatchObject([
    { value: 1 },
    { value: 2 },
    EXPIRED,
    { value: 1 },
    EXPIRED,
  ]);
});

it("a pipeline of large commands delays the command of another origin by one of them", () => {
  const { commit, outcomes, submit } = replicaWith(100);
  for (let count = 0; count < 20; count++) submit(0, true);
  submit(1, false);
  for (let count = 0; count < 3; count++) commit(100);
  expect(outcomes.flatMap(({ origin, outcome }) => (outcome === undefined ? [] : origin))).toEqual([0, 0, 1]);
});

it("a backlog of large commands passes through the log in batches, and small ones soon leave together", () => {
  const { commit, log, resubmissions, submit } = replicaWith(1000, 4);
  for (let count = 0; count < 110; count++) submit(0, count < 10);
  const lengths: number[] = [];
  for (commit(1000); log.length > 0; commit(1000)) lengths.push(log.length);
  // Each batch but the last is followed by RESUME.
  expect(lengths).toEqual([1, ...Array(9).fill(5), 9, 17, 33, 41]);
  expect(resubmissions.isWaiting).toBe(false);
});

it("the backlog of a user with many origins delays the command of another user by one batch", () => {
  const { commit, outcomes, submit } = replicaWith(1000, 4);
  for (let count = 0; count < 200; count++) submit(1 + (count % 20), true);
  for (let count = 0; count < 2; count++) commit(1000);
  submit(0, false, "other");
  for (let count = 0; count < 2; count++) commit(1000);
  expect(outcomes.at(-1)!.outcome).toMatchObject({ kind: "reply" });
});

it("the replica's own commands come before the backlogs of all users", () => {
  const { commit, log, resubmissions, submit } = replicaWith(1000, 4);
  for (let count = 0; count < 200; count++) submit(count % 20, true, `user${count % 20}`);
  commit(1000);
  const submission = { words: ["INCR", "a"].map(bytesOf), user: "", notAfter: 0 };
  resubmissions.submit(submission, () => {});
  commit(1000);
  expect(log[0]!.submission.words).toBe(submission.words);
});

it("a read that is abandoned while the queue is full does not enter the log", () => {
  useFakeTimers();
  const { commit, log, resubmissions, submit } = replicaWith(1);
  submit(0, false);
  const request = { reply: NULL, writes: false };
  resubmissions.submit({ words: ["GET", "a"].map(bytesOf), user: "", notAfter: 0, request }, () => {});
  commit(1);
  vi.runOnlyPendingTimers();
  expect([log, resubmissions.isWaiting]).toEqual([[], false]);
});

it("the user with the most waiting commands leaves room for the others", () => {
  const { resubmissions } = replicaWith(0);
  const admitted = (user: string): number => {
    let count = 12;
    for (let left = count; left > 0; left--)
      resubmissions.submit({ words: [new Uint8Array(BYTES_MAX / 10)], user, notAfter: 0 }, () => count--);
    return count;
  };
  expect(["first", "second", "third"].map(admitted)).toEqual([10, 10, 0]);
  resubmissions.refuse("stopping");
});

it("pauses extend the time of a postponed command up to its limit", () => {
  const { commit, log, submit } = replicaWith(100);
  for (let count = 0; count < 5; count++) submit(0, true);
  const times = Array.from({ length: 4 }, () => {
    commit(100);
    commit(100);
    return log.at(-1)!.submission.notAfter;
  });
  expect(times).toEqual([4000, 8000, 10_000, 10_000]);
});

it("postponed commands are refused if the outcome of RESUME is unknown", () => {
  const { commit, log, outcomes, submit } = replicaWith(100);
  for (let count = 0; count < 2; count++) submit(0, true);
  commit(100);
  log.pop()!.answer({ kind: "indeterminate", why: "the replica fell behind" });
  expect(outcomes[1]!.outcome).toEqual({ kind: "refused", reason: "recovering" });
});

it("a full queue refuses a command after 5 s without large commands, and later ones still wait", () => {
  useFakeTimers();
  const { clock, commit, outcomes, submit } = replicaWith(1);
  const kindsAt = (now: number) => {
    clock.now = now;
    vi.runOnlyPendingTimers();
    return outcomes.map(({ outcome }) => outcome?.kind);
  };
  for (let count = 0; count < 2; count++) submit(0, false);
  expect(kindsAt(8999)).toEqual([undefined, undefined]);
  submit(0, false);
  expect(kindsAt(9000)).toEqual([undefined, "refused", undefined]);
  commit(1);
  kindsAt(9001);
  commit(1);
  expect(kindsAt(9002)).toEqual(["reply", "refused", "reply"]);
});

it("the commands that wait for a full queue have a memory limit, and a stop refuses each of them once", () => {
  const { resubmissions } = replicaWith(0);
  const submission = { words: [new Uint8Array(BYTES_MAX / 10)], user: "", notAfter: 0 };
  const reasons: unknown[] = [];
  for (let count = 0; count < 12; count++)
    resubmissions.submit(submission, (outcome) => reasons.push(outcome.kind === "refused" && outcome.reason));
  resubmissions.refuse("stopping");
  expect(reasons).toEqual([...Array(2).fill("overloaded"), ...Array(10).fill("stopping")]);
});

it("a postponed command whose client has gone is submitted again only if it writes", async () => {
  const sent: string[] = [];
  const resubmissions = new Resubmissions({
    machine: new Driver().machine,
    author: () => 0,
    send({ words }, answer) {
      sent.push(byteString(words[0]!));
      queueMicrotask(() => answer({ kind: "reply", reply: NULL, index: 1, block: undefined }));
    },
    now: () => 0,
    pausedMs: () => 0,
    after: () => expect.unreachable(),
    batchSize: 100,
    bytesMax: BYTES_MAX,
  });
  const requests = {
    abandonedRead: { reply: NULL, writes: false },
    awaitedRead: { reply: undefined, writes: false },
    abandonedWrite: { reply: NULL, writes: true },
  };
  const outcomes = Object.entries(requests).map(
    ([name, request]) =>
      new Promise<Outcome>((answer) =>
        resubmissions.postponed({ words: [bytesOf(name)], user: "", notAfter: 0, request }, answer, 0),
      ),
  );
  expect((await Promise.all(outcomes)).map(({ kind }) => kind)).toEqual(["refused", "reply", "reply"]);
  expect(sent.slice(1)).toEqual(["awaitedRead", "abandonedWrite"]);
});

it.for<[string, Millis, number]>([
  ["have expired leave in one commit", 0, 0],
  ["expire in the log end their turn", 1, 48],
])("at a rate limit, commands with a high estimate that %s", ([, notAfter, waitingCount]) => {
  const log: { submission: Submission; answer(outcome: Outcome): void }[] = [];
  const resubmissions = new Resubmissions({
    machine: { commands: new Driver().machine.commands, isApplying: false, time: 1, rateLimitLeft: () => 1 },
    author: () => 0,
    send: (submission, answer) => log.push({ submission, answer }),
    now: () => 0,
    pausedMs: () => 0,
    after: () => undefined,
    batchSize: 100,
    bytesMax: BYTES_MAX,
  });
  const work = { load: 2 } as TimedWork;
  const ran: Outcome = { kind: "reply", reply: NULL, index: 1, block: undefined, work };
  const heavy = { words: [bytesOf("EVAL")], user: "heavy", origin: {} };
  resubmissions.submit({ ...heavy, notAfter: 1 }, () => undefined);
  log.pop()!.answer(ran);
  resubmissions.submit({ ...heavy, notAfter: 1 }, () => undefined);
  for (let left = 50; left > 0; left--) resubmissions.submit({ ...heavy, notAfter }, () => undefined);
  resubmissions.submit({ words: [bytesOf("SET")], user: "light", origin: {}, notAfter: 1 }, () => undefined);
  log.pop()!.answer(ran);
  resubmissions.committed(0);
  if (notAfter > 0) {
    const { answer, submission } = log.pop()!;
    resubmissions.expired(submission, answer, 0, { ...ran, reply: EXPIRED, work: undefined });
    resubmissions.committed(0);
  }
  expect(log.map(({ submission }) => submission.user)).toContain("light");
  expect(resubmissions.waitingCount).toBe(waitingCount);
});

it.for<[string, Millis]>([
  ["valid", Number.MAX_SAFE_INTEGER],
  ["expired", 0],
])(
  "at the rate limit for bytes, a pipeline of %s commands delays another client only for a short turn",
  ([, lastAt]) => {
    const driver = new Driver({ cluster: clusterOf(4, 1), config: { bytesPerSecond: 1024 * 1024 } });
    const { machine } = driver;
    const log: { submission: Submission; answer(outcome: Outcome): void }[] = [];
    machine.observer.timer = { now: () => 0, timed: () => undefined };
    const resubmissions = new Resubmissions({
      machine,
      author: () => 0,
      send: (submission, answer) => log.push({ submission, answer }),
      now: () => 0,
      pausedMs: () => 0,
      after: () => undefined,
      batchSize: 100,
      bytesMax: 10 * BYTES_MAX,
    });
    const commit = (): void => {
      const block = log.splice(0);
      const time = (driver.time += 20);
      const payload = block.map(({ submission: { notAfter, words } }) => encoded(words.map(byteString), { notAfter }));
      const { replies, work } = machine.apply({ index: machine.index + 1, time, chainDigest: "" }, [
        { author: 0, timestamp: time, payload },
      ]);
      for (const [at, { answer, submission }] of block.entries()) {
        const reply = replies[0]![at]!;
        const outcome: Outcome = { kind: "reply", reply, index: machine.index, block: undefined, work: work[0]![at] };
        if (reply === POSTPONED) resubmissions.postponed(submission, answer, 0);
        else if (reply === EXPIRED) resubmissions.expired(submission, answer, 0, outcome);
        else answer(outcome);
      }
      resubmissions.committed(0);
    };
    const submit = (origin: object, words: readonly string[], answer = (): void => undefined): void =>
      resubmissions.submit({ words: words.map(bytesOf), user: "", notAfter: Number.MAX_SAFE_INTEGER, origin }, answer);
    const pipeline = {};
    for (let at = 0; !resubmissions.isWaiting; at++) {
      submit(pipeline, ["SETRANGE", `k${at}`, "200000", "x"]);
      commit();
    }
    const words = ["SET", "k", "x".repeat(1000)].map(bytesOf);
    for (let left = 2000; left > 0; left--)
      resubmissions.submit({ words, user: "", notAfter: lastAt, origin: pipeline }, () => undefined);
    for (let left = 150; left > 0; left--) commit();
    let answered = 0;
    const repeat = (): void =>
      submit({}, ["SET", "a", "1"], () => {
        answered++;
        repeat();
      });
    repeat();
    for (let left = 50; left > 0; left--) commit();
    expect(answered).toBeGreaterThanOrEqual(10);
    expect(resubmissions.waitingCount).toBeGreaterThan(1000);
  },
);
