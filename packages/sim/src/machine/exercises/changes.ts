// Readers of the change log. Each continues from its own cursor, at changing replicas. It must see every revision once and in
// order, or get a COMPACTED error, and all readers must see the same changes.
import type { Reply } from "@quorate/machine";
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { errorCode, listOf, replyValue } from "../words.ts";

const READERS = 2;
const PAUSE_MS = 60;
/** The mean length of a reader's occasional long pause. It is long enough for a short change log to delete unread changes. */
const LONG_PAUSE_MS = 3_000;
const LONG_PAUSE_SHARE = 0.05;

export function changes(context: ExerciseContext): Exercise {
  const seen = new Map<number, string>();
  const counts = { "changes read": 0, compacted: 0 };

  function* run(client: MachineClient): Step {
    yield* client.command(["SET", `watched:${client.rng.integer(2)}`, context.unique()], { raw: client.drawRaw() });
  }

  function* watch(client: MachineClient): Step {
    for (let cursor = 1; ;) {
      // As long as other clients are busy, further changes can follow.
      const isLast = context.closing && !context.busy;
      client.switchReplica();
      const count = 1 + client.rng.integer(40);
      const result = yield* client.read(["CHANGES.READ", cursor, "COUNT", count], { expects: ["COMPACTED"] });
      if (result.kind === "reply") {
        const next = readPage(result.reply, cursor, count);
        if (isLast && next === cursor) return;
        cursor = next;
        if (isLast) continue;
      }
      yield* client.sleep(client.rng.exponential(client.rng.chance(LONG_PAUSE_SHARE) ? LONG_PAUSE_MS : PAUSE_MS));
    }
  }

  /** Checks a reply of `CHANGES.READ`, records its changes, and returns the next cursor. */
  function readPage(reply: Reply, cursor: number, count: number): number {
    if (reply.kind === "error") {
      counts.compacted += 1;
      const first = Number(/\d+$/.exec(reply.text)?.[0]);
      if (!(first > cursor)) context.fail(`revision ${cursor} is compacted, but the first retained one is ${first}`);
      return Math.max(first, cursor + 1);
    }
    const [next, page] = listOf(reply) as readonly [number, readonly (readonly (string | number)[])[]];
    for (const [at, change] of page.entries()) {
      if (change[0] !== cursor + at) context.fail(`revision ${change[0]} came where ${cursor + at} was due`);
      record(change);
    }
    if (next !== cursor + page.length || page.length > count)
      context.fail(`a page of ${page.length} from revision ${cursor} goes on at ${next}`);
    counts["changes read"] += page.length;
    return next;
  }

  function record(change: readonly (string | number)[]): void {
    const revision = Number(change[0]);
    const text = change.join(" ");
    const before = seen.get(revision) ?? text;
    if (before !== text) context.fail(`revision ${revision} is "${text}" for one reader and "${before}" for another`);
    seen.set(revision, text);
  }

  function check({ fail, query }: ExerciseEnd): void {
    const [first, last] = listOf(query("CHANGES.RANGE")) as readonly [number, number];
    for (let cursor = first; cursor <= last;) {
      const reply = query("CHANGES.READ", cursor, "COUNT", 1_000);
      if (errorCode(reply) !== undefined) {
        fail(`the change log has ${first} to ${last}, but reading from ${cursor} fails: ${replyValue(reply)}`);
        return;
      }
      cursor = readPage(reply, cursor, 1_000);
    }
    for (const revision of seen.keys())
      if (revision > last) fail(`revision ${revision} was read, but the last one is ${last}`);
  }

  return { run, watch, watchers: READERS, check, counts };
}
