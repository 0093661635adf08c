// The state machine of the log. It applies commits, answers queries, and creates and restores snapshots. It is
// deterministic: equal commits give equal replies, states and digests on all replicas.
//
// A commit first processes due deadlines, then runs its commands, then deletes some garbage. A failed command is undone
// without effect on the others. Changes go to the store in batches, each with the commit index and the digests. When the
// machine is opened again, the log has to supply the commits after the store's index.

import {
  type AppliedCommit,
  type ApplyContext,
  type Chain,
  type CommandGroup,
  type CommitIndex,
  checkLevel,
  DEFAULT_LIMITS,
  type Digest,
  type EpochMember,
  invariant,
  isDigestDue,
  isRejection,
  LEVEL_MAX,
  type Level,
  type LevelSupport,
  type MachineSnapshot,
  type MemberNumber,
  type Millis,
  printRejection,
} from "@quorate/core";
import { type AuditCensus, auditCensus } from "./audit/trails.ts";
import { byteString, bytesOf, utf8 } from "./bytes/byte-string.ts";
import { decodeLogged } from "./bytes/logged-command.ts";
import { readU48 } from "./bytes/packing.ts";
import type { Message, ScriptObserver } from "./commands/command.ts";
import { errors } from "./commands/errors.ts";
import { takeReport } from "./commands/eviction.ts";
import { createFirstUsers } from "./commands/first-users.ts";
import { Random } from "./commands/random.ts";
import { isStackOverflow, Runner } from "./commands/runner.ts";
import { type CommandTable, commandTable } from "./commands/table.ts";
import { type Digester, fastDigester } from "./digest/digester.ts";
import { type Digesters, Digests } from "./digest/digests.ts";
import { Restoration, snapshotOf, verify } from "./machine-snapshot.ts";
import type { JournalCounts, Module } from "./modules/module.ts";
import { ownerOfDeadline, ownerOfProjection } from "./modules/module-records.ts";
import { continueProjections, deliverNotes } from "./modules/projection-work.ts";
import { processPollDeadline } from "./polls/decide.ts";
import { foundFirstOperators } from "./polls/operators.ts";
import { type PollCensus, pollCensus } from "./polls/polls.ts";
import type { Reply } from "./reply/reply.ts";
import { NO_MEMBER } from "./state/allowances.ts";
import { checkConfig, DEFAULT_CONFIG, type MachineConfig } from "./state/config.ts";
import { applyReads, evict, isEvicting } from "./state/eviction.ts";
import { DeadlinePassed } from "./state/keyspace.ts";
import { processLeaseDeadline } from "./state/leases.ts";
import { LEVELS_KEY, type LevelRecord, levelIn, levelOfEpoch, nextSupport, supportOf } from "./state/levels.ts";
import type { Cluster, Roster } from "./state/members.ts";
import { POSTPONED } from "./state/postponed.ts";
import { isJournal, type ProjectionCensus } from "./state/projections.ts";
import { processRequestDeadline } from "./state/request-ids.ts";
import { State } from "./state/state.ts";
import { processTimerDeadline } from "./state/timers.ts";
import { runSteps } from "./steps.ts";
import { type Store, StoreFailure } from "./store/store.ts";
import { dueDeadlines } from "./tenants/late.ts";
import { processTenantDeadline } from "./tenants/remove.ts";
import type { Usage } from "./tenants/tenants.ts";

export interface MachineOptions {
  readonly store: Store;
  readonly config?: Partial<MachineConfig>;
  /** Default: the fast digester, for crash mode. */
  readonly digester?: Digester;
  /** The digester after a change of the fault model. Default: the fast one. */
  readonly otherDigester?: Digester;
  /** Default: one member, and no signature is valid. */
  readonly cluster?: Cluster;
  /** Memory for the keys in use, roughly. */
  readonly cacheBytes?: number;
  /** All replicas of a cluster need the same modules, in the same order. Default: none. */
  readonly modules?: readonly Module[];
  /** The highest feature level, for simulations of other builds. Default: that of this build. */
  readonly levelMax?: Level;
}

/** Memory for records that the store also has. */
const CACHE_BYTES = 128 * 1024 * 1024;
/** Above this number, more commands in a commit do not increase its upkeep: deadlines and deleted collections. */
const UPKEEP_COMMANDS_MAX = 2000;
/**
 * Changes go to the store after each so many commits, so a restart applies no more of them again. By default these commits are
 * also the checkpoints, whose digests would otherwise write the changes without a pause.
 */
const COMMITS_MAX = DEFAULT_LIMITS.checkpointCommits;
/** Characters of an exception in the reply to a failed query. */
const CAUSE_LENGTH_MAX = 500;

/** Counts for monitoring. */
export interface Census {
  readonly keys: number;
  /** Locks, semaphores and elections with holders or waiters. They are also counted as keys. */
  readonly leases: number;
  readonly sessions: number;
  readonly scripts: number;
  /** Outside of tenants. */
  readonly polls: PollCensus;
  readonly tenants: readonly (Usage & { readonly name: string })[];
  /** Clients need not sign in, although there are other users than `default`. */
  readonly isOpenBesideUsers: boolean;
  /** Undefined unless the cluster is guarded. The commands that this process has refused, by their author. */
  readonly refusedCommands?: ReadonlyMap<string, number> | undefined;
  /** Empty in crash mode. By member: the log time until its allowances let a command start. */
  readonly allowanceWaitMs?: ReadonlyMap<string, Millis>;
  readonly audit: AuditCensus;
  readonly projections: ProjectionCensus;
  readonly journals?: readonly JournalCounts[];
}

/** Opens the machine with the state in `store`. Throws a `LevelError` if the build lacks the level of the state. */
export function createMachine(options: MachineOptions): Machine {
  return new Machine(options);
}

export class Machine {
  readonly config: MachineConfig;
  readonly levelMax: Level;
  readonly #options: MachineOptions;
  readonly #modules: readonly Module[];
  readonly #store: Store;
  readonly #digesters: Digesters;
  #index: CommitIndex;
  #state: State;
  #runner: Runner;
  /** For queries, which may run between two commands of a commit. */
  #reader: Runner;
  #queries = 0;
  #scriptObserver: ScriptObserver | undefined;
  /** Called inside a command or query that may take seconds, on this replica only. It must not use the machine. */
  onLongCommand: (() => void) | undefined;
  /** A commit is partly applied. Stays true after an internal error: an incomplete state must not reach the store. */
  isApplying = false;
  /** Messages of the last commit for subscribers. */
  messages: readonly Message[] = [];
  /** Number of commands in the last commit that may have changed keys, and of timers and hooks that did. */
  commandCount = 0;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.config = { ...DEFAULT_CONFIG, ...options.config };
    checkConfig(this.config);
    this.#modules = options.modules ?? [];
    this.levelMax = options.levelMax ?? LEVEL_MAX;
    this.#store = options.store;
    this.#digesters = [options.digester ?? fastDigester, options.otherDigester ?? fastDigester];
    ({ index: this.#index, state: this.#state, runner: this.#runner, reader: this.#reader } = this.#open());
    this.#store.collect = () => this.flush();
  }

  #open(): { index: CommitIndex; state: State; runner: Runner; reader: Runner } {
    const { cacheBytes = CACHE_BYTES, cluster } = this.#options;
    const level = levelIn(this.#store.get(LEVELS_KEY)) ?? cluster?.level ?? LEVEL_MAX;
    this.checkLevel(level);
    const commands = commandTable(this.#modules, level);
    const digests = new Digests(this.#store, this.#digesters);
    const state = new State(this.#store, digests, this.config, cacheBytes, cluster);
    state.members.areSelected = this.#modules.some(({ selectsMembers }) => selectsMembers);
    state.budget.onLong = () => this.onLongCommand?.();
    const runner = new Runner(commands, state);
    state.audit.actor = runner;
    state.projections.onChange = (change) =>
      ownerOfProjection(this.#modules, change.projection).onKeyChange!(state, change);
    state.projections.onJournalChange = (journal, change) =>
      ownerOfProjection(this.#modules, journal).journals!.onChange(runner, journal, change);
    state.projections.onJournalOverflow = (journal, change) =>
      ownerOfProjection(this.#modules, journal).journals!.onOverflow(runner, journal, change);
    const reader = new Runner(commands, state);
    for (const each of [runner, reader]) each.scriptObserver = this.#scriptObserver;
    return { index: this.#store.index, state, runner, reader };
  }

  #reopen(): void {
    ({ index: this.#index, state: this.#state, runner: this.#runner, reader: this.#reader } = this.#open());
  }

  /** The observer must not change anything: it is called on this replica only. */
  observeScripts(observer: ScriptObserver): void {
    this.#scriptObserver = observer;
    for (const each of [this.#runner, this.#reader]) each.scriptObserver = observer;
  }

  /** The commands of the present feature level, by lower-case name. */
  get commands(): CommandTable {
    return this.#runner.commands;
  }

  /** The feature level of the next commit, or of the one that is partly applied. */
  get level(): Level {
    return this.#runner.level;
  }

  /** After the last commit. */
  get levels(): LevelRecord {
    return this.#state.levels.sealed;
  }

  /** The report of this build's level, if the state has another level for the member or observer. */
  levelToReport(replica: MemberNumber): LevelSupport | undefined {
    const { levelMax, levels } = this;
    return supportOf(levels, replica) === levelMax ? undefined : nextSupport(levels, replica, levelMax);
  }

  /** The feature level with which the present epoch began, or the epoch that the last commit has ended. */
  levelOfEpoch(epoch: number): Level {
    return levelOfEpoch(this.levels, epoch);
  }

  checkLevel(level: Level): void {
    checkLevel(level, this.levelMax);
  }

  /** The last commit. The store can be behind it. */
  get index(): CommitIndex {
    return this.#index;
  }

  /** Log time of the last commit, or of the one that is partly applied. */
  get time(): Millis {
    return this.#state.meta.time;
  }

  /** The digest after the last commit. Writes all changes to the store, because it covers their content. */
  get digest(): Digest {
    invariant(!this.isApplying, "a digest in the middle of a commit");
    this.flush();
    return this.#state.digests.digest(this.#index);
  }

  /** Log time at which deadlines, garbage, keys over the limit, another digester or the first users need a commit. If that time has come: the next millisecond. */
  get nextDeadline(): Millis | undefined {
    const { deadlines, garbage, meta, projections } = this.#state;
    if (this.#index === 0 && this.#modules.some(({ begin }) => begin)) return meta.time + 1;
    if (isEvicting(meta) || this.#state.isChangingDigester || this.awaitsFirstUsers) return meta.time + 1;
    const next = Math.min(deadlines.next, garbage.dueAt, projections.dueAt);
    return next === Number.POSITIVE_INFINITY ? undefined : Math.max(next, meta.time + 1);
  }

  /** Whether the data exceed `maxmemory`, and nothing can be evicted. */
  get isFull(): boolean {
    return this.#state.meta.isFull !== 0;
  }

  get census(): Census {
    const { allowances, guard, isByzantine, members, meta, tenants, users } = this.#state;
    const waitOf = ({ name, number }: EpochMember) =>
      [name, Math.max(0, allowances.readyAt(number) - meta.time)] as const;
    const databases = [meta, ...meta.databases.all.values()];
    const sum = (field: "keyCount" | "leaseCount"): number =>
      databases.reduce((count, database) => count + database[field], 0);
    return {
      keys: sum("keyCount"),
      leases: sum("leaseCount"),
      sessions: meta.sessionCount,
      scripts: meta.scriptCount,
      polls: pollCensus(this.#state),
      tenants: tenants.list().map(({ database, name }) => ({ name, ...tenants.usageOf(database) })),
      isOpenBesideUsers: users.isOpenBesideOthers,
      refusedCommands: guard.isOn ? guard.refused : undefined,
      allowanceWaitMs: new Map(isByzantine ? members.roster.members.map(waitOf) : []),
      audit: auditCensus(this.#state),
      projections: this.#state.projections.census,
      journals: [...meta.projections.values()]
        .flatMap((all) => all.filter(isJournal))
        .map((journal) => ownerOfProjection(this.#modules, journal).journals!.countsOf(journal)),
    };
  }

  /** The hash chain of receipts. During a commit, it includes the commands that have run. */
  get chain(): Chain {
    return this.#state.receipts;
  }

  /** The allowance of bytes of all members together; undefined if the cluster has none. */
  get bytesPerSecond(): number | undefined {
    const { allowances, guard } = this.#state;
    return guard.isNeeded ? allowances.bytesPerSecondInForce : undefined;
  }

  /** The genesis has users, and the commit that creates them is not complete. No client can sign in to cause that commit. */
  get awaitsFirstUsers(): boolean {
    return this.#index === 0 && this.#options.cluster?.users !== undefined;
  }

  /** Number of changes of users. */
  get usersRevision(): number {
    return this.#state.users.revision;
  }

  /** The revision of the users just before this one was created. It tells a user from an earlier one of the same name. */
  userCreatedAt(name: string): number | undefined {
    return this.#state.users.createdAt(name);
  }

  /** The same object until it changes. During a commit, it includes the commands that have run. */
  get membership(): Roster {
    return this.#state.members.roster;
  }

  apply(context: ApplyContext, groups: readonly CommandGroup[]): AppliedCommit<Reply> {
    return runSteps(this.applyInSteps(context, groups));
  }

  /**
   * Applies a commit with a pause after each command, so that a long commit does not stop the replica. Until the end, queries
   * see the commands that have run, and the next commit must wait.
   */
  *applyInSteps(context: ApplyContext, groups: readonly CommandGroup[]): Generator<undefined, AppliedCommit<Reply>> {
    invariant(context.index === this.index + 1, () => `commit ${context.index} does not follow ${this.index}`);
    const state = this.#state;
    const runner = this.#runner;
    invariant(context.time >= state.meta.time, "log time went back");
    invariant(!this.isApplying, "a commit follows one that is not complete");
    this.isApplying = true;
    // The digest would write the changes without a pause.
    const isFlushDue = context.index % COMMITS_MAX === 0 || isDigestDue(state.meta.time, context.time);
    state.meta.time = context.time;
    state.budget.countsGrowth = state.guard.isNeeded;
    runner.beginCommit(context, groups.at(-1)?.aheadMs ?? 0);
    if (context.index === 1) {
      foundFirstOperators(state);
      createFirstUsers(runner);
      for (const { begin } of this.#modules) if (begin) runner.runHook(begin);
    }
    if (context.endsEpoch === true) state.members.beginEpoch(context.index, state.members.roster);
    const { deadlinesPerCommit, deadlinesPerCommand, reclaimPerCommit, reclaimPerCommand } = this.config;
    const { garbageNext } = state.meta;
    const commandCount = groups.reduce((count, { payload }) => count + payload.length, 0);
    const upkeepCount = Math.min(commandCount, UPKEEP_COMMANDS_MAX);
    const deadlines = deadlinesPerCommit + deadlinesPerCommand * upkeepCount;
    const projectedBefore = state.projections.steps;
    const areTimersLast = state.meta.timersLast !== 0;
    yield* processDeadlines(state, deadlines, runner, this.#modules, !areTimersLast);
    const isSpentByTimers = state.budget.isSpent;
    const replies: Reply[][] = [];
    for (const group of groups) {
      const answers: Reply[] = [];
      replies.push(answers);
      for (const envelope of group.payload) {
        const command = decodeLogged(envelope);
        const { grownBytes } = state.budget;
        answers.push(
          isRejection(command)
            ? errors.invalidCommand.reply(printRejection(command))
            : runner.runLogged(command, group),
        );
        // A postponed command costs nothing: its author has to submit it again.
        if (state.budget.countsGrowth && answers.at(-1) !== POSTPONED)
          state.allowances.spendBytes(group.author, Math.max(envelope.length, state.budget.grownBytes - grownBytes));
        yield;
      }
    }
    // Large timers and large commands take turns. Otherwise a timer that sets itself again would stop a replica's writes for good.
    if (areTimersLast) {
      const hadRoom = !state.budget.isSpent;
      yield* processDeadlines(state, deadlines, runner, this.#modules, true);
      state.meta.timersLast = hadRoom && state.budget.isSpent ? 1 : 0;
    } else if (isSpentByTimers && replies.some((answers) => answers.includes(POSTPONED))) state.meta.timersLast = 1;
    const projected = state.projections.steps - projectedBefore;
    const projectionSteps = state.projections.stepsPerCommit + projected;
    if (projected > 0) yield* processDeadlines(state, deadlines, runner, this.#modules, false, projected);
    if (state.meta.projections.size > 0) yield* continueProjections(runner, this.#modules, projectionSteps);
    for (const module of this.#modules) {
      if (module.endCommit === undefined || !runner.recordsInUse.has(module.name)) continue;
      runner.runHook((hookContext) => module.endCommit?.(hookContext));
      yield;
    }
    if (runner.reads.size > 0) yield* applyReads(state, runner.reads);
    state.mark();
    if (state.meta.dataBytesMax > 0) {
      // As many keys as the commit changed, so that the removal keeps up with any load.
      const limit = deadlinesPerCommit + state.log.savepoint;
      yield* evict(state, new Random(`${context.chainDigest}/eviction`), limit, projectionSteps);
      state.mark();
    }
    if (state.projections.noteCount > 0) yield* deliverNotes(runner, this.#modules);
    // One command can remove many large values. Each of them is one entry of the garbage list.
    const added = state.meta.garbageNext - garbageNext;
    const records = reclaimPerCommit + reclaimPerCommand * upkeepCount + added;
    yield* state.garbage.reclaim(records, state.budget.writtenBytes);
    state.audit.seal();
    const level = state.levels.seal();
    // Without the level, the commit stays incomplete: no query sees its state, and the store does not get it.
    const isRaised = level !== runner.level;
    if (isRaised) this.checkLevel(level);
    state.seal(context.index);
    state.digests.add(context, replies);
    const { isChangingDigester } = state;
    if (state.isFull || isFlushDue || isChangingDigester || isRaised) yield* state.flush(context.index);
    if ((isChangingDigester && state.digests.move(context.index)) || isRaised) this.#reopen();
    this.#index = context.index;
    this.messages = runner.messages;
    this.commandCount = runner.commandCount;
    this.isApplying = false;
    return { replies, nextDeadline: this.nextDeadline };
  }

  /**
   * Runs a read with the permissions of `user`; empty: with all. It changes nothing, so an exception becomes its error reply. Only
   * a store that cannot be read throws.
   *
   * `wall` is the log time that a commit would have now. If a deadline has passed by `wall` but not by log time, the result is that
   * deadline: repeat the query once log time has passed it. `aheadMs` is as in `CommandGroup`.
   */
  query(
    words: readonly Uint8Array[],
    wall: Millis,
    user = "",
    aheadMs: Millis = 0,
  ): { readonly reply: Reply } | { readonly deadline: Millis } {
    const state = this.#state;
    // A read runs on one replica only, so its random numbers need not be equal on all replicas, only different each
    // time.
    const chainDigest = `${this.#state.digests.running}/${wall}/${this.#queries++}`;
    const before = state.mark();
    try {
      const reply = this.#reader.runQuery(
        words.map(byteString),
        { index: this.index, time: state.meta.time, chainDigest },
        wall,
        user,
        aheadMs,
      );
      return { reply };
    } catch (error) {
      if (error instanceof DeadlinePassed) return { deadline: error.at };
      if (error instanceof StoreFailure && !isStackOverflow(error.cause)) throw error;
      const cause = utf8(String(error).slice(0, CAUSE_LENGTH_MAX)).replace(/[\r\n]/g, " ");
      return { reply: errors.queryDefect.reply(cause) };
    } finally {
      state.rollback(before);
      if (state.isFull) this.flush();
    }
  }

  /** Whether queries have read keys that the eviction policy should keep. */
  get hasUnreportedReads(): boolean {
    return this.#reader.reads.size > 0;
  }

  /** The command that reports a limited number of those reads to all replicas. */
  takeReadReport(): readonly Uint8Array[] | undefined {
    return this.hasUnreportedReads ? takeReport(this.#reader.reads).map(bytesOf) : undefined;
  }

  /** Writes all changes to the store. Happens by itself from time to time. */
  flush(): void {
    if (this.isApplying) return;
    if (this.#store.index < this.#index || this.#state.isFull) runSteps(this.#state.flush(this.#index));
  }

  /** Verifies the whole state against its content hash, in steps. False means that the store is corrupt. */
  *verify(): Generator<undefined, boolean> {
    this.flush();
    const snapshot = this.#store.snapshot();
    try {
      return yield* verify(snapshot, this.#digesters);
    } finally {
      snapshot.close();
    }
  }

  /** The same in one step. */
  scrub(): boolean {
    return runSteps(this.verify());
  }

  /** The present state, in pieces. Later commits do not change them. */
  snapshot(): MachineSnapshot {
    return snapshotOf(this.#store, this.digest, this.level);
  }

  /** Replaces the state. If the pieces do not match the digest, throws and changes nothing. */
  restore(pieces: Iterable<Uint8Array>, expected: { readonly index: CommitIndex; readonly digest: Digest }): void {
    const restoration = this.beginRestore();
    try {
      for (const piece of pieces) restoration.write(piece);
      this.finishRestore(restoration, expected);
    } catch (error) {
      restoration.abort();
      throw error;
    }
  }

  /** For a state whose pieces arrive over time. The present state stays in use until `finishRestore`. */
  beginRestore(): Restoration {
    return new Restoration(this.#store, this.#digesters, (level) => this.checkLevel(level));
  }

  finishRestore(restoration: Restoration, expected: { readonly index: CommitIndex; readonly digest: Digest }): void {
    restoration.finish(expected);
    this.#reopen();
    this.isApplying = false;
  }
}

/**
 * Processes due deadlines in order, up to the budget. The next commit continues with the rest. Until then, expired keys and
 * leases are already invisible; timers and sessions are late. The bytes of their records have a limit too, because the commit keeps
 * them in memory.
 *
 * The fields of hashes have a budget of the same size. After a large hash has used it, the others share a second one: each
 * removes one field.
 */
function* processDeadlines(
  state: State,
  budget: number,
  runner: Runner,
  modules: readonly Module[],
  runsCommands: boolean,
  projectionStepsMax: number = state.projections.stepsPerCommit,
): Generator<undefined, void> {
  state.mark();
  let fieldWork = 0;
  let projectionSteps = 0;
  let bytesLeft = state.config.writtenBytesPerCommit;
  for (const { kind, ident, at } of dueDeadlines(state, budget)) {
    // The loop must reach its end: `dueDeadlines` then sets the deadline that resumes a late tenant.
    if (bytesLeft <= 0) continue;
    // Timers, hooks and votes run commands.
    if ((kind === "t" || kind === "u" || kind === "v") && (!runsCommands || state.budget.isSpent)) continue;
    if (kind === "k" && projectionSteps >= projectionStepsMax) continue;
    // A hook knows which member has caused its work.
    const isOfNoMember = kind === "t" || kind === "v";
    if (isOfNoMember && state.allowances.readyAt(NO_MEMBER) > state.meta.time) continue;
    const { grownBytes, recordBytes, stepsUsed } = state.budget;
    const projected = state.projections.steps;
    state.projections.transaction++;
    if (kind === "k" || kind === "l") state.selectKeyspace(readU48(ident, 0));
    const fieldWorkMax = fieldWork < 2 * budget ? Math.max(1, budget - fieldWork) : 0;
    if (kind === "k") fieldWork += state.keys.expireDue(ident, at, fieldWorkMax);
    else if (kind === "o") state.guard.processDeadline(ident, at);
    else if (kind === "p") state.parts.remove(ident);
    else if (kind === "y") processTenantDeadline(state, ident, at);
    else if (kind === "s") state.sessions.processDeadline(ident, at);
    else if (kind === "r") processRequestDeadline(state, ident, at);
    else if (kind === "l") processLeaseDeadline(state, ident, at);
    else if (kind === "t") processTimerDeadline(state, (words, user) => runner.runDue(words, user), ident, at);
    else if (kind === "v") processPollDeadline(state, (hook) => runner.runHook(hook), ident, at);
    // An earlier hook or timer of this commit may have cleared the deadline.
    else if (kind === "u" && state.deadlines.take({ kind, ident, at })) {
      const [module, id] = ownerOfDeadline(modules, ident);
      runner.runHook((context) => module.onDeadline?.(context, id));
    }
    bytesLeft -= state.budget.recordBytes - recordBytes;
    if (kind === "k") projectionSteps += state.projections.steps - projected;
    if (isOfNoMember) {
      state.allowances.spend(NO_MEMBER, state.budget.stepsUsed - stepsUsed);
      state.allowances.spendBytes(NO_MEMBER, state.budget.grownBytes - grownBytes);
    }
    state.select(0);
    yield;
  }
  state.mark();
}
