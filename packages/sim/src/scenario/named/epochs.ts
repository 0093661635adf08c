// Changes of the members, with faults in the middle of the hand-over.

import { encodeCommand, type MemberNumber } from "@quorate/core";
import { BLOCK_KIND, FOLLOW, firstRoundOf, isSupervisorFrame, READY } from "@quorate/engine/internals";
import { staysDown } from "../../fault/ending.ts";
import type { Fault, TimedFault } from "../../fault/fault.ts";
import { signed } from "../../fault/operator.ts";
import { WORKER_EXERCISES } from "../../machine/exercises/workers.ts";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { replyValue, wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { FAST_DISK } from "../../world/disk.ts";
import { toyKey } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario, type Violation } from "../scenario.ts";
import { expectEvents, expectNote, expectThat, keepWriting, noteWrite, when } from "./expect.ts";

const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };
const A = 0;
const B = 1;
const C = 2;
const D = 3;
const E = 4;
const FIVE = { stakes: equalStakes(5), fault: { crash: 2, byzantine: 0 } };
const BYZANTINE = { stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } };
/** A command that starts a new epoch and changes nothing else, because it sets the address that the member already has. */
const NEW_ADDRESS = ["MEMBER.SET", "m0", "ADDRESS", "m0:9000"];

type Change = Extract<Fault, { readonly verb: "change" }>["change"];

const change = (at: number, kind: Change, member: MemberNumber = 0): TimedFault => ({
  at,
  fault: { verb: "change", change: kind, member },
});

const crash = (at: number, member: MemberNumber): TimedFault => ({
  at,
  fault: { verb: "crash", member, power: false },
});

function expectMembers({ nemesis }: ScenarioRun, numbers: readonly MemberNumber[]): readonly Violation[] {
  const found = nemesis.operator.roster.members.map(({ number }) => number).join(" ");
  return expectThat(found === numbers.join(" "), "no-progress", `the members are ${found}`);
}

const recoveryInShortEpochs = defineScenario({
  name: "recovery-in-short-epochs",
  about: "a member records its new disk before the rounds that its recovery has requested end the epoch",
  workload: NO_CLIENTS,
  delays: { kind: "constant", ms: 0.1 },
  disk: { ...FAST_DISK, syncMs: 0, syncTailMs: 0 },
  rules: { epochRounds: 2, gcDepth: 24, weakDepth: 4 },
  tuning: { keepAliveMs: 200 },
  faults: [{ at: 500, fault: { verb: "wipe", member: C, restartMs: 10 } }],
  check: ({ replicas }) =>
    expectThat(replicas[C]!.runtime!.epoch.epoch === 1, "no-progress", "the recovery has not taken exactly one epoch"),
});

const growAndShrink = defineScenario({
  name: "grow-and-shrink",
  about: "three members become five and three again under load: replicas that stay refuse nothing",
  spares: 2,
  faults: [change(100, "add"), change(100, "add"), change(100, "remove", B), change(100, "remove", D)],
  script(run) {
    const write = (member: MemberNumber): void => {
      if (!run.open) return;
      run.world.replicas[member]!.read(wordsOf(["GET", "load"]), ({ kind }) => {
        if (kind !== "reply") run.note("refused", 1);
        run.submit(member, ["SET", "load", run.clients.unique()], () => write(member));
      });
      run.note(`last write of ${member}`, run.now - run.clientsAt);
    };
    for (const member of [A, C]) write(member);
  },
  check: (run) => [
    ...expectMembers(run, [A, C, E]),
    ...expectThat(!run.notes.has("refused"), "no-progress", "a read was refused"),
    ...[A, C].flatMap((member) => expectNote(run, `last write of ${member}`, { least: 2_000 })),
    ...expectEvents(run, "member-retired", 2),
  ],
});

const allReplaced = defineScenario({
  name: "all-members-replaced",
  about: "each member is replaced, so author indexes change, while frames have long and random delays",
  spares: 3,
  delays: { kind: "tail", base: 2, mean: 15 },
  faults: [change(100, "replace", A), change(100, "replace", C), change(100, "replace", B), change(100, "rotate", 4)],
  chaosMs: [4_000, 4_000],
  check: (run) => expectMembers(run, [3, 4, 5]),
});

const staleLearner = defineScenario({
  name: "stale-learner",
  about: "a learner has all commits of a member that is cut off: it gets its seat only with the commits of the quorum",
  spares: 1,
  delays: {
    kind: "places",
    places: [0, 0, 0, 1],
    matrix: [
      [2, 50],
      [50, 2],
    ],
    jitter: 0.01,
  },
  workload: NO_CLIENTS,
  faults: [
    { at: 0, fault: { verb: "partition", groups: [[A, B, C], [D]] } },
    change(0, "add"),
    { at: 500, fault: { verb: "partition", groups: [[A], [B, C]] } },
  ],
  chaosMs: [12_000, 12_000],
  script(run) {
    const { network, replicas } = run.world;
    const member = replicas[B]!;
    const learner = replicas[D]!;
    for (let nth = 0; nth < 100; nth++) run.after(600 + 30 * nth, () => run.submit(B, ["SET", "load", nth]));
    run.after(3_700, () => network.block(A, D, false));
    run.after(4_300, () => network.block(B, D, false));
    network.sent = (_, __, frame) => {
      if (frame[0] === READY && learner.index < 100) run.note("early request", learner.index);
    };
    // The learner reaches the quorum, but its requests for commits need time.
    network.tamper = (frame, from, to) =>
      frame[0] === FOLLOW && from === D && to === B && run.now < 6_000 ? undefined : frame;
    when(
      run,
      () => member.machine.membership.epoch > 0,
      () => run.note("commits that the new member lacks", member.index - learner.index),
    );
  },
  check: (run) => [
    ...expectNote(run, "commits that the new member lacks", { most: 5 }),
    ...expectThat(!run.notes.has("early request"), "no-progress", "the learner trusts a source without a quorum"),
  ],
});

const learnerWithoutFlush = defineScenario({
  name: "learner-without-flush",
  about: "a learner has followed for long without a flush: its disk has a recent state when it gets its seat",
  spares: 1,
  disk: { ...FAST_DISK, flushEveryMs: 10_000 },
  workload: NO_CLIENTS,
  faults: [change(0, "add")],
  chaosMs: [5_000, 5_000],
  script(run) {
    const { network, replicas } = run.world;
    const member = replicas[B]!;
    const learner = replicas[D]!;
    for (let nth = 0; nth < 150; nth++) run.after(30 * nth, () => run.submit(B, ["SET", "load", nth]));
    network.tamper = (frame) => (frame[0] === READY && run.now < 3_500 ? undefined : frame);
    when(
      run,
      () => member.machine.membership.epoch > 0,
      () => run.note("commits that the disk lacks", member.index - learner.disk.state!.index),
    );
  },
  check: (run) => expectNote(run, "commits that the disk lacks", { most: 16 }),
});

const onlyMemberReplaced = defineScenario({
  name: "only-member-replaced",
  about: "the only member leaves after its successor has the last state",
  stakes: [1],
  fault: { crash: 0, byzantine: 0 },
  spares: 1,
  faults: [change(100, "replace", A)],
  chaosMs: [1_000, 1_000],
  check: (run) => [...expectMembers(run, [B]), ...expectEvents(run, "member-retired", 1)],
});

const deadMemberReplaced = defineScenario({
  name: "dead-member-replaced",
  about: "one of three members is dead for good, and a new one takes its place",
  spares: 1,
  faults: [crash(100, C), change(500, "replace", C), crash(1_500, A)],
  ending: staysDown(A),
  check: (run) => expectMembers(run, [A, B, D]),
});

const missedEpochs = defineScenario({
  name: "missed-epochs",
  about: "two members miss five epochs: one rejoins with a snapshot, and the other learns that it was removed",
  ...FIVE,
  spares: 3,
  faults: [
    crash(100, D),
    crash(100, E),
    ...[change(200, "replace", D), change(200, "replace", A), change(200, "rotate", B)],
    ...[change(200, "replace", C), change(200, "stake", B)],
  ],
  tuning: { followedBytesMax: 100_000 },
  chaosMs: [4_000, 4_000],
  calmMs: 1_000,
  check: (run) => [
    ...expectMembers(run, [B, E, 5, 6, 7]),
    ...expectThat(
      run.world.replicas[D]!.runtime?.role === "retired",
      "no-progress",
      "the removed member is not retired",
    ),
  ],
});

/**
 * Creates a scenario in which at first only one member can sign the end of the epoch, and the member `lost` then crashes. The
 * command that ends the epoch is in a block of member B. Members A and C vote for that block, but only A receives both votes. So
 * when A signs, no other member has the last commit of the epoch.
 */
function oneSigner(parts: Pick<Scenario, "name" | "about" | "ending">, lost: MemberNumber): Scenario {
  const faults = [{ at: lost === A ? 12 : 0, fault: { verb: "crash", member: lost, power: false } } as const];
  return defineScenario({
    ...FIVE,
    workload: NO_CLIENTS,
    faults: [{ at: 0, fault: { verb: "aim", event: "end-signed", times: 1, faults } }, crash(10, D), crash(10, E)],
    chaosMs: [900, 900],
    calmMs: 3_000,
    script(run) {
      run.after(800, () => run.submit(B, NEW_ADDRESS));
      run.after(2_500, () => noteWrite(run, B, "write in the next epoch"));
      run.world.network.tamper = (frame, _, to) =>
        frame[0] === BLOCK_KIND && frame[2] !== B && to !== A && run.now < run.healedAt ? undefined : frame;
    },
    check: (run) => [
      ...expectEvents(run, "epoch-started", 3),
      ...expectNote(run, "write in the next epoch", { most: 500 }),
    ],
    ...parts,
  });
}

const firstSignerCrashes = oneSigner(
  {
    name: "first-signer-crashes",
    about: "the only member with the last state of the epoch signs and is lost: the others still reach that state",
    ending: staysDown(A),
  },
  A,
);

const sealedMemberAnswers = oneSigner(
  {
    name: "sealed-member-answers",
    about: "a voter of the last commit is lost: the others need the member that has already signed",
    ending: staysDown(C, E),
  },
  C,
);

const signerNeedsSnapshot = defineScenario({
  name: "signer-needs-snapshot",
  about: "a member is lost before it signs, and the third one can sign only after a snapshot of the sealed state",
  rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
  faults: [crash(50, C)],
  ending: staysDown(B),
  calmMs: 3_000,
  script(run) {
    run.world.network.tamper = (frame, from) => (from === B && isSupervisorFrame(frame) ? undefined : frame);
    run.after(1_500, () => run.submit(A, NEW_ADDRESS));
    const second = run.world.replicas[B]!;
    when(
      run,
      () => second.machine.membership.epoch > 0,
      () => second.crash(),
    );
  },
  check: (run) => [...expectEvents(run, "snapshot-restored", 1), ...expectEvents(run, "epoch-started", 2)],
});

const logOfEndedEpochs = defineScenario({
  name: "log-of-ended-epochs",
  about: "each epoch ends before a periodic checkpoint: the log still deletes the blocks of the ended epochs",
  rules: { checkpointCommits: 1_000_000 },
  script(run) {
    for (const ms of [100, 400]) run.after(ms, () => run.submit(A, NEW_ADDRESS));
  },
  chaosMs: [3_000, 3_000],
  check: (run) =>
    run.world.replicas.flatMap(({ disk, self }) => {
      const old = disk.records.filter(({ round }) => round < firstRoundOf({ epoch: 2 })).length;
      return expectThat(old === 0, "safety", `the log of member ${self} has ${old} records of ended epochs`);
    }),
});

const lostDiskInNewEpoch = defineScenario({
  name: "lost-disk-in-new-epoch",
  about: "a member loses its blocks of a new epoch, and the only other member with them is down: it waits",
  workload: NO_CLIENTS,
  faults: [
    crash(500, A),
    crash(1_000, B),
    { at: 1_000, fault: { verb: "wipe", member: C, restartMs: 10 } },
    { at: 1_010, fault: { verb: "restart", member: A } },
    { at: 1_500, fault: { verb: "reboot", member: C } },
    { at: 2_000, fault: { verb: "reboot", member: C } },
    { at: 4_000, fault: { verb: "restart", member: B } },
  ],
  chaosMs: [7_000, 7_000],
  script(run) {
    run.after(100, () => run.submit(A, NEW_ADDRESS));
    run.after(700, () => noteWrite(run, C, "acknowledged after"));
    run.after(3_000, () => run.submit(A, ["SET", "y", 1]));
    // The member has recorded its new log, so the next epoch needs no recovery, and no member may be missing.
    run.after(5_500, () => run.nemesis.apply(crash(0, B).fault));
    run.after(5_600, () => run.submit(A, [...NEW_ADDRESS, "FORCE"]));
    run.after(6_500, () => noteWrite(run, C, "write in epoch 2"));
  },
  check: (run) => [
    ...expectNote(run, "acknowledged after", { most: 200 }),
    ...expectNote(run, "write in epoch 2", { most: 200 }),
  ],
});

const readAfterTheEnd = defineScenario({
  name: "read-after-the-end",
  about:
    "two members lack the epoch certificate while the third one acknowledges a write of the next epoch: their reads wait",
  workload: NO_CLIENTS,
  faults: [
    { at: 1_500, fault: { verb: "partition", groups: [[A], [B], [C]] } },
    { at: 1_500, fault: { verb: "heal" } },
  ],
  script(run) {
    const isWithheld = (frame: Uint8Array, to: MemberNumber): boolean =>
      to !== C && isSupervisorFrame(frame) && run.now < run.clientsAt + 1_500;
    run.world.network.tamper = (frame, _, to) => (isWithheld(frame, to) ? undefined : frame);
    run.after(100, () => run.submit(A, ["MEMBER.SET", "m2", "STAKE", 5, "FORCE"]));
    const read = (): void =>
      run.world.replicas[A]!.read(wordsOf(["GET", "k"]), (answer) => {
        if (answer.kind === "reply") run.note("value", Number(replyValue(answer.reply)));
        else run.after(50, read);
      });
    run.after(500, () => run.submit(C, ["SET", "k", 1], read));
  },
  calmMs: 2_000,
  check: ({ notes }) => expectThat(notes.get("value") === 1, "safety", `a stale read returned ${notes.get("value")}`),
});

const frequentEpochs = defineScenario({
  name: "frequent-epochs",
  about: "epochs run out of rounds every few commits under commands without sessions, and no member needs a snapshot",
  ...FIVE,
  rules: { epochRounds: 6 },
  delays: { kind: "tail", base: 1, mean: 8 },
  workload: { ...DEFAULT_WORKLOAD, clients: 8, rawShare: 0.7, thinkMs: 1 },
  chaosMs: [3_000, 3_000],
  check: (run) => [...expectEvents(run, "epoch-ended", 50), ...expectEvents(run, "follower-snapshot-restored", 0, 0)],
});

const twoEndsAhead = defineScenario({
  name: "two-ends-ahead",
  about:
    "a member with a slow state disk gets two epoch certificates while its commits wait: it applies none from beyond the first end",
  rules: { epochRounds: 12 },
  delays: { kind: "even", from: 1, to: 2 },
  disk: { syncMs: 1, syncTailMs: 2, flushEveryMs: 50 },
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  chaosMs: [600, 600],
  script(run) {
    const slow = run.replicas[2]!;
    const { model } = slow.disk;
    slow.disk.model = { ...model, unflushedMax: 2, flushMs: 300, flushEveryMs: 300 };
    keepWriting(run, [0, 0, 1, 1, 2]);
    when(
      run,
      () => slow.runtime!.epoch.epoch >= slow.machine.membership.epoch + 2,
      () => {
        run.note("two ahead", 1);
        slow.disk.model = model;
      },
    );
  },
  check: (run) => expectNote(run, "two ahead", { least: 1 }),
});

const workersAcrossEpochs = defineScenario({
  ...frequentEpochs,
  name: "workers-across-epochs",
  about: "the same with workers that wait for queues and streams",
  workload: DEFAULT_WORKLOAD,
  uses: machineWorkload({ exercises: WORKER_EXERCISES.map((of) => ({ of, weight: 1 })) }),
});

const forgedCertificate = defineScenario({
  name: "forged-end",
  about: "a Byzantine member sends certificates that make it the only member",
  ...BYZANTINE,
  rules: { epochRounds: 8 },
  adversaries: { members: [A], behaviours: ["forge"] },
  check: (run) => [...expectEvents(run, "epoch-ended", 6), ...expectMembers(run, [A, B, C, D])],
});

const falseStateForFollower = defineScenario({
  name: "false-state-for-follower",
  about: "a Byzantine member offers its false state to a member that has lost its disk in a later epoch",
  stakes: equalStakes(6),
  fault: { crash: 1, byzantine: 1 },
  adversaries: { members: [A], behaviours: ["false-snapshot"] },
  rules: { epochRounds: 10 },
  faults: [1_000, 2_500, 4_000].map((at) => ({ at, fault: { verb: "wipe", member: D, restartMs: 50 } })),
  chaosMs: [5_000, 5_000],
  check: (run) => expectEvents(run, "follower-snapshot-restored", 1),
});

const falseStateOfOldEpoch = defineScenario({
  ...falseStateForFollower,
  name: "false-state-of-old-epoch",
  about: "the same after a change to Byzantine mode: one signature sufficed in the epoch before, and must not count",
  fault: { crash: 2, byzantine: 0 },
  rules: {},
  script(run) {
    const enter = (): void =>
      run.submit(
        B,
        ["MEMBER.FAULTS", 1, 1, "OPERATORS", 1, "ab".repeat(32)],
        ({ kind }) => kind === "simple" && enter(),
      );
    run.after(100, enter);
  },
});

const changeByByzantineMember = defineScenario({
  name: "change-by-byzantine-member",
  about: "a Byzantine member writes commands that change the members, with all permissions: the machine refuses them",
  ...BYZANTINE,
  spares: 1,
  adversaries: { members: [A], behaviours: ["delay"] },
  script(run) {
    const commands = [
      ["MEMBER.REMOVE", "m1", "FORCE"],
      ["MEMBER.SET", "m0", "STAKE", 100, "FORCE"],
      ["MEMBER.FAULTS", 1, 0, "FORCE"],
      ["MEMBER.INVITE", "m9", "ab".repeat(32), "FORCE"],
      ["TXN", "THEN", 3, "MEMBER.REMOVE", "m2", "FORCE"],
      ["PANEL.SET", "system:operators", "VOTERS", `key:${"ab".repeat(32)}`],
      ["VOTE.OPEN", "system:operators", "mine", 100, "ELSE", 3, "MEMBER.REMOVE", "m3", "FORCE"],
    ];
    for (const words of commands) run.after(200, () => run.submit(A, words, () => run.note(words.join(" "), 1)));
  },
  check({ nemesis, notes }) {
    const { epoch, invitations } = nemesis.operator.roster;
    return [
      ...expectThat(notes.size === 7, "no-progress", "a command has no reply"),
      ...expectThat(epoch === 0 && invitations.length === 0, "safety", "a Byzantine member has changed the members"),
    ];
  },
});

const faultModels = defineScenario({
  name: "fault-models",
  about: "a cluster enters Byzantine mode, replaces a member by a vote of its operators, and returns to crash mode",
  stakes: equalStakes(4),
  spares: 1,
  faults: [change(100, "model"), change(100, "replace", B), change(100, "rotate", C), change(100, "model")],
  chaosMs: [3_500, 3_500],
  check: (run) => [...expectMembers(run, [A, C, D, E]), ...expectEvents(run, "epoch-started", 16, 16)],
});

const spareStepsIn = defineScenario({
  name: "spare-steps-in",
  about: "a spare replaces a dead member, which returns as a spare and replaces the next dead member",
  spares: 1,
  faults: [change(0, "spare"), crash(500, C), { at: 2_000, fault: { verb: "restart", member: C } }, crash(3_000, A)],
  ending: staysDown(A),
  chaosMs: [5_000, 5_000],
  check: (run) => [...expectMembers(run, [B, C, D]), ...expectEvents(run, "member-retired", 0, 0)],
});

const spareWithMinority = defineScenario({
  name: "spare-with-minority",
  about: "a spare reaches all parts of a partition without a quorum, and no member loses its seat afterwards",
  spares: 1,
  faults: [
    change(0, "spare"),
    { at: 500, fault: { verb: "partition", groups: [[A], [B], [C]] } },
    { at: 500, fault: { verb: "partition", groups: [[C], [D]] } },
    { at: 1_500, fault: { verb: "heal" } },
  ],
  chaosMs: [3_000, 3_000],
  check: (run) => expectThat(run.nemesis.operator.roster.epoch === 0, "safety", "a member has lost its seat"),
});

const falseDeath = defineScenario({
  name: "false-death",
  about: "a Byzantine member reports a live one as dead in vain, also as a client of others; a dead one is replaced",
  ...BYZANTINE,
  spares: 1,
  adversaries: { members: [A], behaviours: ["delay"] },
  faults: [change(0, "spare"), crash(2_000, D)],
  ending: staysDown(D),
  chaosMs: [5_000, 5_000],
  script(run) {
    const report = (): void => {
      if (run.now >= run.clientsAt + 2_000) return;
      const words = ["m4", run.world.replicas[E]!.disk.directory, String(2 ** 47), String(B)];
      const command = ["MEMBER.DEAD", signed(toyKey(A, 0), ["dead", ...words]), ...words];
      for (const member of [A, C, D]) run.submit(member, command);
      run.after(100, report);
    };
    report();
  },
  check: (run) => expectMembers(run, [A, B, C, E]),
});

const falseDirectories = defineScenario({
  name: "false-directories",
  about: "a client of each member reports another block log for it, and the epoch ends: no member begins a recovery",
  chaosMs: [500, 500],
  script(run) {
    const directory = "ab".repeat(16);
    const report = ["MEMBER.DIRECTORY", directory, signed(toyKey(E, 0), ["directory", "", directory])];
    run.after(100, () => {
      for (const member of [A, B, C]) run.submit(member, report);
      run.submit(A, NEW_ADDRESS);
    });
  },
  check: (run) => [...expectEvents(run, "epoch-started", 3), ...expectEvents(run, "recovery-started", 0, 0)],
});

/**
 * Creates a scenario in which replicas crash during the change of epoch that makes a learner a member. Each of `members` crashes
 * at its `action`th disk write, sync, sent frame or commit after that change is committed. `members` may contain old members, the
 * learner, or all of them.
 */
export function crashDuringHandover(action: number, members: readonly MemberNumber[]): Scenario {
  return defineScenario({
    name: "crash-during-handover",
    about: "replicas crash between the last commit of an epoch and the first block of the next one",
    spares: 1,
    workload: { ...DEFAULT_WORKLOAD, clients: 2, rawShare: 0.5 },
    faults: [change(0, "replace", B)],
    chaosMs: [600, 600],
    calmMs: 100,
    script(run) {
      const isPromoted = (): boolean => run.nemesis.operator.roster.epoch > 0;
      const strike = (member: MemberNumber): void =>
        run.nemesis.apply({ verb: "crash-at", member, action, restartMs: 30 });
      when(run, isPromoted, () => members.forEach(strike));
    },
    check: (run) => expectMembers(run, [A, C, D]),
  });
}

const removedWithoutLastCommit = defineScenario({
  name: "removed-without-last-commit",
  about: "a member is removed, and misses the commit with its command: it reports the outcome as unknown",
  workload: NO_CLIENTS,
  faults: [change(300, "remove", C)],
  chaosMs: [1_500, 1_500],
  script(run) {
    const { network, replicas } = run.world;
    const fields = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
    run.after(250, () => {
      network.tamper = (frame, _, to) => (to === C && frame[0] === BLOCK_KIND ? undefined : frame);
      const command = encodeCommand({ ...fields, words: wordsOf(["SET", "key", "applied"]) });
      replicas[C]!.submit(command, ({ kind }) => run.note(kind, 1));
    });
  },
  check: (run) => [
    ...expectThat(!run.notes.has("failed"), "safety", "a command has failed although a commit contains it"),
    ...expectNote(run, "unknown", { least: 1 }),
    ...expectMembers(run, [A, B]),
  ],
});

/**
 * Stops the member's runtime from inside the callback of the first commit for which `isDue` returns true, and restarts the member
 * later. This imitates a real replica on which a listener for commits fails to read the state. That replica also stops in the
 * middle of the commit, and exits some time later.
 */
function stopInsideCommit(run: ScenarioRun, member: MemberNumber, isDue: () => boolean): void {
  const replica = run.world.replicas[member]!;
  replica.onCommit = () => {
    if (!isDue()) return;
    replica.onCommit = () => undefined;
    replica.runtime!.stop();
    run.after(100, () => {
      run.note(`replica ${member} is stopped`, Number(replica.runtime!.availability === "stopped"));
      run.nemesis.apply({ verb: "reboot", member });
    });
  };
}

const stopInsideCommits = defineScenario({
  name: "stop-inside-commit",
  about: "an observer, a member that follows and a member that runs each stop inside a commit: they stay stopped",
  spares: 1,
  faults: [change(0, "observe")],
  chaosMs: [2_000, 2_000],
  script(run) {
    const { network, replicas } = run.world;
    const late = replicas[C]!;
    const isInFirstEpoch = (): boolean => late.runtime?.epoch.epoch === 0;
    run.after(300, () => stopInsideCommit(run, D, () => true));
    run.after(700, () => {
      network.tamper = (frame, _, to) => (to === C && frame[0] === BLOCK_KIND && isInFirstEpoch() ? undefined : frame);
      stopInsideCommit(run, C, () => late.index === late.runtime!.epoch.start);
      run.submit(A, NEW_ADDRESS);
    });
    run.after(1_400, () => stopInsideCommit(run, B, () => true));
  },
  check: (run) => [B, C, D].flatMap((member) => expectNote(run, `replica ${member} is stopped`, { least: 1 })),
});

export const EPOCHS: readonly Scenario[] = [
  removedWithoutLastCommit,
  stopInsideCommits,
  growAndShrink,
  allReplaced,
  staleLearner,
  learnerWithoutFlush,
  onlyMemberReplaced,
  deadMemberReplaced,
  missedEpochs,
  firstSignerCrashes,
  sealedMemberAnswers,
  signerNeedsSnapshot,
  logOfEndedEpochs,
  lostDiskInNewEpoch,
  readAfterTheEnd,
  frequentEpochs,
  twoEndsAhead,
  recoveryInShortEpochs,
  workersAcrossEpochs,
  forgedCertificate,
  falseStateForFollower,
  falseStateOfOldEpoch,
  changeByByzantineMember,
  faultModels,
  spareStepsIn,
  spareWithMinority,
  falseDeath,
  falseDirectories,
  crashDuringHandover(5, [A, B, C, D]),
];
