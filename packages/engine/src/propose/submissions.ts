// Holds the commands of local clients until a block takes them. A server writes each command once, after the space for
// the block's header. The same buffer becomes the record, the frame and the state machine's input.
import { allocateBytes, type Millis, type Round } from "@quorate/core";
import { headerBytesMax, writeWord } from "../dag/block.ts";
import { COMMAND_OVERHEAD, commandEnd } from "../dag/payload.ts";
import type { Rules, Tuning } from "../options.ts";
import type { CommandWriter, Ticket } from "../ports.ts";

const BUFFER_BYTES_MIN = 512;
/** The limit for waiting bytes is the amount that the cluster commits in this time. */
const WAIT_MS_MAX = 2000;
const MEASURED_MS = 200;
/** Limit for the commands of all members in one round, so that no commit blocks a replica for long. */
const ROUND_COMMANDS_MAX = 6000;

/** In Byzantine mode, members sign no block with more commands. So a higher limit needs a feature level. */
export const blockCommandsMax = (members: number): number => Math.ceil(ROUND_COMMANDS_MAX / members);

/** The commands of one future block. */
export interface Payload {
  readonly buffer: Uint8Array;
  /** Where the commands begin; the header ends here. */
  readonly start: number;
  readonly end: number;
  readonly tickets: readonly Ticket[];
}

/** Commands that move to another runtime. */
export interface OwnCommands<T extends Ticket> {
  /** The round of the own block with the commands; 0 if no commit can order them. */
  readonly round: Round;
  readonly payload: Uint8Array;
  readonly tickets: readonly T[];
}

/** The core's source of commands. */
export interface PayloadSource {
  /** Number of commands that wait for a block. */
  readonly count: number;
  /** Takes the commands for the next block. */
  take(): Payload | undefined;
  /** Puts the commands of a block that can never be ordered at the head of the queue. */
  again(payload: Uint8Array, tickets: readonly Ticket[]): void;
  /** Releases the bytes of commands that have failed. */
  abandoned(bytes: number): void;
}

export class Submissions<T extends Ticket> implements CommandWriter<T>, PayloadSource {
  readonly bytesMax: number;
  readonly #waitingBytesMax: number;
  /** The current limit for `waitingBytes`. It falls if commits are slow. */
  #limit: number;
  /** While full blocks wait: the start of the measurement, and the bytes committed since then. */
  #measured: { readonly since: Millis; bytes: number } | undefined;
  readonly #commandsMax: number;
  readonly #added: () => void;
  /** Room for the largest header. */
  readonly #start: number;
  buffer: Uint8Array;
  #end: number;
  #tickets: T[] = [];
  /** Full payloads that wait for a block, oldest first. */
  #full: Payload[] = [];
  #waitingBytes = 0;
  /** Set while the replica refuses commands. */
  closed = true;
  /**
   * While set, no block takes commands, so they can still fail as `not-applied`. Set without a quorum, while
   * commits wait for the state machine, and at the limit of `PayloadRateLimit`.
   */
  isHeld = false;

  /** `added` is called after each new command. */
  constructor(members: number, rules: Rules, tuning: Tuning, added: () => void) {
    this.#added = added;
    this.bytesMax = rules.payloadBytesMax - COMMAND_OVERHEAD;
    this.#waitingBytesMax = this.#limit = tuning.waitingBytesMax;
    this.#commandsMax = blockCommandsMax(members);
    this.#start = headerBytesMax(members);
    this.#end = this.#start;
    this.buffer = allocateBytes(this.#start + BUFFER_BYTES_MIN);
  }

  get count(): number {
    return this.isHeld ? 0 : this.#full.reduce((sum, { tickets }) => sum + tickets.length, this.#tickets.length);
  }

  get isOverloaded(): boolean {
    return this.#waitingBytes >= this.#limit;
  }

  /** Bytes of all commands that are not committed yet. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** Releases the bytes of committed commands, and adapts the limit to the rate of commits. */
  committed(bytes: number, now: Millis): void {
    this.#waitingBytes -= bytes;
    if (this.#waitingBytes < this.bytesMax) {
      this.#measured = undefined;
      this.#limit = Math.min(this.#waitingBytesMax, this.#limit + this.bytesMax);
      return;
    }
    if (this.#measured === undefined) {
      this.#measured = { since: now, bytes: 0 };
      return;
    }
    this.#measured.bytes += bytes;
    const elapsed = now - this.#measured.since;
    if (elapsed < MEASURED_MS) return;
    const inTime = (this.#measured.bytes * WAIT_MS_MAX) / elapsed;
    this.#limit = Math.min(this.#waitingBytesMax, Math.max(2 * this.bytesMax, inTime));
    this.#measured = undefined;
  }

  abandoned(bytes: number): void {
    this.#waitingBytes -= bytes;
  }

  begin(bytesMax: number): number {
    if (this.closed || bytesMax > this.bytesMax || this.isOverloaded) return -1;
    this.#reserve(COMMAND_OVERHEAD + bytesMax);
    return this.#end + COMMAND_OVERHEAD;
  }

  end(offset: number, ticket: T): void {
    writeWord(this.buffer, this.#end, offset - this.#end - COMMAND_OVERHEAD);
    this.#waitingBytes += offset - this.#end;
    this.#end = offset;
    this.#tickets.push(ticket);
    if (this.#tickets.length >= this.#commandsMax) this.#full.push(this.#close());
    this.#added();
  }

  take(): Payload | undefined {
    return this.isHeld ? undefined : this.#next();
  }

  again(payload: Uint8Array, tickets: readonly T[]): void {
    const buffer = allocateBytes(this.#start + payload.length);
    buffer.set(payload, this.#start);
    this.#full.unshift({ buffer, start: this.#start, end: buffer.length, tickets });
  }

  /** Fails all commands that no block carries. */
  refuseWaiting(): void {
    for (const { tickets } of this.drain()) for (const ticket of tickets) ticket.fail("not-applied");
  }

  /** Removes all commands that no block carries. */
  drain(): readonly OwnCommands<T>[] {
    const commands: OwnCommands<T>[] = [];
    for (let next = this.#next(); next !== undefined; next = this.#next()) {
      const { buffer, end, start, tickets } = next;
      this.#waitingBytes -= end - start;
      commands.push({ round: 0, payload: buffer.subarray(start, end), tickets: tickets as readonly T[] });
    }
    return commands;
  }

  /** Adds the commands of an earlier runtime, also above the limit. */
  carry({ payload, tickets }: OwnCommands<T>): void {
    let at = 0;
    for (const ticket of tickets) {
      const command = payload.subarray(at + COMMAND_OVERHEAD, (at = commandEnd(payload, at)));
      this.#reserve(COMMAND_OVERHEAD + command.length);
      const offset = this.#end + COMMAND_OVERHEAD;
      this.buffer.set(command, offset);
      this.end(offset + command.length, ticket);
    }
  }

  #next(): Payload | undefined {
    const full = this.#full.shift();
    if (full !== undefined || this.#tickets.length === 0) return full;
    return this.#close();
  }

  #reserve(bytes: number): void {
    const used = this.#end - this.#start;
    if (used > 0 && used + bytes > this.bytesMax + COMMAND_OVERHEAD) this.#full.push(this.#close());
    if (this.#end + bytes <= this.buffer.length) return;
    const grown = allocateBytes(this.#end + Math.max(bytes, 2 * (this.#end - this.#start)));
    grown.set(this.buffer.subarray(0, this.#end));
    this.buffer = grown;
  }

  #close(): Payload {
    const payload = { buffer: this.buffer, start: this.#start, end: this.#end, tickets: this.#tickets };
    // The next block is probably as large as this one.
    this.buffer = allocateBytes(Math.max(this.#start + BUFFER_BYTES_MIN, this.#end));
    this.#end = this.#start;
    this.#tickets = [];
    return payload;
  }
}
