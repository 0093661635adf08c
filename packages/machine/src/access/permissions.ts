// Decides whether a user may run a command with its keys and channels. The machine and the servers use the same code.

import { uncounted } from "@quorate/counters";
import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import { type Arguments, type KeyAccess, type KnownCommand, type KnownCommands, keysOf } from "../base/command.ts";
import { DEFAULT_CONFIG } from "../base/config.ts";
import { errors } from "../base/errors.ts";
import { symbolsOf } from "../base/glob.ts";
import type { ErrorReply } from "../base/reply.ts";
import { GlobSet } from "./glob-set.ts";
import { firstArgument, keyAccessOf, ruleCategories, subcommandOf } from "./rule-facts.ts";
import {
  ALL_CHANNELS_RULE,
  ALL_KEYS_RULE,
  isGlob,
  type KeyPattern,
  keyPatternOf,
  NO_ATTACH_RULE,
  type Selector,
} from "./rules.ts";
import type { User } from "./user.ts";

export interface Denial {
  readonly reason: "command" | "key" | "all-keys" | "channel";
  /** The denied key or channel. If the command itself is denied, this is its name. */
  readonly object: ByteString;
}

export function denialReply({ object, reason }: Denial): ErrorReply {
  if (reason === "command") return errors.noPermission.reply(object);
  if (reason === "all-keys") return accessErrors.noAllKeysPermission.reply(object);
  return (reason === "key" ? accessErrors.noKeyPermission : accessErrors.noChannelPermission).reply();
}

/**
 * The object that is charged for the steps of matching a key or channel against a user's patterns. `step` may throw at a limit.
 * If it returns and `stepsLeft` is negative, access to the key or channel is denied.
 */
type Steps = { step(count: number): void; readonly stepsLeft?: number };

/**
 * Counts the steps of a permission check that runs outside of the state machine, where there is no meter. The check denies access
 * once it has used the default step limit of a command. That refuses no additional command under the default limit: the state
 * machine charges the same steps for its own check, so the command would exceed its limit there too.
 */
export class UnpaidSteps implements Steps {
  stepsLeft: number = DEFAULT_CONFIG.stepsPerCommand;

  step(count: number): void {
    this.stepsLeft -= count;
  }
}

const COMPARISONS_PER_STEP = 64;
const NO_WORDS: Arguments = [];

export class Permissions {
  readonly user: User;
  /**
   * Whether the user's permission to run a command can depend on the command's arguments, so that checking the command's name is
   * not enough.
   */
  readonly dependsOnArguments: boolean;
  readonly #selectors: readonly CompiledSelector[];
  readonly #forbidsAttach: boolean;

  constructor(user: User) {
    this.user = user;
    this.#forbidsAttach = user.selectors.some(({ commands }) => commands.includes(NO_ATTACH_RULE));
    this.#selectors = user.selectors.map((selector) => new CompiledSelector(selector));
    this.dependsOnArguments = this.#selectors.some((selector) => selector.dependsOnArguments);
  }

  /**
   * Returns why the user may not run a command, or undefined if the user may. Without `words`, it checks only the command's name.
   *
   * A user has one or more sets of rules (selectors), and one set must permit the whole command. If none does, the result is the
   * denial by the set that permitted the most keys or channels.
   */
  denialOf(command: KnownCommand, words: Arguments = NO_WORDS, steps: Steps = new UnpaidSteps()): Denial | undefined {
    const { enabled, tenant } = this.user;
    let furthest: Progress | undefined;
    if (enabled && (tenant === 0 || command.isForTenants)) {
      const names = namesOf(command, words);
      for (const selector of this.#selectors) {
        if (!selector.permitsCommand(names, words)) continue;
        const progress = selector.checkArguments(command, words, steps);
        if (progress === undefined) return undefined;
        if (furthest === undefined || progress.at > furthest.at) furthest = progress;
      }
      if (command.name === "SESSION.ATTACH" && !this.#forbidsAttach) return undefined;
    }
    return furthest ?? { reason: "command", object: nameOf(command, words) };
  }

  /**
   * Whether the user's rules permit the whole command category `admin`. Permission for single administrative commands is not
   * enough.
   */
  get isAdministrator(): boolean {
    const { enabled, tenant } = this.user;
    return enabled && tenant === 0 && this.#selectors.some((selector) => selector.permitsAdministration);
  }

  get mayRunEverything(): boolean {
    const { selectors, tenant } = this.user;
    return selectors[0]!.commands.join() === "+@all" && tenant === 0;
  }

  /** Whether any of the user's sets of rules (selectors) grants this kind of access to the key. */
  mayAccess(key: ByteString, access: KeyAccess, steps: Steps = new UnpaidSteps()): boolean {
    return this.#selectors.some((selector) => selector.permitsKey(key, access, steps));
  }

  /** Whether one of the user's sets of rules (selectors) both permits the command and grants this kind of access to the key. */
  permitsKey(command: KnownCommand, key: ByteString, access: KeyAccess, steps: Steps = new UnpaidSteps()): boolean {
    const names = namesOf(command, NO_WORDS);
    return this.#selectors.some((each) => each.permitsCommand(names, NO_WORDS) && each.permitsKey(key, access, steps));
  }

  get readsAllKeys(): boolean {
    return this.#selectors.some((selector) => selector.permitsAllKeys("read"));
  }
}

function nameOf(command: KnownCommand, words: Arguments): string {
  const name = command.name.toLowerCase();
  const subcommand = subcommandOf(command, words);
  return command.rules?.alias ?? (subcommand === "" ? name : `${name}|${subcommand}`);
}

/**
 * Returns the names by which a rule can refer to a command: its own name first, then its categories and aliases. The list
 * excludes `@all`, and the form `name|argument`.
 */
function coveringNames(command: KnownCommand, words: Arguments): readonly string[] {
  const categories = ruleCategories(command, subcommandOf(command, words)).map((category) => `@${category}`);
  const alias = command.rules?.alias;
  const aliases = alias === undefined ? [] : [alias, alias.split("|")[0]!];
  return [command.name.toLowerCase(), ...categories, ...aliases];
}

/**
 * For each command without subcommands, a cache of the names by which a permission rule can refer to it. All users share the
 * cache, so a permission check adds nothing to the memory of a user.
 */
const knownNames = new WeakMap<KnownCommand, readonly string[]>();

function namesOf(command: KnownCommand, words: Arguments): readonly string[] {
  let names = knownNames.get(command);
  if (names !== undefined) return names;
  // This is uncounted, because the categories come from the module's code, which runs only on replicas with a cache miss.
  names = uncounted(() => coveringNames(command, words));
  if (command.subcommands === undefined) knownNames.set(command, names);
  return names;
}

/**
 * Whether a list of rules such as `+get` and `-@admin` permits the command. The last rule that matches decides. Users and panels
 * have such lists.
 */
export function rulesPermit(rules: readonly ByteString[], command: KnownCommand, words: Arguments = NO_WORDS): boolean {
  const names = coveringNames(command, words);
  return lastRulePermits(rules, [...names, `${names[0]}|${firstArgument(words)}`]);
}

const lastRulePermits = (rules: readonly ByteString[], names: readonly string[]): boolean =>
  rules.findLast((rule) => rule.slice(1) === "@all" || names.includes(rule.slice(1)))?.[0] === "+";

/**
 * The reason why one of a user's sets of ACL rules denies a command, and how far the check got. `at` is the number of the
 * command's keys or channels that this set permitted before the denied one.
 */
interface Progress extends Denial {
  readonly at: number;
}

interface Pattern extends KeyPattern {
  /**
   * Whether the pattern ends with a star. If such a pattern matches a name, it also matches every longer name that begins with
   * that name.
   */
  readonly isOpenEnded: boolean;
}

/** The key patterns, or the channel patterns, of one set of permission rules. */
class Patterns {
  /**
   * The patterns that need no glob matching. Such a pattern is either an exact name, or a prefix followed by `*`, which is stored
   * without that `*`.
   */
  readonly #plain: readonly Pattern[];
  readonly #globs: readonly Pattern[];
  readonly #globBytes: number;
  readonly #set: GlobSet | undefined;

  constructor(patterns: readonly KeyPattern[]) {
    const plain: Pattern[] = [];
    const globs: Pattern[] = [];
    for (const { pattern, reads, writes } of patterns) {
      if (isGlob(pattern)) globs.push({ pattern, reads, writes, isOpenEnded: symbolsOf(pattern).at(-1) === "star" });
      else if (pattern.endsWith("*")) plain.push({ pattern: pattern.slice(0, -1), reads, writes, isOpenEnded: true });
      else plain.push({ pattern, reads, writes, isOpenEnded: false });
    }
    this.#plain = plain;
    this.#globs = globs;
    this.#globBytes = this.#globs.reduce((sum, { pattern }) => sum + pattern.length, 0);
    this.#set = this.#globs.length === 0 ? undefined : new GlobSet(this.#globs.map(({ pattern }) => pattern));
  }

  /**
   * Whether any of the patterns grants this access to the key or channel `name`. Charges `steps` for comparing the name with all
   * patterns; a few short patterns cost no step.
   */
  permit(name: ByteString, access: KeyAccess, steps: Steps): boolean {
    const globs = this.#globs;
    const comparisons = 4 * (this.#plain.length + globs.length) + this.#globBytes * name.length;
    if (comparisons >= COMPARISONS_PER_STEP) {
      steps.step(Math.floor(comparisons / COMPARISONS_PER_STEP));
      if ((steps.stepsLeft ?? 0) < 0) return false;
    }
    for (const each of this.#plain) if (grants(each, access) && matchesPlain(each, name)) return true;
    return this.#set?.some(name, (index) => grants(globs[index]!, access)) === true;
  }

  permitAll(access: KeyAccess): boolean {
    return this.#plain.some((each) => each.pattern === "" && each.isOpenEnded && grants(each, access));
  }
}

const matchesPlain = ({ isOpenEnded, pattern }: Pattern, name: ByteString): boolean =>
  isOpenEnded ? name.startsWith(pattern) : name === pattern;

function grants({ isOpenEnded, reads, writes }: Pattern, access: KeyAccess): boolean {
  if (access === "prefix") return reads && isOpenEnded;
  if (access === "prefix-both") return reads && writes && isOpenEnded;
  return access === "any" || (access === "read" ? reads : access === "write" ? writes : reads && writes);
}

class CompiledSelector {
  readonly dependsOnArguments: boolean;
  readonly permitsAdministration: boolean;
  readonly #selector: Selector;
  #compiledKeys: Patterns | undefined;
  #compiledChannels: Patterns | undefined;
  readonly #hasAllKeys: boolean;
  /** The names of the commands for which there is a rule with a first argument, such as `client` for `+client|id`. */
  readonly #withArgument: ReadonlySet<string>;
  /**
   * For each command or category that the rules name, the index of the last such rule. The map saves a permission check from
   * scanning all rules, which matters because no step limit bounds that work.
   */
  readonly #positions: ReadonlyMap<string, number>;
  /** The index of the last rule that names all commands (`+@all` or `-@all`); -1 if there is none. */
  readonly #allAt: number;

  constructor(selector: Selector) {
    const { channels, commands, keys } = selector;
    this.#selector = selector;
    this.#hasAllKeys = keys.includes(ALL_KEYS_RULE);
    this.#withArgument = new Set(commands.flatMap((rule) => /^.(.*?)\|/.exec(rule)?.[1] ?? []));
    this.#positions = new Map(commands.map((rule, at) => [rule.slice(1), at]));
    this.#allAt = this.#positions.get("@all") ?? -1;
    this.dependsOnArguments = commands.join() !== "+@all" || !this.#hasAllKeys || !channels.includes(ALL_CHANNELS_RULE);
    this.permitsAdministration = lastRulePermits(commands, ["@admin", "@dangerous", "@slow"]);
  }

  /**
   * The compiled key patterns of this set of rules. They are compiled on first use, because each change of one user reloads all
   * users, and compiling all their patterns each time would be slow.
   */
  get #keys(): Patterns {
    this.#compiledKeys ??= new Patterns(this.#selector.keys.map((rule) => keyPatternOf(rule)!));
    return this.#compiledKeys;
  }

  get #channels(): Patterns {
    this.#compiledChannels ??= new Patterns(
      this.#selector.channels.map((rule) => ({ pattern: rule.slice(1), reads: true, writes: true })),
    );
    return this.#compiledChannels;
  }

  /**
   * Whether this set of rules permits a command, regardless of its keys and channels. `names` are the names by which a rule can
   * refer to the command: its own name first, then its categories and aliases.
   */
  permitsCommand(names: readonly string[], words: Arguments): boolean {
    const { commands } = this.#selector;
    let last = this.#allAt;
    if (last < commands.length - 1) {
      const positions = this.#positions;
      for (const name of names) last = Math.max(last, positions.get(name) ?? -1);
      if (this.#withArgument.has(names[0]!))
        last = Math.max(last, positions.get(`${names[0]}|${firstArgument(words)}`) ?? -1);
    }
    return last >= 0 && commands[last]![0] === "+";
  }

  checkArguments(command: KnownCommand, words: Arguments, steps: Steps): Progress | undefined {
    const { rules } = command;
    if (rules?.channels !== undefined) return this.#checkChannels(rules.channels, words, steps);
    if (this.#hasAllKeys || words.length === 0) return undefined;
    const forAll = rules?.allKeys?.(words.slice(1));
    if (forAll !== undefined && !this.permitsAllKeys(forAll))
      return { reason: "all-keys", object: command.name.toLowerCase(), at: 0 };
    const keys = keysOf(command.keys, words);
    const accesses = keyAccessOf(command, words);
    for (let at = 0; at < keys.length; at++) {
      const access = accesses[Math.min(at, accesses.length - 1)]!;
      if (!this.permitsKey(keys[at]!, access, steps)) return { reason: "key", object: keys[at]!, at };
    }
    return undefined;
  }

  permitsKey(key: ByteString, access: KeyAccess, steps: Steps): boolean {
    return this.#keys.permit(key, access, steps);
  }

  permitsAllKeys(access: KeyAccess): boolean {
    return this.#keys.permitAll(access);
  }

  /**
   * Checks the channels that a command names against the user's rules. Returns the denial for the first forbidden channel, or
   * undefined if all are allowed. As in Redis, a subscription to a pattern needs a rule with exactly the same pattern.
   */
  #checkChannels(kind: "first" | "all" | "patterns", words: Arguments, steps: Steps): Progress | undefined {
    const { channels } = this.#selector;
    if (channels.includes(ALL_CHANNELS_RULE)) return undefined;
    const names = words.slice(1, kind === "first" ? 2 : undefined);
    const at = names.findIndex((name) => {
      if (kind === "patterns") return !channels.includes(`&${name}`);
      return !this.#channels.permit(name, "any", steps);
    });
    return at < 0 ? undefined : { reason: "channel", object: names[at]!, at };
  }
}

export const mayChangeUsers = (user: User, commands: KnownCommands): boolean =>
  new Permissions(user).denialOf(commands.get("user.set")!) === undefined;
