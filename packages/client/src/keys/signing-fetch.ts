// A `fetch` that acts as a key user: it signs in, and signs each command. docs/reference/byzantine-access.md specifies the signed bytes.
import type { CommandRequest, CommandsRequest, EpochsReport, JsonWord } from "../base/api.ts";
import { fromBase64, toBase64, toBytes, type Word } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";
import { signedBytes } from "../request/signed-command.ts";
import { toHex } from "../votes/signature.ts";
import type { UserKey } from "./user-key.ts";

/** The user as which `keyUser` acts, and the key with which it signs. */
export interface KeyUserOptions {
  readonly user: string;
  readonly key: Pick<UserKey, "sign">;
  /**
   * The hash of the cluster's genesis, in hex. It is part of what the client signs, so that the signatures are valid only in that
   * cluster. By default, the client asks each replica for the hash. Set it if the same key belongs to users of several clusters,
   * because a replica could otherwise obtain signatures for another cluster by reporting that cluster's hash.
   */
  readonly cluster?: string | undefined;
  /** Sends the requests. Default: the global `fetch`. */
  readonly fetch?: typeof fetch | undefined;
}

/**
 * What the client has cached about one replica for signing requests: the hash of the cluster's genesis, the offset of its clock,
 * and a signed Authorization header.
 */
interface Contact {
  readonly cluster: string;
  /** How far the cluster's log time is ahead of the local clock, or 0 if it is not ahead. */
  readonly aheadMs: number;
  readonly authorization: string;
  readonly renewAt: number;
}

/**
 * How long a signed Authorization header or a signed command stays valid. This also sets the tolerance for clock differences: the
 * clocks of the client and the cluster may differ by almost this much.
 */
const VALID_MS = 300_000;
const RENEW_MS = 60_000;
/**
 * The range of the random offset that a client adds to the expiry times of its signed commands. Without the offset, two clients
 * of one user could sign the same command with the same expiry time. The signatures would be equal, so the cluster would take the
 * second command for a replay, and would not apply it.
 */
const SPREAD_MS = 60_000;

/**
 * Returns the options for `connect` with which the client authenticates by a user's private key, and signs each command with that
 * key.
 */
export function keyUser(options: KeyUserOptions): { readonly user: string; readonly fetch: typeof fetch } {
  const signer = new RequestSigner(options);
  return { user: options.user, fetch: (url, init = {}) => signer.send(String(url), init) };
}

class RequestSigner {
  readonly #options: KeyUserOptions;
  readonly #fetch: typeof fetch;
  /** The cached data for signing requests to each replica, by the replica's URL. */
  readonly #contacts = new Map<string, Contact>();
  readonly #spreadMs = Math.floor(Math.random() * SPREAD_MS);
  #lastTime = 0;

  constructor(options: KeyUserOptions) {
    if (!/^[\w.:@-]{1,64}$/.test(options.user)) throw new QuorateError("USAGE", "a key needs the name of its user");
    this.#options = options;
    this.#fetch = (...args) => (options.fetch ?? globalThis.fetch)(...args);
  }

  async send(url: string, init: RequestInit): Promise<Response> {
    const [, base, path = ""] = /^(.*?)(\/v1\/.*|\/eth|\/metrics)$/.exec(url) ?? [];
    if (base === undefined) return await this.#fetch(url, init);
    const contact = await this.#contact(base, init);
    if (!("authorization" in contact)) return contact;
    const headers = { ...Object.fromEntries(new Headers(init.headers)), authorization: contact.authorization };
    const post = async (request: CommandRequest | CommandsRequest): Promise<Response> => {
      const sign = (command: CommandRequest) => this.#signed(command, contact);
      const body =
        "commands" in request ? { commands: await Promise.all(request.commands.map(sign)) } : await sign(request);
      return await this.#fetch(`${base}/v1/commands`, { ...init, headers, body: JSON.stringify(body) });
    };
    if (init.method === "POST" && path === "/v1/commands") return await post(JSON.parse(String(init.body)));
    const [, operation, session = "", seq = ""] = /^(\/v1\/ops\/([^/]+)\/(\d+))\/resolve$/.exec(path) ?? [];
    if (operation === undefined) return await this.#fetch(url, { ...init, headers });
    // On this route, the replica would compose the command, without a signature.
    await (await post({ words: ["SESSION.RESOLVE", decodeURIComponent(session), seq] })).arrayBuffer();
    const { body: _, ...read } = init;
    return await this.#fetch(base + operation, { ...read, method: "GET", headers });
  }

  /**
   * Returns the cached data for signing requests to a replica, such as the hash of its genesis. If the data are missing or old,
   * it asks the replica first. If that request fails, it returns the replica's error response instead.
   */
  async #contact(base: string, { signal = null }: RequestInit): Promise<Contact | Response> {
    const known = this.#contacts.get(base);
    if (known !== undefined && Date.now() < known.renewAt) return known;
    const response = await this.#fetch(`${base}/v1/epochs?from=${2 ** 32}`, { signal, redirect: "error" });
    if (!response.ok) return response;
    const report = (await response.json()) as EpochsReport;
    const { user, key, cluster = String(report.genesis) } = this.#options;
    if (!/^[0-9a-f]{64}$/.test(cluster)) throw new Error("the hash of the genesis is missing or invalid");
    const now = Date.now();
    const signature = await key.sign(toBytes(`quorate sign-in 1 ${cluster} ${user} ${now + VALID_MS}`));
    const contact = {
      cluster,
      aheadMs: Math.max(0, Math.round((report.logTime - now) / RENEW_MS) * RENEW_MS) || 0,
      authorization: `Key ${user}:${now + VALID_MS}:${toHex(signature)}`,
      renewAt: now + RENEW_MS,
    };
    this.#contacts.set(base, contact);
    return contact;
  }

  async #signed({ withinMs, ...request }: CommandRequest, { aheadMs, cluster }: Contact): Promise<CommandRequest> {
    const { key, user } = this.#options;
    const { session, seq = 0, ack = 0 } = request;
    const time = session === undefined ? this.#uniqueTime() : Date.now();
    const { notAfter = time + aheadMs + (withinMs ?? 0) + VALID_MS } = request;
    const command = signedBytes({ words: request.words.map(wordOf), notAfter, session, seq, ack, user });
    const head = toBytes(`quorate command 1 ${cluster} `);
    const statement = new Uint8Array(head.length + command.length);
    statement.set(head);
    statement.set(command, head.length);
    return { ...request, notAfter, signature: toBase64(await key.sign(statement)) };
  }

  #uniqueTime(): number {
    this.#lastTime = Math.max(this.#lastTime + 1, Date.now() + this.#spreadMs);
    return this.#lastTime;
  }
}

const wordOf = (word: JsonWord): Word => (typeof word === "object" ? fromBase64(word.base64) : word);
