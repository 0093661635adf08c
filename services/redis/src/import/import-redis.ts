// Copies the keys of a running Redis server into a cluster, over the Redis protocol on both sides.
//
// A key appears in the cluster as a whole: small values are written by one transaction, large ones under another name that is
// renamed at the end. So an import that was interrupted can be repeated.
import { type ByteString, configOf, DATABASES, DEFAULT_CONFIG, type MachineConfig, quote } from "@quorate/machine";
import { PART_BYTES, READERS, type Step } from "./read-value.ts";
import { ConnectionLost, type RespAddress, RespClient, RespError, type RespReply } from "./resp-client.ts";

export interface ImportOptions {
  readonly source: RespAddress;
  readonly target: RespAddress;
  /** The only database to import. Default: all databases. */
  readonly database: number | undefined;
  /** Whether to replace keys that the cluster already has. By default, they are kept. */
  readonly replace: boolean;
  /** Called for each key that was not copied. */
  readonly report: (problem: string) => void;
}

export interface ImportCounts {
  /** The number of keys that the Redis server had when the import began. */
  total: number;
  copied: number;
  bytes: number;
  /** The number of keys that were skipped because the cluster already had them. */
  kept: number;
  failed: number;
}

/** The number of keys that are copied concurrently. */
const CONCURRENCY = 64;
/**
 * The number of words (command names and arguments) above which the commands that write one imported key are split into several
 * transactions. The cluster's limits allow a transaction with a few times as much work.
 */
const PART_WORDS = 2000;
const SCAN_COUNT = 1000;
const RETRY_MS = 20;
const RETRY_MS_MAX = 2000;
const RETRIES = 12;

/** The pattern of errors that mean that a command was not applied and may succeed if retried a little later. */
const TEMPORARY = /^(TRYAGAIN|LOADING|WINDOW) |; retry$/;

/** Copies the keys of a Redis server into a cluster. Updates `counts` while it runs. */
export async function importRedis(options: ImportOptions, counts: ImportCounts): Promise<void> {
  const source = await RespClient.connect(options.source);
  try {
    const target = await RespClient.connect(options.target);
    try {
      if ((await target.send(["CHANGES.RANGE"])) instanceof RespError)
        throw new ConnectionLost(`${options.target.host}:${options.target.port} is not a replica of Quorate`);
      const config = await findLimits(target);
      const databases = await findDatabases(source, options);
      for (const { keys } of databases) counts.total += keys;
      for (const { database } of databases) {
        await Promise.all([source, target].map((client) => client.run("SELECT", String(database))));
        await new DatabaseImport({ source, target, config, database, options, counts }).run();
      }
    } finally {
      target.close();
    }
  } finally {
    source.close();
  }
}

/** Reads the size limits of the target cluster. Returns the default limits if the user may not read the parameters. */
async function findLimits(target: RespClient): Promise<MachineConfig> {
  const reply = await target.send(["CONFIG", "GET", "proto-max-bulk-len"]);
  if (reply instanceof RespError) return DEFAULT_CONFIG;
  return configOf({ ...DEFAULT_CONFIG, valueBytesMax: Number((reply as readonly RespReply[])[1]) });
}

/**
 * Returns the databases of the Redis server that have keys, with the number of keys in each. A database that the cluster does not
 * have is reported and left out.
 */
async function findDatabases(
  source: RespClient,
  { database: only, report }: ImportOptions,
): Promise<readonly { readonly database: number; readonly keys: number }[]> {
  const found: { readonly database: number; readonly keys: number }[] = [];
  for (let database = only ?? 0; database === only || only === undefined; database++) {
    const selected = await source.send(["SELECT", String(database)]);
    if (selected instanceof RespError && database === (only ?? 0) && database !== 0) throw selected;
    // A Redis cluster has only database 0, and may refuse to select it.
    if (selected instanceof RespError && database !== 0) break;
    const keys = Number(await source.run("DBSIZE"));
    if (keys > 0 && database >= DATABASES)
      report(`database ${database} with ${keys} keys: the cluster has databases 0 to ${DATABASES - 1}`);
    else if (keys > 0) found.push({ database, keys });
  }
  return found;
}

interface DatabaseParts {
  readonly source: RespClient;
  readonly target: RespClient;
  readonly config: MachineConfig;
  readonly database: number;
  readonly options: ImportOptions;
  readonly counts: ImportCounts;
}

/** The error for a key that cannot be copied. The message gives the reason. */
class NotCopied extends Error {
  override readonly name: string = "NotCopied";
}

class DatabaseImport {
  readonly #parts: DatabaseParts;

  constructor(parts: DatabaseParts) {
    this.#parts = parts;
  }

  async run(): Promise<void> {
    const { source, target } = this.#parts;
    const names = Array.from({ length: CONCURRENCY }, (_, worker) => partialName(worker));
    // An interrupted import may have left these temporary keys.
    await target.run("DEL", ...names);
    let cursor = "0";
    do {
      const [next, found] = (await source.run("SCAN", cursor, "COUNT", String(SCAN_COUNT))) as readonly RespReply[];
      cursor = String(next);
      const keys = [...(found as readonly ByteString[])];
      const workers = names.map(async (partial) => {
        for (let key = keys.pop(); key !== undefined; key = keys.pop()) await this.#copy(key, partial);
      });
      await Promise.all(workers);
    } while (cursor !== "0");
  }

  async #copy(key: ByteString, partial: ByteString): Promise<void> {
    const { source, target, options, counts } = this.#parts;
    try {
      const [type, exists] = await Promise.all([source.run("TYPE", key), target.run("EXISTS", key)]);
      if (exists === 1 && !options.replace) counts.kept++;
      else if (type !== "none") await this.#copyValue(key, String(type), partial);
    } catch (error) {
      if (!(error instanceof NotCopied || error instanceof RespError)) throw error;
      counts.failed++;
      this.#report(key, `was not copied: ${error.message}`);
      await this.#remove(partial);
    }
  }

  async #copyValue(key: ByteString, type: string, partial: ByteString): Promise<void> {
    const { source, config, options, counts } = this.#parts;
    const reader = READERS[type];
    if (reader === undefined) throw new NotCopied(`Quorate has no type ${type}`);
    let isPartial = false;
    let steps: Step[] = [];
    let [bytes, count, total] = [0, 0, 0];
    for await (const step of reader(source, key)) {
      const words = step(key);
      const size = sizeOf(words, config);
      if (steps.length > 0 && (bytes + size > PART_BYTES || count + words.length > PART_WORDS)) {
        await this.#write(isPartial ? steps : [(name) => ["DEL", name], ...steps], partial);
        [isPartial, steps, bytes, count] = [true, [], 0, 0];
      }
      steps.push(step);
      count += words.length;
      bytes += size;
      total += size;
    }
    const [ttl, time] = await Promise.all([source.run("PTTL", key), source.run("TIME")]);
    // The key has expired or was deleted while it was read.
    if (ttl === -2 || (steps.length === 0 && !isPartial)) {
      if (isPartial) await this.#remove(partial);
      return;
    }
    if (Number(ttl) >= 0) steps.push((name) => ["PEXPIREAT", name, String(millis(time) + Number(ttl))]);
    if (isPartial) {
      await this.#write(steps, partial);
      steps = [() => ["RENAME", partial, key]];
    } else if (options.replace) steps.unshift((name) => ["DEL", name]);
    const isWritten = await this.#write(steps, key, options.replace ? [] : ["IF", "MISSING", key]);
    if (!isWritten && isPartial) await this.#remove(partial);
    if (!isWritten) counts.kept++;
    else {
      counts.copied++;
      counts.bytes += total;
    }
  }

  /** Deletes the temporary key in which the parts of a large value were collected. */
  async #remove(partial: ByteString): Promise<void> {
    await this.#write([(name) => ["DEL", name]], partial);
  }

  /**
   * Writes to `key` in the cluster with one transaction, whose commands the functions in `steps` build. Returns false if
   * `condition` did not hold, so that nothing was written.
   */
  async #write(steps: readonly Step[], key: ByteString, condition: readonly ByteString[] = []): Promise<boolean> {
    const commands = steps.map((step) => step(key)).flatMap((words) => [String(words.length), ...words]);
    for (let attempt = 0; ; attempt++) {
      const reply = await this.#parts.target.send(["TXN", ...condition, "THEN", ...commands]);
      if (!(reply instanceof RespError)) return (reply as readonly RespReply[])[0] === 1;
      if (reply.message.startsWith("INDETERMINATE"))
        throw new ConnectionLost(`the cluster did not answer in time (${reply.message})`);
      if (attempt === RETRIES || !TEMPORARY.test(reply.message)) throw reply;
      const pauseMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** attempt) * (0.5 + Math.random() / 2);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }

  #report(key: ByteString, what: string): void {
    this.#parts.options.report(`key ${quote(key)} in database ${this.#parts.database} ${what}`);
  }
}

/** Converts the reply of TIME to Unix time in milliseconds. */
function millis(time: RespReply): number {
  const [seconds, micros] = time as readonly RespReply[];
  return Number(seconds) * 1000 + Math.floor(Number(micros) / 1000);
}

const partialName = (worker: number): ByteString => `quorate:import:${worker}`;

function sizeOf(words: readonly ByteString[], { commandBytesMax, valueBytesMax }: MachineConfig): number {
  const largest = words.reduce((max, { length }) => Math.max(max, length), 0);
  if (largest > valueBytesMax) throw new NotCopied(`a value has ${largest} bytes, and the limit is ${valueBytesMax}`);
  const bytes = words.reduce((sum, { length }) => sum + length, 0);
  // The rest of the transaction also needs room.
  if (bytes > commandBytesMax - PART_BYTES)
    throw new NotCopied(`a field and its value have ${bytes} bytes, and the limit is ${commandBytesMax - PART_BYTES}`);
  return bytes;
}
