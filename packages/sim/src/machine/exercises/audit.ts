// Checks that the audit log has exactly one entry for each change of a key that has an audit rule, whether a command, a script, a
// transaction or a timer made the change, and no entry for a change that was rolled back.
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, nested, numberOf, type Words } from "../words.ts";

const KEY = "audited";
const INCREMENT = ["INCR", KEY];

export function audit(context: ExerciseContext): Exercise {
  const counts = { "audited commands": 0, "audited changes": 0 };
  let hasRule = false;

  function* run(client: MachineClient): Step {
    if (!hasRule) {
      const added = yield* client.command(["AUDIT.RULE", "ADD", KEY]);
      hasRule ||= added.kind === "reply" && added.reply.kind === "integer";
      return;
    }
    const paths: readonly Words[] = [
      INCREMENT,
      ["EVAL", "return redis.call('INCR', KEYS[1])", 1, KEY],
      ["TXN", "THEN", ...nested(...INCREMENT), ...nested(...INCREMENT)],
      ["TXN", "THEN", ...nested(...INCREMENT), ...nested("LPOP", KEY)],
      ["TIMER.SET", `audited:${context.unique()}`, 1 + client.rng.integer(50), ...INCREMENT],
    ];
    const result = yield* client.command(client.rng.pick(paths), { expects: ["ABORTED", "WRONGTYPE"] });
    if (result.kind === "reply") counts["audited commands"] += 1;
  }

  function check({ fail, query }: ExerciseEnd): void {
    if (!hasRule) return;
    const entries: { readonly number: number; readonly commit: number }[] = [];
    let cursor = 0;
    do {
      const [next, lines] = listOf(query("AUDIT.READ", "keys", cursor, "COUNT", 1000)) as [number, string[]];
      entries.push(...lines.map((line) => JSON.parse(line)));
      cursor = next;
    } while (cursor > 0);
    const changes = numberOf(query("GET", KEY)) ?? 0;
    counts["audited changes"] = changes;
    if (entries.length !== changes) fail(`the audit log has ${entries.length} entries for ${changes} changes`);
    if (entries.some(({ commit, number }, at) => number !== at + 1 || commit < (entries[at - 1]?.commit ?? 0)))
      fail("the entries of the audit log are not in the order of their commits");
  }

  return { run, check, counts };
}
