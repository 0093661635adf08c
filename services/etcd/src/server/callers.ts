// Finds the user of a call, and runs commands for it.
//
// etcd's clients never repeat a write, and some errors close all their watches. So a refused command waits here, as it would in etcd.
import { createHash, randomBytes } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { Millis } from "@quorate/core";
import { CommandError, OK, type Reply, refusalCode, replyBytes } from "@quorate/machine";
import {
  type Access,
  auditTo,
  Connection,
  clientCertificate,
  isPassingRefusal,
  type Logger,
  NO_SIGN_IN,
  type Outcome,
  type ReadOrigin,
  type RunningReplica,
  refusalText,
  repeatRefused,
  type SignIn,
} from "@quorate/server";
import { markOf, TOKEN_MS } from "../module/tokens.ts";
import { itemsIn, numberIn, textIn } from "../replies.ts";
import { bufferOf, bytesOfText } from "../wire/messages.ts";
import { etcdError, statusOf } from "../wire/status.ts";
import type { Call } from "./call.ts";

/** Whether a command was refused for now, by the replica or because etcd's module has pending deletions. */
const isPassing = (reply: Reply): boolean =>
  isPassingRefusal(reply) || (reply.kind === "error" && reply.id?.startsWith("OVERLOADED etcd.") === true);

/** A word of a command. A string must be a `ByteString`. */
export type Word = string | number | Uint8Array;

/**
 * The consistency of a read. `stale` reads the replica's local state. `newest` first tries a linearizable read, and reads the
 * local state if that is refused, for example without a quorum.
 */
export type Consistency = "linearizable" | "stale" | "newest";

export interface Caller {
  /** The name of the caller's user. It is empty in a cluster without users. */
  readonly user: string;
  readonly signIn: SignIn;
  /** The database of the caller's tenant, or 0 if the caller has no tenant. */
  readonly tenant: number;
  /** Runs a command as this caller, and returns its reply. Rejects with a `Status` if the command fails. */
  run(words: readonly Word[], consistency?: Consistency): Promise<Reply>;
}

/**
 * The properties of a gRPC call that decide how long the server keeps retrying a command that the replica has refused
 * temporarily.
 */
type Waiter = Pick<Call, "client" | "dueAt" | "isOver" | "needsLeader">;

/**
 * A call as the origin of its reads. The replica refuses the reads of a closed origin when their turn comes. Until then the handler
 * waits, so that the memory of a cancelled read still counts.
 */
class CallOrigin implements ReadOrigin {
  readonly #call: Waiter;

  constructor(call: Waiter) {
    this.#call = call;
  }

  get isClosed(): boolean {
    return isAbandoned(this.#call);
  }
}

/** A request for metrics has no `Call`, so only its socket tells that it has ended. */
const isAbandoned = (call: Waiter): boolean => call.isOver || call.client.socket.destroyed;

interface Token {
  readonly user: string;
  readonly endsAt: Millis;
  readonly usersRevision: number;
  readonly mark: string;
  isExtending: boolean;
}

/** The longest time for which a refused command is retried. It is the request timeout of etcd with its default settings. */
const WAIT_MS = 7000;
const USERS_UNKNOWN: Reply = { kind: "error", text: "LOADING this replica does not know its users yet" };
const IDLE_CONNECTIONS_MAX = 256;
const TOKENS_MAX = 4096;

const bytesOfWord = (word: Word): Uint8Array => (typeof word === "object" ? bufferOf(word) : bytesOfText(String(word)));
const hashOf = (token: string): string => createHash("sha256").update(token).digest("hex");

export class Callers {
  /** The number of commands of etcd calls that the replica has refused temporarily, and that the server is still retrying. */
  waitingCount = 0;
  readonly #replica: RunningReplica;
  readonly #access: Access;
  readonly #logger: Logger;
  readonly #lacksQuorum: () => boolean;
  /**
   * The pool of idle connections to the replica. Each running command has its own connection, because the calls of a client must
   * not wait for each other.
   */
  readonly #idle: Connection[] = [];
  /** The cache of validated auth tokens, keyed by the token's text. An entry is valid only as long as the users do not change. */
  readonly #tokens = new Map<string, Token>();

  constructor(replica: RunningReplica, access: Access, logger: Logger, lacksQuorum: () => boolean) {
    this.#replica = replica;
    this.#access = access;
    this.#logger = logger;
    this.#lacksQuorum = lacksQuorum;
  }

  /**
   * Determines the user on whose behalf a call runs. It tries, in this order, the call's auth token, the client's TLS
   * certificate, and the default user for clients that do not sign in. Throws or rejects with a gRPC `Status` if the call has no
   * valid user.
   */
  identify(call: Waiter, headers: IncomingHttpHeaders): Caller | Promise<Caller> {
    const access = this.#access;
    const { client } = call;
    if (access.open) return this.#callerOf(call, undefined);
    const users = (): Reply => (this.#replica.usersRevision === undefined ? USERS_UNKNOWN : OK);
    if (users() !== OK) return this.#patiently(call, users).then(() => this.identify(call, headers));
    const token = String(headers["token"] || headers.authorization || "").replace(/^Bearer /, "");
    // An invalid token must not be treated as a missing one, because the user of a tenant would then write to the keys of the
    // cluster.
    if (token !== "") return this.#userOf(call, token).then((user) => this.#callerOf(call, (client.user = user)));
    const certificate = clientCertificate(client.socket);
    if (certificate?.kind === "valid" && access.acceptsCertificate(certificate.user))
      return this.#callerOf(call, (client.user = certificate.user));
    if (access.anonymous !== undefined) return this.#callerOf(call, undefined);
    throw etcdError(certificate?.kind === "valid" ? "denied" : "userEmpty");
  }

  /** Checks a user's password, and returns a new auth token. */
  async signIn(call: Waiter, user: string, password: string): Promise<string> {
    // Another replica may have acknowledged the user or its password a moment ago.
    await this.read(call, ["USER.REVISION"]);
    if (this.#access.open) throw etcdError("authDisabled");
    const name = await this.#access.signIn(user, password, call.client.gated).catch((error: unknown) => {
      throw error instanceof CommandError ? statusOf(error.reply) : error;
    });
    const checked = name === undefined ? undefined : this.#access.permissionsOf(name)?.user;
    if (checked === undefined) {
      auditTo(this.#logger, { server: "etcd", remote: call.client.address })("a sign-in failed", {
        user: user.slice(0, 64),
      });
      throw etcdError("wrongPassword");
    }
    const token = randomBytes(24).toString("base64url");
    await this.#callerOf(call, checked.name).run(["ETCD.SIGNIN", hashOf(token), markOf(checked)]);
    return token;
  }

  /** Runs a read-only command as a linearizable read, without the permission checks of any user. */
  read(call: Waiter, words: readonly Word[]): Promise<Reply> {
    const replica = this.#replica;
    const attempt = async (): Promise<Reply> => {
      const outcome = await new Promise<Outcome>((resolve) =>
        replica.read(words.map(bytesOfWord), resolve, "", new CallOrigin(call)),
      );
      if (outcome.kind === "reply") return outcome.reply;
      const reason = outcome.kind === "refused" ? outcome.reason : "no-quorum";
      return { kind: "error", text: refusalText(reason, replica.machineConfig) };
    };
    return this.#patiently(call, attempt);
  }

  close(): void {
    for (const connection of this.#idle.splice(0)) connection.close();
  }

  #callerOf(call: Waiter, name: string | undefined): Caller {
    const user = name ?? this.#access.anonymous ?? "";
    const signIn = name === undefined ? NO_SIGN_IN : this.#access.signedIn(name, false);
    return {
      user,
      signIn,
      tenant: this.#access.permissionsOf(user)?.user.tenant ?? 0,
      run: (words, consistency) =>
        this.#patiently(call, (isFirst) => {
          if (!signIn.isValid) throw etcdError("invalidToken");
          const stale = consistency === "stale" || (consistency === "newest" && !isFirst);
          return this.#attempt(call, signIn, words, stale);
        }),
    };
  }

  /**
   * Runs `attempt`, and retries it for a limited time while the replica refuses the command temporarily. If the last reply is an
   * error, it rejects with the corresponding gRPC `Status`. Of these, etcd's errors `no leader` and `too many requests` tell the
   * client that the command was not applied.
   */
  async #patiently(call: Waiter, attempt: (isFirst: boolean) => Promise<Reply> | Reply): Promise<Reply> {
    let reply = await attempt(true);
    if (isPassing(reply)) {
      const until = Math.min(call.dueAt, performance.now() + WAIT_MS);
      const mayWait = (): boolean =>
        !isAbandoned(call) && performance.now() < until && !(call.needsLeader && this.#lacksQuorum());
      this.waitingCount++;
      reply = await repeatRefused(reply, () => attempt(false), mayWait, isPassing).finally(() => this.waitingCount--);
    }
    if (reply.kind !== "error") return reply;
    if (isAbandoned(call)) throw etcdError("canceled");
    throw call.needsLeader && /^(NOQUORUM|LOADING)$/.test(refusalCode(reply))
      ? etcdError("noQuorum")
      : statusOf(reply.text);
  }

  /**
   * Runs a command once. Its reply counts as memory of the client while it waits for the handler, because the replica can answer
   * many commands before any promise continues.
   */
  async #attempt(call: Waiter, signIn: SignIn, words: readonly Word[], stale = false): Promise<Reply> {
    const connection = this.#idle.pop() ?? this.#connect();
    connection.signedIn = signIn;
    const { tenant } = connection;
    const { gated } = call.client;
    const reserve = gated.reservation();
    connection.client = gated;
    const reply = await new Promise<Reply>((resolve) => {
      const answer = (given: Reply): void => {
        reserve(replyBytes(given, Infinity));
        resolve(given);
      };
      connection.run(words.map(bytesOfWord), answer, { stale, origin: new CallOrigin(call) });
    });
    reserve(0);
    connection.client = undefined;
    // The connection of a tenant counts for its quota until it closes.
    if (tenant !== 0 || connection.isClosed || this.#idle.length >= IDLE_CONNECTIONS_MAX) connection.close();
    else this.#idle.push(connection);
    return reply;
  }

  #connect(): Connection {
    const replica = this.#replica;
    const access = this.#access;
    const logger = this.#logger;
    const connection: Connection = new Connection({
      replica,
      access,
      audit: auditTo(logger, { server: "etcd" }),
      onDefect: (error) => logger.error({ server: "etcd", error: String(error) }, "a command failed"),
      onBroken: () => connection.close(),
    });
    return connection;
  }

  async #userOf(call: Waiter, text: string): Promise<string> {
    const replica = this.#replica;
    const known = this.#tokens.get(text);
    const isKnown =
      known !== undefined && known.usersRevision === replica.usersRevision && known.endsAt > replica.now();
    const token = isKnown ? known : await this.#readToken(call, text);
    if (token === undefined || !this.#access.acceptsCertificate(token.user)) throw etcdError("invalidToken");
    if (token.endsAt - replica.now() < TOKEN_MS / 2 && !token.isExtending) {
      token.isExtending = true;
      const forget = (): boolean => this.#tokens.delete(text);
      const extension = ["ETCD.SIGNIN", hashOf(text), token.mark];
      this.#attempt(call, this.#access.signedIn(token.user, false), extension).then(forget, forget);
    }
    return token.user;
  }

  async #readToken(call: Waiter, text: string): Promise<Token | undefined> {
    this.#tokens.delete(text);
    const [user, endsAt, usersRevision, mark] = itemsIn(await this.read(call, ["ETCD.TOKEN", hashOf(text)]));
    if (user === undefined || numberIn(endsAt) <= this.#replica.now()) return undefined;
    if (this.#tokens.size >= TOKENS_MAX) this.#tokens.clear();
    const token = {
      user: textIn(user),
      endsAt: numberIn(endsAt),
      usersRevision: numberIn(usersRevision),
      mark: textIn(mark),
      isExtending: false,
    };
    this.#tokens.set(text, token);
    return token;
  }
}
