// Scenarios in which a faulty member is the only source of a snapshot copy, and answers just before each timeout. The honest
// members have the state too.

import type { Millis } from "@quorate/core";
import {
  CHUNKS,
  decodeFrame,
  encodeFrame,
  isSupervisorFrame,
  PAGE,
  TARGET,
  TARGET_REQUEST,
  targetStatement,
} from "@quorate/engine/internals";
import { reconnect } from "../../adversary/cosigner.ts";
import { endlessState, ScriptedSource, Stall } from "../../adversary/scripted-source.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { toyKey, toyKeys } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, keepWriting, when } from "./expect.ts";
import { FAR_ROUND, forgeState } from "./false-states.ts";
import { FAULTY, supplySnapshots, VICTIM } from "./faulty-source.ts";

const HONEST = [1, 2];
const STALL_MS: Millis = 4_500;
const BACK_MS: Millis = 3_000;

/**
 * Creates a scenario in which a faulty member tries to be the only source of a state transfer, and to stall it. The receiving
 * member is down until `BACK_MS`, and must then catch up within `withinMs`. `attack` is called just before it restarts.
 */
function loneSource(
  parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>,
  withinMs: Millis,
  attack: (run: ScenarioRun) => void,
  abandoned = 1,
): Scenario {
  return defineScenario({
    stakes: equalStakes(4),
    fault: { crash: 0, byzantine: 1 },
    rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
    tuning: { chunkBytes: 256 },
    noticeMs: [20, 50],
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    chaosMs: [BACK_MS + withinMs, BACK_MS + withinMs],
    ...parts,
    script(run) {
      const victim = run.world.replicas[VICTIM]!;
      victim.crash();
      for (let key = 0; key < 20; key++) run.submit(HONEST[0]!, ["SET", `key${key}`, "v".repeat(1000)]);
      run.after(BACK_MS - 500, keepWriting(run, [HONEST[0]!]));
      run.after(BACK_MS, () => {
        const since = run.now;
        const { highest } = run.recorder;
        attack(run);
        victim.start();
        when(
          run,
          () => victim.index >= highest,
          () => run.note("caught up after", run.now - since),
        );
      });
    },
    check: (run) => [
      ...expectEvents(run, "snapshot-abandoned", abandoned),
      ...expectNote(run, "caught up after", { most: withinMs }),
    ],
  });
}

function cutOff(run: ScenarioRun, forMs: Millis): void {
  const { network } = run.world;
  for (const member of HONEST) network.block(member, VICTIM, true);
  run.after(forMs, () => network.heal());
}

const endStateFirst = loneSource(
  {
    name: "end-state-offered-first",
    about:
      "a member offers the old state of the last epoch certificate first, and never ends it: the later offers of others win",
    faults: [{ at: 100, fault: { verb: "change", change: "rotate", member: 1 } }],
    spares: 1,
  },
  2_000,
  (run) => {
    const { events, network, replicas } = run.world;
    const source = new ScriptedSource(() => endlessState(replicas[FAULTY]!.disk.certificates[0]!));
    const stall = new Stall(events, STALL_MS);
    network.tamper = (bytes, from, to) => {
      const request = from === VICTIM && to === FAULTY && isSupervisorFrame(bytes) ? decodeFrame(bytes) : undefined;
      const answer = source.answer(VICTIM, request, toyKey(FAULTY, 0), 1);
      if (answer === undefined) return bytes;
      stall.pass(encodeFrame(answer), (frame) => network.send(FAULTY, VICTIM, "bulk", frame));
      return undefined;
    };
    cutOff(run, 500);
  },
);

const copyUnderOldRule = loneSource(
  {
    name: "copy-under-old-rule",
    about:
      "a member hides the epoch certificate of crash mode, and supplies a state slowly: the copy does not outlast the epoch certificate long",
    fault: { crash: 1, byzantine: 0 },
    faults: [{ at: 1_000, fault: { verb: "change", change: "model", member: 1 } }],
  },
  13_000,
  (run) => {
    const { claim } = forgeState(run, 5_000);
    const { snapshot } = endlessState(run.world.replicas[FAULTY]!.disk.certificates[0]!);
    const stop = supplySnapshots(run, { round: FAR_ROUND, stallMs: STALL_MS, choose: () => ({ claim, snapshot }) });
    cutOff(run, 1_000);
    when(run, () => run.recorder.restores > 0 || run.mustAnswer, stop);
  },
);

const lastSourceStalls = loneSource(
  {
    name: "last-source-stalls",
    about: "the honest sources are lost after the manifest, and the last one stalls: the receiver chooses a new target",
  },
  13_000,
  (run) => {
    const { events, network, replicas } = run.world;
    const victim = replicas[VICTIM]!;
    const stall = new Stall(events, STALL_MS);
    network.tamper = (bytes, from, to) => {
      if (from !== FAULTY || to !== VICTIM || bytes[0] !== CHUNKS) return bytes;
      stall.pass(bytes, (frame) => victim.receive(FAULTY, frame));
      return undefined;
    };
    when(
      run,
      () => victim.runtime?.transfer?.bytes !== undefined,
      () => cutOff(run, 1_000),
    );
  },
);

/**
 * A regression scenario in which a snapshot is signed by one honest member and by a faulty member, which then stalls the
 * transfer. It reproduces seed 1677 of the random scenario `transfers`.
 */
const secondSignerStalls = loneSource(
  {
    name: "second-signer-stalls",
    about: "honest members pin different states, and a member that stalls signs the newer one: the receiver asks again",
  },
  3_000,
  (run) => {
    const { events, network, replicas } = run.world;
    const stall = new Stall(events, STALL_MS);
    const late = new Set([FAULTY, HONEST[0]!]);
    run.after(3_000, keepWriting(run, [HONEST[0]!]));
    network.tamper = (bytes, from, to) => {
      if (from === FAULTY && bytes[0] === PAGE) stall.pass(bytes, (frame) => replicas[to]!.receive(from, frame));
      else if (bytes[0] === TARGET_REQUEST && late.delete(to)) run.after(200, () => replicas[to]!.receive(from, bytes));
      else return bytes;
      return undefined;
    };
  },
  0,
);

/**
 * Arranges that the first snapshot which the receiver chooses has only two signers, one of which is the faulty member. That
 * member's manifest pages are passed to `hold` instead of being delivered.
 *
 * To keep the second honest member from becoming a third signer, the function alters that member's offers, so that they name
 * another commit. A real faulty member can get the same effect through its timing, by making this honest member move past the
 * commit without offering a snapshot of it.
 */
function holdPages(run: ScenarioRun, hold: (page: Uint8Array) => void): void {
  const passed = HONEST[1]!;
  const key = toyKey(passed, 0);
  const keys = toyKeys([toyKey(passed, 0)]);
  for (let nth = 0; nth < 200; nth++) run.submit(HONEST[0]!, ["SET", `more${nth}`, "v".repeat(1000)]);
  run.world.network.tamper = (bytes, from) => {
    if (from === FAULTY && bytes[0] === PAGE) {
      hold(bytes);
      return undefined;
    }
    const offer = from === passed && bytes[0] === TARGET ? decodeFrame(bytes) : undefined;
    if (offer?.kind !== TARGET || run.recorder.traceEvents.counts.has("snapshot-abandoned")) return bytes;
    const claim = { ...offer.claim, last: offer.claim.last + 1 };
    return encodeFrame({ ...offer, claim, signature: keys.sign(key, targetStatement(keys, 0, claim, offer.id)) });
  };
}

const pagesJustInTime = loneSource(
  {
    name: "pages-just-in-time",
    about: "one of two signers sends each page just before its time-out: the receiver gives it up, and uses the others",
  },
  20_000,
  (run) => {
    const stall = new Stall(run.world.events, STALL_MS);
    holdPages(run, (page) => stall.pass(page, (frame) => run.world.replicas[VICTIM]!.receive(FAULTY, frame)));
  },
);

const signerReconnects = loneSource(
  {
    name: "signer-reconnects",
    about: "one of two signers sends no page, and renews its link before each time-out: the receiver gives it up",
  },
  20_000,
  (run) => holdPages(run, () => run.after(STALL_MS, () => reconnect(run.world.network, FAULTY, VICTIM))),
);

export const LONE_SOURCES: readonly Scenario[] = [
  endStateFirst,
  copyUnderOldRule,
  lastSourceStalls,
  secondSignerStalls,
  pagesJustInTime,
  signerReconnects,
];
