// In Byzantine mode, each member may use its stake's share of `stepsPerSecond`. Otherwise one member could keep all replicas busy
// with legal commands. A command starts only while its author has steps left, and is postponed otherwise. Its steps are counted
// afterwards, so the allowance can become negative.
//
// Work of no present member shares one more allowance: timers, the deadlines of votes, and what a removed member has left behind.
import type { Composition, MemberNumber, Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { Unpacker, varint } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";
import { COMPILED_BYTES_MAX, COMPILED_MAX } from "./budget.ts";
import type { MachineConfig } from "./config.ts";
import { ALLOWANCES_KEY, PAID_SCRIPTS_KEY } from "./layout.ts";
import type { Members } from "./members.ts";
import type { Meta } from "./meta.ts";

/** The author of work that no block contains. */
export const NO_MEMBER: MemberNumber = -1;
const SHARE_OF_NO_MEMBER = 1 / 4;
/** A member can save the steps of so much log time. */
const SAVED_MS = 1000;
/** Not counted of each command. To postpone a plain command takes about as long as to run it. */
const FREE_STEPS = 100;

interface AllowanceParts {
  readonly batch: Batch;
  readonly config: MachineConfig;
  readonly members: Members;
  readonly meta: Meta;
}

export class Allowances {
  /** The steps a second of the member with the least stake. */
  lowestRate = 0;
  readonly #state: AllowanceParts;
  /** The members at the start of the commit. */
  #committee: Composition | undefined;
  /** Steps a second, by member. Empty in crash mode. */
  readonly #rates = new Map<MemberNumber, number>();
  /** By member: the log time, in microseconds, at which its allowance is full again. No undo changes it. */
  readonly #fullAt = new Map<MemberNumber, number>();
  #hasChanged = false;

  constructor(state: AllowanceParts) {
    this.#state = state;
    for (const from = new Unpacker(state.batch.peek(ALLOWANCES_KEY) ?? ""); !from.done; )
      this.#fullAt.set(from.varint() - 1, from.varint());
    this.#readRates();
  }

  /** The log time from which the member has steps again. */
  readyAt(author: MemberNumber): Millis {
    if (this.#rates.size === 0) return 0;
    return Math.ceil((this.#fullAt.get(this.#payerFor(author)) ?? 0) / 1000) - SAVED_MS;
  }

  /** Counts the steps of one command. */
  spend(author: MemberNumber, steps: number): void {
    if (steps <= FREE_STEPS || this.#rates.size === 0) return;
    const payer = this.#payerFor(author);
    const from = Math.max(this.#fullAt.get(payer) ?? 0, 1000 * this.#state.meta.time);
    this.#fullAt.set(payer, from + Math.ceil((1e6 * (steps - FREE_STEPS)) / this.#rates.get(payer)!));
    this.#hasChanged = true;
  }

  /**
   * To compile a script takes a step for each byte. The caches of the replicas differ, so a record lists the scripts that a cache
   * of their size would hold. No undo changes it.
   */
  spendOnScript(author: MemberNumber, id: ByteString, bytes: number): void {
    const { batch } = this.#state;
    const from = new Unpacker(batch.peek(PAID_SCRIPTS_KEY) ?? "\0\0");
    const [count, total, ids] = [from.varint() + 1, from.varint() + bytes, from.rest()];
    if (ids.includes(id)) return;
    const fits = count <= COMPILED_MAX && total <= COMPILED_BYTES_MAX;
    batch.set(PAID_SCRIPTS_KEY, fits ? `${varint(count)}${varint(total)}${ids} ${id}` : varint(1) + varint(bytes) + id);
    this.spend(author, bytes);
  }

  /** Ends a commit. A change of the members counts from the next one on. */
  seal(): void {
    this.#readRates();
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    const { batch, meta } = this.#state;
    for (const [member, fullAt] of this.#fullAt) if (fullAt <= 1000 * meta.time) this.#fullAt.delete(member);
    const entries = [...this.#fullAt].map(([member, fullAt]) => varint(member + 1) + varint(fullAt));
    batch.set(ALLOWANCES_KEY, entries.join(""));
  }

  #payerFor(author: MemberNumber): MemberNumber {
    return this.#rates.has(author) ? author : NO_MEMBER;
  }

  #readRates(): void {
    const { config, members } = this.#state;
    const { roster } = members;
    if (roster === this.#committee) return;
    this.#committee = roster;
    this.#rates.clear();
    if (roster.fault.byzantine === 0) return;
    const total = roster.members.reduce((sum, { stake }) => sum + stake, 0);
    for (const { number, stake } of roster.members) this.#rates.set(number, (config.stepsPerSecond * stake) / total);
    this.lowestRate = Math.min(...this.#rates.values());
    this.#rates.set(NO_MEMBER, config.stepsPerSecond * SHARE_OF_NO_MEMBER);
  }
}
