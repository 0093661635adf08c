// Holds the commands and reads of clients between the runtime of one epoch and that of the next.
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
  /**
   * The queue for commands that clients submit between two epochs. It accepts commands while the runtime of the next epoch is
   * expected to start soon, and refuses them otherwise.
   */
  readonly commands: Submissions<T>;
  /** This replica's blocks of the ended epoch whose commands are not applied yet, in the order of their rounds. */
  #blocks: OwnCommands<T>[] = [];
  #origin = { epoch: -1, author: -1 };
  /**
   * This replica's commands from the ended epoch that are certainly in no commit of that epoch, and so can safely be submitted
   * again. They are submitted in the next epoch, ahead of the newer commands that wait in the field `commands`.
   */
  #free: OwnCommands<T>[] = [];
  #reads: Read[] = [];
  /**
   * The time until which the commands and reads of clients are held for the runtime of the next epoch. After it, they fail.
   * Undefined while no requests are held, so that new ones are refused.
   */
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

  /**
   * Takes over the unfinished commands and reads when the runtime of an epoch has stopped. Clients wait for the next epoch until
   * the time `until`. If it is undefined, they are refused immediately.
   */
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

  /**
   * Attaches the tickets of the waiting clients to this replica's own blocks in a commit, so that the clients get their replies.
   */
  attach(commit: EpochCommit<T>): void {
    for (const block of this.#ownBlocksOf(commit))
      block.tickets ??= this.#blocks.find(({ round }) => round === block.round)?.tickets;
  }

  /**
   * Call this after a commit is applied. Forgets this replica's blocks in the commit, whose clients have their replies. If
   * earlier blocks of this replica are still not applied, fails their commands with the outcome `unknown`, because they must not
   * be applied after later commands.
   */
  applied(commit: EpochCommit<T>): void {
    for (const { round } of this.#ownBlocksOf(commit)) {
      const at = this.#blocks.findIndex((block) => block.round === round);
      fail(this.#blocks.splice(0, at + 1).slice(0, -1), "unknown");
    }
  }

  /**
   * Call this when the last commit of the ended epoch is applied. This replica's remaining blocks of that epoch can then never be
   * committed, so their commands may be submitted again in the next epoch.
   */
  passed(): void {
    this.#free.unshift(...this.#blocks.splice(0));
    if (this.until === undefined) this.refuse();
  }

  /**
   * Fails the commands in this replica's blocks of the ended epoch with the outcome `unknown`. Call it when this replica will not
   * see the last commits of that epoch, and so cannot tell whether they contain these blocks.
   */
  abandon(): void {
    fail(this.#blocks.splice(0), "unknown");
  }

  /**
   * Stops waiting for the runtime of the next epoch. It fails the reads that are held, and those held commands that have
   * certainly not been applied. New reads and commands are refused from now on.
   */
  refuse(): void {
    const { commands, reads } = this.take();
    fail(commands, "not-applied");
    for (const read of reads) read.fail();
  }

  /**
   * Removes and returns the commands and reads that are still unanswered after the end of an epoch, so that the runtime of the
   * next epoch can run them.
   */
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
