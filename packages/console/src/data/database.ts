// Runs the commands of the data page in the database that the URL names. The HTTP API has only database 0; the others need a
// connection to the Redis server.
import { computed } from "@preact/signals";
import type { CommandsResponse, JsonReply, JsonWord } from "@quorate/client/api";
import { request, run as runOverHttp } from "../cluster/api.ts";
import { RedisConnection, whyNoRedis } from "../cluster/redis-connection.ts";
import { query } from "../route.ts";

type Words = readonly JsonWord[];

/** The maximum number of commands that the replica accepts in one request. */
const COMMANDS_MAX = 1000;

export const database = computed(() => Number(query.value.get("db")) || 0);

let open: { readonly database: number; readonly connection: Promise<RedisConnection> } | undefined;

function connect(): Promise<RedisConnection> {
  const wanted = database.peek();
  if (open?.database === wanted) return open.connection;
  disconnect();
  const forget = (): void => {
    if (open?.connection === connection) open = undefined;
  };
  const connection = whyNoRedis().then((why) => {
    if (why !== undefined) throw new Error(why);
    return RedisConnection.open(wanted, { onReply() {}, onClose: forget });
  });
  connection.catch(forget);
  open = { database: wanted, connection };
  return connection;
}

export function disconnect(): void {
  open?.connection.then((connection) => connection.close()).catch(() => undefined);
  open = undefined;
}

export async function run(...words: Words): Promise<JsonReply> {
  return database.peek() === 0 ? await runOverHttp(...words) : await (await connect()).run(words);
}

/**
 * Runs the commands atomically if all `conditions` hold, which are the words after `IF` in the command TXN. Returns whether the
 * conditions held.
 */
export async function runIf(conditions: Words, ...commands: readonly Words[]): Promise<boolean> {
  const then = commands.flatMap((words) => [words.length, ...words]);
  const reply = await run("TXN", ...(conditions.length > 0 ? ["IF", ...conditions] : []), "THEN", ...then);
  return (reply as readonly JsonReply[])[0] === 1;
}

/** Runs many read commands, and returns their replies in order. The reply of a command that the replica refuses is undefined. */
export async function readAll(reads: readonly Words[]): Promise<readonly (JsonReply | undefined)[]> {
  if (database.peek() !== 0) {
    const connection = await connect();
    return await Promise.all(reads.map((words) => connection.run(words).catch(() => undefined)));
  }
  const replies: (JsonReply | undefined)[] = [];
  for (let at = 0; at < reads.length; at += COMMANDS_MAX) {
    // This replica has reported the keys, so its own state is new enough.
    const commands = reads.slice(at, at + COMMANDS_MAX).map((words) => ({ words, stale: true }));
    const { answers } = await request<CommandsResponse>("v1/commands", { commands });
    replies.push(...answers.map((answer) => (answer.outcome === "committed" ? answer.reply : undefined)));
  }
  return replies;
}

/**
 * Returns the number of keys in each database that has any. Without a Redis server, it returns only the count of the selected
 * database.
 */
export async function countKeys(): Promise<ReadonlyMap<number, number>> {
  if ((await whyNoRedis()) !== undefined) return new Map([[database.peek(), Number(await run("DBSIZE"))]]);
  const text = String(await (await connect()).run(["INFO", "keyspace"]));
  return new Map([...text.matchAll(/^db(\d+):keys=(\d+)/gm)].map(([, index, keys]) => [Number(index), Number(keys)]));
}
