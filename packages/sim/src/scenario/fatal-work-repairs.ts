// Fatal work that the members cannot skip by themselves: each scenario gets into a difficult state, and an operator gets it out.
import { type AuthorIndex, parseSkip } from "@quorate/core";
import { decodeFrame, encodeFrame, type Frame, SKIP_DECISION, SKIP_STATUS } from "@quorate/engine/internals";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../workload/workload.ts";
import type { Replica } from "../world/replica.ts";
import { type Defect, withDefect } from "./fatal-work.ts";
import { expectEvents, expectNote, expectThat, keepWriting, when } from "./named/expect.ts";
import { defineScenario, equalStakes, type Scenario } from "./scenario.ts";

type SkipFrame = Extract<Frame, { kind: typeof SKIP_STATUS | typeof SKIP_DECISION }>;
type Replicas = readonly [Replica, Replica, Replica, Replica];

const BYZANTINE = { stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } };
const LATE_FLUSH = { disk: { syncMs: 0.3, syncTailMs: 0.05, flushEveryMs: 5_000 } };
const EARLY_FLUSH = { disk: { syncMs: 0.3, syncTailMs: 0.05, flushEveryMs: 1 } };
/** The member that lies about skips in Byzantine mode. */
const BYZANTINE_MEMBER = 3;

const always: Defect = () => "error";
const exceptOnFirst: Defect = (_, { self }) => (self === 0 ? undefined : "error");

function repair(
  name: string,
  about: string,
  parts: Partial<Scenario> & { readonly skipped: number; defect(run: ScenarioRun): Defect },
  script: (run: ScenarioRun, replicas: Replicas) => void,
): Scenario {
  const { check, defect, skipped, ...others } = parts;
  return defineScenario({
    name,
    about,
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    chaosMs: [4_000, 4_000],
    ...others,
    ...withDefect(defect, (run) => script(run, run.replicas as Replicas)),
    check: (run) => [
      ...(check?.(run) ?? []),
      ...run.replicas.flatMap(({ machine, runtime, self }) =>
        expectThat(
          runtime?.availability === "ready" && machine.stats.skips.count === skipped,
          "no-progress",
          `replica ${self} is ${runtime?.availability}, with ${machine.stats.skips.count} skips`,
        ),
      ),
    ],
  });
}

/** Changes or drops the frames about skips when they arrive. */
function tamper(run: ScenarioRun, change: (frame: SkipFrame, from: AuthorIndex, to: AuthorIndex) => Frame | undefined) {
  run.world.network.tamper = (bytes, from, to) => {
    if (bytes[0] !== SKIP_STATUS && bytes[0] !== SKIP_DECISION) return bytes;
    const changed = change(decodeFrame(bytes) as SkipFrame, from, to);
    return changed && encodeFrame(changed);
  };
}

/** Whether a frame is a status without a signature. The Byzantine member sends only those, so that it alone can make the decision. */
const isBarePromise = (frame: SkipFrame): boolean =>
  frame.kind === SKIP_STATUS && frame.reports.length > 0 && frame.reports[0]!.promise.proposal === undefined;

const workOf = ({ runtime }: Replica): string => runtime?.fatalWork?.name ?? "1";

function force(replicas: readonly Replica[], name: string): void {
  const { index, skip } = parseSkip(name)!;
  for (const replica of replicas) replica.forceSkip(index, skip);
}

const submitFatal = (run: ScenarioRun, member: AuthorIndex, then: () => void = () => undefined): void =>
  run.after(100, () => run.submit(member, ["fatal.run", 1], then));

const cut = (run: ScenarioRun, ...groups: AuthorIndex[][]): void => {
  run.nemesis.apply({ verb: "heal" });
  if (groups.length > 0) run.nemesis.apply({ verb: "partition", groups });
};

const brokenLink = repair(
  "skip-promise-on-broken-link",
  "a signer loses its disk, and the members that tell it of their promises are never linked with it at the same time",
  {
    ...BYZANTINE,
    chaosMs: [6_500, 6_500],
    skipped: 1,
    defect: () => (_, replica) => (replica.disk.directory === "" ? "error" : undefined),
    check: (run) => expectNote(run, "waits", { least: 1 }),
  },
  (run, [first, second, third]) => {
    let isWiped = false;
    tamper(run, (frame, from, to) =>
      from !== BYZANTINE_MEMBER || (isBarePromise(frame) && !(isWiped && to === 0)) ? frame : undefined,
    );
    submitFatal(run, 1);
    run.after(700, () => {
      isWiped = true;
      cut(run, [0], [2]);
      run.nemesis.apply({ verb: "wipe", member: 0, restartMs: 10 });
    });
    run.after(2_200, () => run.nemesis.apply({ verb: "partition", groups: [[0], [1]] }));
    run.after(3_200, () => cut(run, [0], [1]));
    run.after(5_000, () => {
      run.note("waits", Number(first.runtime?.fatalWork !== undefined));
      cut(run);
    });
    run.after(6_000, () => force([first, second, third], workOf(second)));
  },
);

const falseName = repair(
  "false-name-of-fatal-work",
  "a Byzantine member names innocent work, and the operators are still told the right one",
  { ...BYZANTINE, skipped: 1, defect: () => always, check: (run) => expectNote(run, "place", { least: 2, most: 2 }) },
  (run, [first, second, third]) => {
    const proposal = { skips: [{ place: 1, isRest: false }], isForced: false };
    const signature = new Uint8Array(64);
    tamper(run, (frame, from) => {
      if (from !== BYZANTINE_MEMBER || frame.kind !== SKIP_STATUS) return frame;
      const lie = { place: 3, isSure: false, proposal };
      return {
        ...frame,
        reports: frame.reports.map((each) => ({ ...each, signature, promise: { ...each.promise, ...lie } })),
      };
    });
    run.after(100, () => run.submit(1, ["INCR", "innocent"], () => undefined));
    submitFatal(run, 1);
    run.after(1_000, () => {
      run.note("place", parseSkip(workOf(first))!.skip.place);
      for (const replica of [first, second, third]) force([replica], workOf(replica));
    });
  },
);

const loneSignature = repair(
  "lone-skip-signature",
  "a forced skip has one signature, and a member that has finished returns: the third member signs nothing, and the work stands",
  { skipped: 0, defect: () => exceptOnFirst, check: (run) => expectEvents(run, "skip-proposed", 1, 1) },
  (run, [, second, third]) => {
    const restartBoth = (): void => {
      cut(run, [0], [1, 2]);
      second.crash();
      for (const replica of [second, third]) replica.start();
      run.after(600, () => cut(run));
    };
    const sign = (): void => {
      third.crash();
      force([second], workOf(second));
      cut(run);
      run.after(1_000, keepWriting(run, [0]));
      run.after(1_200, restartBoth);
    };
    submitFatal(run, 0, () => {
      run.after(20, () => cut(run, [0], [1, 2]));
      run.after(600, sign);
    });
  },
);

const failedReplay = repair(
  "fatal-only-in-replay",
  "the only member dies twice while it replays a commit that it has answered: its next start loses nothing",
  {
    stakes: [1],
    fault: { crash: 0, byzantine: 0 },
    ...LATE_FLUSH,
    skipped: 0,
    defect(run) {
      let deaths = 0;
      return () => (run.notes.has("answered") && deaths++ < 2 ? "death" : undefined);
    },
    check: (run) => expectEvents(run, "skip-promised", 1, 1),
  },
  (run) => {
    const reboot = (): void => {
      run.replicas[0]!.crash();
      run.replicas[0]!.start();
    };
    submitFatal(run, 0, () => {
      run.note("answered", 1);
      for (const ms of [10, 1_000]) run.after(ms, reboot);
    });
  },
);

const twoCommits = repair(
  "fatal-in-two-commits",
  "a member fails at a commit, and then at an earlier one: it can sign the skip of the earlier one",
  {
    ...LATE_FLUSH,
    skipped: 1,
    defect(run) {
      let hasFailed = false;
      return (id, { self }) => {
        if (id === 2 && self === 1) hasFailed = true;
        const fails = self === 0 ? run.notes.has("stopped") : self === 1 ? hasFailed : true;
        return fails && (id === 1 || self === 1) ? "error" : undefined;
      };
    },
  },
  (run, [first, second]) => {
    const stop = (): void => {
      first.crash();
      run.note("stopped", 1);
      run.after(1_000, () => {
        for (const member of [0, 1]) run.recorder.forgetLog(member);
        force([second], workOf(second));
      });
      run.after(1_500, () => first.start());
    };
    submitFatal(run, 0, () => run.submit(0, ["fatal.run", 2], () => run.after(1, stop)));
  },
);

const earlyCertificate = repair(
  "forced-skip-before-epoch-end",
  "a member that has finished learns of the next epoch before it learns of the skip, and still discards its state",
  {
    stakes: equalStakes(5),
    fault: { crash: 2, byzantine: 0 },
    ...EARLY_FLUSH,
    skipped: 1,
    defect: () => exceptOnFirst,
    check: (run) => expectEvents(run, "skip-overrules-state", 1, 1),
  },
  (run, [first, second]) => {
    const comeBack = (): void => {
      first.start();
      first.runtime!.takeCertificate(second.runtime!.certificatesFrom(0)[0]!);
    };
    const stop = (): void => {
      first.crash();
      run.recorder.forgetLog(0);
      run.after(500, () => force([second], workOf(second)));
      run.after(1_000, () => run.nemesis.apply({ verb: "change", change: "stake", member: 1 }));
      when(run, () => second.runtime?.epoch.epoch === 1, comeBack);
    };
    submitFatal(run, 0, () => run.after(15, stop));
  },
);

export const FATAL_WORK_REPAIRS: readonly Scenario[] = [
  brokenLink,
  falseName,
  loneSignature,
  failedReplay,
  twoCommits,
  earlyCertificate,
];
