// Clients change the keys of a feed, and read its stream on changing replicas. The entries must have no gap and no partial
// transaction, and a machine that applies them must get the same keys. A retried `ONCE` must add only one element. Clients
// also try to forge the stream, and must get an error.
import { encodeCommand } from "@quorate/core";
import { createMachine, MemoryStore, type Reply } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { errorCode, listOf, nested, replyValue, type Words, wordsOf } from "../words.ts";

const STREAM = "quorate:feed:copied";
const LEFT = "fed:left";
const RIGHT = "fed:right";
const ONCE = "fed:once";
const LARGE = "fed:large";
const SMALL = "fed:small";
/**
 * The size of a value that is too large for a feed to record together with its change. The feed then writes a `DEFER` entry, and
 * records the value later. This size is too large only for the sixteenth feed of a database, which has the smallest size limits,
 * so the exercise first creates 15 unused feeds.
 */
const LARGE_BYTES = 1_400_000;
const CREATE: Words = [
  "TXN",
  "THEN",
  ...Array.from({ length: 15 }, (_, at) => nested("FEED.CREATE", `idle${at}`, "PREFIX", "unused:")).flat(),
  ...nested("FEED.CREATE", "copied", "PREFIX", "fed:", "NOTTL"),
];
const FORGED = ["command", "SET", "key", SMALL, "1", "forged", "last", 1];
const FORGERIES: readonly Words[] = [
  ["XADD", STREAM, "*", ...FORGED],
  ["XSETID", STREAM, "99999999999999-0"],
  ["PEXPIRE", STREAM, 50],
  ["SET", STREAM, "forged"],
  ["RENAME", STREAM, "fed:stolen"],
  ["COPY", STREAM, "fed:stolen", "REPLACE"],
  ["TXN", "THEN", ...nested("DEL", STREAM), ...nested("XADD", STREAM, "*", ...FORGED)],
  ["TXN", "THEN", ...nested("XADD", "forged", "*", ...FORGED), ...nested("RENAME", "forged", STREAM)],
  ["EVAL", "return redis.call('RESTORE', KEYS[1], 0, redis.call('DUMP', KEYS[1]), 'REPLACE')", 1, STREAM],
];
const READS: readonly Words[] = [
  ["MGET", LEFT, RIGHT, LARGE, SMALL, "fed:brief"],
  ["HMGET", "fed:hash", "f0", "f1", "f2"],
  ...["fed:list", "fed:moved", ONCE].map((key) => ["LRANGE", key, 0, -1]),
];
/**
 * The time for which the command `ONCE`, which runs another command at most once for each id, remembers an id. It is longer than
 * any run.
 */
const KEEP_MS = 86_400_000;

interface Entry {
  readonly id: string;
  readonly words: Words;
  readonly isLast: boolean;
}

function entriesIn(reply: Reply): readonly Entry[] {
  return (listOf(reply) as readonly (readonly [string, Words])[]).map(([id, fields]) => {
    const values = fields.filter((_, at) => at % 2 === 1);
    return { id, words: values.slice(0, -1), isLast: values.at(-1) === 1 };
  });
}

export function feeds(context: ExerciseContext): Exercise {
  const counts = {
    "entries of a feed": 0,
    "entries read from a feed": 0,
    "keys that a feed has deferred": 0,
    "refused forgeries of a feed": 0,
  };
  let exists = false;
  /** The entries of the feed that clients have read so far, from its first entry on. */
  const seen: Entry[] = [];

  function commandOf({ rng }: MachineClient): Words {
    const value = `v${rng.integer(4)}`;
    const field = `f${rng.integer(3)}`;
    if (exists && rng.chance(0.05)) {
      const writes = [LARGE, SMALL].flatMap((key) => nested("SET", key, value));
      return ["TXN", "THEN", ...nested("SETRANGE", LARGE, LARGE_BYTES, "x"), ...writes];
    }
    return rng.pick([
      ["TXN", "THEN", ...nested("INCR", LEFT), ...nested("INCR", RIGHT)],
      ["TXN", "THEN", ...nested("INCR", LEFT), ...nested("LPOP", LEFT)],
      ["SET", "fed:brief", value, "PX", 1 + rng.integer(100)],
      ["HSET", "fed:hash", field, value],
      ["HDEL", "fed:hash", field],
      ["RPUSH", "fed:list", value, "v0"],
      ["LREM", "fed:list", -1, value],
      ["RENAME", "fed:list", "fed:moved"],
      ["TIMER.SET", `fed:${context.unique()}`, 1 + rng.integer(50), "LPUSH", "fed:list", value],
    ]);
  }

  function* follow(client: MachineClient): Step {
    const from = seen.length;
    const result = yield* client.read(["XRANGE", STREAM, `(${seen.at(-1)?.id ?? "0-0"}`, "+"]);
    if (result.kind !== "reply") return;
    const entries = entriesIn(result.reply);
    counts["entries read from a feed"] += entries.length;
    if (entries.at(-1)?.isLast === false)
      context.fail(`a read of the feed ends inside a transaction, at ${entries.at(-1)!.id}`);
    seen.push(...entries.slice(seen.length - from));
  }

  function* retry(client: MachineClient): Step {
    const id = `fed${context.unique()}`;
    for (let attempt = 0; attempt < 2 && !context.closing; attempt++) {
      // The duration makes the words of each attempt unique.
      yield* client.command(["ONCE", id, "PX", KEEP_MS + context.unique(), "RPUSH", ONCE, id], { raw: true });
      client.switchReplica();
    }
  }

  function* forge(client: MachineClient): Step {
    const words = client.rng.pick(FORGERIES);
    if (client.rng.chance(0.3)) {
      const timer = ["TIMER.SET", `fed:${context.unique()}`, 1 + client.rng.integer(50), ...words];
      yield* client.command(timer, { expects: ["ERR"] });
      return;
    }
    const result = yield* client.command(words, { expects: ["ABORTED", "ERR"] });
    if (result.kind !== "reply") return;
    if (errorCode(result.reply) === undefined) context.fail(`a client has forged the feed with ${words.join(" ")}`);
    counts["refused forgeries of a feed"]++;
  }

  function* run(client: MachineClient): Step {
    if (exists && client.rng.chance(0.1)) return yield* forge(client);
    if (exists && client.rng.chance(0.4)) return yield* (client.rng.chance(0.5) ? follow : retry)(client);
    yield* client.command(commandOf(client), { expects: ["ABORTED", "ERR"] });
    if (exists || client.rng.chance(0.5)) return;
    const created = yield* client.command(CREATE, { expects: ["ABORTED", "ERR"] });
    exists ||= created.kind === "reply" && errorCode(created.reply) === undefined;
  }

  function check({ fail, query }: ExerciseEnd): void {
    if (!exists) return;
    const entries = entriesIn(query("XRANGE", STREAM, "-", "+"));
    counts["entries of a feed"] = entries.length;
    counts["keys that a feed has deferred"] = entries.filter(({ words }) => words[0] === "DEFER").length;
    const gap = entries.find(({ id }, at) => !id.endsWith(`-${at + 1}`));
    if (gap !== undefined) fail(`the feed has a gap before ${gap.id}`);
    const changed = seen.find((entry, at) => JSON.stringify(entry) !== JSON.stringify(entries[at]));
    if (changed !== undefined)
      fail(`a client has read the entry ${changed.id}, which the feed does not have in that place`);
    const copy = copyOf(entries, fail);
    for (const words of READS) {
      const [copied, original] = [copy(words), query(...words)].map((reply) => JSON.stringify(replyValue(reply)));
      if (copied !== original)
        fail(`the copy of the feed answers ${words.join(" ")} with ${copied}, not with ${original}`);
    }
    const ids = listOf(copy(["LRANGE", ONCE, 0, -1]));
    if (new Set(ids).size !== ids.length) fail("the feed has an id of ONCE twice");
  }

  return { run, check, counts };
}

/** Replays the entries of a feed on a new, empty state machine. Returns a function that runs a command on this copy. */
function copyOf(entries: readonly Entry[], fail: ExerciseEnd["fail"]): (words: Words) => Reply {
  const machine = createMachine({ store: new MemoryStore(), modules: [redisModule] });
  const plain = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
  const apply = (words: Words): Reply => {
    const group = { author: 0, timestamp: 1, payload: [encodeCommand({ ...plain, words: wordsOf(words) })] };
    return machine.apply({ index: machine.index + 1, time: 1, chainDigest: "" }, [group]).replies[0]![0]!;
  };
  let isComplete = false;
  for (const { id, isLast, words } of entries) {
    if (words[0] === "RESET" || words[0] === "DEFER" || words[0] === "READY") isComplete = words[0] === "READY";
    else if (apply(words).kind === "error") fail(`the copy of the feed refuses the entry ${id}`);
    const [left, right, large, small] = isLast && isComplete ? listOf(apply(["MGET", LEFT, RIGHT, LARGE, SMALL])) : [];
    if (left !== right || large !== small) fail(`the copy of the feed shows half a transaction after ${id}`);
  }
  return apply;
}
