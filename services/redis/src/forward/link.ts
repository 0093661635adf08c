// The connection to one of the Redis ports of a source or target. It distinguishes temporary errors from errors that the user
// must repair.

import { type ByteString, textOf } from "@quorate/machine";
import { printAddress } from "@quorate/server";
import { ConnectionLost, RespClient, RespError, type RespReply, type Servers } from "../client/resp-client.ts";
import { ForwardError, Interrupted } from "./sides.ts";

/** The reply timeout. It is needed because a broken network can leave a connection open. */
const REPLY_MS = 30_000;

const NESTED = "^(ABORTED '[^']*': |EXECABORT [^:]*: )?";
const TEMPORARY = new RegExp(
  `${NESTED}(TRYAGAIN|NOQUORUM|LOADING|OVERLOADED|REJECTED|WINDOW|INDETERMINATE|UNBLOCKED|OOM|QUOTA|FEEDFULL|BUSY|READONLY|MASTERDOWN|MISCONF|NOREPLICAS|ERR max number of clients) `,
);
const DENIED = new RegExp(`${NESTED}(NOAUTH|WRONGPASS|NOPERM) `);

export const wordsOf = ({ message }: RespError): string => textOf(message) ?? message;

export class Link {
  readonly #endpoint: Servers & { readonly database: number };
  readonly #side: string;
  /** The environment variable that has the password. */
  readonly #variable: string;
  #client: RespClient | undefined;
  #at = 0;

  constructor(
    endpoint: Servers & { readonly database: number },
    side: "source" | "target",
    variable = `FORWARD_${side.toUpperCase()}_PASSWORD`,
  ) {
    this.#variable = variable;
    this.#endpoint = endpoint;
    this.#side = side;
  }

  get #server(): string {
    return `the ${this.#side} ${printAddress(this.#endpoint.addresses[this.#at]!)}`;
  }

  async open(): Promise<void> {
    const { addresses, database, password, tls, user } = this.#endpoint;
    try {
      this.#client = await RespClient.connect({ ...addresses[this.#at]!, tls, user: "", password: "" });
    } catch (error) {
      throw this.#lost(error);
    }
    if (password !== "") {
      const [reply] = await this.send([
        ["AUTH", ...[user, password].filter(Boolean).map((word) => Buffer.from(word).toString("latin1"))],
      ]);
      if (reply instanceof RespError) throw this.#denied(reply);
    }
    if (database !== 0) await this.run("SELECT", String(database));
  }

  /**
   * Sends commands as a pipeline and returns their replies. An error that concerns only its own command is returned as a reply;
   * other errors are thrown.
   */
  async send(commands: readonly (readonly ByteString[])[]): Promise<readonly RespReply[]> {
    const client = this.#client;
    if (client === undefined) throw new Interrupted(`the connection to the ${this.#side} is closed`);
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      client.close();
    }, REPLY_MS);
    try {
      return (await Promise.all(commands.map((words) => client.send(words)))).map((reply) => this.check(reply));
    } catch (error) {
      if (client !== this.#client) throw new Interrupted(`the connection to the ${this.#side} is closed`);
      throw isLate ? this.#interrupted(`${this.#server} has not answered for ${REPLY_MS / 1000} s`) : this.#lost(error);
    } finally {
      clearTimeout(timer);
    }
  }

  async run(...words: readonly ByteString[]): Promise<Exclude<RespReply, RespError>> {
    const [reply = null] = await this.send([words]);
    if (reply instanceof RespError) throw this.failure(words[0]!, reply);
    return reply;
  }

  /**
   * Returns the reply, unless it is an error that does not depend on the data: a temporary failure or denied access. Such an
   * error is thrown.
   */
  check(reply: RespReply): RespReply {
    if (!(reply instanceof RespError)) return reply;
    if (TEMPORARY.test(reply.message)) throw this.#interrupted(`${this.#server} answered: ${wordsOf(reply)}`);
    if (DENIED.test(reply.message)) throw this.#denied(reply);
    return reply;
  }

  failure(command: string, reply: RespError): ForwardError {
    return new ForwardError(`${this.#server} refused ${command}: ${wordsOf(reply)}`);
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  #denied(reply: RespError): ForwardError {
    const advice = `check the user, its permissions, and ${this.#variable}`;
    return new ForwardError(
      `${this.#server} denied access: ${wordsOf(reply).replace(/\.$/, "")}; ${advice}`,
      "not-allowed",
    );
  }

  #lost(error: unknown): unknown {
    return error instanceof ConnectionLost ? this.#interrupted(`${this.#side}: ${error.message}`) : error;
  }

  #interrupted(message: string): Interrupted {
    this.#at = (this.#at + 1) % this.#endpoint.addresses.length;
    return new Interrupted(message);
  }
}
