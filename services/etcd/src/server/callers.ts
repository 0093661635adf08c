// Finds the user of a call, and runs commands for it.
import { createHash, randomBytes } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { Millis } from "@quorate/core";
import { CommandError, type Reply } from "@quorate/machine";
import {
  type Access,
  auditTo,
  Connection,
  clientCertificate,
  type Logger,
  NO_SIGN_IN,
  type RunningReplica,
  type SignIn,
} from "@quorate/server";
import { markOf, TOKEN_MS } from "../module/tokens.ts";
import { itemsIn, numberIn, textIn } from "../replies.ts";
import { bufferOf, bytesOfText } from "../wire/messages.ts";
import { etcdError, statusOf } from "../wire/status.ts";
import type { Client } from "./clients.ts";

/** A text is a `ByteString`. */
export type Word = string | number | Uint8Array;

/** `stale` reads the own state of the replica. */
export type Consistency = "linearizable" | "stale";

export interface Caller {
  /** Empty in a cluster without users. */
  readonly user: string;
  readonly signIn: SignIn;
  /** The database of its tenant, or 0. */
  readonly tenant: number;
  /** Rejects with a `Status`. */
  run(words: readonly Word[], consistency?: Consistency): Promise<Reply>;
}

interface Token {
  readonly user: string;
  readonly endsAt: Millis;
  readonly usersRevision: number;
  readonly mark: string;
  isExtending: boolean;
}

const IDLE_CONNECTIONS_MAX = 256;
const TOKENS_MAX = 4096;
const [STALE, LINEARIZABLE] = [{ stale: true }, { stale: false }];

const bytesOfWord = (word: Word): Uint8Array => (typeof word === "object" ? bufferOf(word) : bytesOfText(String(word)));
const hashOf = (token: string): string => createHash("sha256").update(token).digest("hex");

export class Callers {
  readonly #replica: RunningReplica;
  readonly #access: Access;
  readonly #logger: Logger;
  /** The calls of a client do not wait for each other, so each command has a connection to itself. */
  readonly #idle: Connection[] = [];
  /** By the token. An entry is valid while the users do not change. */
  readonly #tokens = new Map<string, Token>();

  constructor(replica: RunningReplica, access: Access, logger: Logger) {
    this.#replica = replica;
    this.#access = access;
    this.#logger = logger;
  }

  /** The user of the token, of the certificate, or of clients that need not sign in. Throws or rejects with a `Status`. */
  identify(client: Client, headers: IncomingHttpHeaders): Caller | Promise<Caller> {
    const access = this.#access;
    if (access.open) return this.#callerOf(undefined);
    if (this.#replica.usersRevision === undefined) throw etcdError("noQuorum");
    const token = String(headers["token"] || headers.authorization || "").replace(/^Bearer /, "");
    // An invalid token does not count as none: the user of a tenant would then write to the keys of the cluster.
    if (token !== "") return this.#userOf(token).then((user) => this.#callerOf((client.user = user)));
    const certificate = clientCertificate(client.socket);
    if (certificate?.kind === "valid" && access.acceptsCertificate(certificate.user))
      return this.#callerOf((client.user = certificate.user));
    if (access.anonymous !== undefined) return this.#callerOf(undefined);
    throw etcdError(certificate?.kind === "valid" ? "denied" : "userEmpty");
  }

  /** Returns a token. */
  async signIn(client: Client, user: string, password: string): Promise<string> {
    // Another replica may have acknowledged the user or its password a moment ago.
    await this.read(["USER.REVISION"]);
    if (this.#access.open) throw etcdError("authDisabled");
    const name = await this.#access.signIn(user, password).catch((error: unknown) => {
      throw error instanceof CommandError ? statusOf(error.reply) : error;
    });
    const checked = name === undefined ? undefined : this.#access.permissionsOf(name)?.user;
    if (checked === undefined) {
      auditTo(this.#logger, { server: "etcd", remote: client.address })("a sign-in failed", {
        user: user.slice(0, 64),
      });
      throw etcdError("wrongPassword");
    }
    const token = randomBytes(24).toString("base64url");
    await this.#run(this.#access.signedIn(checked.name, false), ["ETCD.SIGNIN", hashOf(token), markOf(checked)]);
    return token;
  }

  /** A linearizable read with all permissions. */
  read(words: readonly Word[]): Promise<Reply> {
    return new Promise((resolve, reject) =>
      this.#replica.read(words.map(bytesOfWord), (outcome) => {
        if (outcome.kind !== "reply") reject(etcdError("noQuorum"));
        else if (outcome.reply.kind === "error") reject(statusOf(outcome.reply.text));
        else resolve(outcome.reply);
      }),
    );
  }

  close(): void {
    for (const connection of this.#idle.splice(0)) connection.close();
  }

  #callerOf(name: string | undefined): Caller {
    const user = name ?? this.#access.anonymous ?? "";
    const signIn = name === undefined ? NO_SIGN_IN : this.#access.signedIn(name, false);
    return {
      user,
      signIn,
      tenant: this.#access.permissionsOf(user)?.user.tenant ?? 0,
      run: (words, consistency) =>
        signIn.isValid ? this.#run(signIn, words, consistency) : Promise.reject(etcdError("invalidToken")),
    };
  }

  async #run(signIn: SignIn, words: readonly Word[], consistency?: Consistency): Promise<Reply> {
    const connection = this.#idle.pop() ?? this.#connect();
    connection.signedIn = signIn;
    const { tenant } = connection;
    const reply = await new Promise<Reply>((resolve) =>
      connection.run(words.map(bytesOfWord), resolve, consistency === "stale" ? STALE : LINEARIZABLE),
    );
    // The connection of a tenant counts for its quota until it closes.
    if (tenant !== 0 || connection.isClosed || this.#idle.length >= IDLE_CONNECTIONS_MAX) connection.close();
    else this.#idle.push(connection);
    if (reply.kind === "error") throw statusOf(reply.text);
    return reply;
  }

  #connect(): Connection {
    const [replica, access, logger] = [this.#replica, this.#access, this.#logger];
    const connection: Connection = new Connection({
      replica,
      access,
      audit: auditTo(logger, { server: "etcd" }),
      onDefect: (error) => logger.error({ server: "etcd", error: String(error) }, "a command failed"),
      onBroken: () => connection.close(),
    });
    return connection;
  }

  async #userOf(text: string): Promise<string> {
    const replica = this.#replica;
    const known = this.#tokens.get(text);
    const isKnown =
      known !== undefined && known.usersRevision === replica.usersRevision && known.endsAt > replica.now();
    const token = isKnown ? known : await this.#readToken(text);
    if (token === undefined || !this.#access.acceptsCertificate(token.user)) throw etcdError("invalidToken");
    if (token.endsAt - replica.now() < TOKEN_MS / 2 && !token.isExtending) {
      token.isExtending = true;
      const forget = (): boolean => this.#tokens.delete(text);
      this.#run(this.#access.signedIn(token.user, false), ["ETCD.SIGNIN", hashOf(text), token.mark]).then(
        forget,
        forget,
      );
    }
    return token.user;
  }

  async #readToken(text: string): Promise<Token | undefined> {
    this.#tokens.delete(text);
    const [user, endsAt, usersRevision, mark] = itemsIn(await this.read(["ETCD.TOKEN", hashOf(text)]));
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
