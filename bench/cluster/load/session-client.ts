// A client that increments a counter through a session, and sends each number again to other replicas: after a timeout, and
// sometimes on purpose. It is the only writer of its counter, so the reply to number n must be n. A smaller reply shows a lost
// command, a larger one a duplicate.
import { Agent, request } from "node:http";
import type { Address } from "@quorate/server";
import { pause } from "./clock.ts";
import type { Target } from "./messages.ts";
import type { ErrorLog } from "./writer.ts";

const PAUSE_MS = 50;
const TIMEOUT_MS = 3_000;
const RETRY_MS = 50;
/**
 * One of this many commands is sent again on purpose, to another replica, although it was answered. This checks that the session
 * does not apply a command twice.
 */
const REPEAT_EVERY = 5;
const SESSION_MS = 3_600_000;

interface HttpAnswer {
  readonly status: number;
  readonly body: { readonly outcome?: string; readonly reply?: unknown; readonly code?: string };
}

export class SessionClient {
  acknowledged = 0;
  sentAgain = 0;
  doubled = 0;
  lost = 0;
  readonly key: string;
  readonly #targets: readonly Target[];
  readonly #errors: ErrorLog;
  readonly #agent = new Agent({ keepAlive: true });
  #replica: number;
  #session = "";
  #isStopped = false;

  constructor(index: number, targets: readonly Target[], errors: ErrorLog) {
    this.key = `session:${index}`;
    this.#replica = index % targets.length;
    this.#targets = targets;
    this.#errors = errors;
  }

  async open(): Promise<void> {
    for (;;) {
      const answer = await this.#post({ words: ["SESSION.OPEN", "TIMEOUT", SESSION_MS] });
      if (answer?.body.outcome === "committed") {
        this.#session = String(answer.body.reply);
        return;
      }
      await pause(RETRY_MS);
    }
  }

  /**
   * Increments this client's counter key again and again until `stop` is called. An increment that has begun by then is still
   * retried until it is committed.
   */
  async run(): Promise<void> {
    for (let seq = 1; !this.#isStopped; seq++) {
      await this.#increment(seq);
      if (seq % REPEAT_EVERY === 0) {
        this.#useNextReplica();
        this.sentAgain++;
        await this.#increment(seq, true);
      }
      await pause(PAUSE_MS);
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  close(): void {
    this.#agent.destroy();
  }

  /**
   * Compares `value`, the final value of this client's counter key, with the number of acknowledged increments. A shortfall is
   * added to `lost`, and an excess to `doubled`.
   */
  checkCounter(value: number): void {
    this.lost += Math.max(0, this.acknowledged - value);
    this.doubled += Math.max(0, value - this.acknowledged);
  }

  async #increment(seq: number, isRepetition = false): Promise<void> {
    const command = { words: ["INCR", this.key], session: this.#session, seq, ack: seq - 1 };
    for (;;) {
      const answer = await this.#post(command);
      if (answer?.body.outcome === "committed") {
        const reply = Number(answer.body.reply);
        if (reply > seq) this.doubled++;
        if (reply < seq) this.lost++;
        if (!isRepetition) this.acknowledged++;
        return;
      }
      this.sentAgain++;
      this.#useNextReplica();
      await pause(RETRY_MS);
    }
  }

  #useNextReplica(): void {
    this.#replica = (this.#replica + 1) % this.#targets.length;
  }

  async #post(command: object): Promise<HttpAnswer | undefined> {
    const replica = this.#replica;
    try {
      const answer = await post(this.#targets[replica]!.http, this.#agent, JSON.stringify(command));
      if (answer.status !== 200) this.#errors.add(replica, answer.body.code ?? `HTTP ${answer.status}`);
      return answer;
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      this.#errors.add(replica, code === "ABORT_ERR" ? `silent for ${TIMEOUT_MS / 1_000} s` : (code ?? message));
      return undefined;
    }
  }
}

function post({ host, port }: Address, agent: Agent, body: string): Promise<HttpAnswer> {
  return new Promise((resolve, reject) => {
    const sent = request(
      {
        host,
        port,
        agent,
        method: "POST",
        path: "/v1/commands",
        headers: { "Content-Type": "application/json", "Content-Length": Buffer.byteLength(body) },
        signal: AbortSignal.timeout(TIMEOUT_MS),
      },
      (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (part: string) => {
          text += part;
        });
        response.on("error", reject);
        response.on("end", () => {
          try {
            resolve({ status: response.statusCode ?? 0, body: JSON.parse(text) as HttpAnswer["body"] });
          } catch (error) {
            reject(error);
          }
        });
      },
    );
    sent.on("error", reject);
    sent.end(body);
  });
}
