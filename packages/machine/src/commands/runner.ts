// Runs commands: finds the definition, checks limits and permissions, and converts errors to replies. A failed command is
// undone and has no effect on the others.
//
// Every command passes `#checked`, whether it comes from the log, a query, a timer, a script or another command. That is the
// one place where the permissions of its user are enforced.

import {
  type ApplyContext,
  type CommandGroup,
  type CommitIndex,
  encodeCommand,
  InvariantError,
  type Level,
  type Millis,
} from "@quorate/core";
import { accessErrors } from "../access/errors.ts";
import { type Denial, denialReply, type Permissions } from "../access/permissions.ts";
import type { Via } from "../audit/audit.ts";
import { type ByteString, bytesOf, utf8 } from "../bytes/byte-string.ts";
import type { LoggedCommand } from "../bytes/logged-command.ts";
import type { Module, Records } from "../modules/module.ts";
import { ModuleRecords } from "../modules/module-records.ts";
import { copyOfReply, type ErrorReply, type Reply, replyBytes } from "../reply/reply.ts";
import { SIGNATURE_STEPS, type StepLimit } from "../state/budget.ts";
import type { MachineConfig } from "../state/config.ts";
import { databaseOf, isTenant } from "../state/databases.ts";
import { ReadCounts, useOrder } from "../state/key-uses.ts";
import { DeadlinePassed, type Keyspace } from "../state/keyspace.ts";
import { isPostponing, POSTPONED, postpone } from "../state/postponed.ts";
import { isForeign } from "../state/sessions.ts";
import type { Savepoint, State } from "../state/state.ts";
import { STEP_LIMIT_MAX } from "../state/step-limits.ts";
import { runSteps } from "../steps.ts";
import { StoreFailure } from "../store/store.ts";
import type { Tenant } from "../tenants/tenants.ts";
import { admit, recordUse } from "./admission.ts";
import { categoriesIn, permits } from "./categories.ts";
import {
  type Authority,
  arityFits,
  type CommandContext,
  type CommandDefinition,
  keysOf,
  type Message,
  NESTING_MAX,
  type ScriptObserver,
  type StoredCommands,
  USER_AUTHORITY,
} from "./command.ts";
import { DeclaredError, OverBudget } from "./command-error.ts";
import { errors, unknownCommand, wrongArity } from "./errors.ts";
import { guardErrors, isVotedUserChange } from "./guard.ts";
import { Random } from "./random.ts";
import { type CommandTable, commandsWithin, type TableEntry } from "./table.ts";
import { runOrAbort } from "./transactions.ts";

/** Replies up to this size are returned even if the commit's limit for replies is reached. */
const SHORT_REPLY_BYTES = 1024;

/** A Byzantine author can state any timestamp. Records have 48 bits for a deadline that starts there. */
const TIMESTAMP_MAX = 2 ** 47;

/** Steps of a command in a transaction, besides those of its own work. */
const CALL_STEPS = 10;
const FAILURE_STEPS = 30;
/** To unpack a kept reply, and to hash it. */
const KEPT_BYTES_PER_STEP = 32;

/** Enough to hash the largest command. */
const AFTER_LIMIT: StepLimit = { steps: STEP_LIMIT_MAX, exceeded: errors.commandSteps.reply };

export class Runner implements CommandContext {
  readonly commands: CommandTable;
  readonly state: State;
  readonly keys: Keyspace;
  readonly config: MachineConfig;
  readonly cluster: string;
  readonly level: Level;
  index: CommitIndex = 0;
  time: Millis = 0;
  start: Millis = 0;
  now: Millis = 0;
  aheadMs: Millis = 0;
  author = -1;
  user = "";
  innerReplyBytes = 0;
  mayExceedMemory = false;
  scriptObserver: ScriptObserver | undefined;
  reads: ReadCounts = new ReadCounts();
  /** Messages of this commit. */
  messages: Message[] = [];
  /** Commands of this commit that may have changed keys, and timers and hooks that did. */
  commandCount = 0;
  /** The modules whose records this commit has used, by name. */
  readonly recordsInUse: Map<string, Records> = new Map();
  /** The commands in use, in lower and upper case. `toLowerCase` makes a new string, which a map must hash. */
  readonly #used = new Map<string, TableEntry>();
  #chainDigest = "";
  #query = false;
  #authority = USER_AUTHORITY;
  /** The cause of the running work, if no block contains it. */
  #via: Via = "cluster";
  #ordinal = 0;
  #depth = 0;
  /** The current command was called by a script, directly or through other commands. */
  #isInScript = false;
  /** A hook is running, and none of its commands is. */
  #isHookCalling = false;
  /** Remaining size for the replies of this commit. */
  #replyBytesLeft = 0;
  /** Limit for the reply of the current command. */
  #replyBytesMax = 0;
  #random: Random | undefined;
  #categories: ReadonlySet<string> | undefined;

  constructor(commands: CommandTable, state: State) {
    this.cluster = state.members.cluster.id;
    this.level = state.levels.sealed.level;
    this.commands = commands;
    this.state = state;
    this.keys = state.keys;
    this.config = state.config;
  }

  /** `aheadMs` is for the commands of timers. */
  beginCommit(context: ApplyContext, aheadMs: Millis): void {
    this.#begin(context, context.time, aheadMs);
    this.commandCount = 0;
    this.state.budget.beginCommit();
  }

  #begin({ index, time, chainDigest }: ApplyContext, now: Millis, aheadMs: Millis): void {
    this.index = index;
    this.time = time;
    this.start = time;
    this.now = now;
    this.aheadMs = Math.min(aheadMs, time);
    this.author = -1;
    this.user = "";
    this.#chainDigest = chainDigest;
    this.#ordinal = 0;
    if (this.messages.length > 0) this.messages = [];
    if (this.recordsInUse.size > 0) this.recordsInUse.clear();
    this.#replyBytesMax = this.config.replyBytesMax;
    this.#replyBytesLeft = this.config.replyBytesPerCommit;
  }

  get random(): Random {
    this.#random ??= new Random(`${this.#chainDigest}/${this.#ordinal}`);
    return this.#random;
  }

  get categories(): ReadonlySet<string> {
    this.#categories ??= new Set(categoriesIn(this.commands));
    return this.#categories;
  }

  /** Runs a command from the log. */
  runLogged(command: LoggedCommand, { aheadMs = 0, author, timestamp }: CommandGroup): Reply {
    this.author = author;
    this.user = command.user;
    this.start = Math.max(this.time, Math.min(timestamp, TIMESTAMP_MAX));
    this.now = this.start;
    // A Byzantine author can state any value. Unix times must not become negative.
    this.aheadMs = Math.min(aheadMs, this.time);
    const { allowances, budget, meta } = this.state;
    const { mayBeLarge, stepsUsed } = budget;
    const ordinaryBytes = Math.max(this.#replyBytesLeft, SHORT_REPLY_BYTES);
    const { replyBytesMax, replyBytesPerCommit } = this.config;
    this.#replyBytesMax = Math.min(replyBytesMax, mayBeLarge ? replyBytesPerCommit : ordinaryBytes);
    const name = command.words[0] ?? "";
    const found = databaseOf(name) === 0 ? this.find(name) : undefined;
    const isWaiting = isPostponing(meta, author) || allowances.readyAt(author) > this.time;
    if (isWaiting && !(found?.flags.includes("overtakes") === true && allowances.takeOvertake(author, command))) {
      postpone(meta, author);
      return POSTPONED;
    }
    if (found?.flags.includes("changes-no-keys") !== true) this.commandCount++;
    const reply = this.#admitted(command, found, found);
    if (reply === POSTPONED) postpone(meta, author);
    const bytes = replyBytes(reply, this.#replyBytesMax);
    // Without steps, no command has run: the reply is one that a session has kept.
    allowances.spend(author, budget.stepsUsed - stepsUsed || bytes / KEPT_BYTES_PER_STEP);
    // Only a reply that a session has kept can be so large. The client can request it again.
    if (bytes > this.#replyBytesMax && reply.kind !== "error") {
      // Otherwise each further retry in this commit would unpack it in vain.
      this.#replyBytesLeft = 0;
      budget.countAsLarge();
      return errors.replyDeferred.reply();
    }
    if (mayBeLarge && (bytes > ordinaryBytes || !budget.mayBeLarge)) budget.countAsLarge();
    else this.#replyBytesLeft -= bytes;
    return reply;
  }

  /** Runs the command if its author may speak for its user. `carrier` may contain another command. */
  #admitted(command: LoggedCommand, found: TableEntry | undefined, carrier?: TableEntry): Reply {
    const { state } = this;
    const isChecked = state.isByzantine || command.clientSignature !== undefined;
    const admission = isChecked ? admit(state, this.author, command, found) : "unsigned";
    if (typeof admission !== "string") return admission;
    if (carrier?.unwrap !== undefined) return this.#unwrap(carrier, command);
    if (admission === "unsigned") return this.#answer(command, found, false);
    // The author states the timestamp. It must not prolong the deadlines that the user has signed.
    this.start = this.now = Math.max(this.time, Math.min(this.start, command.notAfter));
    const reply = this.#answer(command, found, true);
    if (reply !== POSTPONED) recordUse(state, command, reply);
    return reply;
  }

  #unwrap(carrier: TableEntry, { notAfter, words }: LoggedCommand): Reply {
    this.state.mark();
    const inner = carrier.unwrap!(this, words.slice(1));
    if ("kind" in inner) return inner;
    this.user = inner.user;
    // The author may have extended the time while the parts waited for large commands.
    const isExtended = notAfter > inner.notAfter && inner.clientSignature === undefined;
    const command = isExtended ? { ...inner, notAfter } : inner;
    // The parts are gone, so the command must not be postponed.
    return this.state.budget.apart(() => this.#admitted(command, undefined));
  }

  #answer(command: LoggedCommand, found: TableEntry | undefined, isSignedByUser: boolean): Reply {
    const isLate = command.notAfter < this.time;
    if (command.session === undefined)
      return isLate ? errors.commandExpired.reply() : this.#attempt(command.words, found);
    const run = (): Reply => this.#attempt(command.words, found);
    // The session's records are written outside the command, so undoing the command does not undo them.
    this.state.mark();
    return (
      this.#checkSession(command, isSignedByUser) ??
      this.state.sessions.run(command.session, this.start, isLate, this.#replyBytesMax, run)
    );
  }

  /** Runs the command of a timer, or of the genesis. */
  runDue(words: readonly ByteString[], user: string, via: Via = "timer"): Reply {
    this.#actAs(user, via);
    const { revision } = this.state.meta;
    const reply = this.#attempt(words);
    if (this.state.meta.revision !== revision) this.commandCount++;
    return reply;
  }

  /** Runs a hook of a module. */
  runHook(hook: (context: CommandContext) => void): void {
    this.#actAs("", "module");
    const { revision } = this.#beginCommand().meta;
    this.#isHookCalling = true;
    hook(this);
    this.#isHookCalling = false;
    if (this.state.meta.revision !== revision) this.commandCount++;
  }

  /** Clients choose the data and the functions that such a command meets. So it has limits, and they are no exception in the hook. */
  #callFromHook(words: readonly ByteString[], found: TableEntry | undefined): Reply {
    const { budget } = this.state;
    return budget.apart(() => {
      this.#isHookCalling = false;
      this.innerReplyBytes = 0;
      budget.beginCommand(words, this.state.stepLimits.ofCommand(this.user, found?.stepsMax));
      try {
        return this.call(words, found);
      } catch (error) {
        if (error instanceof OverBudget) return error.declared;
        throw error;
      } finally {
        budget.endCommand();
        this.#isHookCalling = true;
      }
    });
  }

  /** For work that no block contains. */
  #actAs(user: string, via: Via): void {
    this.#via = via;
    this.author = -1;
    this.user = user;
    this.start = this.time;
    this.now = this.time;
    this.#replyBytesMax = this.config.replyBytesMax;
  }

  #beginCommand(): Savepoint {
    this.#ordinal++;
    if (!this.#query) this.state.projections.transaction++;
    this.#random = undefined;
    this.innerReplyBytes = 0;
    return this.state.mark();
  }

  records({ name }: Pick<Module, "name">): Records {
    let records = this.recordsInUse.get(name);
    if (records === undefined) this.recordsInUse.set(name, (records = new ModuleRecords(this.state, name)));
    return records;
  }

  /** Runs a read without the log. `wall` is the reader's clock. */
  runQuery(words: readonly ByteString[], context: ApplyContext, wall: Millis, user: string, aheadMs: Millis): Reply {
    this.#begin(context, Math.max(context.time, wall), aheadMs);
    this.user = user;
    this.#query = true;
    this.keys.wall = wall;
    try {
      return this.state.budget.query(() => this.#attempt(words));
    } finally {
      this.keys.wall = undefined;
    }
  }

  find(name: ByteString): TableEntry | undefined {
    let command = this.#used.get(name);
    if (command !== undefined) return command;
    command = this.commands.get(name.toLowerCase());
    if (command !== undefined) this.#used.set(command.name, command).set(command.name.toLowerCase(), command);
    return command;
  }

  call(
    words: readonly ByteString[],
    found: TableEntry | undefined = this.find(words[0] ?? ""),
    takesTransaction = false,
  ): Reply {
    if (this.#isHookCalling) return this.#callFromHook(words, found);
    const { budget } = this.state;
    budget.step(CALL_STEPS);
    const before = isPlainRead(found) ? undefined : this.state.savepoint();
    const messages = this.messages.length;
    const wasInScript = this.#isInScript;
    this.#depth++;
    try {
      if (this.#depth > NESTING_MAX) throw errors.nestedTooDeeply();
      const command = this.#checked(words, found);
      if (
        !this.#isNestable(command, this.authority) &&
        !(takesTransaction && command.categories.includes("transaction"))
      )
        throw errors.notNestable(command.name.toLowerCase());
      if (wasInScript && (command.runsScript === true || command.flags.includes("no-script")))
        throw errors.notFromScript();
      const reply = this.#run(command, words);
      return this.state.dropsRecords ? copyOfReply(reply) : reply;
    } catch (error) {
      if (before !== undefined) this.state.rollback(before);
      this.messages.length = messages;
      if (error instanceof OverBudget) throw error;
      budget.step(FAILURE_STEPS);
      return this.#failed(error, words, found, this.state.meta.database);
    } finally {
      if (before !== undefined) this.state.release(before);
      this.#depth--;
      this.#isInScript = wasInScript;
    }
  }

  runStored(stored: StoredCommands): ErrorReply | undefined {
    const { state } = this;
    const [before, messages, selected] = [state.savepoint(), this.messages.length, state.meta.database];
    const { author, start, now, innerReplyBytes } = this;
    const outer = { author, start, now, innerReplyBytes, user: this.user };
    const [replyBytesMax, isHookCalling] = [this.#replyBytesMax, this.#isHookCalling];
    const via = this.#via;
    this.#actAs(stored.user, "vote");
    this.start = this.now = stored.start;
    this.#authority = stored.authority;
    this.#isHookCalling = false;
    this.innerReplyBytes = 0;
    state.select(stored.database);
    try {
      state.budget.aside(stored.limit, () => {
        for (const words of stored.commands) runOrAbort(this, words);
      });
      return undefined;
    } catch (error) {
      if (!(error instanceof DeclaredError)) throw error;
      state.rollback(before);
      this.messages.length = messages;
      return error.declared;
    } finally {
      state.release(before);
      state.select(selected);
      Object.assign(this, outer);
      this.#via = via;
      this.#authority = USER_AUTHORITY;
      [this.#replyBytesMax, this.#isHookCalling] = [replyBytesMax, isHookCalling];
    }
  }

  rehearse<T>(run: () => T): T {
    const before = this.state.savepoint();
    const chance = this.random.save();
    const [innerReplyBytes, messages] = [this.innerReplyBytes, this.messages.length];
    const { reads } = this;
    this.reads = new ReadCounts();
    try {
      return this.state.budget.rehearse(() => this.state.audit.rehearse(run));
    } finally {
      this.reads = reads;
      this.state.rollback(before);
      this.state.release(before);
      this.random.restore(chance);
      this.innerReplyBytes = innerReplyBytes;
      this.messages.length = messages;
    }
  }

  get via(): Via {
    if (this.#isInScript) return "script";
    return this.author < 0 ? this.#via : "client";
  }

  get authority(): Authority {
    return this.#isInScript ? USER_AUTHORITY : this.#authority;
  }

  permits(command: TableEntry, words?: readonly ByteString[]): boolean {
    return this.#denialOf(command, words) === undefined;
  }

  get isAdministrator(): boolean {
    const permissions = this.#permissions;
    if (permissions === undefined || this.#isGranted(["admin"])) return true;
    if (this.#isBarred(["admin"])) return false;
    // An administrator can act as any user. Rules such as `+@all -acl` must not allow that.
    return permissions.isAdministrator && permissions.denialOf(this.find("user.set")!) === undefined;
  }

  get keyFilter(): ((key: ByteString) => boolean) | undefined {
    const permissions = this.#permissions;
    if (permissions === undefined || permissions.readsAllKeys) return undefined;
    return (key) => permissions.mayAccess(key, "any", this.state.budget);
  }

  /** Undefined: all. */
  get #permissions(): Permissions | undefined {
    return this.user === "" ? undefined : this.state.users.permissionsOf(this.user);
  }

  #denialOf(command: TableEntry, words: readonly ByteString[] | undefined, authority?: Authority): Denial | undefined {
    const denial: Denial | undefined = this.#isBarred(command.categories)
      ? { reason: "command", object: command.name.toLowerCase() }
      : this.#permissions?.denialOf(command, words, this.state.budget);
    return denial === undefined || this.#isGranted(command.categories, authority) ? undefined : denial;
  }

  /** The permissions of a panel cover all keys and channels. */
  #isGranted(categories: readonly string[], authority = this.authority): boolean {
    return authority.kind === "panel" && permits(authority, categories);
  }

  /** In a guarded cluster, only key users administer. */
  #isBarred(categories: readonly string[]): boolean {
    const { guard, isByzantine } = this.state;
    return (
      isByzantine && this.user !== "" && categories.includes("admin") && guard.isBarredFromAdministration(this.user)
    );
  }

  useScript(source: ByteString, idOf: (source: ByteString) => ByteString): void {
    const { allowances, budget, isByzantine } = this.state;
    budget.useScript(source);
    if (isByzantine && !this.#query) allowances.spendOnScript(this.author, idOf(source), source.length);
  }

  reportScriptCall(words: readonly ByteString[]): void {
    this.scriptObserver?.(words, this.author);
  }

  publish(message: Message): void {
    // A script can make a long message from a short command. Messages stay in memory until the commit ends.
    this.state.budget.write(message.channel.length + message.message.length);
    this.keys.checkName(message.channel);
    this.messages.push({ ...message, channel: this.state.scoped.nameOf(message.channel) });
  }

  check(words: readonly ByteString[], authority?: Authority): void {
    const command = this.#checked(words, undefined, authority);
    if (!this.#isNestable(command, authority ?? this.authority)) throw errors.notNestable(command.name.toLowerCase());
    if (this.#isInScript) this.#checkNoAdministration(command, words);
  }

  /** A timer or a vote would run the command later, outside of the script. */
  #checkNoAdministration(outermost: TableEntry, words: readonly ByteString[]): void {
    const inner = commandsWithin(this.commands, outermost, words.slice(1));
    for (const { command, words: own } of [{ command: outermost, words }, ...inner]) {
      this.state.budget.unpack(own.length);
      if (command?.flags.includes("admin")) throw errors.administrationInScript(command.name.toLowerCase());
    }
  }

  #isNestable({ flags, name }: TableEntry, authority: Authority): boolean {
    return !flags.includes("no-multi") || isVotedUserChange(name, authority);
  }

  /**
   * The error if the user does not own the session, or if the session is bound to a client key and the command has no
   * valid signature. The key of its user can sign instead.
   */
  #checkSession(command: LoggedCommand, isSignedByUser: boolean): Reply | undefined {
    const session = this.state.sessions.read(utf8(command.session!.id));
    if (session !== undefined && isForeign(session, command.user)) return errors.foreignSession.reply();
    const key = session?.clientKey ?? "";
    if (key === "" || isSignedByUser) return undefined;
    if (this.state.guard.isNeeded) this.state.allowances.spend(this.author, SIGNATURE_STEPS);
    const { clientSignature, words } = command;
    const unsigned = { ...command, words: words.map(bytesOf), clientSignature: undefined };
    const signed =
      clientSignature !== undefined &&
      this.state.members.cluster.verify(bytesOf(key), encodeCommand(unsigned), clientSignature);
    return signed ? undefined : errors.clientSignature.reply();
  }

  #attempt(located: readonly ByteString[], found?: TableEntry): Reply {
    const { budget, stepLimits, tenants, users } = this.state;
    const named = databaseOf(located[0]);
    const stated = tenants.exists(named) ? named : 0;
    const words = stated === 0 ? located : located.slice(1);
    const tenant = this.user === "" ? undefined : tenants.at(users.tenantOf(this.user));
    const database = tenant?.database ?? stated;
    const { stepsBeside, stepsUsed } = budget;
    found ??= this.find(words[0] ?? "");
    const limit = this.#query ? stepLimits.ofQuery(this.user) : stepLimits.ofCommand(this.user, found?.stepsMax);
    budget.beginCommand(words, limit);
    const before = this.#beginCommand();
    const messages = this.messages.length;
    if (database !== 0) this.state.select(database);
    // After an idle period, log time is behind the timestamp of the command.
    const hasSteps = tenant === undefined || tenants.readyAt(tenant, this.#query) <= this.now;
    try {
      budget.step(words.length);
      if (isTenant(database) && this.user !== "") checkTenant(tenant, stated, hasSteps);
      return this.#run(this.#checked(words, found), words);
    } catch (error) {
      this.state.rollback(before);
      this.messages.length = messages;
      if (error instanceof OverBudget && !budget.mayBeLarge) return POSTPONED;
      const reply = this.#failed(error, words, found, database);
      if (!(error instanceof OverBudget) || reply === POSTPONED || found?.afterLimit === undefined) return reply;
      return this.#afterLimit(words, database, reply, () => {
        if (isTenant(database) && this.user !== "") checkTenant(tenant, stated, hasSteps);
      });
    } finally {
      this.#isInScript = false;
      this.state.select(0);
      budget.endCommand();
      // If refused commands counted, clients that repeat them would keep their tenant without steps.
      if (tenant !== undefined && hasSteps)
        tenants.spend(
          tenant,
          budget.stepsUsed - stepsUsed,
          this.#tenantTime,
          this.#query,
          budget.stepsBeside - stepsBeside,
        );
    }
  }

  /** The limit may have ended the command before its checks, so they run again. */
  #afterLimit(words: readonly ByteString[], database: number, failure: Reply, check: () => void): Reply {
    const before = this.state.mark();
    this.state.select(database);
    this.innerReplyBytes = 0;
    try {
      return this.state.budget.aside(AFTER_LIMIT, () => {
        check();
        const command = this.#checked(words);
        return this.#run({ ...command, run: (context, args) => command.afterLimit!(context, args, failure) }, words);
      });
    } catch (error) {
      this.state.rollback(before);
      return this.#replyTo(error, words);
    }
  }

  /** Log time stands still while a cluster only reads. */
  get #tenantTime(): Millis {
    return this.#query ? this.now : this.time;
  }

  #run(command: CommandDefinition, words: readonly ByteString[]): Reply {
    const { argumentsMax, keyBytesMax, valueBytesMax } = this.config;
    if (words.length > argumentsMax) throw errors.tooManyWords(argumentsMax);
    let longest = 0;
    for (const { length } of words) if (length > longest) longest = length;
    if (longest > valueBytesMax) throw errors.stringTooLong();
    if (longest > keyBytesMax && keysOf(command.keys, words).some((key) => key.length > keyBytesMax))
      throw errors.keyTooLong(keyBytesMax);
    if (
      this.state.meta.isFull !== 0 &&
      command.flags.includes("grows") &&
      command.runsScript !== true &&
      !this.mayExceedMemory &&
      command.onlyRemoves?.(words.slice(1)) !== true &&
      command.ignoresMemoryLimit?.(words.slice(1)) !== true
    )
      throw errors.outOfMemory();
    if (command.runsScript === true) this.#enterScript();
    const inner = this.innerReplyBytes;
    const { meta } = this.state;
    const { revision } = meta;
    const reply = isTenant(meta.database) ? this.#runWithinQuotas(command, words) : command.run(this, words.slice(1));
    if (useOrder(meta) !== undefined) this.#countReads(command, words, revision);
    const bytes = replyBytes(reply, this.#replyBytesMax);
    // The reply of this command usually contains the replies of its nested commands. They are not counted twice.
    if (this.#depth > 0) this.innerReplyBytes = Math.max(this.innerReplyBytes, inner + bytes);
    if (Math.max(bytes, this.innerReplyBytes) > this.#replyBytesMax)
      throw new OverBudget(errors.replyTooLarge.reply(this.#replyBytesMax));
    // The digest of the commit covers the replies.
    if (this.#depth === 0) this.state.budget.readBytes(bytes);
    return reply;
  }

  #runWithinQuotas(command: CommandDefinition, words: readonly ByteString[]): Reply {
    const { meta, tenants } = this.state;
    const tenant = tenants.at(meta.database)!;
    // EVAL_RO keeps its script if it comes through the log.
    const mayStore = command.flags.includes("write") || (command.runsScript === true && !this.#query);
    if (!mayStore || tenant.keys + tenant.bytes === 0) return command.run(this, words.slice(1));
    const before = tenants.usageOf(tenant.database);
    const reply = command.run(this, words.slice(1));
    tenants.checkGrowth(tenant, before, command.flags.includes("grows") && command.runsScript !== true);
    return reply;
  }

  /** The keys that a command has not changed since `revision` count as read. Nested commands count their own keys. */
  #countReads(command: CommandDefinition, words: readonly ByteString[], revision: number): void {
    if (command.runsScript === true || command.within !== undefined || command.flags.includes("no-touch")) return;
    const { headers, meta } = this.state;
    for (const key of keysOf(command.keys, words))
      if ((headers.get(key)?.revision ?? Infinity) <= revision) this.reads.add(meta.database, key, 1);
  }

  #enterScript(): void {
    this.#isInScript = true;
    // SCAN and KEYS add changed headers to the digest. A replica survives a stack overflow in a query, and a script can call
    // them with little stack left. So the digest is updated here, where the stack is nearly empty.
    if (this.#query) runSteps(this.state.headers.record());
  }

  #checked(words: readonly ByteString[], command = this.find(words[0] ?? ""), authority?: Authority): TableEntry {
    if (words.length === 0) throw errors.emptyCommand();
    if (command === undefined) throw unknownCommand(words);
    if (!arityFits(command, words.length)) throw wrongArity(command.name);
    command.validate?.(words.slice(1));
    if (command.flags.includes("connection") || (this.#query && !command.flags.includes("readonly")))
      throw errors.notHere(command.name.toLowerCase());
    const denial = this.#denialOf(command, words, authority);
    if (denial !== undefined && this.#isBarred(command.categories))
      throw guardErrors.guardAdministration(command.name.toLowerCase());
    if (denial === undefined) return command;
    if (this.#isInScript) throw scriptRefusal(denial);
    throw new DeclaredError(denialReply(denial));
  }

  #failed(error: unknown, words: readonly ByteString[], command: TableEntry | undefined, database: number): Reply {
    const reply = this.#replyTo(error, words);
    if (!this.#query && reply !== POSTPONED) this.state.audit.noteFailure(command, words, database, reply);
    return reply;
  }

  /**
   * The error reply for an exception. An unexpected exception in a command is a bug, but it occurs on all replicas, so
   * the reply is the same. Exceptions that can differ between replicas are thrown again: internal errors, store
   * failures, stack overflows, and passed deadlines in queries. They end a commit with its replica, or the whole query.
   */
  #replyTo(error: unknown, [name = ""]: readonly ByteString[]): ErrorReply {
    if (error instanceof DeclaredError) return error.declared;
    if (error instanceof InvariantError || error instanceof StoreFailure) throw error;
    if (this.#query && error instanceof DeadlinePassed) throw error;
    if (isStackOverflow(error))
      throw new InvariantError(
        `'${name.toLowerCase()}' ran out of stack; the depth at which this occurs can differ between replicas`,
        {
          cause: error,
        },
      );
    return errors.commandDefect.reply(name.toLowerCase());
  }
}

/**
 * V8 and other engines report a stack overflow with this message. The depth at which it occurs depends on compiled
 * code.
 */
export const isStackOverflow = (error: unknown): boolean =>
  error instanceof RangeError && error.message.startsWith("Maximum call stack size exceeded");

/** Only the users of a tenant reach its database, and they reach no other. Their commands need not state it. */
function checkTenant(tenant: Tenant | undefined, stated: number, hasSteps: boolean): void {
  if (tenant === undefined || (stated !== 0 && stated !== tenant.database)) throw accessErrors.foreignDatabase();
  if (!hasSteps) throw accessErrors.tenantSteps(tenant.steps);
}

function scriptRefusal({ reason }: Denial): DeclaredError {
  if (reason === "command") return errors.scriptNotPermitted();
  return reason === "channel" ? accessErrors.scriptChannelNotPermitted() : accessErrors.scriptKeyNotPermitted();
}

/** Such a command has nothing to undo. Other reads may call commands that write. */
const isPlainRead = (command: CommandDefinition | undefined): boolean =>
  command?.flags.includes("readonly") === true && command.flags.includes("fast");
