// A module in two builds. At the next feature level, `tally.add` has another reply and another record, and `tally.get` exists.
import { LEVEL_MAX, type Level } from "@quorate/core";
import { defineModule, type Json, type Module, type ModuleState } from "@quorate/machine";
import type { Exercise, ExerciseContext } from "../exercise.ts";
import { replyValue } from "../words.ts";

export const NEXT_LEVEL: Level = LEVEL_MAX + 1;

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
  if (levelMax < NEXT_LEVEL) return defineModule({ name: "tally", commands: { add: (state) => add(state, false) } });
  const { families, name } = defineModule({
    name: "tally",
    commands: { add: (state, _, { level }) => add(state, level >= since), get: countIn },
  });
  const [changed, added] = families[0]!.commands;
  return { name, families: [{ ...families[0]!, commands: [changed!, { ...added!, since }] }] };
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
