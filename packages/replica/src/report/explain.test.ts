// Properties of `explainReport` for random statuses, and the diagnostics of typical situations.
import { readFileSync } from "node:fs";
import type { Diagnostic, MemberReport, StatusReport, Wait } from "@quorate/client/api";
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { statusReport as status } from "../../test/status-report.ts";
import { RECOVERED } from "../transport/facts.ts";
import { explainReport } from "./explain.ts";
import type { ExplainInput } from "./explain-input.ts";
import { isHeld, printWait, WAITS } from "./waits.ts";

const ALL_WAITS = Object.keys(WAITS) as Wait[];
const down = (silentMs: number): Partial<MemberReport> => ({ up: false, silentMs });

const anyMember = fc.record({
  stake: fc.integer({ min: 1, max: 5 }),
  up: fc.boolean(),
  round: fc.nat(300),
  silentMs: fc.nat(1_000_000),
  rttMs: fc.option(fc.double({ min: 0, max: 2_000, noNaN: true })),
  clockOffsetMs: fc.option(fc.integer({ min: -3_000, max: 3_000 })),
  ownsSlots: fc.boolean(),
  isIgnored: fc.boolean(),
  hasOtherState: fc.boolean(),
  equivocations: fc.nat(2),
});

const anyInput: fc.Arbitrary<ExplainInput> = fc
  .record({
    members: fc.array(anyMember, { minLength: 1, maxLength: 9 }),
    mode: fc.constantFrom<StatusReport["mode"][]>("normal", "recovering", "restoring", "suspicious", "halted"),
    ready: fc.boolean(),
    // The other waits replace the diagnostics of the members.
    wait: fc.constantFrom(...ALL_WAITS.filter((wait) => !isHeld(wait) && wait !== "epoch-state")),
    pressure: fc.constantFrom<("none" | "soft" | "hard")[]>("none", "soft", "hard"),
    durability: fc.constantFrom<("fsync" | "os" | "memory")[]>("fsync", "os", "memory"),
    commitIndex: fc.nat(2_000),
    undecidedMs: fc.option(fc.nat(60_000), { nil: undefined }),
    waiting: fc.array(
      fc.record({ round: fc.nat(99), because: fc.array(fc.constant("1 of 3 votes"), { maxLength: 2 }) }),
      {
        maxLength: 2,
      },
    ),
    lag: fc.option(fc.record({ p99: fc.nat(900), max: fc.nat(2_000) }), { nil: undefined }),
  })
  .map(({ members, mode, ready, pressure, durability, commitIndex, undecidedMs, wait, waiting, lag }) => {
    const plain = status({ members, count: members.length, mode, commitIndex });
    return {
      status: {
        ...plain,
        ready: ready && plain.quorum.reached && mode === "normal",
        replica: { ...plain.replica, durability },
        storage: { ...plain.storage, pressure },
      },
      waiting,
      wait,
      stalledMs: undecidedMs,
      ...(lag === undefined ? {} : { eventLoopLagMs: lag }),
    };
  });

describe("explainReport for any status", () => {
  it("reports a member that is behind after about the same time with a window", () => {
    const isBehind = (window: number, lag: number): boolean => {
      const plain = status({ round: 1000, members: [1000, 1000 - lag, 1000, 1000, 1000].map((round) => ({ round })) });
      const { diagnostics } = explainReport({ status: { ...plain, cluster: { ...plain.cluster, window } } });
      return diagnostics.some(({ kind }) => kind === "member-behind");
    };
    expect([isBehind(1, 64), isBehind(16, 64), isBehind(16, 512)]).toEqual([true, false, true]);
  });

  it("names an absence as the first cause of commits that wait to be applied", () => {
    const { diagnostics } = explainReport({ status: status({ appliedIndex: 1, commitIndex: 1000 }) });
    expect(diagnostics.find(({ kind }) => kind === "applying-behind")?.todo).toMatch(/^wait, if \w+ was down/);
  });

  it("reports for ten minutes that a client was closed because of an overload", async () => {
    const [input] = await fc.sample(anyInput, { numRuns: 1 });
    const after = (agoMs: number) =>
      explainReport({
        ...input!,
        lastOverload: { server: "redis", reason: "memory", total: 3, agoMs },
      }).diagnostics.find(({ kind }) => kind === "clients-closed");
    expect(after(5000)?.what).toMatch(/redis server .* because the memory for clients was full \(3 closed/);
    expect(after(601_000)).toBeUndefined();
  });

  it("has a critical diagnostic if the replica is not ready", async () => {
    await fc.assert(
      fc.property(anyInput, (input) => {
        const { healthy, diagnostics, summary } = explainReport(input);
        if (input.status.ready) return;
        expect(healthy).toBe(false);
        expect(diagnostics[0]?.severity).toBe("critical");
        expect(summary).toMatch(/^Not ready: /);
      }),
      { numRuns: scaled({ small: 60, all: 200, long: 500 }) },
    );
  });

  it("names every member without a link, and how long it has been silent", async () => {
    await fc.assert(
      fc.property(anyInput, (input) => {
        const { diagnostics } = explainReport(input);
        for (const { name, self, up } of input.status.members) {
          if (self || up) continue;
          const about = diagnostics.filter(({ members }) => members?.includes(name));
          expect(about.some(({ what }) => new RegExp(`\\b${name}\\b`).test(what))).toBe(true);
          expect(about.some(({ forMs }) => forMs !== undefined)).toBe(true);
        }
      }),
      { numRuns: scaled({ small: 60, all: 200, long: 500 }) },
    );
  });

  it("sorts diagnostics by severity, and writes complete sentences", async () => {
    await fc.assert(
      fc.property(anyInput, (input) => {
        const { diagnostics, summary, healthy } = explainReport(input);
        const order: readonly Diagnostic["severity"][] = ["critical", "warning", "note"];
        const ranks = diagnostics.map(({ severity }) => order.indexOf(severity));
        expect(ranks).toEqual(ranks.toSorted((left, right) => left - right));
        if (new Set(input.status.members.map(({ stake }) => stake)).size === 1 && input.wait !== "weak-epoch")
          expect(JSON.stringify(diagnostics)).not.toMatch(/stake/i);
        expect(healthy).toBe(!ranks.some((rank) => rank < 2));
        for (const { what, todo } of diagnostics) {
          expect(todo.length).toBeGreaterThan(3);
          for (const text of [what, todo, summary]) expect(text).not.toMatch(/undefined|NaN|\[object|\s$|; $|^\s/);
        }
      }),
      { numRuns: scaled({ small: 60, all: 200, long: 500 }) },
    );
  });
});

describe("explainReport", () => {
  const first = (input: ExplainInput) => explainReport(input).diagnostics[0];

  it("has no diagnostics for a healthy cluster", () => {
    const input = { status: status() };
    expect(explainReport(input)).toEqual({
      healthy: true,
      summary: "Ready: 5 of 5 members are up, commit 40 is applied.",
      diagnostics: [],
      waiting: [],
    });
  });

  it("names the members that are missing from the quorum, and how many must return", () => {
    const found = first({
      status: status({ members: [{}, {}, down(12_000), down(300_000), { ...down(600_000), rttMs: null }] }),
    });
    expect(found).toEqual({
      kind: "no-quorum",
      severity: "critical",
      what: "no quorum: a reaches 2 members of the 3 needed; c has been silent for 12 s, d has been silent for 5 min and e has been silent for 10 min, since a started",
      rule: "a quorum is n − c = 5 − 2 = 3",
      members: ["c", "d", "e"],
      forMs: 600_000,
      todo: "start one of c, d, e; if they run, check the network between them and a, and their logs for refused connections",
    });
  });

  it("contains the reason for a missing link, if known", () => {
    const found = first({
      status: status({ members: [{}, {}, {}, {}, down(9_000)] }),
      linkProblems: { e: "127.0.0.1:9005: ECONNREFUSED" },
    });
    expect(found?.what).toMatch(/^e .*\(127\.0\.0\.1:9005: ECONNREFUSED\); /);
  });

  it("names a member whose stake alone restores the quorum", () => {
    const members = [{ stake: 2 }, { ...down(1_000), stake: 5 }, { ...down(1_000), stake: 1 }];
    expect(first({ status: status({ members, count: 3 }) })?.todo).toMatch(
      /^start b, or others with stake 3 together;/,
    );
  });

  it("warns about a missing member, and says how many more may fail", () => {
    const one = explainReport({ status: status({ members: [{}, {}, {}, {}, down(9_000)] }) });
    expect(one.summary).toMatch(/^Ready, with 1 warning: 4 of 5 members/);
    expect(one.diagnostics[0]).toMatchObject({ severity: "warning", members: ["e"], forMs: 9_000 });
    expect(one.diagnostics[0]!.what).toMatch(/1 member more may fail$/);
    const two = first({ status: status({ members: [{}, {}, {}, down(1), down(9_000)] }) });
    expect(two?.what).toMatch(/no further member may fail$/);
  });

  it("names the oldest undecided slot if nothing is committed although there is a quorum", () => {
    const found = first({
      status: status(),
      stalledMs: 7_000,
      wait: "blocks",
      waiting: [
        {
          round: 88,
          because: [
            "A88 is skipped: blames",
            "B88 is undecided: 2 of 3 votes, 0 of 5 blames; its anchor would be B90, which is undecided",
          ],
        },
      ],
    });
    expect(found?.what).toContain("round 88");
    expect(found?.what).toContain(": B88 is undecided: 2 of 3 votes");
    expect(explainReport({ status: status(), stalledMs: 4_000, wait: "blocks" }).healthy).toBe(true);
  });

  it("names the members whose blocks a stalled replica lacks, and does not say that the cluster commits", () => {
    const { diagnostics } = explainReport({
      status: status({ ready: false, members: [{}, {}, { round: 3 }, down(9_000), down(9_000)] }),
      stalledMs: 31_000,
      wait: "blocks",
    });
    expect(diagnostics[0]).toMatchObject({ kind: "undecided", members: ["c", "d", "e"] });
    expect(diagnostics[0]!.what).toContain("c is connected, but has sent no block since round 3; d is down; e is down");
    expect(JSON.stringify(diagnostics)).not.toContain("still commits");
  });

  it.each([
    ["log-sync", /a waits for a sync of its block log/],
    ["state-flush", /a waits until it has written its state/],
    ["epoch-end", /no quorum has signed its last state/],
  ] as const)("names the cause of a stall that waits for the %s", (wait, cause) => {
    expect(first({ status: status({ ready: false }), stalledMs: 31_000, wait })?.what).toMatch(cause);
  });

  it.each(ALL_WAITS)("describes the wait %s as /readyz does, and the reference lists it", (wait) => {
    const found = first({ status: status({ mode: "recovering", ready: false }), wait });
    expect(found).toMatchObject({ wait, what: expect.stringContaining(`a ${WAITS[wait].does}`) });
    expect(printWait(wait)).toContain(WAITS[wait].does);
    expect(found!.what.includes("lost its disk")).toBe(wait === "lost-disk");
    expect(readFileSync(new URL("../../../../docs/reference/diagnostics.md", import.meta.url), "utf8")).toContain(
      `| \`${wait}\` |`,
    );
  });

  it("advises to start only those members without a promise that are down", () => {
    const fatalWork = {
      index: 41,
      name: "41/1",
      isCopying: false,
      isForced: false,
      silent: [1, 2],
      unsure: [],
      finished: [],
    };
    const found = first({
      status: status({ ready: false, members: [{}, {}, down(1)] }),
      wait: "fatal-work",
      fatalWork,
    });
    expect(found?.todo).toMatch(/^start c, .*; or run explain on b; or run quorate skip 41\/1 /);
  });

  it("says why a replica finds no snapshot, and does not advise to wait", () => {
    const { diagnostics } = explainReport({
      status: status({ ready: false, mode: "restoring", members: [{}, {}, down(9_000)] }),
      wait: "snapshot",
      snapshotProblem: { why: "unfit", indexMin: 700 },
    });
    expect(diagnostics[0]).toMatchObject({ kind: "restoring", members: ["a", "c"] });
    expect(diagnostics[0]!.what).toContain(
      "needs a snapshot with commit 700 or a later one, but it refuses each offer",
    );
    expect(JSON.stringify(diagnostics)).not.toContain("wait until");
  });

  it("says which replies a replica that lost its disk needs, and which members to start", () => {
    const found = first({
      status: status({ mode: "recovering", ready: false, members: [{}, {}, {}, down(1), down(1)] }),
      wait: "lost-disk",
    });
    expect(found?.what).toContain("needs replies of 3 members, and reaches 2 members");
    expect(found?.todo).toMatch(/^start 1 member or more \(d, e\)/);
  });

  it("advises to stop after a recovery of another member, unless one Byzantine member says so in a cluster that works", () => {
    const linkProblems = { b: `the peer refused the connection: wrong-cluster; ${RECOVERED}` };
    const severityOf = (byzantine: number, changes: Parameters<typeof status>[0]) => {
      const plain = status(changes);
      const cluster = { ...plain.cluster, fault: { byzantine, crash: 0 } };
      const { diagnostics } = explainReport({ status: { ...plain, cluster }, linkProblems });
      const { severity, todo } = diagnostics.find(({ what }) => what.includes("new cluster"))!;
      return [severity, todo.includes("stop this replica"), diagnostics.length > 1];
    };
    const one = [{}, down(9_000)];
    const all = [{}, ...Array(4).fill(down(9_000))];
    expect(severityOf(1, { members: one })).toEqual(["warning", false, true]);
    for (const found of [
      severityOf(0, { members: one }),
      severityOf(1, { members: all }),
      severityOf(0, { members: all, role: "observer" }),
    ])
      expect(found).toEqual(["critical", true, false]);
  });

  it("names backup and restore when too many members have lost their logs", () => {
    const recovering = ["a", "b", "c"];
    for (const mode of ["recovering", "normal"] as const)
      expect(first({ status: status({ mode, ready: false }), recovering, wait: "lost-disk" })?.todo).toMatch(
        /recover plan.*recover apply/,
      );
    const recoverable = first({
      status: status({ mode: "recovering", ready: false }),
      recovering: ["a", "b"],
      wait: "lost-disk",
    });
    expect(recoverable?.todo).toBe("wait until it has recovered");
  });

  it("names both ends of a dead link once, and does not advise to start a member that runs", () => {
    const own = [{ deadLinks: ["b"] }, { ...down(9000), deadLinks: ["a"] }, {}];
    const foreign = [{}, { deadLinks: ["c"] }, { deadLinks: ["b"] }];
    const texts = [own, foreign].map((members) =>
      explainReport({ status: status({ members }), linkProblems: { b: "timed out" } }).diagnostics.map(
        ({ what }) => what,
      ),
    );
    expect(texts).toEqual([
      ["the link between a and b is dead, although both run (timed out)"],
      ["the link between b and c is dead, although both run"],
    ]);
  });

  it("warns about members that equivocate or send false signatures", () => {
    const members = [{}, { equivocations: 1 }, { isIgnored: true }];
    const { diagnostics } = explainReport({ status: status({ members }) });
    expect(diagnostics.map(({ severity, what }) => [severity, what])).toEqual([
      ["warning", "b proposed different blocks for the same round"],
      ["warning", "c sent an invalid signature, so a ignores its messages until it restarts"],
    ]);
  });

  it("warns about a wrong clock, and notes members without slots", () => {
    const members = [{}, { clockOffsetMs: -700 }, { ownsSlots: false }, { ownsSlots: false, ...down(1_000) }];
    const { diagnostics } = explainReport({ status: status({ members }) });
    expect(diagnostics.map(({ severity, what }) => [severity, what])).toEqual([
      ["warning", expect.stringMatching(/^d has been silent/)],
      ["warning", "the clock of b is 700 ms behind the clock of a"],
      ["note", "the blocks of c were late, so commits do not wait for them"],
    ]);
  });

  it("names a jump of log time, and says how long it lasts", () => {
    const { diagnostics, healthy } = explainReport({ status: status({}), logTimeAheadMs: 86_400_000 });
    expect(healthy).toBe(false);
    expect(diagnostics).toMatchObject([
      {
        severity: "warning",
        what: expect.stringMatching(/^log time is 24 h ahead of the clocks: it jumped/),
        rule: expect.stringContaining("meets the clocks in 480 h"),
      },
    ]);
  });

  it("notes the risk of a lower durability, but reports a healthy cluster", () => {
    const weak = explainReport({
      status: status({ replica: { name: "a", number: 0, uptimeSeconds: 1, incarnation: 1, durability: "os" } }),
    });
    expect(weak).toMatchObject({ healthy: true, diagnostics: [{ severity: "note" }] });
  });
});
