// Clients send commands that fail, alone and inside other commands. Each reported outcome must agree with the state: a committed
// command has appended its id once, and a rejected one has not.
import { outcomeOf, type Reply } from "@quorate/machine";
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import { failingCommands, SERVER_CODES } from "../failing.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, nested, type Words } from "../words.ts";

const KEY = "effects";
const TIMER = "outcome:";
/** The time for which `ONCE` remembers an id. It is longer than any run. */
const KEEP_MS = 86_400_000;
const EXPECTED: readonly string[] = [...SERVER_CODES, "ERR", "ABORTED"];
const OF_EVENTS: Readonly<Record<string, string>> = { timer_error: "committed", timer_rejected: "rejected" };

/** Returns the reply of the inner command, which is the last item. If the outer command has failed, it returns its error. */
const innerOf = (reply: Reply): Reply => (reply.kind === "array" ? reply.items.at(-1)! : reply);

export function outcomes(context: ExerciseContext): Exercise {
  const counts = { "failed after an effect": 0, "failed without an effect": 0 };
  const reported: { readonly id: string; readonly outcome: string; readonly words: Words }[] = [];

  function* send(client: MachineClient, id: string, words: Words, raw: boolean): Step {
    const result = yield* client.command(words, { raw, expects: EXPECTED });
    if (result.kind === "reply") reported.push({ id, words, outcome: outcomeOf(innerOf(result.reply), !raw) });
    // Another attempt of ONCE may be applied.
    else if (result.kind === "failed" && words[0] !== "ONCE") reported.push({ id, words, outcome: "rejected" });
  }

  function* run(client: MachineClient): Step {
    const id = `id${context.unique()}`;
    const { words } = client.rng.pick(failingCommands(KEY, id));
    const way = client.rng.pick(["alone", "alone", "EXEC", "TXN", "receipt", "ONCE", "timer"] as const);
    if (way === "timer") yield* client.command(["TIMER.SET", TIMER + id, 1 + client.rng.integer(20), ...words]);
    else if (way === "ONCE") {
      for (let attempt = 0; attempt < 2; attempt++) {
        // The duration makes the words of each attempt unique.
        yield* send(client, id, ["ONCE", id, "PX", KEEP_MS + context.unique(), ...words], true);
        client.switchReplica();
      }
    } else {
      const wrapped = {
        alone: words,
        EXEC: ["TXN.EXEC", 0, ...nested(...words)],
        TXN: ["TXN", "THEN", ...nested(...words)],
        receipt: ["RECEIPT.RUN", id, ...words],
      }[way];
      yield* send(client, id, wrapped, client.drawRaw());
    }
  }

  function check({ changes, fail, query }: ExerciseEnd): void {
    const ids = listOf(query("LRANGE", KEY, 0, -1));
    const applied = new Set(ids);
    if (applied.size !== ids.length) fail("a failing command was applied twice");
    for (const { event, key } of changes.filter(({ key }) => key.startsWith(TIMER)))
      reported.push({ id: key.slice(TIMER.length), words: [event], outcome: OF_EVENTS[event] ?? "a success" });
    for (const { id, outcome, words } of reported) {
      const actual = applied.has(id) ? "committed" : "rejected";
      counts[applied.has(id) ? "failed after an effect" : "failed without an effect"]++;
      if (outcome !== actual)
        fail(`the outcome of ${id} was reported as ${outcome}, but is ${actual}: ${words.join(" ")}`);
    }
  }

  return { run, check, counts };
}
