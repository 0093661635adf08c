import { Writer } from "@quorate/core";
import { expect, it } from "vitest";
import { type Frame, PINS_MAX } from "../epochs/frames.ts";
import { CHOICE, CHUNK_REQUEST, NO_TARGET, PROGRESS, TARGET, TARGET_REQUEST } from "../frame-kinds.ts";
import type { TransferStatus } from "../supervisor-interface.ts";
import { type StateRequest, StateSource } from "./state-source.ts";

const KEY = Uint8Array.of(1);
const EVERY_MS = 20_000;
const MINUTES_MAX = 120;

function sourceOf(
  close: (index: number) => void,
  send: (to: number, frame: Frame) => void = () => undefined,
  state = { index: 1 },
) {
  const entry = new Writer();
  for (const part of [KEY, new Uint8Array(8 * 2 ** 20)]) entry.sized(part);
  const pieces = [entry.finish()];
  return new StateSource({
    epochs: { epoch: { epoch: 0, start: 0, members: [] } },
    history: Object.assign(state, {
      appliedAt: -1,
      stateClaim: () => ({ first: 0, last: state.index, bytes: 0, digest: "", point: KEY }),
    }),
    machine: { snapshot: () => ({ piecesFrom: () => pieces, close: close.bind(undefined, state.index) }) },
    tuning: { retainedBytesMax: 1, snapshotBytesPerSecond: 1e9 },
    loop: { now: () => 0 },
    keys: { cluster: "00", hash: () => KEY },
    at() {},
    trace() {},
    mayServe: () => true,
    send,
    sign: () => KEY,
  } as unknown as ConstructorParameters<typeof StateSource>[0]);
}

/**
 * Simulates the source of a state transfer, which has pinned a snapshot for an observer. Every 20 s, the observer sends the
 * request that `requestOf` returns. Returns the number of minutes until the source releases the snapshot.
 */
function minutesKept(requestOf: (nth: number) => StateRequest): number {
  let isOpen = true;
  const source = sourceOf(() => {
    isOpen = false;
  });
  source.requested(9, { kind: TARGET_REQUEST, id: 1, indexMin: 0, step: 1, resumes: false }, 0);
  source.run(0);
  let now = 0;
  for (let nth = 0; isOpen && now < MINUTES_MAX * 60_000; nth++) {
    now += EVERY_MS;
    source.requested(9, requestOf(nth), now);
    source.run(now);
  }
  return Math.floor(now / 60_000);
}

const readsOf =
  (size: number) =>
  (nth: number): StateRequest => ({ kind: CHUNK_REQUEST, id: 1, from: { key: KEY, skip: nth * size }, size });

it("a receiver that reads a kilobyte in a second keeps its snapshot", () => {
  expect(minutesKept(readsOf(EVERY_MS))).toBe(MINUTES_MAX);
});

it("a source keeps its first and its newest states until the choice, and then only the chosen one", () => {
  const state = { index: 0 };
  const open = new Set<number>();
  const source = sourceOf(
    (index) => open.delete(index),
    (_, frame) => frame.kind === TARGET && open.add(frame.claim.last),
    state,
  );
  const commit = (): void => source.run(1000 * ++state.index);
  source.requested(9, { kind: TARGET_REQUEST, id: 1, indexMin: 0, step: 1, resumes: false }, 0);
  for (let count = 0; count < 20; count++) commit();
  expect([...open]).toEqual([1, ...Array.from({ length: PINS_MAX - 1 }, (_, at) => 22 - PINS_MAX + at)]);
  source.requested(9, { kind: CHOICE, id: 1, last: 19 }, 20_000);
  commit();
  expect([...open]).toEqual([19]);
});

it("empty reads do not extend a lease", () => {
  expect(minutesKept(readsOf(0))).toBe(0);
});

it("tiny reads and reports of progress extend a lease to an hour at most", () => {
  const status = {} as TransferStatus;
  expect(minutesKept(readsOf(1))).toBe(60);
  expect(minutesKept((skip) => ({ kind: PROGRESS, id: 1, place: { key: KEY, skip }, status }))).toBe(60);
});

/**
 * Simulates an honest observer that competes with `count` hostile observers for a *lease*: the source of a state transfer pins a
 * snapshot for the holder of a lease. Each hostile observer sends a request every second. From second 100 on, the honest observer
 * asks until it has a lease, and then reads 128 KiB each second for a minute. Returns the seconds that it waited, and whether it
 * kept the lease.
 */
function besideHostile(count: number, requestOf: (second: number) => StateRequest) {
  const honest = 9;
  const size = 128 * 1024;
  let leasedAt = Number.POSITIVE_INFINITY;
  let isKept = true;
  let second = 0;
  const source = sourceOf(
    () => undefined,
    (to, { kind }) => {
      if (to === honest && kind === TARGET) leasedAt = second;
      if (to === honest && kind === NO_TARGET && second > leasedAt) isKept = false;
    },
  );
  for (; second < Math.min(600, leasedAt + 60); second++) {
    const now = 1000 * second;
    for (let peer = 10; peer < 10 + count; peer++) source.requested(peer, requestOf(second), now);
    if (second > leasedAt) source.requested(honest, readsOf(size)(second - leasedAt - 1), now);
    else if (second >= 100) source.requested(honest, RENEWAL, now);
    source.run(now);
  }
  return { waited: leasedAt - 100, isKept };
}

const RENEWAL: StateRequest = { kind: TARGET_REQUEST, id: 1, indexMin: 0, step: 1, resumes: false };
const reports = (skip: number): StateRequest =>
  skip === 0 ? RENEWAL : { kind: PROGRESS, id: 1, place: { key: KEY, skip }, status: {} as TransferStatus };

it.each([
  { what: "16 peers renew their leases", count: 16, requestOf: () => RENEWAL, seconds: 30 },
  { what: "16 peers report progress", count: 16, requestOf: reports, seconds: 0 },
  { what: "64 peers ask for leases", count: 64, requestOf: () => RENEWAL, seconds: 30 },
])("a waiting receiver gets a lease within $seconds s and keeps it when $what", ({ count, requestOf, seconds }) => {
  const { isKept, waited } = besideHostile(count, requestOf);
  expect(waited).toBeLessThanOrEqual(seconds);
  expect(isKept).toBe(true);
});
