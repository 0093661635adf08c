// The state machine of the log. It applies commits, answers queries, and creates and restores snapshots. It is
// deterministic: equal commits give equal replies, states and digests on all replicas.
//
// A commit first runs due deadlines, then its commands, then its background work. Each is a unit of work (run/pipeline.ts). A
// failed unit is undone without effect on the others. Changes go to the store in batches, each with the commit index and the
// digests. When the machine is opened again, the log has to supply the commits after the store's index.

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
  LEVEL_MAX,
  type Level,
  type LevelSupport,
  type MachineSnapshot,
  type MemberNumber,
  type Millis,
  type SignInStamp,
} from "@quorate/core";
import { principalOf } from "./access/principals.ts";
import { POSTPONED } from "./accounts/postponed.ts";
import { SUBJECTS } from "./accounts/suspensions.ts";
import type { Usage } from "./accounts/tenants.ts";
import { byteString, bytesOf, utf8 } from "./base/byte-string.ts";
import type { Message, ScriptObserver } from "./base/command.ts";
import { checkConfig, DEFAULT_CONFIG, type MachineConfig } from "./base/config.ts";
import { errors } from "./base/errors.ts";
import type { Reply } from "./base/reply.ts";
import { runSteps } from "./base/steps.ts";
import { BUILT_IN_MODULES, commandTable } from "./built-in.ts";
import {
  isUpgrading,
  LEVELS_KEY,
  type LevelRecord,
  levelIn,
  levelOfEpoch,
  nextSupport,
  supportOf,
} from "./cluster/levels.ts";
import type { Cluster, Roster } from "./cluster/members.ts";
import { type AuditStats, auditStats } from "./features/audit/trails.ts";
import { membershipOf } from "./features/members/selection.ts";
import { Receipts } from "./features/receipts/receipts.ts";
import { takeReport } from "./features/settings/eviction.ts";
import { createFirstUsers } from "./features/users/first-users.ts";
import { lacksKeyAdministrator } from "./features/users/trust.ts";
import { foundFirstOperators } from "./features/votes/operators.ts";
import { type PollStats, pollStats } from "./features/votes/polls.ts";
import { dataBytes } from "./keys/databases.ts";
import { type DerivedIndexStats, isCapture } from "./keys/derived-indexes.ts";
import { isEvicting } from "./keys/eviction.ts";
import type { KeyCounts } from "./keys/keyspace.ts";
import { DeadlinePassed } from "./keys/keyspace.ts";
import { Restoration, snapshotOf, verify } from "./machine-snapshot.ts";
import {
  continueDerivedIndexes,
  countUses,
  deliverChangeRecords,
  evict,
  reclaim,
  runHook,
} from "./run/background-work.ts";
import { nextDeadline, runDueDeadlines } from "./run/due-deadlines.ts";
import type { CommandTable } from "./run/kernel-context.ts";
import type { CaptureCounts, Module } from "./run/module.ts";
import { causedItems, Pace, pacedAt } from "./run/pace.ts";
import { type OpenParts, openParts } from "./run/parts.ts";
import { isStackOverflow } from "./run/pipeline.ts";
import { Runner, type WorkObserver } from "./run/runner.ts";
import { moduleOfDerivedIndex } from "./run/table.ts";
import { STAGES } from "./stages.ts";
import { type Digester, fastDigester } from "./store/digester.ts";
import { type Digesters, Digests } from "./store/digests.ts";
import { type Store, StoreFailure } from "./store/store.ts";

export interface MachineOptions {
  readonly store: Store;
  readonly config?: Partial<MachineConfig>;
  /** Default: the fast digester, for crash mode. */
  readonly digester?: Digester;
  /** The digester of the other fault model. Crash mode also uses it for the removal of a key. Default: the fast one. */
  readonly otherDigester?: Digester;
  /** Default: one member, and no signature is valid. */
  readonly cluster?: Cluster;
  /** Memory for the keys in use, roughly. */
  readonly cacheBytes?: number;
  /** All replicas of a cluster need the same modules, in the same order. Default: none. */
  readonly modules?: readonly Module[];
  /** The highest feature level, for simulations of other builds. Default: that of this build. */
  readonly levelMax?: Level;
  /**
   * Work that is left out, because it stops replicas: `COMMIT/PLACE` names one unit, and `COMMIT` all commands of a commit. All
   * replicas of a cluster need the same names.
   */
  readonly skip?: readonly string[] | undefined;
  /**
   * For tests: the digest also covers the ticks and the allocations of each commit. A count that depends on a cache then shows at
   * once, and not only near a limit. All replicas of a cluster need the same setting.
   */
  readonly digestsCounts?: boolean | undefined;
}

/** Memory for records that the store also has. */
const CACHE_BYTES = 128 * 1024 * 1024;
/** Above this number, more commands in a commit do not increase its background work: deadlines and deleted collections. */
const BACKGROUND_COMMANDS_MAX = 2000;
/**
 * Changes go to the store after each so many commits, so a restart applies no more of them again. By default these commits are
 * also the checkpoints, whose digests would otherwise write the changes without a pause.
 */
const COMMITS_MAX = DEFAULT_LIMITS.checkpointCommits;
/** Characters of an exception in the reply to a failed query. */
const CAUSE_LENGTH_MAX = 500;

/** Counts for monitoring. */
export interface Stats {
  readonly keys: number;
  /** The size of keys and values, its limit (0: none), and the keys that the cluster has removed because of the limit. */
  readonly data: { readonly bytes: number; readonly bytesMax: number; readonly evicted: number };
  /** Since this machine was opened. */
  readonly keyCounts: Readonly<KeyCounts>;
  /** Locks, semaphores and elections with holders or waiters. They are also counted as keys. */
  readonly leases: number;
  readonly sessions: number;
  readonly scripts: number;
  /** Units of work that have failed, and wait for an administrator. */
  readonly suspended: number;
  /** Outside of tenants. */
  readonly polls: PollStats;
  readonly tenants: readonly (Usage & { readonly name: string })[];
  /** An upgrade is open, so the counters stop no command of the log. */
  readonly isUpgrading: boolean;
  /** Clients need not sign in, although there are other users than `default`. */
  readonly isOpenBesideUsers: boolean;
  /** Undefined unless the cluster is guarded. The commands that this process has refused, by their author. */
  readonly refusedCommands?: ReadonlyMap<string, number> | undefined;
  /** Empty in crash mode. By member: the log time until its rate limits let a command start. */
  readonly rateLimitWaitMs?: ReadonlyMap<string, Millis>;
  readonly audit: AuditStats;
  readonly derivedIndexes: DerivedIndexStats;
  readonly captures?: readonly CaptureCounts[];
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
  #parts: OpenParts;
  #runner: Runner;
  /** For queries, which may run between two commands of a commit. */
  #reader: Runner;
  #queries = 0;
  /** The last commit has done enough background work that a gap follows. */
  #hasGap = false;
  /** Its functions are called on this replica only. */
  readonly observer: WorkObserver = {};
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
    ({ index: this.#index, parts: this.#parts, runner: this.#runner, reader: this.#reader } = this.#open());
    this.#store.collect = () => this.flush();
  }

  #open(): { index: CommitIndex; parts: OpenParts; runner: Runner; reader: Runner } {
    const { cacheBytes = CACHE_BYTES, cluster } = this.#options;
    const level = levelIn(this.#store.get(LEVELS_KEY)) ?? cluster?.level ?? LEVEL_MAX;
    this.checkLevel(level);
    const commands = commandTable(this.#modules, level);
    const parts = openParts(this.#store, new Digests(this.#store, this.#digesters), this.config, cacheBytes, cluster);
    parts.members.areSelected = this.#modules.some(({ selectsMembers }) => selectsMembers);
    parts.budget.onLong = () => this.onLongCommand?.();
    parts.budget.onCostRaised = (declared, counted) => this.observer.costRaised?.(declared, counted);
    parts.budget.onCounterExceeded = (counter, isStopped) => this.observer.counterExceeded?.(counter, isStopped);
    const options = {
      commands,
      parts,
      membershipOf,
      stages: STAGES,
      skipped: new Set(this.#options.skip),
      observer: this.observer,
    };
    const [runner, reader] = [new Runner({ ...options, watching: BUILT_IN_MODULES }), new Runner(options)];
    const { derivedIndexes } = parts;
    derivedIndexes.onChange = (change) =>
      moduleOfDerivedIndex(commands, change.derivedIndex).onKeyChange!(runner, change);
    derivedIndexes.onCaptureChange = (capture, change) =>
      moduleOfDerivedIndex(commands, capture).captures!.onChange(runner, capture, change);
    derivedIndexes.onCaptureOverflow = (capture, change) =>
      moduleOfDerivedIndex(commands, capture).captures!.onOverflow(runner, capture, change);
    return { index: this.#store.index, parts, runner, reader };
  }

  #reopen(): void {
    ({ index: this.#index, parts: this.#parts, runner: this.#runner, reader: this.#reader } = this.#open());
  }

  /** Whether the state lacks the digester that its fault model, or a change that it prepares, needs. */
  get #isChangingDigester(): boolean {
    const { digests, members, meta } = this.#parts;
    return digests.isMoving || digests.digester !== members.digesterAt(meta.time);
  }

  /** The observer must not change anything: it is called on this replica only. */
  observeScripts(observer: ScriptObserver): void {
    this.observer.script = observer;
  }

  /** The unit of work that a commit has begun last: its name for `skip`, its kind, and the database of its tenant or 0. */
  get lastWork(): { readonly name: string; readonly kind: string; readonly tenant: number } {
    const { workKind, workName, workTenant } = this.#runner;
    return { name: workName, kind: workKind, tenant: workTenant };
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
    return this.#parts.levels.sealed;
  }

  /** Whether members may run builds with different counts. The counters then decide in no commit. */
  get isUpgrading(): boolean {
    const { levels, members } = this.#parts;
    return isUpgrading(levels.sealed, members.roster.members, members.isByzantine);
  }

  /**
   * Whether the counters of an earlier build decide in the next commit. Each level has the counts of the build whose highest level it
   * is. This build applies such a commit without counters, which gives the same result only if no counter has decided in it.
   */
  get lacksCounts(): boolean {
    return this.level < this.levelMax && !this.isUpgrading;
  }

  /** The last commit in which a counter has stopped a unit or raised its cost; 0 if there is none. */
  get counterDecidedAt(): CommitIndex {
    return this.levels.counterDecidedAt;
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
    return this.#parts.meta.time;
  }

  /** The digest after the last commit. Writes all changes to the store, because it covers their content. */
  get digest(): Digest {
    invariant(!this.isApplying, "a digest in the middle of a commit");
    this.flush();
    return this.#parts.digests.digest(this.#index);
  }

  /** Log time at which deadlines, garbage, keys over the limit, another digester or the first users need a commit. If that time has come: the end of the gap between two shares of background work. */
  get nextDeadline(): Millis | undefined {
    const { garbage, meta, derivedIndexes, suspensions } = this.#parts;
    if (this.#index === 0 && this.#modules.some(({ begin }) => begin)) return meta.time + 1;
    if (this.#isChangingDigester || this.awaitsFirstUsers) return meta.time + 1;
    const garbageAt = suspensions.has(SUBJECTS.garbage) ? Number.POSITIVE_INFINITY : garbage.dueAt;
    const next = isEvicting(meta) ? 0 : Math.min(nextDeadline(this.#runner), garbageAt, derivedIndexes.dueAt);
    return next === Number.POSITIVE_INFINITY ? undefined : pacedAt(meta, next);
  }

  /** Whether the data exceed `maxmemory`, and nothing can be evicted. */
  get isFull(): boolean {
    return this.#parts.keys.isFull;
  }

  get stats(): Stats {
    const { rateLimits, guard, isByzantine, members, meta, tenants, users } = this.#reader;
    const waitOf = ({ name, number }: EpochMember) =>
      [name, Math.max(0, rateLimits.readyAt(number) - meta.time)] as const;
    const databases = [meta, ...meta.databases.all.values()];
    const sum = (field: "keyCount" | "leaseCount"): number =>
      databases.reduce((count, database) => count + database[field], 0);
    return {
      keys: sum("keyCount"),
      data: { bytes: dataBytes(meta), bytesMax: meta.dataBytesMax, evicted: meta.evictedCount },
      keyCounts: { ...this.#reader.keys.counts },
      leases: sum("leaseCount"),
      sessions: meta.sessionCount,
      scripts: this.#reader.scripts.count,
      suspended: meta.suspendedCount,
      polls: pollStats(this.#reader),
      tenants: tenants.list().map(({ database, name }) => ({ name, ...tenants.usageOf(database) })),
      isUpgrading: this.isUpgrading,
      isOpenBesideUsers: users.isOpenBesideOthers,
      refusedCommands: guard.isOn ? guard.refused : undefined,
      rateLimitWaitMs: new Map(isByzantine ? members.roster.members.map(waitOf) : []),
      audit: auditStats(this.#reader),
      derivedIndexes: this.#parts.derivedIndexes.stats,
      captures: [...meta.derivedIndexes.values()]
        .flatMap((all) => all.filter(isCapture))
        .map((capture) => moduleOfDerivedIndex(this.commands, capture).captures!.countsOf(capture)),
    };
  }

  /** The hash chain of receipts. During a commit, it includes the commands that have run. */
  get chain(): Chain {
    return new Receipts(this.#reader);
  }

  /** The rate limit of bytes of all members together; undefined if the cluster has none. */
  get bytesPerSecond(): number | undefined {
    const { rateLimits, isByzantine } = this.#reader;
    return isByzantine ? rateLimits.bytesPerSecondInForce : undefined;
  }

  /** The genesis has users, and the commit that creates them is not complete. No client can sign in to cause that commit. */
  get awaitsFirstUsers(): boolean {
    return this.#index === 0 && this.#options.cluster?.users !== undefined;
  }

  /** The state has users, and none of them could administer a cluster in Byzantine mode. */
  get lacksKeyAdministrator(): boolean {
    return lacksKeyAdministrator(this.#reader);
  }

  /** Number of changes of users. */
  get usersRevision(): number {
    return this.#parts.users.revision;
  }

  /** It tells a user from an earlier one of the same name. */
  userId(name: string): number | undefined {
    return this.#parts.users.idOf(name);
  }

  isBarredFromAdministration(user: string): boolean {
    return this.#parts.guard.isBarredFromAdministration(user);
  }

  /** Whether a command with this stamp would run now. */
  holdsSignIn(user: string, stamp: SignInStamp): boolean {
    return this.#parts.guard.holdsSignIn(principalOf(user), stamp);
  }

  /** The same object until it changes. During a commit, it includes the commands that have run. */
  get membership(): Roster {
    return this.#parts.members.roster;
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
    const parts = this.#parts;
    const runner = this.#runner;
    invariant(context.time >= parts.meta.time, "log time went back");
    invariant(!this.isApplying, "a commit follows one that is not complete");
    this.isApplying = true;
    // The digest would write the changes without a pause.
    const isFlushDue = context.index % COMMITS_MAX === 0 || isDigestDue(parts.meta.time, context.time);
    parts.meta.time = context.time;
    const wasUpgrading = this.isUpgrading;
    runner.beginCommit(context, groups.at(-1)?.aheadMs ?? 0, !wasUpgrading && !this.lacksCounts);
    if (context.index === 1) {
      foundFirstOperators(runner);
      createFirstUsers(runner);
      for (const module of this.#modules) if (module.begin) runHook(runner, module, "begin");
    }
    if (context.endsEpoch === true) parts.members.beginEpoch(context.index, parts.members.roster);
    const replies = yield* this.#runWork(context, groups);
    for (const watcher of runner.watchers.values()) watcher.endCommit();
    const { counts, hasCounterDecided } = parts.budget;
    if (hasCounterDecided) parts.levels.noteCounterDecision(context.index);
    const level = parts.levels.seal();
    // Without the level, the commit stays incomplete: no query sees its state, and the store does not get it.
    const isRaised = level !== runner.level;
    if (isRaised) this.checkLevel(level);
    parts.log.seal(context.index, context.time);
    parts.derivedIndexes.seal();
    parts.rateLimits.seal();
    // The End of this commit must prove the state against the thief of the removed key.
    const removesKey = parts.members.seal();
    const digester = removesKey ? parts.members.digesterOf(true) : parts.members.digesterAt(context.time);
    const coversCounts = this.#options.digestsCounts === true && !wasUpgrading;
    parts.digests.add(context, replies, coversCounts ? `${counts.ticks} ${counts.bytes}` : "");
    const isChangingDigester = parts.digests.isMoving || parts.digests.digester !== digester;
    // After a restart with a newer build, the replica cannot apply these commits again by itself.
    const needsCounts = hasCounterDecided || this.isUpgrading !== wasUpgrading;
    // Small flushes keep the commits short that follow a share of background work.
    const isFull = this.#hasGap ? parts.flusher.isFilling : parts.flusher.isFull;
    if (isFull || isFlushDue || isChangingDigester || isRaised || needsCounts)
      yield* parts.flusher.flush(context.index);
    parts.budget.endCommit();
    if (removesKey && parts.digests.digester !== digester) {
      yield* parts.digests.moveAtOnce(context.index);
      this.#reopen();
    } else if ((isChangingDigester && parts.digests.move(context.index, digester)) || isRaised) this.#reopen();
    this.#index = context.index;
    this.messages = parts.messages.splice(0);
    this.commandCount = runner.commandCount;
    this.isApplying = false;
    return { replies, nextDeadline: this.nextDeadline };
  }

  *#runWork({ chainDigest }: ApplyContext, groups: readonly CommandGroup[]): Generator<undefined, Reply[][]> {
    const runner = this.#runner;
    const { budget, log, meta, derivedIndexes } = this.#parts;
    const { deadlinesPerCommit, deadlinesPerCommand, reclaimPerCommit, reclaimPerCommand } = this.config;
    const [{ garbageNext }, indexStepsBefore] = [meta, derivedIndexes.steps];
    const bytesBefore = meta.dataBytesMax > 0 ? dataBytes(meta) : Number.POSITIVE_INFINITY;
    const commandCount = groups.reduce((count, { payload }) => count + payload.length, 0);
    const backgroundCount = Math.min(commandCount, BACKGROUND_COMMANDS_MAX);
    const pace = new Pace(meta, commandCount > 0);
    const ofCommands = deadlinesPerCommand * backgroundCount;
    const share = {
      count: pace.shareOf(deadlinesPerCommit) + ofCommands,
      indexSteps: pace.shareOf(derivedIndexes.stepsPerCommit),
      timerCount: deadlinesPerCommit + ofCommands,
    };

    const areTimersLast = meta.timersLast !== 0;
    const done = yield* runDueDeadlines(runner, areTimersLast ? { ...share, timerCount: 0 } : share);
    pace.count(done.count - Math.min(done.count, ofCommands), deadlinesPerCommit);
    pace.count(done.indexSteps, derivedIndexes.stepsPerCommit);
    const isSpentByTimers = budget.isSpent;
    const replies: Reply[][] = [];
    for (const group of groups) {
      const answers: Reply[] = [];
      replies.push(answers);
      for (const envelope of group.payload) {
        answers.push(runner.runLogged(envelope, group));
        yield;
      }
    }
    // Large timers and large commands take turns. Otherwise a timer that sets itself again would stop a replica's writes for good.
    if (areTimersLast) {
      const hadBudget = !budget.isSpent;
      yield* runDueDeadlines(runner, { ...share, count: 0 });
      meta.timersLast = hadBudget && budget.isSpent ? 1 : 0;
    } else if (isSpentByTimers && replies.some((answers) => answers.includes(POSTPONED))) meta.timersLast = 1;

    const indexWork = derivedIndexes.steps - indexStepsBefore - done.indexSteps;
    const indexSteps = share.indexSteps + indexWork;
    const caused = causedItems(budget);
    if (done.count >= share.count || done.indexSteps >= share.indexSteps) {
      const count = caused - Math.min(done.count, ofCommands);
      if (count > 0) yield* runDueDeadlines(runner, { count, indexSteps, timerCount: 0 });
    }
    if (meta.derivedIndexes.size > 0) {
      const before = derivedIndexes.steps;
      yield* continueDerivedIndexes(runner, indexSteps);
      pace.count(Math.max(0, derivedIndexes.steps - before - indexWork), derivedIndexes.stepsPerCommit);
    }
    for (const module of this.#modules) {
      if (module.endCommit === undefined || !runner.modulesInUse.has(module.name)) continue;
      runHook(runner, module, "endCommit");
      yield;
    }
    if (runner.reads.size > 0) yield* countUses(runner);
    if (meta.dataBytesMax > 0) {
      // As many keys as the commit changed, so that the removal keeps up with any load.
      const changed = log.savepoint;
      const [keys, keysMax] = [pace.shareOf(deadlinesPerCommit) + changed, deadlinesPerCommit + changed];
      const evicted = yield* evict(runner, `${chainDigest}/eviction`, { bytesBefore, indexSteps, keys, keysMax });
      pace.count(Math.max(0, evicted - changed), deadlinesPerCommit);
    }
    if (derivedIndexes.changeRecordCount > 0) yield* deliverChangeRecords(runner);
    // One command can remove many large values. Each of them is one entry of the garbage list.
    const earned = Math.max(caused, reclaimPerCommand * backgroundCount) + meta.garbageNext - garbageNext;
    const reclaimed = yield* reclaim(runner, pace.shareOf(reclaimPerCommit) + earned);
    pace.count(Math.max(0, reclaimed - earned), reclaimPerCommit);
    this.#hasGap = pace.end();
    return replies;
  }

  /**
   * Runs a read with the permissions of `user`; the empty name stands for `SYSTEM`. A read changes nothing, so the machine turns
   * an exception into an error reply. Only a store that cannot be read throws.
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
    const parts = this.#parts;
    // A read runs on one replica only, so its random numbers need not be equal on all replicas, only different each
    // time.
    const chainDigest = `${this.#parts.digests.running}/${wall}/${this.#queries++}`;
    const before = parts.savepoints.mark();
    try {
      const reply = this.#reader.runQuery(
        words.map(byteString),
        { index: this.index, time: parts.meta.time, chainDigest },
        wall,
        principalOf(user),
        aheadMs,
      );
      return { reply };
    } catch (error) {
      if (error instanceof DeadlinePassed) return { deadline: error.at };
      if (error instanceof StoreFailure && !isStackOverflow(error.cause)) throw error;
      const cause = utf8(String(error).slice(0, CAUSE_LENGTH_MAX)).replace(/[\r\n]/g, " ");
      return { reply: errors.queryDefect.reply(cause) };
    } finally {
      parts.savepoints.rollback(before);
      if (parts.flusher.isFull) this.flush();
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
    if (this.#store.index < this.#index || this.#parts.flusher.isFull) runSteps(this.#parts.flusher.flush(this.#index));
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
