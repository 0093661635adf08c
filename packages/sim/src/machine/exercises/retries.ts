// Clients without a session repeat `ONCE` on other replicas. Each id counts once, and all its attempts get the same reply.
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, numberOf } from "../words.ts";

const KEY = "retried";
const ATTEMPTS = 3;
/**
 * The time for which the command `ONCE`, which runs another command at most once for each id, remembers an id. It is longer than
 * any run.
 */
const KEEP_MS = 86_400_000;

export function retries(context: ExerciseContext): Exercise {
  const counts = { "ids of ONCE": 0, "replies repeated by ONCE": 0 };
  /**
   * The first reply that a client got for each `ONCE` id. The command appends its id to a list, so the reply is the new length of
   * that list.
   */
  const replies = new Map<string, number>();

  function* run(client: MachineClient): Step {
    const id = `id${context.unique()}`;
    for (let attempt = 0; attempt < ATTEMPTS && !context.closing; attempt++) {
      // The duration makes the words of each attempt unique.
      const words = ["ONCE", id, "PX", KEEP_MS + context.unique(), "RPUSH", KEY, id];
      const result = yield* client.command(words, { raw: true });
      client.switchReplica();
      const length = result.kind === "reply" ? numberOf(result.reply) : undefined;
      if (length === undefined) continue;
      const first = replies.get(id) ?? length;
      if (length !== first) context.fail(`ONCE ${id} returned ${first}, and then ${length}`);
      counts[replies.has(id) ? "replies repeated by ONCE" : "ids of ONCE"]++;
      replies.set(id, first);
    }
  }

  function check({ fail, query }: ExerciseEnd): void {
    const ids = listOf(query("LRANGE", KEY, 0, -1));
    if (new Set(ids).size !== ids.length) fail("an id of ONCE was applied twice");
    for (const [id, length] of replies) if (ids[length - 1] !== id) fail(`ONCE ${id} was acknowledged and is missing`);
  }

  return { run, check, counts };
}
