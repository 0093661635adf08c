// Tells the replicated state when this replica's next scheduled backup is due. If no replica does so any more, that time passes, and
// all replicas warn.
import type { Millis } from "@quorate/core";
import { type RunningReplica, tryCall } from "@quorate/server";

/** The interval at which the replica repeats a report that has failed, or that another replica has replaced by an earlier time. */
const REPEAT_MS = 60_000;

/** The time that a due backup may take. The alert `QuorateBackupOverdue` waits for as long. */
const LATE_MS = 2 * 3_600_000;

/** Whether the cluster expects scheduled backups, and no replica has made the one that was due. `dueAt` comes from the state. */
export const areBackupsMissing = (dueAt: Millis | undefined, now: Millis): dueAt is Millis =>
  dueAt !== undefined && now - dueAt > LATE_MS;

export class DueReports {
  readonly #replica: RunningReplica;
  /** The due time for each place that has a backup. */
  readonly #dueAt = new Map<string, Millis>();

  constructor(replica: RunningReplica, signal: AbortSignal) {
    this.#replica = replica;
    const timer = setInterval(() => this.#repeat(), REPEAT_MS).unref();
    signal.addEventListener("abort", () => clearInterval(timer));
  }

  /** Whether a backup of the present state would remember that the cluster has scheduled backups. */
  get isRemembered(): boolean {
    return this.#replica.stats()?.backupDueAt !== undefined;
  }

  /** Reports that the first backup is due now. Resolves when the outcome is known, or at the time limit of a command. */
  reportFirst(): Promise<unknown> {
    return this.#send(Date.now());
  }

  /** Notes the due time after the newest backup of a place. Only a backup that was just made may move the state's time back. */
  note(place: string, dueAt: Millis, { isNew }: { readonly isNew: boolean }): void {
    this.#dueAt.set(place, dueAt);
    if (isNew) void this.#send(this.#latest());
    else this.#repeat();
  }

  #latest(): Millis {
    return Math.ceil(Math.max(0, ...this.#dueAt.values()));
  }

  #repeat(): void {
    const stats = this.#replica.stats();
    if (stats !== undefined && (stats.backupDueAt ?? 0) < this.#latest()) void this.#send(this.#latest());
  }

  #send(dueAt: Millis): Promise<unknown> {
    return tryCall(this.#replica, ["BACKUP.DUE", dueAt]);
  }
}
