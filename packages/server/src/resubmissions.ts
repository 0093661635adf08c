// Holds the commands that the machine has postponed, or for which the queue of the engine has no room. Clients see only a delay.
// The commands of one origin keep their order.
//
// A waiting command is unanswered, so its connection soon stops reading from the client. That is the backpressure. The replica
// refuses a command as overloaded only if it has waited too long, or if too many commands wait.
//
// After the first postponed command, the machine postpones all commands of this replica until its `RESUME`. So the replica submits
// `RESUME`, and holds new commands back. When `RESUME` has its reply, all earlier commands have theirs, and the replica submits
// the postponed commands and the new ones. Origins that have caused a postponement come last, so that they do not delay the others
// by one large command after the other.
//
// A command in the log can expire while the replica runs a large command, although its client still waits. It is submitted again in
// the same way, with more time. The machine does not hold later commands back for it. So it keeps its error if a later command of
// its origin has gone through.
import type { Millis } from "@quorate/core";
import { bytesOf, heldBytes, RESUME } from "@quorate/machine";
import { HELD_BYTES_MAX } from "./client-memory.ts";
import type { Outcome, RefusalReason, Submission } from "./replica-api.ts";

type Answer = (outcome: Outcome) => void;

export interface ResubmissionOptions {
  /** Writes a command to the log. The caller reports the result to `postponed`, `expired` or `ended`. */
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
  /** From this time on, a full queue refuses the command. */
  readonly refusedAt: Millis;
}

/** Size of the commands that wait. They outlast their connections, so the limits of the servers do not bound them. */
const WAITING_BYTES_MAX = HELD_BYTES_MAX / 4;
/** Half of the time-out of a command, so that a refusal arrives before the outcome counts as unknown. */
const WAITING_MS_MAX = 5000;
/** Memory of a waiting command besides its words. */
const WAITING_BYTES = 256;
const OVERLOADED_MS = 20;
const OVERLOADED: Outcome = { kind: "refused", reason: "overloaded" };

const RESUMPTION: Submission = { words: [bytesOf(RESUME)], user: "", notAfter: Number.MAX_SAFE_INTEGER };

const bytesHeldBy = ({ words }: Submission): number => WAITING_BYTES + heldBytes(words);

export class Resubmissions {
  readonly #options: ResubmissionOptions;
  /** `postponing`: `RESUME` is not submitted yet. `resuming`: it has no reply yet. `sending`: waiting commands are left. */
  #state: "idle" | "postponing" | "resuming" | "sending" = "idle";
  #postponed: Waiting[] = [];
  /** By origin: the postponed commands that have expired, with the outcome that says so. */
  readonly #expired = new Map<object, Map<Waiting, Outcome>>();
  /** They follow the postponed commands. */
  #held: Waiting[] = [];
  /** So many at the start of `#held` have left already. */
  #sentCount = 0;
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
    const isIdle = this.#state === "idle";
    if (isIdle && this.#trySend(submission, answer)) return;
    if (this.#heldBytes > WAITING_BYTES_MAX) {
      answer(OVERLOADED);
      return;
    }
    const since = this.#options.now();
    this.#hold({ submission, answer, since, refusedAt: since + WAITING_MS_MAX });
    if (!isIdle) return;
    this.#state = "sending";
    this.#proceedLater();
  }

  postponed(submission: Submission, answer: Answer, since: Millis): void {
    if (!this.#isCollecting) this.#causes.set(submission.origin ?? this, ++this.#postponements);
    this.#collect({ submission, answer, since, refusedAt: Infinity });
  }

  /** Submits an expired command again if large commands have used some of its time. Otherwise `outcome` is its answer. */
  expired(submission: Submission, answer: Answer, since: Millis, outcome: Outcome): void {
    const waiting = { submission, answer, since, refusedAt: Infinity };
    if (this.#extended(waiting).notAfter === submission.notAfter) {
      answer(outcome);
      return;
    }
    const origin = submission.origin ?? this;
    this.#expired.set(origin, (this.#expired.get(origin) ?? new Map()).set(waiting, outcome));
    this.#collect(waiting);
  }

  /** A command may have been applied. So the expired commands that its origin has sent before it must not follow. */
  ended({ origin = this }: Submission): void {
    const overtaken = this.#expired.size === 0 ? undefined : this.#expired.get(origin);
    if (overtaken === undefined) return;
    this.#expired.delete(origin);
    this.#postponed = this.#postponed.filter((waiting) => !overtaken.has(waiting));
    for (const [{ answer }, outcome] of overtaken) answer(outcome);
  }

  /** Holds new commands back until those in the log have their replies. Call it when the latter may have expired. */
  awaitSent(): void {
    if (this.#isCollecting) return;
    this.#state = "postponing";
    this.#proceed();
  }

  get #isCollecting(): boolean {
    return this.#state === "postponing" || this.#state === "resuming";
  }

  #collect(waiting: Waiting): void {
    this.#postponed.push(waiting);
    this.awaitSent();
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
    const all = this.#postponed.concat(this.#held.slice(this.#sentCount));
    this.#postponed = [];
    this.#expired.clear();
    this.#held = [];
    this.#sentCount = 0;
    this.#heldBytes = 0;
    return all;
  }

  #proceed(): void {
    clearTimeout(this.#timer);
    const isDone = this.#state === "postponing" ? this.#resume() : this.#sendWaiting();
    if (!isDone) this.#proceedLater();
  }

  #proceedLater(): void {
    this.#timer = setTimeout(() => this.#proceed(), OVERLOADED_MS).unref();
  }

  #resume(): boolean {
    this.#state = "resuming";
    const isSent = this.#trySend(RESUMPTION, (outcome) => {
      if (outcome.kind !== "reply") return this.refuse(outcome.kind === "refused" ? outcome.reason : "recovering");
      const rank = ({ submission }: Waiting): number => this.#causes.get(submission.origin ?? this) ?? 0;
      for (const waiting of this.#takeAll().toSorted((a, b) => rank(a) - rank(b))) this.#hold(waiting);
      this.#state = "sending";
      this.#proceed();
    });
    if (!isSent) this.#state = "postponing";
    return isSent;
  }

  #sendWaiting(): boolean {
    const now = this.#options.now();
    // The answer to a refused command may submit new ones, or stop the replica.
    while (this.#sentCount < this.#held.length) {
      const waiting = this.#held[this.#sentCount++]!;
      this.#heldBytes -= bytesHeldBy(waiting.submission);
      if (this.#trySend(this.#extended(waiting), waiting.answer)) continue;
      if (now - this.#options.pausedMs(now - waiting.since) >= waiting.refusedAt) waiting.answer(OVERLOADED);
      else {
        this.#heldBytes += bytesHeldBy(waiting.submission);
        this.#held.splice(0, this.#sentCount - 1);
        this.#sentCount = 0;
        return false;
      }
    }
    this.#takeAll();
    this.#state = "idle";
    return true;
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
