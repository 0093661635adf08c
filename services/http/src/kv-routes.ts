// `/v1/kv/{key}`: strings as HTTP resources. The ETag is the revision of the key's last change. Writes with If-Match or
// If-None-Match are atomic.
import type { JsonWord } from "@quorate/client/api";
import { byteString, type Reply } from "@quorate/machine";
import type { Words } from "@quorate/server";
import type { Exchange, Headers } from "./exchange.ts";
import { toJsonBytes } from "./json-reply.ts";
import { badRequest, problem } from "./problem.ts";
import {
  bytesOfWord,
  commandWords,
  type PreparedCommand,
  runCommand,
  runCommands,
  throwUnlessCommitted,
} from "./run-commands.ts";
import { type KvDeleted, type KvEntry, type KvWritten, kvWrite } from "./schemas.ts";

const RAW = "application/octet-stream";
/**
 * The maximum number of attempts to read a key for a GET request. An attempt reads the value and the revision with two commands.
 * If a commit comes between them, they may not match, so both are read again.
 */
const READ_ATTEMPTS = 8;

export async function getKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange);
  const stale = exchange.queryFlag("stale");
  const { value, revision, index } = await readKey(exchange, key, stale);
  const headers: Headers = {
    "Quorate-Index": String(index),
    ...(stale ? { "Quorate-Stale": "true" } : {}),
    ...(value === undefined ? {} : { ETag: etag(revision) }),
  };
  if (value === undefined) throw problem("NOTFOUND", "no such key", { headers });
  if (exchange.header("if-none-match") === etag(revision)) return exchange.send(304, RAW, "", headers);
  if (!wantsJson(exchange)) return exchange.send(200, RAW, Buffer.from(value, "latin1"), headers);
  const entry: KvEntry = { key: toJsonBytes(byteString(key)), value: toJsonBytes(value), revision, index };
  exchange.sendJson(200, entry, headers);
}

export async function putKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange);
  const { value, ttlMs } = await bodyOf(exchange);
  const set = commandWords("SET", key, value, ...(ttlMs === undefined ? [] : ["PX", ttlMs]));
  const { replies, index, headers } = await writeIf(exchange, key, [set, commandWords("REVISION", key)]);
  const revision = integerOf(replies[1]);
  const written: KvWritten = { outcome: "committed", revision, index };
  exchange.sendJson(200, written, { ...headers, ETag: etag(revision) });
}

export async function deleteKey(exchange: Exchange): Promise<void> {
  const key = keyOf(exchange);
  const { replies, index, headers } = await writeIf(exchange, key, [commandWords("DEL", key)]);
  const deleted: KvDeleted = { outcome: "committed", deleted: integerOf(replies[0]) > 0, index };
  exchange.sendJson(200, deleted, headers);
}

interface ReadKey {
  readonly value: string | undefined;
  readonly revision: number;
  readonly index: number;
}

async function readKey(exchange: Exchange, key: Uint8Array, stale: boolean): Promise<ReadKey> {
  const options = stale ? { stale } : {};
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    const [get, revision] = await runCommands(exchange, [
      { words: commandWords("GET", key), options },
      { words: commandWords("REVISION", key), options },
    ]);
    throwUnlessCommitted(get!);
    throwUnlessCommitted(revision!);
    if (get!.index !== revision!.index) continue;
    const value = get!.reply.kind === "bulk" ? get!.reply.value : undefined;
    return { value, revision: integerOf(revision!.reply), index: get!.index };
  }
  throw problem("OVERLOADED", "the state changed during each attempt to read value and revision; try again");
}

/**
 * Runs the commands atomically if the request's If-Match and If-None-Match conditions hold for `key`. Otherwise throws an
 * `HttpProblem` that names the key's current revision.
 */
async function writeIf(
  exchange: Exchange,
  key: Uint8Array,
  commands: readonly Words[],
): Promise<{ readonly replies: readonly Reply[]; readonly index: number; readonly headers: Headers }> {
  const conditions = conditionsOf(exchange, key);
  const words = [
    ...commandWords("TXN", ...(conditions.length === 0 ? [] : ["IF"])),
    ...conditions.flat(),
    ...commandWords("THEN"),
    ...commands.flatMap((command) => [...commandWords(command.length), ...command]),
    ...commandWords("ELSE", 2, "REVISION", key),
  ];
  const { reply, index } = await runCommand(exchange, prepareWrite(exchange, words));
  const [held, branch] = reply.kind === "array" ? reply.items : [];
  const replies = branch?.kind === "array" ? branch.items : [];
  const headers = { "Quorate-Index": String(index) };
  if (integerOf(held) === 1) return { replies, index, headers };
  const revision = integerOf(replies[0]);
  const found = revision === 0 ? "there is no such key" : `the key is at revision ${revision}`;
  throw problem("PRECONDITIONFAILED", `${found}; nothing was changed; read it again, then decide`, {
    headers: revision === 0 ? headers : { ...headers, ETag: etag(revision) },
  });
}

function conditionsOf(exchange: Exchange, key: Uint8Array): readonly Words[] {
  const match = exchange.header("if-match");
  const noneMatch = exchange.header("if-none-match");
  return [
    ...(match === undefined ? [] : [match === "*" ? commandWords("EXISTS", key) : revisionIs(key, "=", match)]),
    ...(noneMatch === undefined
      ? []
      : [noneMatch === "*" ? commandWords("MISSING", key) : revisionIs(key, "!=", noneMatch)]),
  ];
}

function revisionIs(key: Uint8Array, operator: "=" | "!=", header: string): Words {
  const [, revision] = /^"(\d{1,15})"$/.exec(header) ?? [];
  if (revision === undefined) throw badRequest('If-Match and If-None-Match take * or one ETag in quotes, such as "17"');
  return commandWords("REVISION", key, operator, revision);
}

/** Prepares a write command, with the session headers and the `withinMs` deadline of the request, if it has them. */
export function prepareWrite(exchange: Exchange, words: Words): PreparedCommand {
  const id = exchange.header("quorate-session");
  const sequence = exchange.headerWhole("Quorate-Seq", 1);
  const acknowledgedUpTo = exchange.headerWhole("Quorate-Ack", 0) ?? 0;
  const withinMs = exchange.queryWhole("withinMs", 0);
  if ((id === undefined) !== (sequence === undefined))
    throw badRequest("Quorate-Session and Quorate-Seq must be sent together");
  const notAfter = withinMs === undefined ? {} : { notAfter: exchange.server.replica.now() + withinMs };
  const session = id === undefined ? {} : { session: { id, sequence: sequence!, acknowledgedUpTo } };
  return { words, options: { ...notAfter, ...session }, withinMs };
}

async function bodyOf(exchange: Exchange): Promise<{ readonly value: Uint8Array; readonly ttlMs: number | undefined }> {
  const type = exchange.contentType;
  if (type === RAW) return { value: await exchange.body(), ttlMs: exchange.queryWhole("ttlMs", 1) };
  if (type !== "application/json")
    throw problem("MEDIATYPE", `send the value as ${RAW}, or as JSON with Content-Type: application/json`);
  const { value, ttlMs } = await exchange.json<{ readonly value: JsonWord; readonly ttlMs?: number }>(kvWrite);
  return { value: bytesOfWord(value, "value"), ttlMs: ttlMs ?? exchange.queryWhole("ttlMs", 1) };
}

function keyOf(exchange: Exchange): Uint8Array {
  return exchange.paramBytes("key");
}

function wantsJson(exchange: Exchange): boolean {
  return /\bapplication\/json\b/i.test(exchange.header("accept") ?? "");
}

const etag = (revision: number): string => `"${revision}"`;

const integerOf = (reply: Reply | undefined): number => (reply?.kind === "integer" ? Number(reply.value) : 0);
