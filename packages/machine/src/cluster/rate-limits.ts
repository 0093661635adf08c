// In Byzantine mode, each member may use its stake's share of `stepsPerSecond` and of `bytesPerSecond`. Otherwise one member
// could keep all replicas busy, or fill their disks, with legal commands. A command starts only while its author has steps and
// bytes left, and is postponed otherwise. Its work is counted afterwards, so a member can go into debt.
//
// Work that belongs to no current member shares one more rate limit: timers, the deadlines of votes, and work that a removed
// member has left behind.

import type { Composition, MemberNumber, Millis } from "@quorate/core";
import { afterTaking, hasTokensAt, SAVED_MS } from "../accounts/bucket.ts";
import type { Meta } from "../accounts/meta.ts";
import { RESUME } from "../accounts/postponed.ts";
import { COMPILED_BYTES_MAX, COMPILED_MAX } from "../accounts/script-handles.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { MachineConfig } from "../base/config.ts";
import { PAID_SCRIPTS_KEY, RATES_KEY, USED_BYTES_KEY, USED_STEPS_KEY } from "../base/layout.ts";
import type { LoggedCommand } from "../base/logged-command.ts";
import { Unpacker, varint } from "../base/packing.ts";
import { checkBytes } from "../base/storable.ts";
import type { Batch } from "../store/batch.ts";
import type { Members } from "./members.ts";

/** The placeholder for the author of work that comes from no member's block. */
export const NO_MEMBER: MemberNumber = -1;
const SHARE_OF_NO_MEMBER = 1 / 4;
/**
 * The number of steps of each command that do not count against the member's rate limit. A member that exceeds its limit has its
 * commands postponed, which would save nothing for a cheap command: postponing it takes about as long as running it.
 */
const FREE_STEPS = 100;
/**
 * The burst size of a member's rate limit for bytes, as a number of maximum-size commands. It must be several, because such a
 * command is charged twice: for the parts in which it enters the log, and for the records that it writes.
 */
const SAVED_COMMANDS = 3;
/**
 * The bytes that each command is charged against its member's rate limit for bytes, on top of its size. A command with at most
 * `FREE_STEPS` steps does not count against the rate limit for steps, so this charge is what bounds the number of such commands.
 */
const COMMAND_BYTES = 256;
/**
 * In Byzantine mode, the maximum number of commands with the flag `overtakes` that one member may run in one commit while its
 * other commands are postponed. The flag marks the reports that a replica submits on its own behalf. Their number is limited
 * because each needs a signature check.
 */
const OVERTAKES_MAX = 8;

interface RateLimitParts {
  readonly batch: Batch;
  readonly config: MachineConfig;
  readonly members: Members;
  readonly meta: Meta;
}

/**
 * The token buckets that track how much of one resource, steps or bytes, each member has used. Undoing a command does not refund
 * what it has used.
 */
class Use {
  /** The token bucket of each member, as the log time in microseconds at which it is full again. */
  readonly #fullAt = new Map<MemberNumber, number>();
  readonly #parts: RateLimitParts;
  readonly #key: ByteString;
  #hasChanged = false;

  constructor(parts: RateLimitParts, key: ByteString) {
    this.#parts = parts;
    this.#key = key;
    for (const from = new Unpacker(parts.batch.peek(key) ?? ""); !from.done;)
      this.#fullAt.set(from.varint() - 1, from.varint());
  }

  readyAt(payer: MemberNumber, savedMs: Millis): Millis {
    return hasTokensAt(this.#fullAt.get(payer) ?? 0, savedMs);
  }

  add(payer: MemberNumber, amount: number, perSecond: number): void {
    this.#fullAt.set(payer, afterTaking(this.#fullAt.get(payer) ?? 0, this.#parts.meta.time, amount, perSecond));
    this.#hasChanged = true;
  }

  /**
   * Adjusts the token bucket of a member's rate limit when the rate changes from `before` to `after` per second, so that the
   * number of used tokens stays the same. If `after` is undefined, the bucket becomes full.
   */
  convert(payer: MemberNumber, before: number, after: number | undefined): void {
    const owed = (this.#fullAt.get(payer) ?? 0) - 1000 * this.#parts.meta.time;
    if (owed <= 0 || before === after) return;
    this.#fullAt.delete(payer);
    this.add(payer, (owed * before) / 1e6, after ?? Number.POSITIVE_INFINITY);
  }

  seal(): void {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    const { batch, meta } = this.#parts;
    for (const [member, fullAt] of this.#fullAt) if (fullAt <= 1000 * meta.time) this.#fullAt.delete(member);
    const entries = [...this.#fullAt].map(([member, fullAt]) => varint(member + 1) + varint(fullAt));
    batch.set(this.#key, entries.join(""));
  }
}

/** The steps and bytes that a member, or all members together, may use in a second of log time. */
interface Rates {
  readonly steps: number;
  readonly bytes: number;
}

const NO_RATES: Rates = { steps: 0, bytes: 0 };

export class RateLimits {
  readonly #parts: RateLimitParts;
  /**
   * The committee at the start of the commit, from which the members' rate limits were computed. `#totalInForce` has the
   * cluster's rates at that time.
   */
  #committee: Composition | undefined;
  #totalInForce = NO_RATES;
  /** The rate limits of each member. Empty in crash mode. */
  #rates = new Map<MemberNumber, Rates>();
  readonly #steps: Use;
  readonly #bytes: Use;
  /**
   * For each member, the number of commands that it has tried to run in this commit ahead of its postponed commands. Only
   * commands with the flag `overtakes` may do that, and in Byzantine mode at most `OVERTAKES_MAX` per member and commit.
   */
  readonly #overtakes = new Map<MemberNumber, number>();
  #stepsLoad = 0;
  #bytesLoad = 0;
  #byteSeconds = 0;

  constructor(parts: RateLimitParts) {
    this.#parts = parts;
    this.#steps = new Use(parts, USED_STEPS_KEY);
    this.#bytes = new Use(parts, USED_BYTES_KEY);
    this.readRates();
  }

  /** The rates of all members together, including a change that the current commit has made. */
  get total(): Rates {
    const { config } = this.#parts;
    const { steps, bytes } = this.#stored;
    return { steps: steps || config.stepsPerSecond, bytes: bytes || config.bytesPerSecond };
  }

  /** The value that `total` had when the commit began; zero in crash mode. This getter does not read the store. */
  get totalInForce(): Rates {
    return this.#totalInForce;
  }

  /** Changes a rate of all members together, from the next commit on. 0 selects the rate with which the cluster has started. */
  setTotal(change: Partial<Rates>): void {
    const { steps, bytes } = { ...this.#stored, ...change };
    this.#parts.batch.put(RATES_KEY, varint(steps) + varint(bytes));
  }

  get #stored(): Rates {
    const record = this.#parts.batch.peek(RATES_KEY);
    if (record === undefined) return NO_RATES;
    const from = new Unpacker(record);
    return { steps: from.varint(), bytes: from.varint() };
  }

  /**
   * Returns the steps per second that a member's rate limit allows. Use it only in Byzantine mode.
   *
   * For work that belongs to no member, such as timers, it returns the rate of an average member. The real limit for all such
   * work together is a quarter of the cluster's total rate. That value is not returned, because in a large committee it would
   * exceed the rate of any member.
   */
  stepsPerSecondOf(author: MemberNumber): number {
    const own = author === NO_MEMBER ? undefined : this.#rates.get(author);
    return own?.steps ?? this.#totalInForce.steps / (this.#rates.size - 1);
  }

  /**
   * Returns the log time from which the member's token bucket of steps is at least half full. Work that is not urgent starts only
   * then, so that the other half stays available for the member's commands.
   */
  spareAt(author: MemberNumber): Millis {
    return Math.max(this.readyAt(author), this.halfOfStepsAt(author));
  }

  /** Returns the log time from which the member's token bucket of steps is at least half full, whatever its bytes. */
  halfOfStepsAt(author: MemberNumber): Millis {
    return this.#rates.size === 0 ? 0 : this.#steps.readyAt(this.#payerFor(author), SAVED_MS / 2);
  }

  /** Returns the log time from which the member's rate limits for steps and bytes let it run a command again. */
  readyAt(author: MemberNumber): Millis {
    if (this.#rates.size === 0) return 0;
    const payer = this.#payerFor(author);
    return Math.max(this.#steps.readyAt(payer, SAVED_MS), this.#bytesReadyAt(payer));
  }

  /**
   * Returns the part of a burst that the member's rate limits allow at the log time `time`, by the emptier of its token buckets. It
   * is at most 1, negative for a member in debt, and infinite in crash mode.
   */
  leftAt(author: MemberNumber, time: Millis): number {
    if (this.#rates.size === 0) return Number.POSITIVE_INFINITY;
    const payer = this.#payerFor(author);
    const steps = (time - this.#steps.readyAt(payer, SAVED_MS)) / SAVED_MS;
    return Math.min(1, steps, (time - this.#bytesReadyAt(payer)) / this.#bytesSavedMs(payer));
  }

  /** Returns the part of a burst that was charged since the last call, of the steps or of the bytes, whichever is more. */
  takeLoad(): number {
    const load = Math.max(this.#stepsLoad, this.#bytesLoad);
    this.#stepsLoad = 0;
    this.#bytesLoad = 0;
    return load;
  }

  /** Returns the bytes that were charged since the last call, in seconds of the member's rate. */
  takeByteSeconds(): number {
    const seconds = this.#byteSeconds;
    this.#byteSeconds = 0;
    return seconds;
  }

  #bytesReadyAt(payer: MemberNumber): Millis {
    return this.#bytes.readyAt(payer, this.#bytesSavedMs(payer));
  }

  #bytesSavedMs(payer: MemberNumber): Millis {
    const savedBytes = SAVED_COMMANDS * this.#parts.config.commandBytesMax;
    return Math.max(SAVED_MS, Math.floor((1000 * savedBytes) / this.#rates.get(payer)!.bytes));
  }

  /** Charges the steps of one command to its member's rate limit. */
  spend(author: MemberNumber, steps: number): void {
    if (steps <= FREE_STEPS || this.#rates.size === 0) return;
    const payer = this.#payerFor(author);
    const perSecond = this.#rates.get(payer)!.steps;
    this.#steps.add(payer, steps - FREE_STEPS, perSecond);
    this.#stepsLoad += (1000 * (steps - FREE_STEPS)) / perSecond / SAVED_MS;
  }

  /**
   * Charges the bytes of one command to its member's rate limit. `bytes` is the command's size in the log, or the growth of the
   * state if that is larger.
   */
  spendBytes(author: MemberNumber, bytes: number): void {
    if (!this.#parts.members.isByzantine) return;
    const payer = this.#payerFor(author);
    // Only `RESUME` and reports run then. If they counted, a member with a low rate limit would never recover.
    if (this.#bytesReadyAt(payer) > this.#parts.meta.time) return;
    const perSecond = this.#rates.get(payer)!.bytes;
    this.#bytes.add(payer, COMMAND_BYTES + bytes, perSecond);
    const seconds = (COMMAND_BYTES + bytes) / perSecond;
    this.#byteSeconds += seconds;
    this.#bytesLoad += (1000 * seconds) / this.#bytesSavedMs(payer);
  }

  /**
   * Returns whether a command with the flag `overtakes` may run now, although earlier commands of the same member were postponed
   * and still wait. In Byzantine mode, a member may run only `OVERTAKES_MAX` such commands in one commit, and each call of this
   * method counts towards that limit.
   */
  takeOvertake(author: MemberNumber, { session, words }: LoggedCommand, isOfSystem: boolean): boolean {
    // With a user or a session, `RESUME` could cause the check of a signature.
    const isPlainResume = words[0] === RESUME && isOfSystem && session === undefined;
    if (isPlainResume || !this.#parts.members.isByzantine) return true;
    const count = (this.#overtakes.get(author) ?? 0) + 1;
    this.#overtakes.set(author, count);
    return count <= OVERTAKES_MAX;
  }

  /**
   * Charges a member's rate limit for compiling a script, at one step per byte, unless the script was paid for recently.
   *
   * The charge must be equal on all replicas, so it cannot depend on what their real caches of compiled scripts contain. Instead,
   * a record in the store lists the scripts that such a cache would hold, and these count as paid for. Undoing a command does not
   * change that record.
   */
  spendOnScript(author: MemberNumber, id: ByteString, bytes: number): void {
    const { batch } = this.#parts;
    checkBytes(id, "the id of a script");
    const from = new Unpacker(batch.peek(PAID_SCRIPTS_KEY) ?? "\0\0");
    const count = from.varint() + 1;
    const total = from.varint() + bytes;
    const ids = from.rest();
    if (ids.includes(id)) return;
    const fits = count <= COMPILED_MAX && total <= COMPILED_BYTES_MAX;
    batch.set(PAID_SCRIPTS_KEY, fits ? `${varint(count)}${varint(total)}${ids} ${id}` : varint(1) + varint(bytes) + id);
    this.spend(author, bytes);
  }

  /**
   * Writes the members' token buckets to the state, and recomputes the rate limits. Call it at the end of each commit. A change
   * of the members or of a rate therefore takes effect from the next commit.
   *
   * A bucket of steps keeps the time at which it is full. If it kept its tokens, a lower rate would turn the ordinary use of one
   * second into a debt of up to a hundred.
   */
  seal(): void {
    const before = this.#rates;
    if (this.readRates())
      for (const [payer, { bytes }] of before) this.#bytes.convert(payer, bytes, this.#rates.get(payer)?.bytes);
    this.#steps.seal();
    this.#bytes.seal();
    if (this.#overtakes.size > 0) this.#overtakes.clear();
  }

  #payerFor(author: MemberNumber): MemberNumber {
    return this.#rates.has(author) ? author : NO_MEMBER;
  }

  /**
   * Computes each member's rate limits from its stake and from the cluster's total rates. Returns whether the limits may have
   * changed.
   */
  readRates(): boolean {
    const { roster } = this.#parts.members;
    const before = this.#totalInForce;
    const { steps, bytes } = roster.fault.byzantine === 0 ? NO_RATES : this.total;
    if (roster === this.#committee && steps === before.steps && bytes === before.bytes) return false;
    this.#committee = roster;
    this.#totalInForce = { steps, bytes };
    this.#rates = new Map();
    if (roster.fault.byzantine === 0) return true;
    const total = roster.members.reduce((sum, { stake }) => sum + stake, 0);
    const ratesOf = (stake: number, of: number): Rates => ({
      steps: (steps * stake) / of,
      bytes: (bytes * stake) / of,
    });
    for (const { number, stake } of roster.members) this.#rates.set(number, ratesOf(stake, total));
    this.#rates.set(NO_MEMBER, ratesOf(SHARE_OF_NO_MEMBER, 1));
    return true;
  }
}
