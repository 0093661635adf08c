// Commands as values: the words, whether the command reads or writes, and how its reply is decoded. The methods of the
// client send one command each; pipelines, transactions, timers and fences combine several.
import type { JsonReply, JsonWord } from "./api.ts";
import { QuorateError } from "./errors.ts";

/** A key, value or argument. Text is sent as UTF-8, a number as its decimal digits. */
export type Word = string | number | bigint | Uint8Array;

/**
 * A command that is not sent yet, with the result type `R`. `cmd` builds commands, and `Client.run`, `pipeline` and
 * `transaction` send them.
 */
export interface Command<R = unknown> {
  readonly words: readonly Word[];
  /**
   * Whether the command reads or writes. The client may send a read any number of times. A write gets a sequence number, so that
   * the cluster applies it only once.
   */
  readonly kind: "read" | "write";
  readonly decode: (reply: JsonReply) => R;
  /**
   * For a blocking command, such as BLPOP, the longest time to wait for an element. It applies only if the command is sent alone,
   * and not in a pipeline or a transaction. The last argument of such a command must be its timeout in seconds.
   */
  readonly waitMs?: number;
}

/** The result type of a command: `ReplyOf<Command<number>>` is `number`. */
export type ReplyOf<C> = C extends Command<infer R> ? R : never;

/** The replies of several commands, in their order. */
export type RepliesOf<C extends readonly Command[]> = { -readonly [K in keyof C]: ReplyOf<C[K]> };

/** The built-in commands that only read. A test compares the list with the command table of the state machine. */
export const READS: ReadonlySet<string> = new Set(
  (
    "AUDIT.HEAD AUDIT.READ AUDIT.RULES " +
    "BITCOUNT BITFIELD_RO BITPOS CHANGES.RANGE CHANGES.READ CHANGES.SIZES CHANGES.VALUES DBSIZE DUMP ECHO ELECTION.WINNER " +
    "EVALSHA_RO EVAL_RO EXISTS EXPIRETIME FCALL_RO GEODIST GEOHASH GEOPOS GEORADIUSBYMEMBER_RO GEORADIUS_RO GEOSEARCH GET GETBIT " +
    "GETRANGE HEXISTS HEXPIRETIME HGET HGETALL HKEYS HLEN HMGET HPEXPIRETIME HPTTL HRANDFIELD HSCAN HSTRLEN HTTL HVALS " +
    "FEED.INFO FEED.LIST IMPORT.POSITION KEYS LCS LEVEL.GET LINDEX LLEN MEMORY " +
    "LOCK.HOLDER LPOS LRANGE MEMBER.LIST MGET OBJECT PANEL.GET PANEL.LIST PANEL.VOTERS PEXPIRETIME PFCOUNT PING PTTL PUBSUB RANDOMKEY RECEIPT.ENTRY REVISION SCAN SCARD SDIFF " +
    "SEMAPHORE.HOLDERS SESSION.KEY SESSION.LIST SESSION.OUTCOME SETTING.GET SINTER SINTERCARD SISMEMBER SMEMBERS SMISMEMBER " +
    "SORT_RO SRANDMEMBER SSCAN STREAM.LASTIDS STRLEN SUBSCRIBERS.LIST SUBSTR SUNION SYNC.READ TENANT.GET TENANT.LIST TIME TIMER.GET TIMER.LIST TOUCH TTL TXN.EXEC_RO TYPE " +
    "VOTE.BALLOTS VOTE.GET VOTE.LIST VOTE.RESULT VOTE.WAIT WORK.LIST XINFO XLEN XPENDING XRANGE " +
    "XREAD XREVRANGE ZCARD ZCOUNT ZDIFF ZINTER ZINTERCARD ZLEXCOUNT ZMSCORE ZRANDMEMBER ZRANGE ZRANGEBYLEX " +
    "ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION"
  ).split(" "),
);

export function read<R>(decode: (reply: JsonReply) => R, ...words: readonly Word[]): Command<R> {
  return checked({ kind: "read", words, decode });
}

export function write<R>(decode: (reply: JsonReply) => R, ...words: readonly Word[]): Command<R> {
  return checked({ kind: "write", words, decode });
}

/**
 * Returns the command, and throws if a word is not text, a number or bytes. Without this check, an object would be stored as
 * `[object Object]`.
 */
function checked<R>(command: Command<R>): Command<R> {
  for (const [at, word] of command.words.entries()) {
    if (/^(string|number|bigint)$/.test(typeof word) || (word as unknown) instanceof Uint8Array) continue;
    throw new QuorateError(
      "USAGE",
      `${nameOf(command)}: argument ${at} is ${word === null ? "null" : `of type ${typeof word}`}, and must be text, a number ` +
        "or bytes: store objects with client.json.set, or convert them with JSON.stringify",
    );
  }
  return command;
}

/**
 * Builds a command from its words, and decides by its name whether it reads or writes. A command that is not built in counts as a
 * write.
 */
export function byName<R>(decode: (reply: JsonReply) => R, words: readonly Word[]): Command<R> {
  const [name] = words;
  if (typeof name !== "string" || name === "")
    throw new QuorateError("USAGE", 'the first argument is the name of the command: command("SET", "key", "value")');
  return checked({ kind: READS.has(name.toUpperCase()) ? "read" : "write", words, decode });
}

export function nameOf({ words: [name] }: Command): string {
  return String(name).toUpperCase();
}

export function toJsonWord(word: Word): JsonWord {
  if (typeof word === "string") return word;
  if (word instanceof Uint8Array) return { base64: toBase64(word) };
  return String(word);
}

export function fromJsonWord(word: JsonWord): string | Uint8Array {
  return typeof word === "object" ? fromBase64(word.base64) : String(word);
}

export function toBytes(word: Word): Uint8Array {
  return word instanceof Uint8Array ? word : new TextEncoder().encode(String(word));
}

export function toBase64(bytes: Uint8Array): string {
  let text = "";
  // The number of arguments of a call is limited.
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return btoa(text);
}

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
}

/** An object that sends commands to the cluster: a client, or a wrapper around one, such as `client.bytes`. */
export interface Sender {
  run<R>(command: Command<R>): Promise<R>;
}
