// The clock of these tests advances only while the replica works or pauses.
import { expect, it } from "vitest";
import { ATTEST, FOLLOW, OFFER } from "../frame-kinds.ts";
import { Attester } from "./attestations.ts";
import type { Claim, Frame } from "./frames.ts";
import { Source } from "./source.ts";

const RUN_MS = 4000;
const COMMITS_OF_CLAIM = 2000;
const COMMIT_MS = 0.0025;
const BYTE = Uint8Array.of(1);
const HOSTILE = Array.from({ length: 40 }, (_, at) => 10 + at);
const HONEST = 9;
const NEWEST = 1e7;

/**
 * Simulates a source that serves one honest follower and several hostile followers, and returns statistics of its work. Each
 * millisecond, the hostile followers request the same commits again, and the honest follower requests its next commits.
 */
function follow({ hostile = HOSTILE, byzantine = 0, honestIndex = NEWEST, isForgetful = false }) {
  const seen = { workMs: 0, longestTurnMs: 0, longestWaitMs: 0, honestOffers: 0, asked: 0 };
  let now = 0;
  let offeredAt = 0;
  let index = honestIndex;
  const history = {
    index: NEWEST,
    lastOfClaim: (first: number, until: number) => Math.min(until, first + COMMITS_OF_CLAIM - 1),
    claim: (subject: Claim) => ({ ...subject, bytes: 1, digest: "", point: BYTE }),
    encode({ first, last }: Claim) {
      now += (last - first + 1) * COMMIT_MS;
      return BYTE;
    },
  };
  const members = [0, 1].map((number) => ({ number, stake: 1 }));
  const source = new Source({
    epochs: { epoch: { members, fault: { byzantine } }, self: members[0], epochOf: () => 0 },
    history,
    keys: { hash: () => BYTE },
    loop: { now: () => now },
    sign: () => BYTE,
    isRunning: () => true,
    ageMs: () => 0,
    relay() {},
    send(to: number, frame: Frame) {
      if (frame.kind === ATTEST) seen.asked++;
      if (frame.kind !== OFFER || to !== HONEST) return;
      if (!isForgetful) index = frame.claim.last;
      seen.honestOffers++;
      offeredAt = now;
    },
  } as unknown as ConstructorParameters<typeof Source>[0]);
  const ask = (from: number, index: number): void =>
    source.requested(from, { kind: FOLLOW, id: 1, piece: 0, index, until: 0, waits: true }, now);
  for (; now < RUN_MS; now++) {
    history.index++;
    // Small claims cost the source little, but each needs attestations.
    for (const from of hostile) ask(from, byzantine > 0 ? history.index - 1 : 100);
    ask(HONEST, index);
    const startedAt = now;
    source.run(now);
    seen.workMs += now - startedAt;
    seen.longestTurnMs = Math.max(seen.longestTurnMs, now - startedAt);
    // The first request of each hostile follower is not repeated.
    if (now > RUN_MS / 4) seen.longestWaitMs = Math.max(seen.longestWaitMs, now - offeredAt);
  }
  return seen;
}

it("followers that repeat a request get a small share of the time, and do not delay a current one", () => {
  const { longestTurnMs, longestWaitMs, workMs } = follow({});
  expect(workMs).toBeLessThan(RUN_MS / 4);
  expect(longestTurnMs).toBeLessThan(25);
  expect(longestWaitMs).toBeLessThan(25);
});

it("each follower that repeats a request is served in turn", () => {
  expect(follow({ honestIndex: 100, isForgetful: true }).honestOffers).toBeGreaterThan(1);
});

it("a learner loses few offers to followers that repeat a request", () => {
  const offers = (hostile: number[]): number => follow({ hostile, honestIndex: 100 }).honestOffers;
  expect(offers([])).toBeGreaterThan(RUN_MS / 12);
  expect(offers(HOSTILE)).toBeGreaterThan(RUN_MS / 16);
});

it("a source asks for fewer attestations than another member gives", () => {
  expect(follow({ byzantine: 1 }).asked).toBeLessThan(RUN_MS / 2);
});

it("members take turns in a quarter of the time of an attester", () => {
  const answers = new Map<number, number>();
  let now = 0;
  const attester = new Attester({
    loop: { now: () => now },
    isReached: () => true,
    attest() {
      now++;
      return BYTE;
    },
    send: (to: number) => answers.set(to, (answers.get(to) ?? 0) + 1),
  } as unknown as ConstructorParameters<typeof Attester>[0]);
  for (; now < RUN_MS; now++) {
    for (let member = 0; member < 10; member++) attester.requested(member, { topic: "log", first: 1, last: 1 }, now);
    attester.run(now);
  }
  expect([...answers.values()].map((count) => Math.round(count / 10))).toEqual(Array(10).fill(RUN_MS / 400));
});
