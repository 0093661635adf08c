// Another random scenario, in which one or two links fail for good, in one direction or in both.
import type { TraceEvent } from "@quorate/engine";
import type { Fault, TimedFault } from "../fault/fault.ts";
import { createRng } from "../rng.ts";
import { inOrder } from "./random-faults.ts";
import { randomMemberScenario } from "./random-members.ts";
import { randomOutageScenario } from "./random-outages.ts";
import { randomRiderScenario } from "./random-riders.ts";
import { type RandomOptions, randomScenario } from "./random-scenario.ts";
import { randomTransferScenario } from "./random-transfers.ts";
import { randomWindowScenario } from "./random-windows.ts";
import type { Scenario } from "./scenario.ts";

const CATCH_UP: readonly TraceEvent[] = ["snapshot-requested", "snapshot-chosen", "snapshot-restored"];
const EPOCH_CHANGE: readonly TraceEvent[] = ["end-signed", "epoch-ended"];

/** Each kind of scenario, with the trace events at which it may lose a link. */
const KINDS = [
  [randomScenario, [...CATCH_UP, "blocks-from-log", "recovery-started"]],
  [randomScenario, ["detour-chosen"]],
  [randomMemberScenario, EPOCH_CHANGE],
  [randomMemberScenario, [...EPOCH_CHANGE, ...CATCH_UP]],
  [randomTransferScenario, CATCH_UP],
  [randomOutageScenario, CATCH_UP],
  [randomRiderScenario, ["rider-sent"]],
  [randomWindowScenario, [...EPOCH_CHANGE, ...CATCH_UP]],
] as const;

/** The options can ask for a cluster that never has room for a dead link. */
const DRAWS_MAX = 50;

/** Whether the cluster tolerates a dead link beside its Byzantine members. A skip of fatal work needs all links. */
function hasRoom({ adversaries, ending, fault, faults, script, stakes, survivesFatalWork }: Scenario): boolean {
  if (survivesFatalWork === true) return false;
  // Such a script makes one member Byzantine in the new fault model, and can destroy the disk of another one.
  if (script !== undefined && faults.some(({ fault }) => fault.verb === "change" && fault.change === "model"))
    return false;
  // A script can let the racing member of the ending attack from the start, where the bounds of the nemesis do not see it.
  const racing = script === undefined ? [] : (ending?.fates ?? []).filter(({ fate }) => fate === "racing");
  const byzantine = [...adversaries.members, ...racing.map(({ member }) => member)];
  const used = byzantine.reduce((sum, member) => sum + (stakes[member] ?? 0), 0);
  return fault.crash + fault.byzantine - used >= Math.min(...stakes);
}

export function randomLinkScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("links");
  const [create, events] = rng.pick(KINDS);
  let drawn = create(seed, options);
  const isByzantine = drawn.fault.byzantine > 0;
  const fits = (scenario: Scenario) => hasRoom(scenario) && scenario.fault.byzantine > 0 === isByzantine;
  for (let attempt = 0; attempt < DRAWS_MAX && !fits(drawn); attempt++) drawn = create(`${seed} ${attempt}`, options);
  const members = drawn.stakes.length;
  const cutAt = (member: number): Fault => {
    const other = (member + 1 + rng.integer(members - 1)) % members;
    return { verb: "cut", ends: rng.chance(0.5) ? [member, other] : [other, member], isOneWay: rng.chance(0.5) };
  };
  const aimed: TimedFault = {
    at: 0,
    fault: { verb: "aim", event: rng.pick(events), times: 1, faults: [{ at: rng.pick([0, 1, 10]), fault: cutAt(0) }] },
  };
  const timed: TimedFault = { at: Math.round(rng.next() * drawn.chaosMs[0]), fault: cutAt(rng.integer(members)) };
  return {
    ...drawn,
    name: "links",
    about: `${drawn.about}, with dead links`,
    faults: inOrder([...drawn.faults, aimed, timed]),
  };
}
