import { Writer } from "@quorate/core";
import { expect, it } from "vitest";
import { CHUNK_REQUEST, PROGRESS, TARGET_REQUEST } from "../epochs/frames.ts";
import type { TransferStatus } from "../supervisor-interface.ts";
import { type StateRequest, StateSource } from "./state-source.ts";

const KEY = Uint8Array.of(1);
const EVERY_MS = 20_000;
const MINUTES_MAX = 120;

/** An observer sends a request every 20 s. Returns the minutes for which the source keeps its snapshot. */
function minutesKept(requestOf: (nth: number) => StateRequest): number {
  const entry = new Writer();
  for (const part of [KEY, new Uint8Array(8 * 2 ** 20)]) entry.sized(part);
  const pieces = [entry.finish()];
  let isOpen = true;
  const close = (): void => {
    isOpen = false;
  };
  const source = new StateSource({
    ends: { epoch: { epoch: 0, start: 0, members: [] } },
    history: { index: 1, appliedAt: -1, stateClaim: () => ({ first: 0, last: 1, bytes: 0, digest: "", point: KEY }) },
    machine: { snapshot: () => ({ piecesFrom: () => pieces, close }) },
    tuning: { retainedBytesMax: 1, snapshotBytesPerSecond: 1e9 },
    loop: { now: () => 0 },
    keys: { cluster: "00", hash: () => KEY },
    at() {},
    mark() {},
    mayServe: () => true,
    send() {},
    sign: () => KEY,
  } as unknown as ConstructorParameters<typeof StateSource>[0]);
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

it("empty reads do not extend a lease", () => {
  expect(minutesKept(readsOf(0))).toBe(0);
});

it("tiny reads and reports of progress extend a lease to an hour at most", () => {
  const status = {} as TransferStatus;
  expect(minutesKept(readsOf(1))).toBe(60);
  expect(minutesKept((skip) => ({ kind: PROGRESS, id: 1, place: { key: KEY, skip }, status }))).toBe(60);
});
