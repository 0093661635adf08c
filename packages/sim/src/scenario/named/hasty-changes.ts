// An administrator sends random membership commands without waiting, so several changes share a commit or a hand-over. No disk is
// lost, so each committee can work when the faults have ended.
import { type MemberNumber, toHex } from "@quorate/core";
import { signed } from "../../fault/operator.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { toyKey } from "../../world/toy-crypto.ts";
import { defineScenario, type Scenario } from "../scenario.ts";
import { expectThat } from "./expect.ts";

const CHAOS_MS = 2_000;
const TOKEN = toyKey(255, 0);

function sendCommands(run: ScenarioRun): void {
  const { nemesis, world } = run;
  const rng = world.rng.fork("administrator");
  const anyMember = () => rng.pick(nemesis.operator.roster.members);
  let joiners = 0;

  const join = (at: MemberNumber): void => {
    if (joiners === run.scenario.spares) return;
    const name = `joiner${joiners++}`;
    const kind = rng.pick([[], ["REPLACE", anyMember().name], ["SPARE", 150]]);
    run.submit(at, ["MEMBER.INVITE", name, toHex(TOKEN), ...kind, "FORCE"], (reply) => {
      if (reply.kind !== "integer") return;
      const replica = world.replicas[Number(reply.value)]!;
      const key = replica.publicKeys[0]!;
      const words = [name, toHex(key), "host:9000"];
      const signatures = [TOKEN, key].map((signer) => signed(signer, ["join", ...words]));
      run.submit(at, ["MEMBER.JOIN", ...words, ...signatures], () => replica.start());
    });
  };
  const rotate = (at: MemberNumber): void => {
    const { name, number } = anyMember();
    const { publicKeys } = world.replicas[number]!;
    const key = toyKey(number, publicKeys.length);
    publicKeys.push(key);
    run.submit(at, ["MEMBER.SET", name, "KEY", toHex(key), signed(key, ["key", name, toHex(key)])]);
  };
  const remove = (at: MemberNumber): void => run.submit(at, ["MEMBER.REMOVE", anyMember().name, "FORCE"]);
  const setStake = (at: MemberNumber): void =>
    run.submit(at, ["MEMBER.SET", anyMember().name, "STAKE", rng.pick([1, 1, 2, 5]), "FORCE"]);
  const reportFalsely = (): void => {
    const directory = "ab".repeat(16);
    for (const { directory: before, number } of nemesis.operator.roster.members)
      run.submit(number, ["MEMBER.DIRECTORY", directory, signed(TOKEN, ["directory", before, directory])]);
  };
  const crash = (): void => {
    const member = rng.integer(world.replicas.length);
    const action = 1 + rng.integer(60);
    nemesis.apply({ verb: "crash-at", member, action, restartMs: rng.pick([10, 400, 900]) });
  };

  const actions = [join, join, rotate, rotate, remove, setStake, reportFalsely, crash, crash];
  const step = (): void => {
    if (run.now > run.clientsAt + CHAOS_MS) return;
    const { number } = anyMember();
    for (let left = 1 + rng.integer(3); left > 0; left--) rng.pick(actions)(number);
    run.after(rng.pick([5, 50, 200]), step);
  };
  step();
}

export const hastyChanges: Scenario = defineScenario({
  name: "hasty-changes",
  about: "random changes overlap each other, false reports and crashes, and each learner is promoted in the end",
  spares: 4,
  delays: { kind: "tail", base: 1, mean: 8 },
  workload: { ...DEFAULT_WORKLOAD, clients: 3, rawShare: 0.5, thinkMs: 20 },
  chaosMs: [CHAOS_MS, CHAOS_MS],
  calmMs: 2_000,
  script: sendCommands,
  check({ nemesis }) {
    const { epoch, learners } = nemesis.operator.roster;
    const isDone = epoch > 0 && learners.every(({ spareAfterMs }) => spareAfterMs > 0);
    return expectThat(isDone, "no-progress", `epoch ${epoch} has ${learners.length} learners and spares`);
  },
});
