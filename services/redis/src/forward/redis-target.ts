// Writes to a cluster or a Redis server. One key has the owner, the source and the position. Each write compares that key with the value
// that this connector has written last, and changes it atomically with the data. So a write that arrives twice or late has no effect.
import { randomUUID } from "node:crypto";
import { type ByteString, quote, utf8 } from "@quorate/machine";
import { itemsOf, READERS } from "../client/read-value.ts";
import { RespError } from "../client/resp-client.ts";
import { isBookkeeping, isMark, POSITION_KEYS, RESET } from "../module/feeds/format.ts";
import { Link, wordsOf } from "./link.ts";
import {
  ForwardError,
  fenced,
  Interrupted,
  type Item,
  type RedisEndpoint,
  Refused,
  type SideOptions,
  type Stored,
  type Target,
} from "./sides.ts";

/**
 * The Lua script that applies a batch of commands to a Redis server, and updates the key that stores the position up to which the
 * source has been copied. Redis rolls back neither a transaction nor a script. So if a command fails, the earlier commands stay
 * applied, and the script stores the position after the last of them.
 *
 * Arguments: the expected old value of that key, the prefix of its new value, and the position after the whole batch; then for
 * each command the position after it, its number of words, and its words.
 */
const SCRIPT = `if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 0 end
local at, reached = 4, nil
while at <= #ARGV do
  local last = at + 1 + tonumber(ARGV[at + 1])
  local reply = redis.pcall(unpack(ARGV, at + 2, last))
  if type(reply) == 'table' and reply.err then
    if reached then redis.call('SET', KEYS[1], ARGV[2] .. reached) end
    return reply
  end
  reached, at = ARGV[at], last + 1
end
redis.call('SET', KEYS[1], ARGV[2] .. ARGV[3])
return 1`;
/**
 * The maximum number of words in a command that is written to a Redis server. A Lua script runs these commands, and Lua's
 * `unpack` cannot return many more values.
 */
const SCRIPT_WORDS_MAX = 7900;
const SCAN_COUNT = 1000;
const TOO_LARGE = /exceeds the limit of|is larger than|may have at most|Protocol error/;

interface Step {
  readonly words: readonly ByteString[];
  readonly position: string;
}

export class RedisTarget implements Target {
  readonly #link: Link;
  readonly #endpoint: RedisEndpoint;
  readonly #options: SideOptions;
  readonly #key: ByteString;
  readonly #token = randomUUID();
  #isOwner = false;
  #isCluster = false;
  /**
   * The last known value of the Redis key in which the target stores the position up to which the source has been copied. Empty
   * if that key is missing.
   */
  #value = "";
  /**
   * The first part of the value of the position key, the key in the target Redis server that stores how far the source has been
   * copied. This part consists of the random token of this process and the identity of the source. The position itself follows
   * it.
   */
  #head = "";
  /**
   * The position up to which the source has been copied, as last stored in the target. It is empty before the first entry is
   * copied.
   */
  #position = "";

  constructor(endpoint: RedisEndpoint, options: SideOptions) {
    this.#link = new Link(endpoint, "target");
    this.#endpoint = endpoint;
    this.#options = options;
    this.#key = POSITION_KEYS + utf8(options.name) + (endpoint.kind === "stream" ? `:${endpoint.name}` : "");
  }

  async open(source: string, resume: (stored: Stored | undefined) => string | undefined): Promise<string | undefined> {
    await this.#link.open();
    const [probe] = await this.#link.send([["TXN", "IF", "MISSING", this.#key]]);
    this.#isCluster = !(probe instanceof RespError);
    if (probe instanceof RespError && !/unknown command/.test(probe.message)) throw this.#link.failure("TXN", probe);
    this.#value = await this.#read();
    const [, from, position] = /^\S+ (\S+) (.*)$/s.exec(this.#value) ?? [];
    if (this.#value !== "" && from === undefined)
      throw new ForwardError(
        `the key ${quote(this.#key)} of the target is not a position; give the connector another --name`,
      );
    const start = resume(position ? { source: Buffer.from(from!, "base64url").toString(), position } : undefined);
    this.#head = `${this.#token} ${Buffer.from(source).toString("base64url")} `;
    await this.#apply([], start ?? "");
    this.#isOwner = true;
    return start;
  }

  async check(): Promise<void> {
    await this.#read();
  }

  async #read(): Promise<ByteString> {
    const value = String((await this.#link.run("GET", this.#key)) ?? "");
    if (!this.#isOwner || value.startsWith(this.#token)) return value;
    if (value !== "") throw fenced(this.#options.name);
    throw new ForwardError(
      `the position ${quote(this.#key)} was removed from the target; a new connector begins at the start of the source`,
    );
  }

  async write(items: readonly Item[], end: string): Promise<void> {
    let steps: Step[] = [];
    for (const { change, fields, position } of items) {
      if (this.#endpoint.kind === "stream")
        steps.push({ words: ["XADD", this.#endpoint.name, "*", ...fields], position });
      else if (!isMark(change!.words[0]!)) steps.push({ words: change!.words, position });
      else if (change!.words[0] === RESET) {
        if (steps.length > 0) await this.#apply(steps, steps.at(-1)!.position);
        await this.#removeKeys(change!.words[1]!);
        await this.#apply([], position);
        steps = [];
      }
    }
    await this.#apply(steps, end);
  }

  /**
   * Deletes the keys that have the feed's prefix from the target server, before the feed sends all keys again. It does not
   * advance the position in the feed that is stored in the target, because it is harmless to repeat the deletion after a failure.
   * Locks are not deleted, because they were taken on the target and are not copies from the feed.
   */
  async #removeKeys(prefix: ByteString): Promise<void> {
    const pattern = `${prefix.replace(/[*?[\]\\]/g, "\\$&")}*`;
    let cursor = "0";
    do {
      const [next, found] = itemsOf(
        await this.#link.run("SCAN", cursor, "MATCH", pattern, "COUNT", String(SCAN_COUNT)),
      );
      cursor = String(next);
      const names = (found as readonly ByteString[]).filter((key) => !isBookkeeping(key));
      const types = await this.#link.send(names.map((key) => ["TYPE", key]));
      const keys = names.filter((_, at) => String(types[at]) in READERS);
      if (keys.length === 0) continue;
      if (this.#position === "" && !this.#options.replaces)
        throw new ForwardError(
          `the target has keys with the prefix of the feed, such as ${quote(keys[0]!)}; --replace deletes them`,
        );
      const position = this.#position;
      await this.#apply(
        keys.map((key) => ({ words: ["UNLINK", key], position })),
        position,
      );
    } while (cursor !== "0");
  }

  async #apply(steps: readonly Step[], position: string): Promise<void> {
    const [reply] = await this.#link.send([
      this.#isCluster ? this.#transaction(steps, position) : this.#script(steps, position),
    ]);
    if (reply instanceof RespError && steps.length === 0) throw this.#link.failure("the position", reply);
    if (reply instanceof RespError) throw new Refused(wordsOf(reply), TOO_LARGE.test(reply.message));
    if ((this.#isCluster ? itemsOf(reply)[0] : reply) !== 1) {
      await this.#read();
      throw new Interrupted("another write has changed the position in the target");
    }
    this.#value = this.#head + position;
    this.#position = position;
  }

  #transaction(steps: readonly Step[], position: string): readonly ByteString[] {
    const condition = this.#value === "" ? ["MISSING", this.#key] : ["VALUE", this.#key, "=", this.#value];
    const command = ["TXN", "IF", ...condition, "THEN", "3", "SET", this.#key, this.#head + position];
    for (const { words } of steps) {
      command.push(String(words.length));
      for (const word of words) command.push(word);
    }
    return command;
  }

  #script(steps: readonly Step[], end: string): readonly ByteString[] {
    const command = ["EVAL", SCRIPT, "1", this.#key, this.#value, this.#head, end];
    for (const { words, position } of steps) {
      if (words.length > SCRIPT_WORDS_MAX)
        throw new Refused(`a script of Redis can pass at most ${SCRIPT_WORDS_MAX} words to a command`);
      command.push(position, String(words.length), ...words);
    }
    return command;
  }

  async close(): Promise<void> {
    this.#link.close();
  }
}
