// A member needs a snapshot, and the quorum needs that member.

import type { AuthorIndex, Millis } from "@quorate/core";
import { TARGET_REQUEST } from "@quorate/engine/internals";
import { COSIGNER_RACE, cosign } from "../../adversary/cosigner.ts";
import { FOR_EVER } from "../../adversary/racer.ts";
import type { Ending } from "../../fault/ending.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { FAST_DISK } from "../../world/disk.ts";
import type { Gate } from "../../world/network.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, expectThat, keepWriting, when } from "./expect.ts";

const A = 0;
const B = 1;
const C = 2;
const D = 3;
const PROGRESS_MS: Millis = 10_000;
const WRITES_MS: Millis = 2_500;
const BYZANTINE: Partial<Scenario> = { stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } };

/**
 * Creates a scenario in which the member `behind` crashes at the start and later needs a snapshot. Member A writes until the
 * other members have deleted the blocks that `behind` needs.
 */
function outage(parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>, behind: AuthorIndex, ending: Ending) {
  return defineScenario({
    rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    noticeMs: [20, 50],
    faults: [{ at: 0, fault: { verb: "crash", member: behind, power: false } }],
    chaosMs: [WRITES_MS + 500, WRITES_MS + 500],
    ending: { progressMs: PROGRESS_MS, ...ending },
    check: (run) => expectEvents(run, "snapshot-restored", 1),
    ...parts,
    script(run) {
      for (const { disk } of run.replicas) disk.losesUnsynced = true;
      run.after(WRITES_MS, keepWriting(run, [A]));
      parts.script?.(run);
    },
  });
}

const idleOutage = outage(
  {
    name: "outage-when-idle",
    about: "a member is far behind, the other two lose power while idle, and one stays down: the quorum commits again",
  },
  C,
  { idleMs: 500, fates: [{ member: B, fate: "down" }] },
);

const idleOutageEmpty = outage(
  { name: "outage-with-empty-disk", about: "the same while that member returns with an empty disk" },
  C,
  { idleMs: 500, fates: [{ member: B, fate: "empty" }] },
);

const idleOutageByzantine = outage(
  { name: "outage-byzantine", about: "the same with four members, of which one is silent afterwards", ...BYZANTINE },
  D,
  { idleMs: 500, fates: [{ member: B, fate: "silent" }] },
);

/**
 * A scenario in which one of three members loses power right after it has restored a snapshot. At the same moment, a second
 * member loses its state, and the third goes down for good. That exceeds the cluster's fault tolerance, but the cluster must
 * still recover, because the block logs of a quorum and one copy of the state are left.
 */
const outageAfterRestore = outage(
  {
    name: "outage-after-restore",
    about: "a member loses power directly after a snapshot, and is then the only source: it still has the commit point",
    script(run) {
      const { replicas } = run.world;
      const afterRestore = (): void => {
        run.note("restored", 1);
        replicas[C]!.crash();
        replicas[A]!.crash();
        replicas[A]!.disk.loseState();
        replicas[B]!.crash();
        for (const member of [A, C]) replicas[member]!.start();
      };
      run.after(WRITES_MS + 200, () => replicas[C]!.start());
      onEvent(run, "snapshot-restored", afterRestore);
    },
    check: (run) => expectNote(run, "restored", { least: 1 }),
  },
  C,
  { fates: [{ member: B, fate: "down" }] },
);

/**
 * Calls `then` when a replica first reaches the trace event. The call comes in the same virtual millisecond, before any disk sync
 * that is in progress can end.
 */
function onEvent(run: ScenarioRun, event: string, then: () => void): void {
  const { onEvent: before } = run.recorder;
  run.recorder.onEvent = (member, reached) => {
    before(member, reached);
    if (reached !== event) return;
    run.recorder.onEvent = before;
    run.after(0, then);
  };
}

const racedOffers = outage(
  {
    name: "raced-offers",
    about:
      "a member times its frames so that each request finds the honest members at different commits: they still agree",
    ...BYZANTINE,
  },
  D,
  {
    lateMs: 1_000,
    fates: [{ member: B, fate: "racing" }],
    race: { triggers: [TARGET_REQUEST], early: [C], passesProposals: true, waitMsMax: [300, FOR_EVER] },
  },
);

const idleSource = outage(
  {
    name: "source-sends-only-proposals",
    about: "a member is asked for blocks, and sends only its proposals: it loses its turn after a second",
    ...BYZANTINE,
  },
  D,
  {
    lateMs: 1_000,
    fates: [{ member: B, fate: "racing" }],
    race: { triggers: [], early: [], passesProposals: true, waitMsMax: [FOR_EVER, FOR_EVER] },
  },
);

const cosignedOffer = outage(
  {
    name: "cosigned-offer",
    about: "a member signs the state that only one honest member has offered, and supplies nothing: one copy suffices",
    ...BYZANTINE,
    delays: { kind: "even", from: 5, to: 15 },
    script(run) {
      cosign(run.world, B, D, { inventsBelowStep: 512, signs: "newest" });
      const write = (): void => {
        run.submit(A, ["SET", "slow", run.clients.unique()]);
        if (run.probes?.isDone !== true) run.after(400, write);
      };
      write();
    },
    check: (run) => [...expectEvents(run, "snapshot-restored", 1), ...expectEvents(run, "snapshot-abandoned", 0, 0)],
  },
  D,
  { fates: [{ member: B, fate: "racing" }], race: COSIGNER_RACE, progressMs: 20_000 },
);

const cosignedFalsePage = outage(
  {
    name: "cosigned-false-page",
    about:
      "a member signs each state that only one honest member has offered, and sends a false page: the receiver waits for others",
    ...BYZANTINE,
    delays: { kind: "even", from: 1, to: 1.5 },
    script(run) {
      cosign(run.world, B, D, { inventsBelowStep: 512, signs: "newest", spoilsBy: "false-page" });
      const write = (): void => {
        run.submit(A, ["SET", "slow", run.clients.unique()]);
        if (run.probes?.isDone !== true) run.after(700, write);
      };
      write();
      const { events, network } = run.world;
      const pass: Gate["pass"] = (to, _, deliver) => events.after(to === C ? 40 : 1, deliver);
      when(
        run,
        () => run.mustAnswer,
        () => network.gates.set(B, { pass, sent() {} }),
      );
    },
    check: (run) => [...expectEvents(run, "snapshot-restored", 1), ...expectEvents(run, "snapshot-abandoned", 1, 2)],
  },
  D,
  { fates: [{ member: B, fate: "racing" }], race: COSIGNER_RACE, progressMs: 20_000 },
);

const RETURN_MS: Millis = WRITES_MS + 20_000;

const sourceStartsLate = outage(
  {
    name: "source-starts-during-request",
    about: "a request stays open, and a source gets it before it has read its log: it offers its state with the point",
    ...BYZANTINE,
    delays: { kind: "constant", ms: 1 },
    disk: { ...FAST_DISK, syncMs: 5 },
    chaosMs: [RETURN_MS, RETURN_MS],
    script(run) {
      cosign(run.world, B, D, { inventsBelowStep: Number.POSITIVE_INFINITY, signs: "none" });
      run.after(WRITES_MS + 500, () => {
        run.world.replicas[C]!.crash();
        run.world.replicas[D]!.start();
      });
    },
  },
  D,
  { fates: [{ member: B, fate: "silent" }] },
);

/**
 * A scenario in which member D must catch up, and the members that supply its missing blocks must scan their block logs for a
 * long time before they find one. D lacks the recent blocks of member B, and the newest block that it has from B is old. So each
 * scan starts as far back as D's horizon, and first passes over many large blocks of other members that D already has.
 */
const longScan = defineScenario({
  name: "source-reads-known-blocks",
  about: "the sources must read their logs for seconds before the first useful block: the quorum still gets its member",
  ...BYZANTINE,
  rules: { gcDepth: 64, weakDepth: 32 },
  tuning: { answerBytesPerSecond: 1024 * 1024, bulkBytesMax: 20_000 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  noticeMs: [20, 50],
  faults: [
    { at: 0, fault: { verb: "crash", member: B, power: false } },
    { at: 2_500, fault: { verb: "crash", member: D, power: false } },
    { at: 2_500, fault: { verb: "restart", member: B } },
  ],
  chaosMs: [12_000, 12_000],
  ending: { fates: [{ member: B, fate: "down" }], progressMs: 20_000 },
  script(run) {
    const write = (): void => {
      const value = run.world.replicas[B]!.isUp ? "" : "v".repeat(60_000);
      run.submit(A, ["SET", "load", `${run.clients.unique()}${value}`], () => run.mustAnswer || write());
    };
    write();
  },
});

const longerScan = defineScenario({
  ...longScan,
  name: "scan-longer-than-a-turn",
  about:
    "the sources must read their logs for longer than a turn before the first useful block: each one continues its scan",
  ending: { ...longScan.ending, idleMs: 200, progressMs: 120_000 },
  boundMs: 120_000,
  script(run) {
    longScan.script!(run);
    // This setting applies after the loss of power at the ending.
    for (const replica of run.replicas) replica.tuning = { ...replica.tuning, answerBytesPerSecond: 200_000 };
  },
});

const replayAfterSnapshot = outage(
  {
    name: "replay-after-snapshot",
    about: "a member has lost its state, and takes a snapshot that is far behind its log: it flushes during the replay",
    rules: {},
    disk: { ...FAST_DISK, unflushedMax: 8 },
    faults: [
      { at: 0, fault: { verb: "change", change: "stake", member: B } },
      { at: 500, fault: { verb: "crash", member: C, power: false } },
      { at: WRITES_MS + 100, fault: { verb: "crash", member: B, power: false } },
    ],
    script: (run) =>
      run.after(WRITES_MS + 100, () => {
        const [first, , third] = run.world.replicas;
        first!.crash();
        first!.disk.loseState();
        for (const replica of [third!, first!]) replica.start();
      }),
    check: (run) => expectEvents(run, "follower-snapshot-restored", 1),
  },
  C,
  { fates: [] },
);

const lostEndsAndState = defineScenario({
  name: "lost-ends-and-state",
  about:
    "a member has only its log, which has deleted the first epoch: it waits for the epoch certificate, and takes a snapshot",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  faults: [{ at: 100, fault: { verb: "change", change: "stake", member: A } }],
  ending: { fates: [], progressMs: PROGRESS_MS },
  script: (run) =>
    run.after(1_800, () => {
      const replica = run.world.replicas[C]!;
      replica.crash();
      replica.disk.loseState();
      replica.disk.certificates = [];
      replica.start();
    }),
  check: (run) => expectEvents(run, "state-behind-log", 1),
});

const twoCorruptStates = defineScenario({
  name: "two-corrupt-states",
  about: "two members of three lose their states and keep their logs: each takes a snapshot, and needs no recovery",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  ending: { fates: [], progressMs: PROGRESS_MS },
  script(run) {
    run.after(1_500, () => {
      for (const replica of [A, B].map((member) => run.world.replicas[member]!)) {
        replica.crash();
        replica.disk.loseState();
        run.after(100, () => replica.start());
      }
    });
  },
  check: (run) => [...expectEvents(run, "state-behind-log", 2, 2), ...expectEvents(run, "recovery-started", 0, 0)],
});

const noUsableSnapshot = outage(
  {
    name: "no-usable-snapshot",
    about:
      "a member has lost its state, and reaches only a member that is far behind: it reports why it has no snapshot",
    chaosMs: [WRITES_MS + 8_000, WRITES_MS + 8_000],
    script(run) {
      const [first, second, third] = run.world.replicas;
      run.after(WRITES_MS + 200, () => {
        for (const replica of [first!, second!]) replica.crash();
        first!.disk.loseState();
        for (const replica of [first!, third!]) replica.start();
        when(
          run,
          () => first!.runtime?.snapshotProblem?.why === "no-offer",
          () => run.note("reported", 1),
        );
      });
    },
    check: (run) => [
      ...expectEvents(run, "snapshot-unavailable", 1),
      ...expectNote(run, "reported", { least: 1 }),
      ...expectThat(
        run.replicas.every(({ runtime }) => runtime?.snapshotProblem === undefined),
        "no-progress",
        "a replica still reports a problem",
      ),
    ],
  },
  C,
  { fates: [] },
);

export const OUTAGES: readonly Scenario[] = [
  idleOutage,
  idleOutageEmpty,
  idleOutageByzantine,
  outageAfterRestore,
  racedOffers,
  idleSource,
  cosignedOffer,
  cosignedFalsePage,
  sourceStartsLate,
  longScan,
  longerScan,
  replayAfterSnapshot,
  lostEndsAndState,
  twoCorruptStates,
  noUsableSnapshot,
];
