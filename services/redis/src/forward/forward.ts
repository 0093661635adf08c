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
  /**
   * The name under which the target stores how far this run of `quorate forward` has copied. Default: the name of the feed,
   * stream or topic that is copied.
   */
  readonly name: string | undefined;
  /** Whether to remove entries from the stream or feed that is being copied, once the target has stored them. */
  readonly trim: boolean;
  /**
   * Whether to start copying from the beginning if the target already has other data. That is the case if the target has keys
   * with the feed's prefix, or has stored the position of a copy from a different feed, stream or topic. The target's keys with
   * the feed's prefix are then deleted.
   */
  readonly replace: boolean;
  readonly acceptGaps: boolean;
  /** The transactions that are not copied to the target, each given by the ID of its first stream entry. */
  readonly skip: readonly string[];
  /** Whether to stop once all existing entries have been copied, instead of waiting for new ones. */
  readonly catchUp: boolean;
  /** How long, in milliseconds, `quorate forward` keeps retrying after consecutive failures before it gives up. */
  readonly retryMs: number;
  readonly signal: AbortSignal;
  report(message: string): void;
}

/** The statistics of `quorate forward`, which copies a feed, stream or Kafka topic to a target, since this process started. */
export interface ForwardCounts {
  entries: number;
  bytes: number;
  /** The number of entries that the target lacks, as of the last read. */
  behind: number;
  /**
   * The Unix time in milliseconds of the oldest entry that has been read from the source but is not yet written to the target, or
   * 0 if there is none.
   */
  oldestAt: number;
  isConnected: boolean;
  retries: number;
  gaps: number;
  /**
   * The number of writes to the target that contained only a part of a transaction, without its end, because the transaction was
   * too large for one write.
   */
  splits: number;
}

/**
 * The maximum number of stream entries or Kafka records in one write to the target, when the write combines several whole
 * transactions. `BATCH_BYTES` limits the size of such a write.
 */
const BATCH_ITEMS = 4000;
const BATCH_BYTES = 1024 * 1024;
/**
 * The maximum number of stream entries of one transaction in a single write to the target. A transaction that exceeds this or
 * `TRANSACTION_BYTES` is split into several writes.
 */
const TRANSACTION_ITEMS = 100_000;
const TRANSACTION_BYTES = 12 * 1024 * 1024;
const PAUSE_MS = 50;
const PAUSE_MS_MAX = 5000;

/**
 * Copies a feed, stream or Kafka topic to a target, until `signal` is aborted or, with the option `catchUp`, until the target has
 * caught up. Updates `counts` while it runs.
 */
export const forward = (options: ForwardOptions, counts: ForwardCounts): Promise<void> =>
  new Connector(options, counts).run();

class Connector {
  readonly #options: ForwardOptions;
  readonly #counts: ForwardCounts;
  readonly #name: string;
  readonly #source: Source;
  readonly #target: Target;
  /**
   * The current maximum number of entries in one write to the target: `#batchItems` for a write of several transactions, and
   * `#transactionItems` for a write of a single one. They shrink when the target refuses a write, and grow again after successful
   * writes.
   */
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
    // If the user has named the connector, the addresses of the source do not matter.
    if (stored.source.startsWith(`${identity} at `)) return stored.position;
    if (this.#options.replace) return undefined;
    throw new ForwardError(
      `the target's position for '${this.#name}' belongs to the ${stored.source}, not to the ${identity}; give another source its own --name, confirm new addresses with --name ${this.#name}, or start over with --replace`,
      "configuration",
    );
  }

  /**
   * Connects to the source and the target, and copies entries. Returns true when copying should end. Returns false if the target
   * has refused a write, so that copying must restart with smaller writes.
   */
  async #copy(): Promise<boolean> {
    const { catchUp, signal } = this.#options;
    const counts = this.#counts;
    const source = this.#source;
    const identity = await source.open();
    await source.seek(await this.#target.open(identity, (stored) => this.#resume(identity, stored)));
    const pending: Item[] = [];
    /**
     * The read of the source's next page, which was started early so that it runs while a batch is written to the target.
     * Undefined if there is no such read.
     */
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

  /**
   * Returns how many of the `pending` entries the next write to the target takes. Returns 0 if the last entry of the first
   * pending transaction has not been read yet.
   */
  #batchLength(pending: readonly Item[]): number {
    const { skip } = this.#options;
    let length = 0;
    let partLength = 0;
    let bytes = 0;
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
    const { report, skip } = this.#options;
    const counts = this.#counts;
    const first = batch[0]!;
    const last = batch.at(-1)!;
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

  /**
   * Lowers the number of entries per write after the target has refused to write `batch`. That helps in two cases. If the batch
   * has several transactions, smaller writes can deliver the transactions that precede the one that the target refuses. If the
   * batch is a single transaction that is too large, smaller writes can deliver it in parts. Throws in any other case.
   */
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
