// Submits postponed commands again, so that clients see only a delay. The commands of one origin keep their order.
//
// After the first postponed command, the machine postpones all commands of this replica until its `RESUME`. So the replica submits
// `RESUME`, and holds new commands back. When `RESUME` has its reply, all earlier commands have theirs, and the replica submits
// the postponed commands and the new ones. Origins that have caused a postponement come last, so that they do not delay the others
// by one large command after the other.
import type { Millis } from "@quorate/core";
import { bytesOf, payloadBytes, RESUME } from "@quorate/machine";
import type { Outcome, RefusalReason, Submission } from "./replica-api.ts";

type Answer = (outcome: Outcome) => void;

export interface ResubmissionOptions {
  /** Writes a command to the log. If the machine postpones the command, the caller passes it to `postponed`. */
  send(submission: Submission, answer: Answer): void;
  /** Monotonic time. */
  now(): Millis;
  pausedMs(withinMs: Millis): Millis;
}

interface Waiting {
  readonly submission: Submission;
  readonly answer: Answer;
  /** When the command was submitted last. */
  readonly since: Millis;
}

/** Size of the new commands that wait. Above it, the replica is overloaded. */
const HELD_BYTES_MAX = 16 * 1024 * 1024;
/** Memory of a waiting command besides its words. */
const WAITING_BYTES = 256;
const OVERLOADED_MS = 20;

const RESUMPTION: Submission = { words: [bytesOf(RESUME)], user: "", notAfter: Number.MAX_SAFE_INTEGER };

const bytesHeldBy = ({ words }: Submission): number => WAITING_BYTES + payloadBytes(words);

export class Resubmissions {
  readonly #options: ResubmissionOptions;
  /** `postponing`: `RESUME` is not submitted yet. `resuming`: it has no reply yet. `sending`: waiting commands are left. */
  #state: "idle" | "postponing" | "resuming" | "sending" = "idle";
  #postponed: Waiting[] = [];
  /** They follow the postponed commands. */
  #held: Waiting[] = [];
  #heldBytes = 0;
  /** By origin: the number of the last postponement that it has caused. */
  readonly #causes = new WeakMap<object, number>();
  #postponements = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: ResubmissionOptions) {
    this.#options = options;
  }

  get isWaiting(): boolean {
    return this.#state !== "idle";
  }

  submit(submission: Submission, answer: Answer): void {
    if (this.#state === "idle") this.#options.send(submission, answer);
    else if (this.#heldBytes > HELD_BYTES_MAX) answer({ kind: "refused", reason: "overloaded" });
    else this.#hold({ submission, answer, since: this.#options.now() });
  }

  postponed(submission: Submission, answer: Answer, since: Millis): void {
    this.#postponed.push({ submission, answer, since });
    if (this.#state === "postponing" || this.#state === "resuming") return;
    this.#causes.set(submission.origin ?? this, ++this.#postponements);
    this.#state = "postponing";
    this.#proceed();
  }

  /** Refuses the commands that wait. None of them was applied. */
  refuse(reason: RefusalReason): void {
    clearTimeout(this.#timer);
    this.#state = "idle";
    for (const { answer } of this.#takeAll()) answer({ kind: "refused", reason });
  }

  #hold(waiting: Waiting): void {
    this.#held.push(waiting);
    this.#heldBytes += bytesHeldBy(waiting.submission);
  }

  #takeAll(): readonly Waiting[] {
    const all = this.#postponed.concat(this.#held);
    this.#postponed = [];
    this.#held = [];
    this.#heldBytes = 0;
    return all;
  }

  #proceed(): void {
    clearTimeout(this.#timer);
    const isDone = this.#state === "postponing" ? this.#resume() : this.#sendWaiting();
    if (!isDone) this.#timer = setTimeout(() => this.#proceed(), OVERLOADED_MS).unref();
  }

  #resume(): boolean {
    this.#state = "resuming";
    const isSent = this.#trySend(RESUMPTION, (outcome) => {
      if (outcome.kind !== "reply") return this.refuse(outcome.kind === "refused" ? outcome.reason : "recovering");
      this.#state = "sending";
      this.#proceed();
    });
    if (!isSent) this.#state = "postponing";
    return isSent;
  }

  #sendWaiting(): boolean {
    const rank = ({ submission }: Waiting): number => this.#causes.get(submission.origin ?? this) ?? 0;
    const all = this.#takeAll().toSorted((a, b) => rank(a) - rank(b));
    const stoppedAt = all.findIndex((waiting) => !this.#trySend(this.#extended(waiting), waiting.answer));
    // The answer to a refused command may have submitted new ones.
    const added = this.#takeAll();
    for (const waiting of (stoppedAt < 0 ? [] : all.slice(stoppedAt)).concat(added)) this.#hold(waiting);
    if (this.#held.length === 0) this.#state = "idle";
    return this.#held.length === 0;
  }

  #extended({ since, submission }: Waiting): Submission {
    const { now, pausedMs } = this.#options;
    return extended(submission, pausedMs(now() - since));
  }

  /** Returns false, and does not answer, if the replica is overloaded. */
  #trySend(submission: Submission, answer: Answer): boolean {
    let isSending = true;
    let isOverloaded = false;
    this.#options.send(submission, (outcome) => {
      if (isSending && outcome.kind === "refused" && outcome.reason === "overloaded") isOverloaded = true;
      else answer(outcome);
    });
    isSending = false;
    return !isOverloaded;
  }
}

/** The submission after it has waited for large commands. */
export function extended(submission: Submission, pausedMs: Millis): Submission {
  const { notAfter, pauseMsMax = 0 } = submission;
  const ms = Math.min(pauseMsMax, Math.ceil(pausedMs));
  return { ...submission, notAfter: notAfter + ms, pauseMsMax: pauseMsMax - ms };
}
