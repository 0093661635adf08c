// The commands and reads of clients between two runtimes.
//
// A command in a block of the old epoch may still be ordered up to the last commit of that epoch. If it is not, it is certainly
// not applied, and moves to the next runtime with all later commands, in their order (safety.md, rule 22).
import type { MemberNumber, Millis } from "@quorate/core";
import type { Rules, Tuning } from "../options.ts";
import type { Read, Ticket } from "../ports.ts";
import { type OwnCommands, Submissions } from "../propose/submissions.ts";
import type { Unfinished } from "../runtime-interface.ts";
import type { EpochCommit } from "./history.ts";

export class Handover<T extends Ticket> {
  /** Takes new commands while the next runtime is expected soon. Closed otherwise. */
  readonly commands: Submissions<T>;
  /** Own blocks of one epoch with commands that are not applied, in the order of their rounds. */
  #blocks: OwnCommands<T>[] = [];
  #origin = { epoch: -1, author: -1 };
  /** Commands that no commit can order any more. They precede those of `commands`. */
  #free: OwnCommands<T>[] = [];
  #reads: Read[] = [];
  /** Clients wait until this time; undefined while they are refused. */
  until: Millis | undefined;

  constructor(members: number, rules: Rules, tuning: Tuning) {
    this.commands = new Submissions<T>(members, rules, tuning, () => undefined);
  }

  get waitingBytes(): number {
    return [...this.#blocks, ...this.#free].reduce(
      (sum, { payload }) => sum + payload.length,
      this.commands.waitingBytes,
    );
  }

  /** Takes what a runtime has left. Without `until`, clients are refused at once. */
  begin(epoch: number, author: MemberNumber, { commands, reads }: Unfinished<T>, until: Millis | undefined): void {
    this.#origin = { epoch, author };
    this.#blocks = commands.filter(({ round }) => round > 0);
    this.#free = commands.filter(({ round }) => round === 0);
    this.#reads = [...reads];
    this.until = until;
    this.commands.closed = false;
    if (until === undefined) this.refuse();
  }

  read(read: Read): void {
    if (this.until === undefined) read.fail();
    else this.#reads.push(read);
  }

  /** Gives the own blocks of a commit their tickets. */
  attach(commit: EpochCommit<T>): void {
    for (const block of this.#ownBlocksOf(commit))
      block.tickets ??= this.#blocks.find(({ round }) => round === block.round)?.tickets;
  }

  /** The tickets of the commit are answered. Earlier own commands must not be applied after them. */
  applied(commit: EpochCommit<T>): void {
    for (const { round } of this.#ownBlocksOf(commit)) {
      const at = this.#blocks.findIndex((block) => block.round === round);
      fail(this.#blocks.splice(0, at + 1).slice(0, -1), "unknown");
    }
  }

  /** The state includes the last commit of the old epoch. */
  passed(): void {
    this.#free.unshift(...this.#blocks.splice(0));
    if (this.until === undefined) this.refuse();
  }

  /** This replica will not see the last commits of the old epoch. */
  abandon(): void {
    fail(this.#blocks.splice(0), "unknown");
  }

  /** Fails the reads, and the commands that are certainly not applied. Refuses new ones. */
  refuse(): void {
    const { commands, reads } = this.take();
    fail(commands, "not-applied");
    for (const read of reads) read.fail();
  }

  /** Removes what the next runtime takes over. */
  take(): Unfinished<T> {
    this.until = undefined;
    this.commands.closed = true;
    return { commands: [...this.#free.splice(0), ...this.commands.drain()], reads: this.#reads.splice(0) };
  }

  #ownBlocksOf({ blocks, epoch }: EpochCommit<T>): EpochCommit<T>["blocks"] {
    const isMeant = this.#blocks.length > 0 && epoch === this.#origin.epoch;
    return isMeant ? blocks.filter(({ author }) => author === this.#origin.author) : [];
  }
}

function fail(commands: readonly OwnCommands<Ticket>[], outcome: "not-applied" | "unknown"): void {
  for (const { tickets } of commands) for (const ticket of tickets) ticket.fail(outcome);
}
