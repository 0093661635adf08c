// In Byzantine mode, each member may use its stake's share of `stepsPerSecond` and of `bytesPerSecond`. Otherwise one member could
// keep all replicas busy, or fill their disks, with legal commands. A command starts only while its author has steps and bytes left,
// and is postponed otherwise. Its work is counted afterwards, so a member can go into debt.
//
// Work of no present member shares one more rate limit: timers, the deadlines of votes, and what a removed member has left behind.

import type { Composition, MemberNumber, Millis } from "@quorate/core";
import { afterTaking, hasTokensAt, SAVED_MS } from "../accounts/bucket.ts";
import type { Meta } from "../accounts/meta.ts";
import { RESUME } from "../accounts/postponed.ts";
import { COMPILED_BYTES_MAX, COMPILED_MAX } from "../accounts/script-size.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { MachineConfig } from "../base/config.ts";
import { BYTE_RATE_KEY, PAID_SCRIPTS_KEY, USED_BYTES_KEY, USED_STEPS_KEY } from "../base/layout.ts";
import type { LoggedCommand } from "../base/logged-command.ts";
import { Unpacker, varint } from "../base/packing.ts";
import type { Batch } from "../store/batch.ts";
import type { Members } from "./members.ts";

/** The author of work that no block contains. */
export const NO_MEMBER: MemberNumber = -1;
const SHARE_OF_NO_MEMBER = 1 / 4;
/** Not counted of each command. To postpone a plain command takes about as long as to run it. */
const FREE_STEPS = 100;
/** A member can save the bytes of so many of the largest commands. Such a command counts as parts, and again as records. */
const SAVED_COMMANDS = 3;
/** Counted for each command besides its bytes. It bounds the number of commands whose steps are free. */
const COMMAND_BYTES = 256;
/** Reports of one member that may overtake its postponed commands in one commit. Each needs the check of a signature. */
const OVERTAKES_MAX = 8;

interface RateLimitParts {
  readonly batch: Batch;
  readonly config: MachineConfig;
  readonly members: Members;
  readonly meta: Meta;
}

/** What the members have used of one resource. No undo changes it. */
class Use {
  /** The bucket of each member. */
  readonly #fullAt = new Map<MemberNumber, number>();
  readonly #parts: RateLimitParts;
  readonly #key: ByteString;
  #hasChanged = false;

  constructor(parts: RateLimitParts, key: ByteString) {
    this.#parts = parts;
    this.#key = key;
    for (const from = new Unpacker(parts.batch.peek(key) ?? ""); !from.done; )
      this.#fullAt.set(from.varint() - 1, from.varint());
  }

  readyAt(payer: MemberNumber, savedMs: Millis): Millis {
    return hasTokensAt(this.#fullAt.get(payer) ?? 0, savedMs);
  }

  add(payer: MemberNumber, amount: number, perSecond: number): void {
    this.#fullAt.set(payer, afterTaking(this.#fullAt.get(payer) ?? 0, this.#parts.meta.time, amount, perSecond));
    this.#hasChanged = true;
  }

  /** Keeps the used amount at another rate. Without one, the use ends. */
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

/** For a second of log time. */
interface Rates {
  readonly steps: number;
  readonly bytes: number;
}

export class RateLimits {
  readonly #parts: RateLimitParts;
  /** The members and the setting at the start of the commit. */
  #committee: Composition | undefined;
  #bytesPerSecond = 0;
  /** By member. Empty in crash mode. */
  #rates = new Map<MemberNumber, Rates>();
  readonly #steps: Use;
  readonly #bytes: Use;
  /** In this commit, by member. */
  readonly #overtakes = new Map<MemberNumber, number>();

  constructor(parts: RateLimitParts) {
    this.#parts = parts;
    this.#steps = new Use(parts, USED_STEPS_KEY);
    this.#bytes = new Use(parts, USED_BYTES_KEY);
    this.#readRates();
  }

  /** Of all members together. */
  get bytesPerSecond(): number {
    const record = this.#parts.batch.peek(BYTE_RATE_KEY);
    return record === undefined ? this.#parts.config.bytesPerSecond : new Unpacker(record).varint();
  }

  /** The same at the start of the commit. It reads no record. */
  get bytesPerSecondInForce(): number {
    return this.#bytesPerSecond;
  }

  setBytesPerSecond(bytes: number): void {
    this.#parts.batch.put(BYTE_RATE_KEY, varint(bytes));
  }

  /** Only in Byzantine mode. Work of no member is limited as that of an average one: its share would exceed theirs in a large committee. */
  stepsPerSecondOf(author: MemberNumber): number {
    const own = author === NO_MEMBER ? undefined : this.#rates.get(author);
    return own?.steps ?? this.#parts.config.stepsPerSecond / (this.#rates.size - 1);
  }

  /** The log time from which the member has half of the steps that it can save. Work that can wait leaves the rest to commands. */
  spareAt(author: MemberNumber): Millis {
    if (this.#rates.size === 0) return 0;
    return Math.max(this.readyAt(author), this.#steps.readyAt(this.#payerFor(author), SAVED_MS / 2));
  }

  /** The log time from which the member has steps and bytes again. */
  readyAt(author: MemberNumber): Millis {
    if (this.#rates.size === 0) return 0;
    const payer = this.#payerFor(author);
    return Math.max(this.#steps.readyAt(payer, SAVED_MS), this.#bytesReadyAt(payer));
  }

  #bytesReadyAt(payer: MemberNumber): Millis {
    const savedBytes = SAVED_COMMANDS * this.#parts.config.commandBytesMax;
    const savedMs = Math.max(SAVED_MS, Math.floor((1000 * savedBytes) / this.#rates.get(payer)!.bytes));
    return this.#bytes.readyAt(payer, savedMs);
  }

  /** Counts the steps of one command. */
  spend(author: MemberNumber, steps: number): void {
    if (steps <= FREE_STEPS || this.#rates.size === 0) return;
    const payer = this.#payerFor(author);
    this.#steps.add(payer, steps - FREE_STEPS, this.#rates.get(payer)!.steps);
  }

  /** Counts the bytes of one command: its size in the log, or the growth of the state if that is larger. */
  spendBytes(author: MemberNumber, bytes: number): void {
    if (!this.#parts.members.isByzantine) return;
    const payer = this.#payerFor(author);
    // Only `RESUME` and reports run then. If they counted, a member with a low rate limit would never recover.
    if (this.#bytesReadyAt(payer) > this.#parts.meta.time) return;
    this.#bytes.add(payer, COMMAND_BYTES + bytes, this.#rates.get(payer)!.bytes);
  }

  /** Whether a command with the flag `overtakes` may run while the other commands of its author wait. */
  takeOvertake(author: MemberNumber, { session, words }: LoggedCommand, isOfSystem: boolean): boolean {
    // With a user or a session, `RESUME` could cause the check of a signature.
    const isPlainResume = words[0] === RESUME && isOfSystem && session === undefined;
    if (isPlainResume || !this.#parts.members.isByzantine) return true;
    const count = (this.#overtakes.get(author) ?? 0) + 1;
    this.#overtakes.set(author, count);
    return count <= OVERTAKES_MAX;
  }

  /**
   * To compile a script takes a step for each byte. The caches of the replicas differ, so a record lists the scripts that a cache
   * of their size would hold. No undo changes it.
   */
  spendOnScript(author: MemberNumber, id: ByteString, bytes: number): void {
    const { batch } = this.#parts;
    const from = new Unpacker(batch.peek(PAID_SCRIPTS_KEY) ?? "\0\0");
    const [count, total, ids] = [from.varint() + 1, from.varint() + bytes, from.rest()];
    if (ids.includes(id)) return;
    const fits = count <= COMPILED_MAX && total <= COMPILED_BYTES_MAX;
    batch.set(PAID_SCRIPTS_KEY, fits ? `${varint(count)}${varint(total)}${ids} ${id}` : varint(1) + varint(bytes) + id);
    this.spend(author, bytes);
  }

  /** Ends a commit. A change of the members or of the setting counts from the next one on. */
  seal(): void {
    const before = this.#rates;
    if (this.#readRates())
      for (const [payer, { bytes }] of before) this.#bytes.convert(payer, bytes, this.#rates.get(payer)?.bytes);
    this.#steps.seal();
    this.#bytes.seal();
    if (this.#overtakes.size > 0) this.#overtakes.clear();
  }

  #payerFor(author: MemberNumber): MemberNumber {
    return this.#rates.has(author) ? author : NO_MEMBER;
  }

  /** Returns whether they may have changed. */
  #readRates(): boolean {
    const { config, members } = this.#parts;
    const { roster } = members;
    const bytesPerSecond = roster.fault.byzantine === 0 ? 0 : this.bytesPerSecond;
    if (roster === this.#committee && bytesPerSecond === this.#bytesPerSecond) return false;
    this.#committee = roster;
    this.#bytesPerSecond = bytesPerSecond;
    this.#rates = new Map();
    if (roster.fault.byzantine === 0) return true;
    const total = roster.members.reduce((sum, { stake }) => sum + stake, 0);
    const ratesOf = (stake: number, of: number): Rates => ({
      steps: (config.stepsPerSecond * stake) / of,
      bytes: (bytesPerSecond * stake) / of,
    });
    for (const { number, stake } of roster.members) this.#rates.set(number, ratesOf(stake, total));
    this.#rates.set(NO_MEMBER, ratesOf(SHARE_OF_NO_MEMBER, 1));
    return true;
  }
}
