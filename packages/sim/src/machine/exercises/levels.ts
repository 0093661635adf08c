// A module in two builds. At the next feature level, `tally.add` has another reply and another record, and `tally.get` exists.
// The builds also count differently: `tally.fill` allocates more in the next build, or less.

import { LEVEL_MAX, type Level } from "@quorate/core";
import { allocate } from "@quorate/counters";
import { DEFAULT_CONFIG, defineModule, type Json, type Module, type ModuleState } from "@quorate/machine";
import type { Exercise, ExerciseContext } from "../exercise.ts";
import { replyValue } from "../words.ts";

export const NEXT_LEVEL: Level = LEVEL_MAX + 1;

/** More than the rest of `tally.fill` allocates. */
const MARGIN_BYTES = 100_000;

/** Reads both records. */
function countIn(state: ModuleState): number {
  const record = state.get("count") ?? 0;
  return Number(Array.isArray(record) ? record[0] : record);
}

/** `since` is the level from which the next build has its new behaviour. */
export function tallyOf(levelMax: Level, since: Level = NEXT_LEVEL): Module {
  const add = (state: ModuleState, isNew: boolean): Json => {
    const count = countIn(state) + 1;
    state.set("count", isNew ? [count] : count);
    return isNew ? `count ${count}` : count;
  };
  const fill = (state: ModuleState, [bytes, extra]: readonly string[]): Json => {
    allocate(Number(bytes) + (levelMax < NEXT_LEVEL ? 0 : Number(extra)));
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

/** Sends commands that only one of the two builds would stop, or both, or neither. */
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

/** The count never falls, and no client gets an old reply after another client has got a new one. */
export function levels(context: ExerciseContext): Exercise {
  const counts = { "replies of the old level": 0, "replies of the new level": 0 };
  let highest = 0;
  return {
    counts,
    *run(client) {
      const [least, wasNew] = [highest, counts["replies of the new level"] > 0];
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
