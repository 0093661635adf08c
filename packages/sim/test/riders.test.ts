// Riders in whole clusters: the time of a lone write, losses of power during that write, and the campaign `riders`.
import { encodeCommand, encodeUtf8, type Millis } from "@quorate/core";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { committeeOf, equalStakes, findScenario, runScenario, World } from "./in-one-piece.ts";

const DISK = { syncMs: 2, syncTailMs: 0, flushEveryMs: 500 };
const INCREMENT = encodeCommand({
  words: ["INCR", "n"].map(encodeUtf8),
  notAfter: Number.MAX_SAFE_INTEGER,
  session: undefined,
  user: "",
  clientSignature: undefined,
});

function startCluster(members: number, messageMs: Millis, syncMs = DISK.syncMs) {
  const sent = { riders: 0 };
  const { events, replicas } = new World({
    seed: 1,
    committee: committeeOf({ stakes: equalStakes(members), fault: { crash: members >> 1, byzantine: 0 } }),
    delays: { kind: "constant", ms: messageMs },
    disk: { ...DISK, syncMs },
    observer: { traced: (_, event) => void (sent.riders += Number(event === "rider-sent")) },
  });
  const wait = (ms: Millis): void => void events.runUntil(events.now + ms);
  /** Increments the counter, and returns its value if the reply arrives within `ms`. */
  const write = (member: number, ms = 300): number => {
    let value = Number.NaN;
    replicas[member]!.submit(INCREMENT, (answer) => {
      if (answer.kind === "reply" && answer.reply.kind === "integer") value = Number(answer.reply.value);
    });
    wait(ms);
    return value;
  };
  wait(1_000);
  return { events, replicas, sent, wait, write };
}

it.each([2, 4, 20])("a lone write takes two messages and one sync if the third disk takes %i ms", (syncMs) => {
  const { events, replicas, wait } = startCluster(3, 0.2);
  replicas[2]!.disk.model = { ...DISK, syncMs };
  const times: Millis[] = [];
  const next = (): void => {
    if (times.push(events.now) <= 250) replicas[0]!.submit(INCREMENT, next);
  };
  next();
  wait(2_000);
  expect((times[250]! - times[50]!) / 200).toBeLessThanOrEqual(2 * 0.2 + DISK.syncMs + 0.2);
});

it("a member with a fast disk sends no riders", () => {
  const { sent, write } = startCluster(3, 0.2, 0.3);
  expect([write(0), write(0), write(0), sent.riders]).toEqual([1, 2, 3, 0]);
});

/** Each choice of fast disks, of the minority that stays down, and of the moment within a write at which the power fails. */
const BLACKOUTS = [
  { members: 3, minorities: [[0], [1], [2]], moments: [0.5, 1.5, 2.5, 3.5, 4.5, 8.5, 9.5, 10.5] },
  {
    members: 5,
    minorities: [
      [0, 1],
      [1, 2],
    ],
    moments: [3.5, 4.5],
  },
].flatMap(({ members, minorities, moments }) =>
  [...Array(2 ** members).keys()].flatMap((fast) =>
    minorities.flatMap((down) => moments.map((ms) => ({ members, fast, down, ms }))),
  ),
);

it("a majority serves and keeps an acknowledged rider after all members have lost power, and the others agree later", () => {
  for (const blackout of BLACKOUTS.filter((_, at) => at % scaled({ small: 23, all: 1 }) === 0)) {
    const { down, fast, members, ms } = blackout;
    const where = JSON.stringify(blackout);
    const { replicas, sent, wait, write } = startCluster(members, 1);
    for (const _ of [1, 2, 3]) write(0);
    for (const { disk, self } of replicas) {
      disk.losesUnsynced = true;
      disk.model = { ...DISK, syncMs: (fast >> self) & 1 ? 2 : 8 };
    }
    sent.riders = 0;
    const isAcknowledged = write(0, ms) === 4;
    expect(sent.riders, where).toBe(1);
    for (const replica of replicas) replica.crash({ silently: true });
    const up = replicas.filter(({ self }) => !down.includes(self));
    for (const replica of up) replica.start();
    wait(2_000);
    const next = write(up[0]!.self);
    expect(isAcknowledged ? [5] : [4, 5], where).toContain(next);
    for (const member of down) replicas[member]!.start();
    wait(2_000);
    write(down[0]!);
    const values = new Set(replicas.map(({ self }) => write(self) - self));
    expect([[next + 2], [7]], where).toContainEqual([...values]);
  }
});

it.each([...Array(scaled({ small: 1, all: 6, long: 300 })).keys()])(
  "seed %i of the campaign `riders` holds",
  (seed) => {
    const { reasons, stats, verdict } = runScenario(findScenario("riders", seed)!, { seed });
    expect({ verdict, reasons }).toEqual({ verdict: "held", reasons: [] });
    expect(stats.traceEvents["rider-sent"]).toBeGreaterThan(0);
  },
);
