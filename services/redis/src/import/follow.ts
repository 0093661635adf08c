// Follows a Redis server as its replica: copies its RDB file into a cluster, and then applies its commands.
//
// The cluster is in import mode meanwhile, so only the commands of Redis remove keys. Each transaction of Redis is applied exactly
// once and as a whole, and is acknowledged only after its commit. A refused command stops the import.
import { setTimeout as pause, setImmediate } from "node:timers/promises";
import { type MachineConfig, quote } from "@quorate/machine";
import { NotCopied, PART_BYTES, placeOf } from "../client/read-value.ts";
import { ConnectionLost, RespClient, RespError, type Servers } from "../client/resp-client.ts";
import { ForwardError } from "../forward/sides.ts";
import { isFeedKey } from "../module/feeds/format.ts";
import { CommandStream, refusal, type Transaction, type Words } from "./command-stream.ts";
import { FollowTarget, type Position, type Refusal } from "./follow-target.ts";
import { checkedSize, checkKey, omissionOf, sizeOf } from "./import-writer.ts";
import { FullCopyNeeded, type Place, PrimaryLink } from "./primary-link.ts";
import { RdbFile } from "./rdb-file.ts";

export interface FollowOptions {
  readonly source: Servers;
  readonly target: Servers;
  /** Whether to empty a cluster that has other keys than those of an import that can be resumed. */
  readonly replace: boolean;
  /** The signal to stop the import. */
  readonly until: AbortSignal;
  /** Whether that signal is the switch. If not, the import stops without ending import mode, so that it can be resumed. */
  readonly isSwitch: () => boolean;
  /** Runs when the cluster has all commands, before import mode ends. If it throws, the import does not end. */
  readonly beforeEnd: () => Promise<void>;
  readonly report: (message: string) => void;
}

export type FollowProgress =
  | { readonly phase: "receiving"; readonly bytes: number }
  | { readonly phase: "copying"; readonly copied: number; readonly total: number }
  | {
      readonly phase: "following";
      /** The offset up to which the cluster has committed the commands. */
      readonly offset: number;
      readonly received: number;
      readonly lagMs: number;
      readonly isConnected: boolean;
    };

/** The most commands of one write. The number is halved while writes exceed a limit of the cluster. */
const BATCH_COMMANDS = 2000;
/** How long Redis must be without a write for the import to end. */
const QUIET_MS = 100;
const REFUSED_KEYS_SHOWN = 100;
const RESUME = "The cluster stays in import mode. Run the import again to continue";

/** A group of commands that must not be split, with the position after it. */
interface Unit extends Pick<Transaction, "bytes" | "commands"> {
  readonly position: Position;
  /** The database that is selected after the commands. */
  readonly database: number;
  readonly start?: number;
}

export class Follower {
  readonly #options: FollowOptions;
  readonly #target: FollowTarget;
  #link: PrimaryLink | undefined;
  #copy: { copied: number; total: number } | undefined;
  /** The offset up to which the cluster has committed; undefined until the first copy is complete. */
  #offset: number | undefined;
  #database = 0;
  /** The number of commands that have changed data. */
  #writes = 0;
  #batchCommands = BATCH_COMMANDS;

  constructor(options: FollowOptions) {
    this.#options = options;
    this.#target = new FollowTarget(options.target, options.report);
  }

  get progress(): FollowProgress {
    const link = this.#link;
    const offset = this.#offset;
    if (link?.place !== undefined && offset !== undefined)
      return {
        phase: "following",
        offset,
        received: link.place.offset,
        lagMs: link.lagMs,
        isConnected: link.isConnected,
      };
    return this.#copy === undefined
      ? { phase: "receiving", bytes: link?.fileBytes ?? 0 }
      : { phase: "copying", ...this.#copy };
  }

  /** Runs until the signal `until`, and resolves with the last offset if Redis has no later writes. Throws otherwise. */
  async run(): Promise<number> {
    const { replace, report } = this.#options;
    try {
      const { position, hasKeys, config } = await this.#target.open();
      if (position === undefined && hasKeys && !replace)
        throw new ForwardError("the cluster has keys, and no import to resume; --replace deletes all its keys first");
      let from = position === undefined || "copied" in position ? undefined : position;
      for (let empties = position !== undefined || replace; ; empties = true) {
        try {
          return await this.#follow(from, empties, config);
        } catch (error) {
          if (!(error instanceof FullCopyNeeded)) throw error;
          if (!replace) throw new ForwardError(`${error.message}; add --replace to copy all keys again`);
          report(`${error.message}; copying all keys again`);
          from = undefined;
        }
      }
    } finally {
      this.#target.close();
    }
  }

  async #follow(
    from: (Place & { database: number }) | undefined,
    empties: boolean,
    config: MachineConfig,
  ): Promise<number> {
    const { source, report, until } = this.#options;
    const link = (this.#link = new PrimaryLink(source, from, report));
    [this.#copy, this.#offset, this.#database] = [undefined, undefined, from?.database ?? 0];
    try {
      while (link.start === undefined) {
        this.#checkStop();
        await link.changed(until);
      }
      const { file, id, offset } = link.start;
      const rdb = file && new RdbFile(file.descriptor, "the RDB file of Redis");
      if (rdb !== undefined) await this.#copyFile(rdb, empties, config);
      link.dropFile();
      const database = rdb?.streamDatabase ?? this.#database;
      // This write also stops an earlier process that still runs.
      await this.#write([{ commands: [], bytes: 0, database, position: { id, offset, database } }]);
      const stream = new CommandStream(() => link.spool.take(), offset, database, config);
      while (!until.aborted) if (!(await this.#applyNext(stream))) await link.changed(until);
      if (!this.#options.isSwitch()) throw new ForwardError(`the import was stopped without Ctrl-C. ${RESUME}`);
      return await this.#end(stream);
    } finally {
      link.close();
    }
  }

  #checkStop(): void {
    if (this.#options.until.aborted)
      throw new ForwardError("the import was stopped before its first copy was complete; run it again");
  }

  /** Throws if the cluster would refuse a key of the file, because the later commands of Redis may depend on every key. */
  async #checkFile(file: RdbFile, config: MachineConfig): Promise<void> {
    const copy = (this.#copy = { copied: 0, total: 0 });
    let refused = 0;
    let count = 0;
    await file.check(async ({ database, key, steps }) => {
      this.#checkStop();
      if (isFeedKey(key)) return this.#options.report(omissionOf(key, database));
      copy.total++;
      try {
        checkKey(database, key, config);
        for (const step of steps) {
          checkedSize(step(key), config);
          // The link must receive and acknowledge during a large key too.
          if (++count % 100 === 0) await setImmediate();
        }
      } catch (error) {
        if (!(error instanceof NotCopied)) throw error;
        if (refused++ < REFUSED_KEYS_SHOWN)
          this.#options.report(`key ${quote(key)} in database ${database} cannot be copied: ${error.message}`);
      }
    });
    if (refused > 0)
      throw new ForwardError(`${refused} keys cannot be copied, so nothing was written; remove them from Redis`);
  }

  async #copyFile(file: RdbFile, empties: boolean, config: MachineConfig): Promise<void> {
    await this.#checkFile(file, config);
    let units: Unit[] = [];
    let bytes = 0;
    let count = 0;
    let database = 0;
    const add = (...commands: readonly Words[]): boolean => {
      const size = commands.reduce((sum, words) => sum + sizeOf(words), 0);
      units.push({ commands, bytes: size, database, position: { copied: ++count } });
      return (bytes += size) >= PART_BYTES || units.length >= BATCH_COMMANDS;
    };
    // The next commands are read from the file while the cluster applies these.
    let writing = Promise.resolve();
    const flush = async (): Promise<void> => {
      await writing;
      this.#checkStop();
      if (this.#link!.failure !== undefined) throw this.#link!.failure;
      writing = this.#write(units);
      writing.catch(() => {});
      [units, bytes] = [[], 0];
    };
    add(["SETTING.SET", "import-mode", "yes"], ...(empties ? [["FLUSHALL"], ["FUNCTION", "FLUSH"]] : []));
    for (const item of file.items()) {
      if (item.kind === "library") {
        if (add(["FUNCTION", "LOAD", "REPLACE", item.source])) await flush();
        continue;
      }
      if (isFeedKey(item.key)) continue;
      if (item.database !== database) add(["SELECT", String((database = item.database))]);
      for (const step of item.steps) if (add(step(item.key))) await flush();
      this.#copy!.copied++;
    }
    await flush();
    await writing;
  }

  /** Applies the next transactions that have arrived. Returns false if there are none. */
  async #applyNext(stream: CommandStream): Promise<boolean> {
    const units: Unit[] = [];
    try {
      for (let bytes = 0, count = 0; bytes < PART_BYTES && count < BATCH_COMMANDS;) {
        const transaction = stream.next();
        if (transaction === undefined) break;
        const { end: offset, database } = transaction;
        units.push({ ...transaction, position: { id: this.#link!.place!.id, offset, database } });
        bytes += transaction.bytes;
        count += transaction.commands.length;
        this.#writes += transaction.commands.length;
      }
    } finally {
      // If the stream has an error, the cluster still gets all earlier transactions.
      await this.#write(units);
    }
    return units.length > 0;
  }

  /** Writes units in as few transactions as the limits of the cluster allow. Throws at the first unit that the cluster refuses. */
  async #write(units: readonly Unit[]): Promise<void> {
    for (let at = 0, lengthMax = Infinity; at < units.length;) {
      const batch = firstUnits(units.slice(at, at + lengthMax), this.#batchCommands);
      const commands = [["SELECT", String(this.#database)], ...batch.flatMap((unit) => unit.commands)];
      const last = batch.at(-1)!;
      const refused = await this.#target.write(commands, last.position);
      if (refused === undefined) {
        at += batch.length;
        this.#database = last.database;
        this.#batchCommands = Math.min(BATCH_COMMANDS, Math.ceil(1.05 * this.#batchCommands));
        if ("offset" in last.position) this.#link!.acknowledge((this.#offset = last.position.offset));
      } else if (batch.length === 1) throw errorOf(last, refused);
      else {
        lengthMax = batch.length >>> 1;
        if (refused.index === undefined) this.#batchCommands = Math.ceil(commands.length / 2);
      }
    }
  }

  /** Applies the last commands, and ends import mode if Redis has stopped writing. */
  async #end(stream: CommandStream): Promise<number> {
    const catchUp = async (): Promise<void> => {
      const { id, isReplica, offset } = await this.#sourcePlace(stream);
      // A replica has no new commands while it is paused or cut off, although its primary may take writes.
      if (isReplica)
        throw new ForwardError(`Redis is a replica, so it may lack writes. ${RESUME}, with the address of its primary`);
      // After a restart or a failover, the offset belongs to a stream that the link has not joined yet.
      if (id !== this.#link!.place!.id) throw new ForwardError(`Redis has restarted, or has failed over. ${RESUME}`);
      while (this.#offset! < offset) if (!(await this.#applyNext(stream))) await this.#link!.changed();
    };
    await catchUp();
    const writes = this.#writes;
    await pause(QUIET_MS);
    await this.#options.beforeEnd();
    await catchUp();
    if (this.#writes > writes)
      throw new ForwardError(`Redis still takes writes. ${RESUME}, and block the writers before Ctrl-C`);
    const refused = await this.#target.write([["SETTING.SET", "import-mode", "no"]], "ended");
    if (refused !== undefined) throw new ForwardError(`the cluster refuses to end import mode: ${refused.why}`);
    return this.#offset!;
  }

  async #sourcePlace(stream: CommandStream): ReturnType<typeof placeOf> {
    let client: RespClient | undefined;
    try {
      return await placeOf((client = await RespClient.connectAny(this.#options.source)));
    } catch (error) {
      if (!(error instanceof ConnectionLost || error instanceof RespError)) throw error;
      while (await this.#applyNext(stream));
      throw new ForwardError(
        `cannot ask Redis for its offset: ${error.message}. ${RESUME}, or accept offset ${this.#offset} with CONFIG SET import-mode no`,
        "unavailable",
      );
    } finally {
      client?.close();
    }
  }
}

/** Returns the first units, as many as fit into one write, and at least one. */
function firstUnits(units: readonly Unit[], commandsMax: number): readonly Unit[] {
  let bytes = 0;
  let count = 0;
  const end = units.findIndex((unit, at) => {
    bytes += unit.bytes;
    count += unit.commands.length;
    return at > 0 && (bytes > 2 * PART_BYTES || count > commandsMax);
  });
  return end < 0 ? units : units.slice(0, end);
}

function errorOf({ commands, start }: Unit, { index, why }: Refusal): ForwardError {
  // The write begins with a SELECT.
  const words = commands[index === undefined ? 0 : index - 1] ?? [];
  if (start !== undefined) return refusal(words, start, why);
  return new ForwardError(
    `the cluster refuses ${words
      .slice(0, 2)
      .map((word) => quote(word.slice(0, 100)))
      .join(" ")} of the first copy: ${why}; remove the cause, and run the import again`,
  );
}
