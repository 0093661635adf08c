// Short random scenarios in which the Byzantine members always forge, and in which a share of their frames is changed at random. No such
// input may break a rule, or trip an assertion of an honest replica.
import type { AuthorIndex } from "@quorate/core";
import { FORWARDED } from "@quorate/engine/internals";
import { fuzzed } from "../adversary/attacks.ts";
import { createRng } from "../rng.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { randomMemberScenario } from "./random-members.ts";
import { type RandomOptions, randomScenario } from "./random-scenario.ts";
import type { Scenario } from "./scenario.ts";

export function randomForgeryScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("forgeries");
  const create = rng.chance(0.25) ? randomMemberScenario : randomScenario;
  const fixed = { replicas: rng.pick([4, 4, 4, 5, 6]), byzantine: 1, rounds: 40, ...options };
  let cluster = create(seed, fixed);
  // Some random scenarios have no Byzantine member although they tolerate one.
  for (let attempt = 1; cluster.adversaries.members.length === 0 && attempt < 100; attempt++)
    cluster = create(`${seed} ${attempt}`, fixed);
  const { behaviours, members } = cluster.adversaries;
  const share = rng.pick([0, 0.01, 0.05, 0.2]);
  return {
    ...cluster,
    name: "forgeries",
    about: "Byzantine members forge authors and certificates, and send frames with random changes",
    adversaries: { members, behaviours: ["forge", ...behaviours.filter((each) => each !== "silent")] },
    script: (run) => fuzzFrames(run, members, share),
  };
}

/** Randomly corrupts the fraction `share` of the frames that the members in `senders` send. */
export function fuzzFrames({ world }: ScenarioRun, senders: readonly AuthorIndex[], share: number): void {
  const rng = world.rng.fork("fuzzer");
  world.network.tamper = (frame, from) => {
    if (!senders.includes(from) || !rng.chance(share)) return frame;
    const changed = fuzzed(frame, rng);
    // An observer trusts the replies of its upstream, as the client of one replica does.
    return changed[0] === FORWARDED ? frame : changed;
  };
}
