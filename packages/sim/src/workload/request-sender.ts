// Sends a request to one replica, and after a timeout to another, until it is answered or given up.
//
// A request that no session can recognize as a repetition is sent again only if all earlier attempts have certainly failed.
import type { Millis } from "@quorate/core";
import type { Reply } from "@quorate/machine";
import type { Rng } from "../rng.ts";
import type { Answer, Replica } from "../world/replica.ts";
import type { WaitingRequest } from "../world/server.ts";

export interface RequestHost {
  readonly now: Millis;
  after(delay: Millis, run: () => void): void;
  /** The honest replicas. */
  readonly replicas: readonly Replica[];
  /** Whether the faults have ended. From then on the cluster must answer, so clients no longer give up on requests. */
  readonly mustAnswer: boolean;
  readonly spec: { readonly timeoutMs: Millis; readonly attempts: number };
}

export type Request =
  | { readonly kind: "read"; readonly words: readonly Uint8Array[] }
  /**
   * A request that is a command, and so goes through the log. `encode` is called for each attempt to send it. If the command has
   * a `session`, the cluster applies it only once, however often it is sent.
   */
  | ({
      readonly kind: "command" /** Whether the command may wait for a key. */;
      readonly waits: boolean;
    } & WaitingRequest);

export type RequestResult =
  /**
   * The result of a request that got a reply. `others` is the number of other attempts to send the same request whose outcome is
   * unknown.
   */
  | { readonly kind: "reply"; readonly reply: Reply; readonly others: number }
  /** The request failed, and was certainly not applied. */
  | { readonly kind: "failed" }
  /** The result is unknown: the command may be applied at any time, or never. */
  | { readonly kind: "unknown" };

/** The mean time that a client waits for a blocking command, as a multiple of the timeout for other requests. */
const PATIENCE = 4;

interface Pending {
  readonly request: Request;
  then(result: RequestResult): void;
  /**
   * The number of attempts to send this request that may have applied it: those that have no answer yet, and those whose result
   * is unknown.
   */
  uncertain: number;
  attempts: number;
  /** Whether the outcome of some attempt to send this request will never be known, for example because its replica has crashed. */
  broken: boolean;
  done: boolean;
}

export class RequestSender {
  readonly #host: RequestHost;
  readonly #rng: Rng;
  #replica: number;

  constructor(host: RequestHost, replica: number, rng: Rng) {
    this.#host = host;
    this.#rng = rng;
    this.#replica = replica % Math.max(1, host.replicas.length);
  }

  /** Sends the next requests to a random replica. */
  switchReplica(): void {
    this.#replica = this.#rng.integer(this.#host.replicas.length);
  }

  /** Sends a request, with retries, and calls `then` once with the result. `then` is never called before this method returns. */
  send(request: Request, then: (result: RequestResult) => void): void {
    this.#attempt({ request, then, uncertain: 0, attempts: 0, broken: false, done: false });
  }

  #attempt(pending: Pending): void {
    const { replicas, spec } = this.#host;
    const { request } = pending;
    const replica = replicas[this.#replica];
    if (replica === undefined) return;
    pending.attempts += 1;
    const attempt = pending.attempts;
    if (request.kind === "read") {
      replica.read(request.words, (answer) => {
        if (pending.done) return;
        if (answer.kind === "reply") this.#end(pending, { kind: "reply", reply: answer.reply, others: 0 });
        else if (attempt === pending.attempts) this.#retryLater(pending);
      });
    } else {
      pending.uncertain += 1;
      const receive = (answer: Answer): void => {
        if (pending.done) return;
        if (answer.kind === "reply") {
          this.#end(pending, { kind: "reply", reply: answer.reply, others: pending.uncertain - 1 });
          return;
        }
        if (answer.kind === "unknown") pending.broken = true;
        else pending.uncertain -= 1;
        if (attempt === pending.attempts) this.#retryLater(pending);
      };
      if (request.waits) {
        this.#wait(pending, replica.wait(request, receive));
        return;
      }
      replica.submit(request.encode(request.words), receive);
    }
    if (pending.done) return;
    this.#host.after(spec.timeoutMs, () => {
      if (!pending.done && attempt === pending.attempts) this.#retry(pending);
    });
  }

  /**
   * Schedules the time at which the client stops waiting for the reply to a blocking command. The delay is random, and on average
   * longer than the timeout of other commands. At that time, the client closes its connection and tries again, unless the
   * scenario has stopped injecting faults.
   */
  #wait(pending: Pending, close: () => void): void {
    const attempt = pending.attempts;
    this.#host.after(this.#rng.exponential(PATIENCE * this.#host.spec.timeoutMs), () => {
      if (pending.done || attempt !== pending.attempts || this.#host.mustAnswer) return;
      close();
      pending.broken = true;
      this.#retry(pending);
    });
  }

  #retryLater(pending: Pending): void {
    const attempt = pending.attempts;
    this.#host.after(10 + this.#rng.exponential(20), () => {
      if (!pending.done && attempt === pending.attempts) this.#retry(pending);
    });
  }

  #retry(pending: Pending): void {
    const { mustAnswer, replicas, spec } = this.#host;
    const { attempts, broken, request, uncertain } = pending;
    const isRead = request.kind === "read";
    const mayRepeat = isRead || request.session !== undefined || uncertain === 0;
    if (!mayRepeat) {
      // A replica that crashed with the command never answers. Any other one must answer after the faults have ended.
      if (!mustAnswer || broken) this.#end(pending, { kind: "unknown" });
      else this.#host.after(spec.timeoutMs, () => !pending.done && this.#retry(pending));
      return;
    }
    if (!mustAnswer && attempts >= spec.attempts) {
      this.#end(pending, { kind: isRead || uncertain === 0 ? "failed" : "unknown" });
      return;
    }
    this.#replica = (this.#replica + 1 + this.#rng.integer(Math.max(1, replicas.length - 1))) % replicas.length;
    this.#attempt(pending);
  }

  #end(pending: Pending, result: RequestResult): void {
    pending.done = true;
    pending.then(result);
  }
}
