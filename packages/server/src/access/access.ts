// Users, sign-in and permissions of clients.
//
// Users are replicated state, so every replica checks secrets by itself. A change applies on a replica as soon as it has
// applied the commit. Without users, every client may do everything; that is why servers listen on loopback by default.
//
// The machine enforces the permissions for its commands. Servers ask here for the entries of their own tables, and to keep
// refused commands out of the log.
//
// Guarantees:
// - Neither an answer nor its duration shows whether a user exists.
// - This module holds a plain secret only while it checks it. A WebSocket holds its own secret, to sign in again.
// - Nothing is allowed while the replica does not know its users.
import { createHmac, randomBytes } from "node:crypto";
import { availableParallelism } from "node:os";
import type { Epoch, SignInStamp } from "@quorate/core";
import {
  byteString,
  bytesOf,
  CommandError,
  commandsWithin,
  DEFAULT_USER,
  denialReply,
  type InnerCommand,
  NESTING_MAX,
  noPermission,
  type Permissions,
  type TableEntry,
  UnpaidSteps,
} from "@quorate/machine";
import type { ReplicaApi, Words } from "../replica-api.ts";
import { JobQueues } from "./job-queues.ts";
import type { Need } from "./need.ts";
import { Revocations } from "./revocations.ts";
import { sealRules } from "./seal-rules.ts";
import {
  DEFAULT_PASSWORD_COST,
  hashPassword,
  hashSecrets,
  hasPlainSecret,
  type PasswordCost,
  passwordMatches,
  SECRET_BYTES_MAX,
  tokenHash,
} from "./secrets.ts";
import { type SignIn, UserSignIn } from "./sign-in.ts";
import { signInRefusal } from "./signed-command-mode.ts";
import type { TenantConnections } from "./tenant-connections.ts";
import { hashesToCheck, UserDirectory } from "./user-directory.ts";

/** The replica whose clients are authenticated and authorized, together with the counters of each tenant's connections to it. */
export interface AccessHost extends ReplicaApi {
  readonly connections: { readonly ofTenants: TenantConnections };
}

/** The connection on which a client signs in. Hosts take turns at checks of passwords, and closed connections get none. */
export interface SignInSource {
  readonly host: string;
  readonly isClosed: boolean;
}

const IN_PROCESS: SignInSource = { host: "", isClosed: false };

/** A check of a password, and the connections that wait for it. */
interface Check {
  readonly match: Promise<string | undefined>;
  readonly sources: Set<SignInSource>;
}

export interface Access {
  /** Whether access is open: there are no users, and every client may do everything. This may change with any commit. */
  readonly open: boolean;
  /**
   * The user as which clients act while they have not signed in. It is "" while the cluster has no users (see `open`), and
   * `default` while that user needs no password. Undefined if clients must sign in.
   */
  readonly anonymous: string | undefined;
  /**
   * The sign-in stamp that the server attaches to the commands of clients that have not signed in. It says which revision of the
   * user database the server has read. The state machine uses it to check that such clients still have access, because the
   * server's replica may be behind.
   */
  readonly anonymousStamp: SignInStamp | undefined;
  /** Returns the permissions of a user, or undefined if the user does not exist. */
  permissionsOf(user: string): Permissions | undefined;
  /** Returns the step quota of the user's tenant, in steps per second; 0 if there is none. */
  tenantStepsOf(user: string): number;
  /**
   * Counts a connection against the limit of the user's tenant, and returns a function to call when the connection closes. Throws
   * a `CommandError` if the tenant has too many connections.
   */
  connect(user: string): () => void;
  /**
   * Authenticates a client, and returns its user's name, or undefined if the secret is wrong. `secret` is a password or a token.
   * Without `user`, or with `default`, the secret may be any user's token or the password of the user `default`. Rejects with a
   * `CommandError` if the secret cannot be checked now.
   */
  signIn(user: string | undefined, secret: string, source?: SignInSource): Promise<string | undefined>;
  /**
   * Waits until this replica has applied all changes of users that the cluster has acknowledged. Resolves with false if that does
   * not succeed within a second.
   */
  catchUp(): Promise<boolean>;
  /**
   * Creates the `SignIn` object for a client that has just authenticated as this user. Set `isConfirmed` if the client cannot
   * have authenticated with a secret that was already revoked. That is so if the replica's state was brought up to date
   * beforehand by a successful `catchUp`, or if the authentication needed no secret of the user.
   */
  signedIn(user: string, isConfirmed: boolean): SignIn;
  /**
   * Returns an error reply (`NOPERM …`) if the user may not run the command, and otherwise undefined. The user of a client that
   * has not signed in is "".
   *
   * `words` are the command's name and arguments. If they are omitted, keys and channels are not checked. A command that runs
   * other commands, such as TXN, is then allowed only for users who may run everything.
   */
  refusal(user: string, command: TableEntry, words?: Words): string | undefined;
  /**
   * Returns an error reply if the user lacks the level of access that `need` names, and otherwise undefined. If `command` is
   * given, the user's rules must permit that command. Without a command, as for an HTTP route, a user counts as an administrator
   * if the user's rules permit USER.SET.
   */
  refusalFor(need: Need, user: string, command?: TableEntry, words?: Words): string | undefined;
  /**
   * Calls the listener after each commit in which the user is removed or disabled, loses a permission or a secret, or is signed
   * out. The user "" stands for clients that have not signed in. The listener runs before clients get that commit's published
   * messages and key changes. Returns a function that removes the listener.
   */
  onRevoked(user: string, listener: () => void): () => void;
  /**
   * Returns the words of a command with its plain passwords and tokens replaced by hashes. Every command must pass through this
   * method before it is logged or submitted. Throws, or rejects with, a `CommandError` if the command might contain a secret that
   * this method cannot locate. Passing `command` saves the look-up by name.
   */
  seal(words: Words, command?: TableEntry): Words | Promise<Words>;
  /** Whether a client with a valid certificate for this user may sign in now. */
  acceptsCertificate(user: string): boolean;
}

export interface AccessOptions {
  /** Whether clients must sign in even if there are no users. */
  readonly required?: boolean;
  /** The HMAC key for the hashes with which the replica caches successful password checks in memory. Random by default. */
  readonly key?: Uint8Array;
  readonly passwordCost?: PasswordCost;
}

/**
 * The number of queues for the password checks of one host. A hash of the user name selects the queue. Existing and unknown names
 * share the same queues, because otherwise a full queue would show whether a name exists.
 */
const SIGN_IN_QUEUES = 64;
const HASHING_QUEUE = "hashing";
const WAITING_MAX = 32;
/**
 * The maximum time that a sign-in waits for the replica to apply the latest changes of users. Without a quorum, that wait cannot
 * succeed. The limit lets clients sign in anyway, and read the local state.
 */
const CATCH_UP_MS = 1000;
const REVISION_QUERY: Words = [bytesOf("USER.REVISION")];
const REMEMBERED_MAX = 1024;
const COMMAND_NAME_BYTES_MAX = 256;
/**
 * The maximum number of words in a command whose arguments the server checks against the user's permissions. The arguments of a
 * longer command are checked only by the machine, which counts the work.
 */
const CHECKED_WORDS_MAX = 1024;
/**
 * The number of bytes of each word that the permission check reads. That is longer than any key or channel, and the check does
 * not need the content of values.
 */
const CHECKED_BYTES_MAX = 2049;
const WITH_SECRETS: ReadonlySet<string> = new Set(["acl", "auth", "config", "hello", "user.rules", "user.set"]);
const LOADING = "LOADING this replica does not know its users yet; try again in a moment";
const DEFAULT_BARRED = "NOPERM in Byzantine mode, the user default never administers; sign in as an administrator";
const NEEDS_KEY = "NOPERM in signed-command mode, only key users administer the cluster; sign in with a key";
const TOO_MANY_SIGN_INS = "OVERLOADED too many clients are signing in; try again in a moment";
const NOAUTH = "NOAUTH Authentication required.";

export function createAccess(replica: AccessHost, options: AccessOptions = {}): Access {
  return new ReplicatedAccess(replica, options);
}

class ReplicatedAccess implements Access {
  readonly #replica: AccessHost;
  readonly #required: boolean;
  readonly #passwordCost: PasswordCost;
  readonly #users: UserDirectory;
  readonly #revocations: Revocations;
  /**
   * The queues that limit how many passwords are hashed at the same time. Hashing uses the thread pool of Node.js, which disk
   * operations need as well.
   */
  readonly #queues = new JobQueues({ runningMax: availableParallelism() > 3 ? 2 : 1, waitingMax: WAITING_MAX });
  readonly #key: Uint8Array;
  /**
   * A cache of successful password checks, least recently used first. Each item is a keyed hash of a user name and its correct
   * password. The cache is cleared when any user changes; `#rememberedRevision` detects that.
   */
  readonly #remembered = new Set<string>();
  #rememberedRevision: number | undefined;
  #anonymousStamp: SignInStamp = { usersRevision: 0, isConfirmed: false };
  readonly #checks = new Map<string, Check>();
  #binding: { readonly epoch: Epoch; readonly revision: number | undefined; readonly isBound: boolean } | undefined;

  constructor(
    replica: AccessHost,
    { required = false, key = randomBytes(32), passwordCost = DEFAULT_PASSWORD_COST }: AccessOptions,
  ) {
    this.#replica = replica;
    this.#key = key;
    this.#required = required;
    this.#passwordCost = passwordCost;
    this.#users = new UserDirectory(replica);
    this.#revocations = new Revocations(replica, this.#users);
  }

  get open(): boolean {
    return !this.#required && this.#isLoaded && this.#users.revision === 0;
  }

  get anonymous(): string | undefined {
    if (this.open) return "";
    return this.#needsNoPassword(DEFAULT_USER) && this.#isDefaultBound ? DEFAULT_USER : undefined;
  }

  get anonymousStamp(): SignInStamp {
    const usersRevision = this.#users.revision ?? 0;
    if (this.#anonymousStamp.usersRevision !== usersRevision)
      this.#anonymousStamp = { usersRevision, isConfirmed: false };
    return this.#anonymousStamp;
  }

  /**
   * Whether the user `default` may sign in at this replica. In signed-command mode, a user that signs in with a password may do
   * so only at the members to which it is bound, and that applies to `default` too. The result is cached, because each command
   * needs it.
   */
  get #isDefaultBound(): boolean {
    const { epoch } = this.#replica;
    const { revision } = this.#users;
    if (epoch.fault.byzantine === 0) return true;
    if (this.#binding?.epoch !== epoch || this.#binding.revision !== revision)
      this.#binding = { epoch, revision, isBound: signInRefusal(this.#replica, DEFAULT_USER) === undefined };
    return this.#binding.isBound;
  }

  #needsNoPassword(name: string): boolean {
    const user = this.#required ? undefined : this.#users.find(name);
    return user?.enabled === true && user.nopass;
  }

  permissionsOf(user: string): Permissions | undefined {
    return user === "" ? undefined : this.#users.find(user)?.permissions;
  }

  tenantStepsOf(user: string): number {
    return user === "" ? 0 : (this.#users.find(user)?.tenantSteps ?? 0);
  }

  connect(user: string): () => void {
    const found = user === "" ? undefined : this.#users.find(user);
    if (found?.tenantName === undefined) return () => {};
    return this.#replica.connections.ofTenants.add(found.tenant, this.#users.connectionsMax(found.tenantName));
  }

  async signIn(user: string | undefined, secret: string, source = IN_PROCESS): Promise<string | undefined> {
    const name = await this.#ownerOf(user, secret, source);
    const refused = name && signInRefusal(this.#replica, name);
    if (refused) throw new CommandError(refused);
    return name;
  }

  catchUp(): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(false), CATCH_UP_MS).unref();
      this.#replica.read(REVISION_QUERY, ({ kind }) => {
        clearTimeout(timer);
        resolve(kind === "reply");
      });
    });
  }

  signedIn(user: string, isConfirmed: boolean): SignIn {
    return new UserSignIn(this.#users, user, isConfirmed);
  }

  async #ownerOf(user: string | undefined, secret: string, source: SignInSource): Promise<string | undefined> {
    if (!this.#isLoaded) throw new CommandError(LOADING);
    if (Buffer.byteLength(secret) > SECRET_BYTES_MAX) return undefined;
    const tokenOwner = this.#users.ownerOf(tokenHash(secret));
    // Clients of RESP3 must send a name, and send `default` if they have only a secret.
    const name = user ?? DEFAULT_USER;
    if (tokenOwner?.enabled === true && (name === DEFAULT_USER || name === tokenOwner.name)) return tokenOwner.name;
    // A wrong token must not sign in as `default`.
    if (user !== undefined && this.#needsNoPassword(user)) return user;
    const mark = this.#keyedHash([name, secret]).toString("base64");
    if (this.#validMarks().has(mark)) {
      this.#remember(mark);
      return name;
    }
    const match = await this.#check(name, secret, `${this.#users.revision} ${mark}`, source);
    if (match === undefined) return undefined;
    // The user may have changed during the check.
    const current = this.#users.find(name);
    if (current?.enabled !== true || !current.passwords.includes(match)) return undefined;
    this.#remember(mark);
    return name;
  }

  /**
   * Checks a password against the user's hashes, and resolves with the matching hash, or with undefined. `id` identifies the
   * check, and concurrent calls with the same `id` share one computation. Such calls are common, because all WebSockets of a user
   * sign in again at the same moment.
   */
  #check(name: string, secret: string, id: string, source: SignInSource): Promise<string | undefined> {
    let check = this.#checks.get(id);
    if (check === undefined) {
      const hashes = hashesToCheck(this.#users.find(name), this.#users.hashCounts);
      const queue = String(this.#keyedHash([name]).readUInt32BE() % SIGN_IN_QUEUES);
      const sources = new Set<SignInSource>();
      const job = async (): Promise<string | undefined> => {
        if ([...sources].every(({ isClosed }) => isClosed)) throw new CommandError(TOO_MANY_SIGN_INS);
        return await findMatch(hashes, secret);
      };
      check = { sources, match: this.#runJob(queue, job, source.host).finally(() => this.#checks.delete(id)) };
      this.#checks.set(id, check);
    }
    check.sources.add(source);
    return check.match;
  }

  refusal(user: string, command: TableEntry, words?: Words): string | undefined {
    return this.refusalFor("rules", user, command, words);
  }

  refusalFor(need: Need, user: string, command?: TableEntry, words?: Words): string | undefined {
    if (need === "none" || this.open) return undefined;
    if (!this.#isLoaded) return LOADING;
    const name = user || this.anonymous;
    const found = name === undefined ? undefined : this.#users.find(name);
    if (found?.enabled !== true) return NOAUTH;
    const administers = need === "replica-admin" || need === "cluster-admin";
    const checked = command ?? (administers ? this.#replica.commands.get("user.set") : undefined);
    if (need === "sign-in" || checked === undefined) return undefined;
    if (name === DEFAULT_USER && (administers || checked.categories.includes("admin")) && this.#barsDefault)
      return DEFAULT_BARRED;
    if (need === "cluster-admin" && this.#replica.isBarredFromAdministration(found.name)) return NEEDS_KEY;
    return this.#refusalWithin(found.permissions, checked, words);
  }

  get #barsDefault(): boolean {
    return this.#replica.epoch.fault.byzantine > 0;
  }

  acceptsCertificate(user: string): boolean {
    return this.#users.find(user)?.enabled === true && signInRefusal(this.#replica, user) === undefined;
  }

  onRevoked(user: string, listener: () => void): () => void {
    return this.#revocations.listen(user, listener);
  }

  seal(words: Words, command = this.#replica.commands.get(nameOf(words[0]))): Words | Promise<Words> {
    if (command?.name === "USER.SET") return this.#hashSecrets(words);
    if (command?.name === "USER.RULES") return this.#sealRules(words);
    if (command?.within === undefined) return words;
    // The machine refuses a nested USER.SET, too, but only after its plain secrets are in the log.
    for (const inner of this.#commandsWithin(command, words)) {
      const isUserChange = inner.name === "user.set" || inner.name === "user.rules";
      if (isUserChange && (!inner.isDelegated || hasPlainSecret(inner.words)))
        throw new CommandError(
          `ERR '${inner.name}' cannot be run inside of another command, except in a vote, with a hash instead of a password`,
        );
      if (!isUserChange && WITH_SECRETS.has(inner.name))
        throw new CommandError(`ERR '${inner.name}' cannot be run inside of another command`);
    }
    return words;
  }

  async #hashSecrets(words: Words): Promise<Words> {
    if (words.length < 2) return words;
    const hash = (password: string): Promise<string> =>
      this.#runJob(HASHING_QUEUE, () => hashPassword(password, this.#passwordCost));
    return (await hashSecrets(words.map(byteString), hash)).map(bytesOf);
  }

  async #sealRules(words: Words): Promise<Words> {
    const texts = words.map(byteString);
    const sealed = await sealRules(texts, this.#users.find(texts[1] ?? "")?.passwords ?? [], {
      hash: (password) => this.#runJob(HASHING_QUEUE, () => hashPassword(password, this.#passwordCost)),
      find: (hashes, password) => this.#runJob(HASHING_QUEUE, () => findMatch(hashes, password)),
    });
    return sealed.map(bytesOf);
  }

  #refusalWithin(permissions: Permissions, command: TableEntry, words: Words | undefined): string | undefined {
    const texts = words !== undefined && permissions.dependsOnArguments ? checkedWords(command, words) : undefined;
    const steps = new UnpaidSteps();
    const own = refusalOf(permissions, command, texts, steps);
    if (own !== undefined || command.within === undefined) return own;
    if (words === undefined) return permissions.mayRunEverything ? undefined : noPermission(command.name);
    for (const inner of this.#commandsWithin(command, words)) {
      if (inner.depth > NESTING_MAX) return "ERR commands are nested too deeply";
      if (inner.isDelegated) continue;
      // The machine reports unknown commands.
      const checked = words.length > CHECKED_WORDS_MAX ? inner.words.slice(0, 2) : inner.words;
      const refused = inner.command && refusalOf(permissions, inner.command, checked, steps);
      if (refused !== undefined) return refused;
    }
    return undefined;
  }

  #commandsWithin(command: TableEntry, words: Words): readonly InnerCommand[] {
    return commandsWithin(this.#replica.commands, command, words.slice(1).map(byteString));
  }

  get #isLoaded(): boolean {
    return this.#users.revision !== undefined;
  }

  #keyedHash(texts: readonly string[]): Buffer {
    return createHmac("sha256", this.#key).update(JSON.stringify(texts)).digest();
  }

  async #runJob<T>(queue: string, job: () => Promise<T>, host?: string): Promise<T> {
    const result = this.#queues.run(queue, job, host);
    if (result === undefined) throw new CommandError(TOO_MANY_SIGN_INS);
    return result;
  }

  /** Returns the cache of successful password checks. If any user has changed since the cache was filled, it is cleared first. */
  #validMarks(): Set<string> {
    const { revision } = this.#users;
    if (this.#rememberedRevision !== revision) this.#remembered.clear();
    this.#rememberedRevision = revision;
    return this.#remembered;
  }

  #remember(mark: string): void {
    const marks = this.#validMarks();
    marks.delete(mark);
    const [oldest] = marks;
    if (marks.size >= REMEMBERED_MAX && oldest !== undefined) marks.delete(oldest);
    marks.add(mark);
  }
}

async function findMatch(hashes: readonly string[], password: string): Promise<string | undefined> {
  for (const hash of hashes) if (await passwordMatches(password, hash)) return hash;
  return undefined;
}

/**
 * Returns the words of a command that the server's permission check reads. A command with very many words is cut to its first
 * two, because the state machine checks the rest. Blocking commands and the server's own commands keep all their words, because
 * only the server checks them.
 */
function checkedWords(command: TableEntry, words: Words): readonly string[] {
  const isCut =
    words.length > CHECKED_WORDS_MAX && !command.flags.includes("connection") && command.blocks === undefined;
  return (isCut ? words.slice(0, 2) : words).map((word) =>
    byteString(word.length > CHECKED_BYTES_MAX ? word.subarray(0, CHECKED_BYTES_MAX) : word),
  );
}

function refusalOf(
  permissions: Permissions,
  command: TableEntry,
  words: readonly string[] | undefined,
  steps: UnpaidSteps,
): string | undefined {
  const denial = permissions.denialOf(command, words, steps);
  return denial && denialReply(denial).text;
}

function nameOf(word: Uint8Array | undefined): string {
  return word === undefined || word.length > COMMAND_NAME_BYTES_MAX ? "" : byteString(word).toLowerCase();
}
