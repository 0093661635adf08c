// A module in two builds. At the next feature level, `tally.add` has another reply and another record, and `tally.get` exists.
// The builds also count differently: `tally.fill` allocates more in the later builds, or less.

import type { Build, Level } from "@quorate/core";
import { allocate } from "@quorate/counters";
import { DEFAULT_CONFIG, defineModule, type Json, type Module, type ModuleState } from "@quorate/machine";
import { FIRST_BUILD, NEXT_BUILD } from "../../world/builds.ts";
import type { Exercise, ExerciseContext } from "../exercise.ts";
import { replyValue } from "../words.ts";

export const NEXT_LEVEL: Level = NEXT_BUILD.level;

/**
 * The amount by which the test command `tally.fill` is asked to allocate more or less than the allocation limit of a command. It
 * is larger than all other allocations of that command, so these cannot change whether the limit is exceeded.
 */
const MARGIN_BYTES = 100_000;

/** Returns the counter of the test module `tally`. It accepts the storage formats of both the old and the new feature level. */
function countIn(state: ModuleState): number {
  const record = state.get("count") ?? 0;
  return Number(Array.isArray(record) ? record[0] : record);
}

/**
 * Returns `tally`, a module with a counter that is used to test upgrades. `levelMax` is the highest feature level of the
 * simulated Quorate version. If it is at least `NEXT_LEVEL`, the result is the new version of the module. Once the cluster has
 * reached the level `since`, that version stores and returns its count in another format, and has an additional command.
 */
export function tallyOf({ counts, level: levelMax }: Build, since: Level = NEXT_LEVEL): Module {
  const add = (state: ModuleState, isNew: boolean): Json => {
    const count = countIn(state) + 1;
    state.set("count", isNew ? [count] : count);
    return isNew ? `count ${count}` : count;
  };
  const fill = (state: ModuleState, [bytes, extra]: readonly string[]): Json => {
    allocate(Number(bytes) + (counts === FIRST_BUILD.counts ? 0 : Number(extra)));
    state.set("filled", state.get<number>("filled") === 1 ? 0 : 1);
    return "filled";
  };
  if (levelMax < NEXT_LEVEL)
    return defineModule({ name: "tally", commands: { add: (state) => add(state, false), fill } });
  const { families, name } = defineModule({
    name: "tally",
    commands: { add: (state, _, { level }) => add(state, level >= since), get: countIn, fill },
  });
  const [changed, added, same] = families[0]!.commands;
  return { name, families: [{ ...families[0]!, commands: [changed!, { ...added!, since }, same!] }] };
}

/**
 * Creates an exercise for an upgrade in which the old and the new version allocate different amounts for the same command. Its
 * commands exceed the allocation limit in only one of the two versions, in both, or in neither.
 */
export function limits(context: ExerciseContext): Exercise {
  const counts = { "stopped by a counter": 0, "not stopped": 0 };
  return {
    counts,
    *run(client) {
      const bytes = DEFAULT_CONFIG.allocatedBytesPerCommand + client.rng.pick([-MARGIN_BYTES, MARGIN_BYTES]);
      const extra = client.rng.pick([-2 * MARGIN_BYTES, 0, 2 * MARGIN_BYTES]);
      const result = yield* client.command(["tally.fill", bytes, extra, context.unique()], { expects: ["ERR"] });
      if (result.kind === "reply") counts[result.reply.kind === "error" ? "stopped by a counter" : "not stopped"] += 1;
    },
  };
}

/**
 * Creates an exercise that increments and reads the counter of the test module `tally` during an upgrade. The counter must never
 * decrease. Once any client has got a reply in the format of the new feature level, no later command may get one in the old
 * format.
 */
export function levels(context: ExerciseContext): Exercise {
  const counts = { "replies of the old level": 0, "replies of the new level": 0 };
  let highest = 0;
  return {
    counts,
    *run(client) {
      const least = highest;
      const wasNew = counts["replies of the new level"] > 0;
      const isAdding = client.rng.chance(0.8);
      const result = yield* client.command([isAdding ? "tally.add" : "tally.get", context.unique()], {
        expects: ["ERR"],
      });
      if (result.kind !== "reply") return;
      const text = String(replyValue(result.reply));
      const isNew = isAdding ? text.startsWith("count") : result.reply.kind !== "error";
      counts[isNew ? "replies of the new level" : "replies of the old level"] += 1;
      if (wasNew && !isNew) context.fail(`a reply of the old level follows one of the new level: ${text}`);
      if (!isAdding && !isNew) return;
      const count = Number(text.replace("count ", ""));
      if (!(count >= least + Number(isAdding))) context.fail(`the count is ${count} after it was ${least}`);
      highest = Math.max(highest, count);
    },
  };
}
