// An exercise on a tenant with a key quota. Clients fill the tenant, flush it and set timers in it. Its keys have the same names
// as the keys of other exercises, so the checks of those exercises fail if a command of the tenant reaches their keys.
import { DATABASES, databasePrefix } from "@quorate/machine";
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { errorCode, numberOf, type Words } from "../words.ts";

const KEYS_MAX = 3;
/**
 * The word that is put before a command to run it in the tenant's database. The first tenant gets the database number directly
 * after those that `SELECT` can reach.
 */
const TENANT = databasePrefix(DATABASES);

export function tenants(context: ExerciseContext): Exercise {
  const counts = { "writes of a tenant": 0, "refused by a quota": 0 };
  let exists = false;

  function commandOf({ rng }: MachineClient): Words {
    const key = `r${rng.integer(2 * KEYS_MAX)}`;
    if (rng.chance(0.05)) return ["FLUSHALL"];
    return rng.pick([
      ["SET", key, "tenant", "PX", 300],
      ["TIMER.SET", key, 50, "SET", key, "tenant"],
      ["DEL", key],
    ]);
  }

  function* run(client: MachineClient): Step {
    exists ||= (yield* client.command(["TENANT.SET", "club", "KEYS", KEYS_MAX])).kind === "reply";
    if (!exists) return;
    const result = yield* client.command([TENANT, ...commandOf(client)], { expects: ["OOM"] });
    if (result.kind === "reply")
      counts[errorCode(result.reply) === "OOM" ? "refused by a quota" : "writes of a tenant"]++;
    const size = yield* client.read([TENANT, "DBSIZE"]);
    if (size.kind === "reply") checkSize(numberOf(size.reply), context);
  }

  function checkSize(size: number | undefined, target: Pick<ExerciseEnd, "fail">): void {
    if (size === undefined || size > KEYS_MAX) target.fail(`the tenant has ${size} keys; its quota is ${KEYS_MAX}`);
  }

  return { run, check: (end) => (exists ? checkSize(numberOf(end.query(TENANT, "DBSIZE")), end) : undefined), counts };
}
