// Holds the commands of local clients until a block takes them. A server writes each command once, after the space for
// the block's header. The same buffer becomes the record, the frame and the state machine's input.
import { allocateBytes, type Millis, type Round } from "@quorate/core";
import { headerBytesMax, writeWord } from "../dag/block.ts";
import { COMMAND_OVERHEAD, commandEnd } from "../dag/payload.ts";
import type { Rules, Tuning } from "../options.ts";
import type { CommandWriter, Ticket } from "../ports.ts";

const BUFFER_BYTES_MIN = 512;
/**
 * The longest time that an accepted command should wait for its commit. To achieve that, the queue accepts only as many bytes as
 * the cluster currently commits in this time.
 */
const WAIT_MS_MAX = 2000;
/**
 * The longest time for which commands stay out of blocks because commits wait for the state machine. The clients of other members
 * can keep a slow member behind for any time, and the commands of its own clients would expire meanwhile.
 */
const HELD_MS_MAX = 1000;
const MEASURED_MS = 200;
/** The maximum number of commands of all members together in one round, so that no commit blocks a replica for long. */
const ROUND_COMMANDS_MAX = 6000;

/**
 * Returns the maximum number of commands in one block. In Byzantine mode, members refuse to sign a block with more commands. So
 * all members must agree on the limit, and raising it needs a new feature level.
 */
export const blockCommandsMax = (members: number): number => Math.ceil(ROUND_COMMANDS_MAX / members);

/** The commands of one future block. */
export interface Payload {
  readonly buffer: Uint8Array;
  /** The offset in `buffer` at which the commands begin. The block's header ends at this offset. */
  readonly start: number;
  readonly end: number;
  readonly tickets: readonly Ticket[];
}

/**
 * A group of commands that this replica's clients have submitted, and that one epoch's runtime hands over to the runtime of the
 * next epoch.
 */
export interface OwnCommands<T extends Ticket> {
  /** The round of this member's block that contains the commands; 0 if they are in no block that could still be committed. */
  readonly round: Round;
  readonly payload: Uint8Array;
  readonly tickets: readonly T[];
}

/** The queue from which the protocol (`EpochCore`) takes the commands for this member's blocks. */
export interface PayloadSource {
  /** Number of commands that wait for a block. */
  readonly count: number;
  /** The total size of the submitted commands that are not applied yet, whether or not a block has them. */
  readonly waitingBytes: number;
  /** Takes the commands for the next block. */
  take(): Payload | undefined;
  /** Puts the commands of a block that can never be committed back at the head of the queue. */
  again(payload: Uint8Array, tickets: readonly Ticket[]): void;
  /**
   * Reports that commands of this total size have failed, so that they no longer count towards the limit for uncommitted
   * commands.
   */
  abandoned(bytes: number): void;
}

export class Submissions<T extends Ticket> implements CommandWriter<T>, PayloadSource {
  readonly bytesMax: number;
  readonly #waitingBytesMax: number;
  /**
   * The current limit for `waitingBytes`, the total size of the submitted commands that are not committed yet. It is lowered if
   * the measured commit rate is too low to commit that many bytes within `WAIT_MS_MAX`.
   */
  #limit: number;
  /**
   * The running measurement of how fast this member's commands are committed: the time at which it began, and the bytes committed
   * since then. The rate is measured only while enough commands wait to fill whole blocks.
   */
  #measured: { readonly since: Millis; bytes: number } | undefined;
  readonly #commandsMax: number;
  readonly #added: () => void;
  /** The offset at which the commands begin in the buffer for a future block. It leaves room for the largest block header. */
  readonly #start: number;
  buffer: Uint8Array;
  #end: number;
  #tickets: T[] = [];
  /** The buffers of commands that have reached the size of one block, and wait to be put into blocks, oldest first. */
  #full: Payload[] = [];
  #waitingBytes = 0;
  /** Whether the replica currently refuses new commands. */
  closed = true;
  /**
   * Whether waiting commands are kept out of blocks for now. A command that is in no block can still fail with the definite
   * outcome `not-applied`. True while there is no quorum, while commits wait for the state machine, and while this member is at
   * its rate limit.
   */
  isHeld = false;
  isBehind = false;
  /** The time since which commands have waited for a block while `isBehind` was true. */
  #behindSince: Millis | undefined;

  /** Creates the queue of the commands that wait for a block. `added` is called after each new command. */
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

  /** The total size of the submitted commands that are not committed yet. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /**
   * Records that `bytes` of this member's submitted commands are committed, and so no longer count as waiting. It also adapts the
   * limit on the bytes of waiting commands to the measured rate at which commands are committed.
   */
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

  /** Sets `isBehind`, and returns whether the waiting commands should stay out of blocks because of it. */
  setBehind(isBehind: boolean, now: Millis): boolean {
    this.isBehind = isBehind;
    const hasCommands = this.#full.length + this.#tickets.length > 0;
    this.#behindSince = isBehind && hasCommands ? (this.#behindSince ?? now) : undefined;
    return isBehind && now - (this.#behindSince ?? now) < HELD_MS_MAX;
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

  /** Removes and returns all commands that are not in a block yet. */
  drain(): readonly OwnCommands<T>[] {
    const commands: OwnCommands<T>[] = [];
    for (let next = this.#next(); next !== undefined; next = this.#next()) {
      const { buffer, end, start, tickets } = next;
      this.#waitingBytes -= end - start;
      commands.push({ round: 0, payload: buffer.subarray(start, end), tickets: tickets as readonly T[] });
    }
    return commands;
  }

  /**
   * Queues commands that the replica had accepted before this runtime started, and that the previous runtime has not committed.
   * They are queued even if they exceed the limit on the total size of waiting commands.
   */
  carry({ payload, tickets }: OwnCommands<T>): void {
    let at = 0;
    for (const ticket of tickets)
      this.#force(payload.subarray(at + COMMAND_OVERHEAD, (at = commandEnd(payload, at))), ticket);
  }

  /** Queues a command even if the queue is closed or full. */
  #force(command: Uint8Array, ticket: T): void {
    this.#reserve(COMMAND_OVERHEAD + command.length);
    const offset = this.#end + COMMAND_OVERHEAD;
    this.buffer.set(command, offset);
    this.end(offset + command.length, ticket);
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
