// Detours around a link that is down (protocol.md, "Detours").
import type { AuthorIndex, Millis } from "@quorate/core";
import type { Fault } from "../../fault/fault.ts";
import { wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { FAST_DISK } from "../../world/disk.ts";
import { defineScenario, equalStakes, regionDelays, type Scenario } from "../scenario.ts";
import { expectNote, expectThat } from "./expect.ts";

const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };
const FIVE_REGIONS = {
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  delays: regionDelays(["virginia", "washington", "dublin", "tokyo", "saopaulo"]),
};
const ENDS = [0, 1] as const;
const PARTITION: Fault = { verb: "partition", groups: [[0], [1]] };

const membersOf = ({ world }: ScenarioRun, member: AuthorIndex) => world.replicas[member]!.runtime!.status().members;
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

function forwardedBy(run: ScenarioRun, members: readonly AuthorIndex[] = run.replicas.map(({ self }) => self)): number {
  return sum(members.flatMap((member) => membersOf(run, member).map(({ forwardedBytes }) => forwardedBytes)));
}

/** Returns each member's view of the dead links, as text such as "0-1 1-0". */
function deadLinksOf(run: ScenarioRun, member: AuthorIndex): string {
  return membersOf(run, member)
    .flatMap(({ deadLinks }, end) => deadLinks.map((other) => `${end}-${other}`))
    .join(" ");
}

/** Lets both ends write and read 20 times a second. Notes the mean times as `NAME write` and `NAME read`. */
function measure(run: ScenarioRun, name: string, fromMs: Millis, untilMs: Millis): void {
  const times = { write: [] as Millis[], read: [] as Millis[] };
  const start = (kind: keyof typeof times) => {
    const since = run.now;
    return (): void => {
      times[kind].push(run.now - since);
      run.note(`${name} ${kind}`, sum(times[kind]) / times[kind].length);
    };
  };
  for (const member of ENDS)
    for (let at = fromMs + 7 * member; at < untilMs; at += 50)
      run.after(at, () => {
        run.submit(member, ["SET", "key", at], start("write"));
        run.world.replicas[member]!.read(wordsOf(["GET", "key"]), start("read"));
      });
}

function expectQuick(run: ScenarioRun, name: string, factor: number) {
  return ["write", "read"].flatMap((kind) =>
    expectNote(run, `${name} ${kind}`, { most: factor * run.notes.get(`healthy ${kind}`)! }),
  );
}

/** The link is down from 2.5 s to 10 s. The cluster is idle from 8 s to 10 s. `factor` limits the slowdown of both ends. */
function deadLink(name: string, cluster: Partial<Scenario>, factor: number): Scenario {
  return defineScenario({
    name,
    about: "both ends of a dead link stay quick, all members name it, and blocks are forwarded only while it is down",
    ...cluster,
    workload: NO_CLIENTS,
    faults: [
      { at: 2500, fault: PARTITION },
      { at: 10_000, fault: { verb: "heal" } },
    ],
    chaosMs: [12_000, 12_000],
    script(run) {
      measure(run, "healthy", 500, 1800);
      run.after(2500, () => run.note("forwarded before", forwardedBy(run)));
      measure(run, "dead link", 4000, 6000);
      run.after(8000, () => run.note("round", membersOf(run, 0)[0]!.round));
      run.after(9999, () => {
        run.note("idle rounds", membersOf(run, 0)[0]!.round - run.notes.get("round")!);
        run.note("unaware members", run.replicas.filter(({ self }) => deadLinksOf(run, self) !== "0-1 1-0").length);
        run.note("delivered", Math.min(membersOf(run, 0)[1]!.detourBlocks, membersOf(run, 1)[0]!.detourBlocks));
        run.note("forwarded", forwardedBy(run));
      });
      measure(run, "mended", 10_500, 11_500);
    },
    check: (run) => [
      ...expectQuick(run, "dead link", factor),
      ...["forwarded before", "idle rounds", "unaware members"].flatMap((note) => expectNote(run, note, { most: 0 })),
      ...expectNote(run, "delivered", { least: 4 }),
      ...expectThat(forwardedBy(run) === run.notes.get("forwarded"), "no-progress", "the detour outlives its cause"),
    ],
  });
}

/** After a link has failed in one direction, the forwarder of its ends fails too. */
function failedForwarder(name: string, about: string, fail: (member: AuthorIndex) => Fault): Scenario {
  return defineScenario({
    name,
    about,
    stakes: equalStakes(5),
    fault: { crash: 2, byzantine: 0 },
    window: 8,
    delays: { kind: "constant", ms: 20 },
    workload: NO_CLIENTS,
    faults: [{ at: 1500, fault: { verb: "cut", ends: [0, 1], isOneWay: true } }],
    chaosMs: [8000, 8000],
    script(run) {
      measure(run, "healthy", 500, 1300);
      measure(run, "first", 3000, 6000);
      run.after(4000, () => {
        const [busiest] = [2, 3, 4].sort((a, b) => forwardedBy(run, [b]) - forwardedBy(run, [a]));
        run.nemesis.apply(fail(busiest!));
      });
      measure(run, "second", 6000, 7500);
    },
    check: (run) => expectQuick(run, "second", 1.6),
  });
}

const deadMember = defineScenario({
  name: "dead-member-without-detour",
  about: "a dead member has no detour and no dead link, and causes only keep-alives between the idle others",
  workload: NO_CLIENTS,
  faults: [{ at: 1500, fault: { verb: "crash", member: 2, power: true } }],
  chaosMs: [9000, 9000],
  script(run) {
    const { network } = run.world;
    run.after(4500, () => run.note("frames before", network.frames));
    run.after(8500, () => {
      run.note("frames", network.frames - run.notes.get("frames before")!);
      run.note("dead links", (deadLinksOf(run, 0) + deadLinksOf(run, 1)).length);
    });
  },
  check: (run) => [...expectNote(run, "frames", { most: 8 }), ...expectNote(run, "dead links", { most: 0 })],
});

export const DEAD_LINKS: readonly Scenario[] = [
  deadLink("dead-link", { ...FIVE_REGIONS, window: 16 }, 1.5),
  deadLink("dead-link-riders", { disk: { ...FAST_DISK, syncMs: 4 }, riderShare: 1 }, 1.5),
  deadLink("dead-link-byzantine", { stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } }, 1.5),
  failedForwarder("forwarder-crashes", "another member takes over a detour from a dead one", (member) => ({
    verb: "crash",
    member,
    power: true,
  })),
  failedForwarder(
    "forwarder-freezes",
    "another member takes over from one that keeps its links, but is frozen",
    (member) => ({
      verb: "pause",
      member,
    }),
  ),
  deadMember,
];
