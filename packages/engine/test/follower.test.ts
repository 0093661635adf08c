import { expect, it } from "vitest";
import { Follower } from "../src/epochs/follower.ts";
import type { Frame, FrameOf } from "../src/epochs/frames.ts";
import { FOLLOW, NO_OFFER, OFFER, PIECE } from "../src/frame-kinds.ts";

const FAULTY = 0;
/**
 * The interval at which a faulty source sends a little data to its follower. It is shorter than the timeout after which a
 * follower gives up a silent source, so that this timeout never fires.
 */
const DRIP_MS = 4_000;

it.each([0, 1, 2])("a follower refuses an offer of three claims if the one at %i lacks a proof", (unproven) => {
  const members = [0, 1, 2, 3].map((number) => ({ number, stake: 1 }));
  const requests = [] as FrameOf<typeof FOLLOW>[];
  const blamed = [] as number[];
  const follower = new Follower({
    epochs: { epoch: { epoch: 1, members, fault: { crash: 0, byzantine: 1 } } },
    history: { index: 5 },
    sources: () => [FAULTY],
    isBarred: () => false,
    send: (_: number, frame: Frame) => frame.kind === FOLLOW && requests.push(frame),
    trace: () => undefined,
    misbehaved: (member: number) => blamed.push(member),
  } as never);
  const [first, ...later] = [6, 7, 8].map((index) => ({
    claim: { first: index, last: index, digest: "", bytes: 1, point: new Uint8Array(0) },
    signatures: new Map(),
  }));
  follower.isProven = ({ claim }) => claim.first !== 6 + unproven;
  follower.run(0, 1_000);
  const offer = {
    kind: OFFER,
    id: requests[0]!.id,
    ...first!,
    later,
    isNewest: false,
    isLast: true,
    ageMs: 0,
  } as const;
  follower.received(FAULTY, offer, 1);
  expect(blamed).toEqual([FAULTY]);
});

it("a follower needs a snapshot, although a Byzantine member supplies old commits slowly", () => {
  const members = [0, 1, 2, 3].map((number) => ({ number, stake: 1 }));
  const history = { index: 5 };
  const requests: { to: number; frame: FrameOf<typeof FOLLOW> }[] = [];
  const ports = {
    epochs: { epoch: { epoch: 1, members, fault: { crash: 0, byzantine: 1 } } },
    history,
    keys: { hash: () => new Uint8Array(32) },
    sources: () => [0, 1, 2],
    isBarred: () => false,
    send: (to: number, frame: Frame) => frame.kind === FOLLOW && requests.push({ to, frame }),
    verified: () => history.index++,
  };
  const follower = new Follower(ports as never);
  Object.assign(follower, { isProven: () => true, isClaimed: () => true, add: () => undefined });
  for (let now = 0; now < 30_000; now += 1) {
    follower.run(now, 1_000);
    const { frame, to } = requests.at(-1)!;
    const { id } = frame;
    if (to !== FAULTY) {
      follower.received(to, { kind: NO_OFFER, id, isGone: true, ageMs: 0 }, now);
      continue;
    }
    now += DRIP_MS;
    const next = history.index + 1;
    const emptyCommit = Uint8Array.of(0, next, 0, 0, 0, 0, 0, 0, 0);
    const claim = { first: next, last: next, digest: "", bytes: emptyCommit.length, point: new Uint8Array(0) };
    follower.received(
      to,
      { kind: OFFER, id, claim, signatures: new Map(), later: [], isNewest: false, isLast: true, ageMs: 0 },
      now,
    );
    follower.received(to, { kind: PIECE, id, piece: 0, isLast: true, bytes: emptyCommit }, now);
  }
  expect(history.index).toBeGreaterThan(5);
  expect(follower.needsState).toBe(true);
});

it.each([
  { result: "accepts full pieces of a large last claim", claimsMiB: [1, 8], pieceBytes: 256 * 1024, blames: 0 },
  { result: "refuses a short piece that is not the last", claimsMiB: [1], pieceBytes: 1, blames: 1 },
  { result: "refuses an offer of several large claims", claimsMiB: [2, 2, 2], pieceBytes: 256 * 1024, blames: 1 },
])("a follower $result", ({ blames, claimsMiB, pieceBytes }) => {
  const blamed: number[] = [];
  const follower = new Follower({
    epochs: { epoch: { epoch: 1, fault: { crash: 0, byzantine: 1 } } },
    history: { index: 5 },
    sources: () => [FAULTY],
    send: () => undefined,
    trace: () => undefined,
    misbehaved: (member: number) => blamed.push(member),
  } as never);
  const [first, ...later] = claimsMiB.map((size, at) => ({
    claim: { first: 6, last: 6 + at, digest: "", bytes: size * 2 ** 20, point: new Uint8Array(0) },
    signatures: new Map(),
  }));
  follower.isProven = () => true;
  follower.run(0, 1_000);
  follower.received(FAULTY, { kind: OFFER, id: 1, ...first!, later, isNewest: false, isLast: true, ageMs: 0 }, 1);
  follower.received(FAULTY, { kind: PIECE, id: 1, piece: 0, isLast: false, bytes: new Uint8Array(pieceBytes) }, 1);
  expect(blamed).toHaveLength(blames);
});
