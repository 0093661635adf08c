// ioredis with its default options behind the proxy. Each error and each closed connection is a problem, unless the cluster had no
// quorum for as long as docs/reference/proxy.md says.
import { once } from "node:events";
import { atEnd, pause } from "@quorate/test-kit";
import { defaultIoredis } from "../../../../../services/redis/test/programs/plain-ioredis.ts";
import { Failure } from "../failure.ts";
import type { Journal } from "../journal.ts";
import { PROGRAMS } from "../users.ts";
import { REDIS } from "./redis.ts";

export const PROXY = "proxy";
const GIVEN_UP = /^(TRYAGAIN NOQUORUM|INDETERMINATE) the proxy has found no replica with a quorum/;
/** The proxy measures its 30 s in steps of 200 ms. */
const WAIT_SECONDS_MIN = 29;
/** Direct clients must have had no result for this part of the wait. It is shorter, because the proxy can add up two faults. */
const OUTAGE_SECONDS_MIN = 10;
const RETRY_MS = 1000;

type Connection = ReturnType<typeof defaultIoredis>;

export class ProxiedClient {
  readonly #journal: Journal;
  #connection: Connection | undefined;
  /** Whether the last reply was an error. The proxy may then close the connection. */
  #hasFailed = false;

  constructor(journal: Journal) {
    this.#journal = journal;
    atEnd(() => this.close());
  }

  /** Connects to this port if necessary. After an error it keeps its connection, because only a later write there ends the doubt. */
  async use(port: number): Promise<void> {
    if (this.#connection?.options.port !== port && !this.#hasFailed) this.close();
    while (this.#connection === undefined && !this.#journal.isOver) {
      const connection = defaultIoredis(`redis://${PROGRAMS.name}:${PROGRAMS.token}@127.0.0.1:${port}`);
      this.#connection = connection.on("error", () => {});
      if ((await this.#attempt("sign-in", () => once(connection, "ready"))).type === "ok") {
        connection.on("close", () => {
          if (connection === this.#connection && !this.#hasFailed)
            this.#journal.problem("the proxy has closed a client");
        });
        return;
      }
      this.close();
      await pause(RETRY_MS);
    }
  }

  /** Sends a command at once, and resolves with its reply or the type of its failure. */
  async send<Reply = number>(name: string, ...args: readonly (string | number)[]): Promise<Reply | Failure["type"]> {
    const result = await this.#attempt(PROXY, () => this.#connection!.call(name, ...args));
    return result.type === "ok" ? (result.value as Reply) : result.type;
  }

  close(): void {
    this.#connection?.disconnect();
    this.#connection = undefined;
  }

  async #attempt(name: string, send: () => Promise<unknown>) {
    const journal = this.#journal;
    const start = this.#journal.minute;
    const translate = ({ message }: Error): never => {
      const waited = 60 * (journal.minute - start);
      const outage = this.#outageSeconds(start);
      if (!GIVEN_UP.test(message) || waited < WAIT_SECONDS_MIN || outage < OUTAGE_SECONDS_MIN)
        journal.problem(
          `${PROXY}: error after ${waited.toFixed()} s, with an outage of ${outage.toFixed()} s: ${message}`,
        );
      const code = message.split(" ")[0]!;
      throw new Failure(code === "TRYAGAIN" ? "fail" : "info", code, message);
    };
    const result = await journal.attempt(name, () => send().catch(translate));
    this.#hasFailed = result.type !== "ok";
    return result;
  }

  /** Returns the longest time since the minute `start` in which the direct Redis clients had no result. */
  #outageSeconds(start: number): number {
    const results = this.#journal.requestsOf(REDIS.name).acknowledged.map(({ minute }) => minute);
    const ends = [...results.filter((minute) => minute > start), this.#journal.minute];
    return 60 * Math.max(...ends.map((end, at) => end - (ends[at - 1] ?? start)));
  }
}
