// A member returns after an absence. The others have kept their block logs for it, and it votes while it applies what it has missed.
import { DEFAULT_TUNING } from "@quorate/engine";
import type { TimedFault } from "../../fault/fault.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { NEXT_BUILD } from "../../world/builds.ts";
import { withDefect } from "../fatal-work.ts";
import { install, keepForcing } from "../runbook.ts";
import { defineScenario, equalStakes, type Scenario, type Violation } from "../scenario.ts";
import { upgradeWorkload } from "../upgrade.ts";
import { expectEvents, expectNote, expectThat, keepWriting, when } from "./expect.ts";

const AWAY = 2;
const { absenceBytesMax } = DEFAULT_TUNING;
const BYZANTINE = { stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } } as const;

const absence = (from: number, to: number): readonly TimedFault[] => [
  { at: from, fault: { verb: "crash", member: AWAY, power: false } },
  { at: to, fault: { verb: "restart", member: AWAY } },
];

const shortAbsence = defineScenario({
  name: "short-absence",
  about: "a member misses many checkpoints, and fetches their blocks from the logs of the others instead of a snapshot",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  tuning: { absenceBytesMax, appliedBytesMax: 0 },
  faults: absence(300, 3_000),
  chaosMs: [3_500, 3_500],
  check: (run) => [...expectEvents(run, "blocks-from-log", 1), ...expectEvents(run, "snapshot-requested", 0, 0)],
});

const shortByzantineAbsence: Scenario = { ...shortAbsence, ...BYZANTINE, name: "short-absence-byzantine" };

const longAbsence: Scenario = {
  ...shortAbsence,
  name: "long-absence",
  about: "a member misses more blocks than the others keep for it, and copies a snapshot",
  tuning: { absenceBytesMax: 2_000 },
  check: (run) => expectEvents(run, "snapshot-restored", 1),
};

const silentMember: Scenario = {
  ...shortByzantineAbsence,
  name: "silent-member-holds-no-log",
  about: "a Byzantine member withholds all its blocks, and the block logs of the others stay short",
  adversaries: { members: [3], behaviours: ["silent"] },
  tuning: { absenceBytesMax: 2_000 },
  faults: [],
  check: ({ replicas }) =>
    expectThat(
      replicas.every(({ disk }) => disk.find(50) === undefined),
      "no-progress",
      "a block log still has its first rounds",
    ),
};

const RETURN_AT = 2_000;
const END_AT = 3_000;
/** The members of the clients that write without a pause. */
const WRITERS = [0, 0, 0, 0];
/** The number of waiting commits above which a member that is not returning applies all of them at once. */
const USUAL_BACKLOG = 256;

/** Calls `then` when the member that was away makes a new block while it has more than the usual number of commits to apply. */
function whenVotingEarly(run: ScenarioRun, then: () => void): void {
  const replica = run.world.replicas[AWAY]!;
  // A commit takes no virtual time, but some commits pause, and continue in the next iteration.
  replica.iterationMs = 0.2;
  let roundBefore = 0;
  const isVoting = (): boolean => {
    const status = replica.runtime?.status();
    if (!run.open || status === undefined || run.now < RETURN_AT) return !run.open;
    roundBefore ||= status.round;
    return status.wait === "blocks" && status.commitIndex - replica.index > USUAL_BACKLOG && status.round > roundBefore;
  };
  when(run, isVoting, () => {
    if (!run.open) return;
    run.note("votes early", 1);
    then();
  });
}

const expectEarlyVote = (run: ScenarioRun): readonly Violation[] => [
  ...expectNote(run, "votes early", { least: 1 }),
  ...expectEvents(run, "snapshot-requested", 0, 0),
];

const earlyVote = defineScenario({
  name: "early-vote",
  about:
    "a second member dies while a returning member applies what it has missed, and the returning member completes the quorum",
  delays: { kind: "constant", ms: 0.5 },
  tuning: { absenceBytesMax },
  workload: { ...DEFAULT_WORKLOAD, clients: 2, thinkMs: 50 },
  faults: absence(100, RETURN_AT),
  chaosMs: [END_AT, END_AT],
  script(run) {
    keepWriting(run, WRITERS);
    whenVotingEarly(run, () => run.nemesis.apply({ verb: "crash", member: 1, power: true }));
  },
  check: expectEarlyVote,
});

const earlyVoteAtEpochEnd: Scenario = {
  ...earlyVote,
  name: "early-vote-at-epoch-end",
  about: "the epoch ends while a returning member applies what it has missed, and the quorum needs that member",
  script(run) {
    keepWriting(run, WRITERS);
    whenVotingEarly(run, () => {
      run.nemesis.apply({ verb: "crash", member: 1, power: false });
      run.submit(0, ["MEMBER.SET", "m0", "ADDRESS", "m0:9000"], () => run.note("changed", 1));
    });
  },
  check: (run) => [...expectNote(run, "votes early", { least: 1 }), ...expectNote(run, "changed", { least: 1 })],
};

const earlyVoteAtFatalWork: Scenario = {
  ...earlyVote,
  name: "early-vote-at-fatal-work",
  about: "a command ends the other replicas while a returning member is still far before that command",
  ...withDefect(
    () => () => "error",
    (run) => {
      keepWriting(run, WRITERS);
      keepForcing(run);
      whenVotingEarly(run, () => run.submit(0, ["fatal.run", 1]));
    },
  ),
  check: (run) => [...expectNote(run, "votes early", { least: 1 }), ...expectEvents(run, "skip-decided", 1)],
};

const earlyVoteAtUpgrade: Scenario = {
  ...earlyVote,
  name: "early-vote-at-upgrade",
  about: "the members are upgraded to a build with other counts while a returning member applies what it has missed",
  survivesFatalWork: true,
  uses: upgradeWorkload({ countsDiffer: true }),
  script(run) {
    keepWriting(run, WRITERS);
    whenVotingEarly(run, () => {
      for (const [turn, member] of [1, AWAY, 0].entries())
        run.after(200 * turn, () => install(run, run.world.replicas[member]!, NEXT_BUILD));
    });
  },
  check: (run) => expectNote(run, "votes early", { least: 1 }),
};

const abandonedCopy = defineScenario({
  name: "abandoned-copy-frees-commits",
  about: "commits wait while a member copies a snapshot, and the member applies them when the sources of the copy stop",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  tuning: { chunkBytes: 256 },
  delays: { kind: "constant", ms: 5 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [],
  chaosMs: [20_000, 20_000],
  script(run) {
    const { network, replicas } = run.world;
    const away = replicas[AWAY]!;
    const { model } = away.disk;
    // The slow disk leaves commits waiting when the member loses its links.
    away.disk.model = { ...model, unflushedMax: 8, flushMs: 1_000, flushEveryMs: 60_000 };
    run.submit(0, ["SET", "large", "v".repeat(64 * 1024)]);
    run.after(5_000, keepWriting(run, [0]));
    run.after(2_000, () => run.nemesis.apply({ verb: "partition", groups: [[0, 1], [AWAY]] }));
    run.after(4_000, () => run.nemesis.apply({ verb: "heal" }));
    const isCopying = (): boolean => away.runtime?.transfer !== undefined;
    when(
      run,
      () => isCopying() || !run.open,
      () => {
        if (!run.open) return;
        away.disk.model = model;
        network.slow(AWAY, 200);
        run.after(1_500, () => {
          const { commitIndex } = away.runtime!.status();
          run.note("waiting during the copy", isCopying() ? commitIndex - away.index : 0);
          for (const member of [0, 1]) run.nemesis.apply({ verb: "crash", member, power: false });
          run.after(7_000, () => {
            run.note("waiting after the copy", commitIndex - away.index);
            network.slow(AWAY, 1);
            for (const member of [0, 1]) run.nemesis.apply({ verb: "restart", member });
          });
        });
      },
    );
  },
  check: (run) => [
    ...expectNote(run, "waiting during the copy", { least: 20 }),
    ...expectNote(run, "waiting after the copy", { most: 0 }),
    ...expectEvents(run, "snapshot-restored", 1),
  ],
});

/** The rounds are short, so that the member misses enough commits. It still misses less than half of this window's `gcDepth`. */
const inWindow = (scenario: Scenario): Scenario => ({
  ...scenario,
  name: `${scenario.name}-in-window`,
  about: `${scenario.about}, with a window`,
  window: 16,
  tuning: { ...scenario.tuning, roundMs: 1 },
});

const earlyVoteAmidKeepAlives: Scenario = {
  ...earlyVote,
  name: "early-vote-amid-keep-alives",
  about: "a keep-alive arrives directly after the last blocks that a returning member has missed",
  tuning: { ...earlyVote.tuning, keepAliveMs: 0.2 },
};

export const ABSENCES: readonly Scenario[] = [
  shortAbsence,
  shortByzantineAbsence,
  longAbsence,
  silentMember,
  abandonedCopy,
  earlyVote,
  earlyVoteAtEpochEnd,
  earlyVoteAtFatalWork,
  earlyVoteAtUpgrade,
  inWindow(earlyVote),
  inWindow(earlyVoteAtEpochEnd),
  inWindow(earlyVoteAmidKeepAlives),
];
