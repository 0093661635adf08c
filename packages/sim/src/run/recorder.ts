// Records a run for the checkers: the log of each honest replica, the time at which it applied each command, failed replicas, and the
// largest sizes of data structures.

import type { AuthorIndex, CommitIndex, Digest, Epoch, Millis } from "@quorate/core";
import {
  BLOCK_KIND,
  isProposal,
  type LogRecord,
  type RuntimeStatus,
  type TraceEvent,
  type TraceFacts,
} from "@quorate/engine";
import { readWord } from "@quorate/engine/internals";
import type { AppliedCommand, CommandName, LogEntry, MemorySample, ReplicaLog } from "../checkers/types.ts";
import type { MachineClients } from "../machine/machine-workload.ts";
import type { Scenario } from "../scenario/scenario.ts";
import type { Replica, ReplicaObserver, StartKind } from "../world/replica.ts";
import type { AppliedCommit } from "../world/state.ts";
import { Causes } from "./causes.ts";
import { Chains } from "./chains.ts";
import { EventCounts } from "./event-counts.ts";
import { SkipChecks } from "./skip-checks.ts";
import { TransferChecks } from "./transfer-checks.ts";

/** A replica that stopped because of an error. */
export interface Failure {
  readonly replica: AuthorIndex;
  readonly at: Millis;
  readonly error: string;
}

export class RunRecorder implements ReplicaObserver {
  readonly #now: () => Millis;
  readonly #clients: () => MachineClients;
  readonly #logs: LogEntry[][];
  readonly #appliedAt: Map<CommandName, Millis>[];
  /** The commands that took effect in each commit, from the first replica that applied it. */
  readonly #effects = new Map<CommitIndex, readonly CommandName[]>();
  /** For each command, the index of the first commit that contains it, even if the command had no effect there. */
  readonly #commitOf = new Map<CommandName, CommitIndex>();
  /** The largest sampled size of each data structure, for each replica. */
  readonly #sizes: Record<string, number>[];
  readonly failures: Failure[] = [];
  /** The messages of the rule violations that were detected during the run. */
  readonly violations: Set<string> = new Set();
  /** The highest commit that any replica applied. */
  highest: CommitIndex = 0;
  /** The last commit with a command that took effect. */
  lastWithCommands: CommitIndex = 0;
  starts: Record<StartKind, number> = { new: 0, restart: 0, "lost-disk": 0 };
  restores = 0;
  /** The most commits that have waited at one replica for vouchers, for a skip or for a slow state machine. */
  heldCommits = 0;
  crashes = 0;
  readonly traceEvents: EventCounts;
  /**
   * By epoch number, the committee of each epoch, and the checker that each honest member's blocks in that epoch form a single
   * chain.
   */
  readonly #epochs = new Map<number, { readonly epoch: Epoch; readonly chains: Chains }>();
  readonly transfers: TransferChecks;
  readonly #skips = new SkipChecks((text) => void this.violations.add(text));
  /**
   * The checker that verifies the rules in docs/safety.md whenever an honest replica writes or sends something. A violation does
   * not end the run, so that the other checkers can still show what it leads to.
   */
  readonly causes: Causes;
  readonly #byzantine: readonly AuthorIndex[];
  readonly #digestCommits: number;
  /** Called for each trace event of an honest replica. */
  onEvent: (member: AuthorIndex, event: TraceEvent) => void = () => undefined;
  /** Called once for each commit. */
  onCommit: (commit: AppliedCommit) => void = () => undefined;

  constructor(
    { adversaries, rules, spares, stakes, uses }: Scenario,
    now: () => Millis,
    clients: () => MachineClients,
  ) {
    const members = stakes.length + spares;
    this.traceEvents = new EventCounts(Object.keys(rules).length === 0);
    this.#byzantine = adversaries.members;
    this.#digestCommits = uses?.digestCommits ?? 1;
    this.causes = new Causes(adversaries.members);
    this.transfers = new TransferChecks(now, (text) => void this.violations.add(text));
    this.#now = now;
    this.#clients = clients;
    this.#logs = Array.from({ length: members }, () => []);
    this.#appliedAt = Array.from({ length: members }, () => new Map());
    this.#sizes = Array.from({ length: members }, () => ({}));
  }

  started(replica: Replica, how: StartKind): void {
    this.starts[how] += 1;
    this.causes.started(replica);
    this.transfers.reached(replica);
    if (how === "lost-disk")
      for (const { chains, epoch } of this.#epochs.values()) chains.lostDisk(indexIn(epoch, replica.self));
    this.#logs[replica.self]!.push({ kind: "started", index: replica.index });
    if (how !== "new") this.#clients().scrub(replica, "after a start");
  }

  committed(replica: Replica, commit: AppliedCommit): void {
    const { machine, self } = replica;
    const { digest, index } = commit;
    this.transfers.committed(replica);
    this.#skips.committed(replica);
    this.causes.released(replica, index);
    const state = index % this.#digestCommits === 0 ? { stateDigest: machine.digest } : {};
    this.#logs[self]!.push({ kind: "commit", index, digest, ...state });
    const appliedAt = this.#appliedAt[self]!;
    const isFirst = index > this.highest;
    const effects: CommandName[] = [];
    for (const { command, fresh } of this.#clients().effects(commit)) {
      if (!appliedAt.has(command)) appliedAt.set(command, this.#now());
      if (!isFirst) continue;
      if (!this.#commitOf.has(command)) this.#commitOf.set(command, index);
      if (!fresh) continue;
      this.lastWithCommands = index;
      effects.push(command);
    }
    if (!isFirst) return;
    this.highest = index;
    this.onCommit(commit);
    if (effects.length > 0) this.#effects.set(index, effects);
  }

  paused(replica: Replica): void {
    const { index, lastWork } = replica.machine;
    this.#skips.paused(index + 1, Number(lastWork.name.split("/")[1]));
    this.causes.released(replica, index + 1);
  }

  restored(replica: Replica, index: CommitIndex, stateDigest: Digest): void {
    this.restores += 1;
    this.transfers.reached(replica);
    this.#logs[replica.self]!.push({ kind: "restored", index, stateDigest });
    // All commands in the snapshot count as applied now.
    const appliedAt = this.#appliedAt[replica.self]!;
    for (const [command, commit] of this.#commitOf)
      if (commit <= index && !appliedAt.has(command)) appliedAt.set(command, this.#now());
    this.#clients().scrub(replica, "after a snapshot");
  }

  refused({ self }: Replica, cause: unknown): void {
    this.transfers.refused(self, cause);
  }

  traced(replica: Replica, event: TraceEvent, facts: TraceFacts): void {
    const { runtime, self } = replica;
    if (event === "member-retired" || event === "member-became-spare") this.causes.left(replica);
    const { member } = facts;
    this.transfers.traced(self, event, facts);
    this.#skips.traced(self, event, facts, this.highest);
    if (event === "epoch-ended") this.#noteEpoch(runtime!.epoch);
    if (!this.#byzantine.includes(member as AuthorIndex)) {
      if (event === "frame-malformed") this.violations.add(`the honest member ${member} sent a malformed frame`);
      if (event === "proposal-forged") this.violations.add(`the honest member ${member} forged a proposal`);
      if (event === "member-ignored") this.violations.add(`the honest member ${member} is ignored`);
    }
    this.traceEvents.traced(self, event);
    this.onEvent(self, event);
  }

  #noteEpoch(epoch: Epoch): void {
    const known = this.#epochs.get(epoch.epoch)?.epoch;
    const fail = (text: string): void => void this.violations.add(`chains: ${text}`);
    if (known === undefined)
      this.#epochs.set(epoch.epoch, {
        epoch,
        chains: new Chains(epoch.members.length, epoch.fault.byzantine > 0, fail),
      });
    else if (JSON.stringify(known) !== JSON.stringify(epoch))
      this.violations.add(`epoch ${epoch.epoch} has two committees`);
  }

  received({ runtime }: Replica, from: AuthorIndex, frame: Uint8Array): void {
    this.causes.received(from, frame);
    if (this.#epochs.size === 0 && runtime !== undefined) this.#noteEpoch(runtime.epoch);
    if (this.#byzantine.includes(from) || frame[0] !== BLOCK_KIND) return;
    const { chains, epoch } = this.#epochs.get(readWord(frame, 4)) ?? {};
    chains?.arrived(indexIn(epoch!, from), frame);
    if (isProposal(frame)) this.traceEvents.proposed(from);
  }

  sent(replica: Replica, frame: Uint8Array): void {
    this.causes.sent(replica, frame);
  }

  appended(replica: Replica, record: LogRecord): void {
    this.causes.appended(replica, record);
  }

  deleted(replica: Replica): void {
    this.causes.deleted(replica);
  }

  keptCertificate(replica: Replica, certificate: Uint8Array): void {
    this.causes.keptCertificate(replica, certificate);
  }

  reading(replica: Replica): () => void {
    const { highest } = this;
    return () => this.causes.answeredRead(replica, highest);
  }

  crashed({ self }: Replica): void {
    this.traceEvents.crashed(self);
    this.crashes += 1;
  }

  failed({ self }: Replica, error: unknown): void {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.failures.push({ replica: self, at: this.#now(), error: text });
  }

  /**
   * Discards the recorded commits of a replica, so that the checkers see only what the replica does from now on. A scenario's
   * script calls this after it has deliberately given the replica a false state.
   */
  forgetLog(replica: AuthorIndex): void {
    this.#logs[replica] = [];
  }

  /** Records the sizes of a replica's data structures. */
  sample({ addedCommitMs, disk, index, self }: Replica, { commitIndex, wait, waitingBytes }: RuntimeStatus): void {
    if (addedCommitMs > 0 || wait === "vouchers" || wait === "counter-skip" || wait === "fatal-work")
      this.heldCommits = Math.max(this.heldCommits, commitIndex - index);
    const largest = this.#sizes[self]!;
    const sizes = { waitingBytes, logRecords: disk.recordsBeforeState, logReads: disk.readsMax };
    for (const [name, size] of Object.entries(sizes)) {
      // Not `>`: a NaN must not look like a small size.
      if (!(size <= (largest[name] ?? Number.NEGATIVE_INFINITY))) largest[name] = size;
    }
  }

  /**
   * One sample for each replica, with the largest size that each of the replica's monitored data structures has had in the
   * measurements so far.
   */
  get samples(): readonly MemorySample[] {
    return this.#sizes.map((sizes, replica) => ({ replica, at: this.#now(), sizes }));
  }

  get logs(): readonly ReplicaLog[] {
    return this.#logs.map((entries, replica) => ({ replica, entries }));
  }

  appliedAt(replica: AuthorIndex): ReadonlyMap<CommandName, Millis> {
    return this.#appliedAt[replica] ?? new Map();
  }

  /** The commands that took effect, in log order. Each commit is recorded from the first replica that applied it. */
  get applied(): readonly AppliedCommand[] {
    return [...this.#effects].flatMap(([index, commands]) => commands.map((command) => ({ command, index })));
  }
}

const indexIn = ({ members }: Epoch, member: AuthorIndex): number =>
  members.findIndex(({ number }) => number === member);
