// Writes imported keys to a cluster, over the Redis protocol.
//
// A key appears in the cluster as a whole: small values are written by one transaction, large ones under another name that is
// renamed at the end. So an import that was interrupted can be repeated. All imports use the same temporary names, so that
// they remove the keys of an interrupted one. A second key names the owner of each, so that two imports cannot mix their values.
import { randomUUID } from "node:crypto";
import {
  type ByteString,
  configOf,
  DATABASES,
  DEFAULT_CONFIG,
  EXPIRE_AT_MAX,
  type MachineConfig,
  quote,
} from "@quorate/machine";
import { printAddress } from "@quorate/server";
import { indexesOf, NotCopied, PART_BYTES, type Step } from "../client/read-value.ts";
import { ConnectionLost, RespClient, RespError, type RespReply, type Servers } from "../client/resp-client.ts";
import { isFeedKey } from "../module/feeds/format.ts";

export interface ImportOptions {
  readonly target: Servers;
  /** The glob pattern of the keys to import. Default: all keys, and the functions. */
  readonly match: ByteString | undefined;
  /** Whether to replace keys that the cluster already has. By default, they are kept. */
  readonly replace: boolean;
  /** Whether to check the keys against the limits of the cluster, without writing them. */
  readonly isDryRun: boolean;
  /** Called for each key that could not be copied. */
  readonly report: (problem: string) => void;
  /** Called for each key, library, search index and tenant that the import leaves out by design. */
  readonly note: (omission: string) => void;
}

export interface ImportCounts {
  /** The number of keys to import, as far as it is known. */
  total: number;
  copied: number;
  bytes: number;
  /** The number of keys that were skipped because the cluster already had them. */
  kept: number;
  /** The number of keys that have expired or were deleted before they could be copied. */
  gone: number;
  failed: number;
}

/**
 * The number of words (command names and arguments) above which the commands that write one imported key are split into several
 * transactions. The cluster's limits allow a transaction with a few times as much work.
 */
export const PART_WORDS = 2000;
/** The number of large values that can be written concurrently. */
export const PARTIAL_KEYS = 64;
const RETRY_MS = 20;
const RETRY_MS_MAX = 2000;
const RETRIES = 12;

/** The pattern of errors that mean that a command was not applied and may succeed if retried a little later. */
const TEMPORARY = /^(TRYAGAIN|LOADING|WINDOW) /;

/** The exception with which the steps of a key say that the key has expired or was deleted while it was read. */
export class KeyGone extends Error {
  override readonly name: string = "KeyGone";
}

const partialName = (worker: number): ByteString => `quorate:import:${worker}`;
const ownerName = (partial: ByteString): ByteString => `${partial}:owner`;
const KEPT = "exists already, and stays as it is";
const PARTIAL_LOST =
  "a second import or an eviction has removed its first parts; run one import at a time, and repeat this one";

/** Runs `work` with a writer, and closes the writer's connection afterwards. */
export async function withWriter(
  options: ImportOptions,
  counts: ImportCounts,
  work: (writer: ImportWriter) => Promise<void>,
): Promise<void> {
  using target = await RespClient.connectAny(options.target);
  const probe = await target.send(["CHANGES.RANGE"]);
  if (probe instanceof RespError && probe.message.startsWith("NOAUTH"))
    throw new ConnectionLost("the cluster of --to needs a password; set QUORATE_TOKEN");
  if (probe instanceof RespError)
    throw new ConnectionLost(`${options.target.addresses.map(printAddress).join()} is not a replica of Quorate`);
  await work(new ImportWriter(target, limitsIn(await target.send(LIMITS_QUERY)), options, counts));
}

export const LIMITS_QUERY: readonly string[] = ["CONFIG", "GET", "proto-max-bulk-len"];

/** Returns the size limits of a cluster from its reply to `LIMITS_QUERY`, or the default ones if the user may not read them. */
export function limitsIn(reply: RespReply): MachineConfig {
  if (reply instanceof RespError) return DEFAULT_CONFIG;
  return configOf({ ...DEFAULT_CONFIG, valueBytesMax: Number((reply as readonly RespReply[])[1]) });
}

export class ImportWriter {
  readonly #target: RespClient;
  readonly #config: MachineConfig;
  readonly #options: ImportOptions;
  readonly #counts: ImportCounts;
  readonly #token = randomUUID();
  #database = 0;

  constructor(target: RespClient, config: MachineConfig, options: ImportOptions, counts: ImportCounts) {
    this.#target = target;
    this.#config = config;
    this.#options = options;
    this.#counts = counts;
  }

  /** Selects the database of the following keys. No key may be in progress. */
  async select(database: number): Promise<void> {
    this.#database = database;
    if (database >= DATABASES) return;
    await this.#target.run("SELECT", String(database));
    // An interrupted import may have left these temporary keys.
    const partials = Array.from({ length: PARTIAL_KEYS }, (_, worker) => partialName(worker));
    await this.#write([() => ["DEL", ...partials, ...partials.map(ownerName)]], "");
  }

  /** Returns whether the import leaves a key out because only a feed may write it, and removes it from the total then. */
  omits(key: ByteString): boolean {
    if (!isFeedKey(key)) return false;
    this.#counts.total--;
    this.#options.note(omissionOf(key, this.#database));
    return true;
  }

  /** Returns whether a key need not be read because the cluster keeps its own, and counts it then. */
  async keeps(key: ByteString): Promise<boolean> {
    if (this.#options.replace || this.#database >= DATABASES) return false;
    const exists = (await this.#target.send(["EXISTS", key])) === 1;
    if (exists) this.#keep(key);
    return exists;
  }

  /** Writes a key, or reports why it cannot. Concurrent calls with large values need different numbers as `worker`. */
  async copy(key: ByteString, source: Iterable<Step> | AsyncIterable<Step>, worker: number): Promise<void> {
    const counts = this.#counts;
    const partial = partialName(worker);
    const isOwn = ["VALUE", ownerName(partial), "=", this.#token];
    const claim: Step = () => ["SET", ownerName(partial), this.#token];
    const release: Step = () => ["DEL", partial, ownerName(partial)];
    // An extra field keeps a hash whose first fields have all expired, so a missing key always means that parts are lost.
    const pin: Step = () => ["HSET", partial, this.#token, ""];
    const unpin: Step = () => ["HDEL", key, this.#token];
    const rename: Step = () => ["RENAME", partial, key];
    let isPartial = false;
    let isHash = false;
    const writePart = async (steps: readonly Step[]): Promise<void> => {
      const isIntact = [...isOwn, "EXISTS", partial];
      if (!isPartial) await this.#write([claim, remove, ...(isHash ? [pin] : []), ...steps], partial);
      else if (!(await this.#write(steps, partial, isIntact))) throw new NotCopied(PARTIAL_LOST);
      isPartial = true;
    };
    try {
      checkKey(this.#database, key, this.#config);
      let steps: Step[] = [];
      let bytes = 0;
      let count = 0;
      let total = 0;
      for await (const step of source) {
        const words = step(key);
        const size = checkedSize(words, this.#config);
        if (steps.length > 0 && (bytes + size > PART_BYTES || count + words.length > PART_WORDS)) {
          await writePart(steps);
          [steps, bytes, count] = [[], 0, 0];
        }
        isHash ||= words[0] === "HSET";
        steps.push(step);
        count += words.length;
        bytes += size;
        total += size;
      }
      if (steps.length === 0) throw new KeyGone();
      const { replace } = this.#options;
      if (isPartial) await writePart(steps);
      const last = isPartial ? [rename, ...(isHash ? [unpin] : []), release] : replace ? [remove, ...steps] : steps;
      if (await this.#write(last, key, [...(isPartial ? isOwn : []), ...(replace ? [] : ["MISSING", key])])) {
        counts.copied++;
        counts.bytes += total;
        return;
      }
      if (isPartial && !(await this.#write([release], partial, isOwn))) throw new NotCopied(PARTIAL_LOST);
      this.#keep(key);
      return;
    } catch (error) {
      if (error instanceof KeyGone) counts.gone++;
      else this.fail(key, error);
    }
    if (isPartial) await this.#write([release], partial, isOwn);
  }

  /** Loads a library of functions. A library that the cluster already has is treated like a key that it has. */
  async loadLibrary(source: ByteString): Promise<void> {
    const words = ["FUNCTION", "LOAD", ...(this.#options.replace ? ["REPLACE"] : []), source];
    try {
      checkedSize(words, this.#config);
      await this.#write([() => words], "");
    } catch (error) {
      const library = `the library ${quote(source.slice(0, 200).split("\n")[0]!)}`;
      if (error instanceof RespError && /Library '\w{1,4096}' already exists/.test(error.message))
        this.#options.note(`${library} ${KEPT}`);
      else this.#fail(library, error);
    }
  }

  /** Names those of the source's search indexes that a database lacks. Call it after the last key, because it selects that database. */
  async noteIndexes(database: number, names: readonly ByteString[]): Promise<void> {
    // A tenant has only database 0.
    const isMissing = (await this.#target.send(["SELECT", String(database)])) instanceof RespError;
    const own = isMissing ? [] : await indexesOf(this.#target);
    for (const name of names.filter((each) => !own.includes(each)))
      this.#options.note(`search index ${quote(name)} in database ${database} is left out; create it with FT.CREATE`);
  }

  #keep(key: ByteString): void {
    this.#counts.kept++;
    this.#options.note(`key ${quote(key)} in database ${this.#database} ${KEPT}`);
  }

  /** Reports that a key is not copied. Throws `error` if it concerns more than that key. */
  fail(key: ByteString, error: unknown): void {
    this.#fail(`key ${quote(key)} in database ${this.#database}`, error);
  }

  #fail(what: string, error: unknown): void {
    if (!(error instanceof NotCopied || error instanceof RespError)) throw error;
    this.#counts.failed++;
    this.#options.report(`${what} ${this.#options.isDryRun ? "cannot be" : "was not"} copied: ${error.message}`);
  }

  /**
   * Writes to `key` in the cluster with one transaction, whose commands the functions in `steps` build. Returns false if
   * `conditions` did not hold, so that nothing was written.
   */
  async #write(steps: readonly Step[], key: ByteString, conditions: readonly ByteString[] = []): Promise<boolean> {
    if (this.#options.isDryRun) return true;
    const commands = steps.map((step) => step(key)).flatMap((words) => [String(words.length), ...words]);
    for (let attempt = 0; ; attempt++) {
      const reply = await this.#target.send([
        "TXN",
        ...(conditions.length > 0 ? ["IF"] : []),
        ...conditions,
        "THEN",
        ...commands,
      ]);
      if (!(reply instanceof RespError)) return (reply as readonly RespReply[])[0] === 1;
      if (reply.message.startsWith("INDETERMINATE"))
        throw new ConnectionLost(`the cluster did not answer in time (${reply.message})`);
      if (attempt === RETRIES || !TEMPORARY.test(reply.message)) throw reply;
      const pauseMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** attempt) * (0.5 + Math.random() / 2);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}

export const omissionOf = (key: ByteString, database: number): string =>
  `key ${quote(key)} in database ${database} is left out, because its name is reserved for the stream of a feed`;

const remove: Step = (name) => ["DEL", name];

/** Throws `NotCopied` if the cluster cannot have a key with this name in this database. */
export function checkKey(database: number, key: ByteString, { keyBytesMax }: MachineConfig): void {
  if (database >= DATABASES) throw new NotCopied(`the cluster has databases 0 to ${DATABASES - 1}`);
  if (key.length > keyBytesMax) throw new NotCopied(`the key exceeds the maximum of ${keyBytesMax} bytes`);
}

export const sizeOf = (words: readonly ByteString[]): number => words.reduce((sum, { length }) => sum + length, 0);

/** Returns the size of a command that writes a part of a key. Throws `NotCopied` if the command exceeds a limit of the cluster. */
export function checkedSize(words: readonly ByteString[], { commandBytesMax, valueBytesMax }: MachineConfig): number {
  const largest = words.reduce((max, { length }) => Math.max(max, length), 0);
  if (largest > valueBytesMax) throw new NotCopied(`a value has ${largest} bytes, and the limit is ${valueBytesMax}`);
  if (words[0] === "PEXPIREAT" && Number(words[2]) > EXPIRE_AT_MAX)
    throw new NotCopied("it expires after the year 10889");
  const bytes = sizeOf(words);
  // The rest of the transaction also needs room.
  if (bytes > commandBytesMax - PART_BYTES)
    throw new NotCopied(`a field and its value have ${bytes} bytes, and the limit is ${commandBytesMax - PART_BYTES}`);
  return bytes;
}
