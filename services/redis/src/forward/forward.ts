// Copies a source to a target, exactly once and in order. The position in the target is the only state: after each failure, the
// connector reads it again and continues there.
import { setTimeout as pause } from "node:timers/promises";
import { textOf } from "@quorate/machine";
import { KafkaSource } from "./kafka-source.ts";
import { KafkaTarget } from "./kafka-target.ts";
import { RedisTarget } from "./redis-target.ts";
import {
  type Endpoint,
  ForwardError,
  Interrupted,
  type Item,
  type Page,
  Refused,
  type SideOptions,
  type Source,
  type Stored,
  type Target,
} from "./sides.ts";
import { FeedSource, StreamSource } from "./stream-source.ts";

export interface ForwardOptions {
  readonly source: Endpoint;
  readonly target: Endpoint;
  /** Default: that of the feed, the stream or the topic. */
  readonly name: string | undefined;
  /** Remove forwarded entries from the source. */
  readonly trim: boolean;
  /** Begin anew if the target has keys or a position from elsewhere. */
  readonly replace: boolean;
  readonly acceptGaps: boolean;
  /** The transactions that begin with these IDs are left out. */
  readonly skip: readonly string[];
  /** End when the source has nothing more. */
  readonly catchUp: boolean;
  /** End after failures for so long. */
  readonly retryMs: number;
  readonly signal: AbortSignal;
  report(message: string): void;
}

/** Of this process. */
export interface ForwardCounts {
  entries: number;
  bytes: number;
  /** Entries that the target lacks, as of the last read. */
  behind: number;
  /** Unix time of the oldest of them that was read; 0: none. */
  oldestAt: number;
  isConnected: boolean;
  retries: number;
  gaps: number;
  /** Writes that ended inside a transaction. */
  splits: number;
}

/** A write has whole transactions up to this size. */
const BATCH_ITEMS = 4000;
const BATCH_BYTES = 1024 * 1024;
/** A larger transaction is split. */
const TRANSACTION_ITEMS = 100_000;
const TRANSACTION_BYTES = 12 * 1024 * 1024;
const PAUSE_MS = 50;
const PAUSE_MS_MAX = 5000;

/** Returns after `signal`, or with `catchUp`. `counts` changes meanwhile. */
export const forward = (options: ForwardOptions, counts: ForwardCounts): Promise<void> =>
  new Connector(options, counts).run();

class Connector {
  readonly #options: ForwardOptions;
  readonly #counts: ForwardCounts;
  readonly #name: string;
  readonly #source: Source;
  readonly #target: Target;
  /** Both shrink when the target refuses a write, and grow again with each success. */
  #batchItems = BATCH_ITEMS;
  #transactionItems = TRANSACTION_ITEMS;
  #failures = 0;
  #failingSince = 0;

  constructor(options: ForwardOptions, counts: ForwardCounts) {
    const { source, target, report } = options;
    this.#options = options;
    this.#counts = counts;
    this.#name = options.name ?? textOf(source.name) ?? source.name;
    let lastGap = "";
    const side: SideOptions = {
      name: this.#name,
      isNamed: options.name !== undefined,
      trims: options.trim,
      replaces: options.replace,
      report,
      onGap(what, isRepaired = false) {
        if (!isRepaired && !options.acceptGaps)
          throw new ForwardError(`gap: ${what}; --accept-gaps continues without them`);
        // After a failure, the source passes the same gap again.
        if (what === lastGap) return;
        lastGap = what;
        counts.gaps++;
        report(`gap: ${what}`);
      },
    };
    this.#source =
      source.kind === "kafka"
        ? new KafkaSource(source, side)
        : new (source.kind === "feed" ? FeedSource : StreamSource)(source, side);
    this.#target = target.kind === "kafka" ? new KafkaTarget(target, side) : new RedisTarget(target, side);
  }

  async run(): Promise<void> {
    const { signal } = this.#options;
    while (!signal.aborted) {
      let failure: Interrupted | undefined;
      try {
        if (await this.#copy()) return;
      } catch (error) {
        if (!(error instanceof Interrupted)) throw error;
        failure = error;
        this.#counts.isConnected = false;
      } finally {
        await Promise.all([this.#source.close(), this.#target.close()]);
      }
      if (failure !== undefined) await this.#pauseAfter(failure);
    }
  }

  async #pauseAfter({ message }: Interrupted): Promise<void> {
    const { report, retryMs, signal } = this.#options;
    if (this.#failures++ === 0) this.#failingSince = performance.now();
    if (performance.now() - this.#failingSince >= retryMs) throw new ForwardError(message, "unavailable");
    const ms = Math.ceil(Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** this.#failures) * (0.75 + Math.random() / 4));
    this.#counts.retries++;
    report(`${message}; next attempt in ${(ms / 1000).toFixed(1)} s`);
    await pause(ms, undefined, { signal }).catch(() => undefined);
  }

  #resume(identity: string, stored: Stored | undefined): string | undefined {
    if (stored === undefined || stored.source === identity) return stored?.position;
    // A name that the user gives makes the addresses unimportant.
    if (stored.source.startsWith(`${identity} at `)) return stored.position;
    if (this.#options.replace) return undefined;
    throw new ForwardError(
      `the target's position for '${this.#name}' belongs to the ${stored.source}, not to the ${identity}; give another source its own --name, confirm new addresses with --name ${this.#name}, or begin anew with --replace`,
      "configuration",
    );
  }

  /** Returns false if it has to start again with smaller writes. */
  async #copy(): Promise<boolean> {
    const [{ catchUp, signal }, counts, source] = [this.#options, this.#counts, this.#source];
    const identity = await source.open();
    await source.seek(await this.#target.open(identity, (stored) => this.#resume(identity, stored)));
    const pending: Item[] = [];
    /** Runs during a write. */
    let reading: Promise<Page> | undefined;
    while (!signal.aborted) {
      const batch = pending.splice(0, this.#batchLength(pending));
      if (batch.length > 0) {
        if (pending.length < BATCH_ITEMS) (reading ??= source.read()).catch(() => undefined);
        if (!(await this.#write(batch))) return false;
        counts.oldestAt = pending[0]?.time ?? 0;
        continue;
      }
      const { isCopying, items, left } = await (reading ?? source.read());
      const isCurrent = reading === undefined;
      reading = undefined;
      for (const item of items) pending.push(item);
      Object.assign(counts, { behind: pending.length + left, oldestAt: pending[0]?.time ?? 0, isConnected: true });
      if (items.length > 0) continue;
      await this.#target.check();
      this.#failures = 0;
      if (catchUp && isCurrent && counts.behind === 0 && !isCopying) break;
    }
    return true;
  }

  /** The number of items for the next write; 0 if the first transaction is not complete. */
  #batchLength(pending: readonly Item[]): number {
    const { skip } = this.#options;
    let [length, partLength, bytes] = [0, 0, 0];
    for (const [at, item] of pending.entries()) {
      bytes += item.bytes;
      // A skipped transaction is a batch of its own.
      if (
        length > 0 &&
        (at >= this.#batchItems || bytes > BATCH_BYTES || skip.includes(pending[0]!.id) || skip.includes(item.id))
      )
        break;
      if (at > 0 && (at >= this.#transactionItems || bytes > TRANSACTION_BYTES)) return length || partLength || at;
      if (item.isLast) length = at + 1;
      if (item.endsPart === true) partLength = at + 1;
    }
    return length;
  }

  async #write(batch: readonly Item[]): Promise<boolean> {
    const [{ report, skip }, counts, first, last] = [this.#options, this.#counts, batch[0]!, batch.at(-1)!];
    const items = skip.includes(first.id) ? [] : batch;
    try {
      const problem = items.find((item) => item.problem !== undefined)?.problem;
      if (problem !== undefined) throw new Refused(problem);
      await this.#target.write(items, last.position);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      this.#shrink(batch, error);
      return false;
    }
    if (items.length === 0) report(`skipped ${nameOf(batch)}`);
    else if (!last.isLast) {
      counts.splits++;
      report(`a transaction is too large for the target, which shows a part of it after entry ${last.id}`);
    }
    this.#source.confirm(last.position);
    counts.entries += items.length;
    counts.behind -= batch.length;
    for (const { bytes } of items) counts.bytes += bytes;
    this.#batchItems = Math.min(BATCH_ITEMS, Math.ceil(1.05 * this.#batchItems));
    if (last.isLast) this.#transactionItems = TRANSACTION_ITEMS;
    this.#failures = 0;
    return true;
  }

  /** Smaller writes deliver everything before the transaction that the target refuses. */
  #shrink(batch: readonly Item[], { isTooLarge, message }: Refused): void {
    const half = Math.floor(batch.length / 2);
    if (batch.slice(0, -1).some(({ isLast }) => isLast)) this.#batchItems = half;
    else if (isTooLarge && half > 0) this.#transactionItems = half;
    else
      throw new ForwardError(
        `cannot forward ${nameOf(batch)}: ${message}; repair the target, or leave it out with --skip ${batch[0]!.id}`,
      );
  }
}

const nameOf = (batch: readonly Item[]): string =>
  batch.length === 1
    ? `entry ${batch[0]!.id}`
    : `the transaction of the entries ${batch[0]!.id} to ${batch.at(-1)!.id}`;
