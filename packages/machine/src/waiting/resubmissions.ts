// Holds the commands that the machine has postponed, or for which the queue of the engine has no room. Clients see only a delay.
// The commands of one origin keep their order.
//
// A waiting command is unanswered, so its connection soon stops reading from the client. That is the backpressure. The replica
// refuses a command as overloaded only if it has waited too long, or if too many commands wait.
//
// After the first postponed command, the machine postpones all commands of this replica until its `RESUME`. So the replica
// submits `RESUME`, and holds new commands back. When `RESUME` has its reply, all earlier commands have theirs, and the replica
// submits the postponed commands and the new ones. Users and origins that have caused a postponement come last, so that they cannot
// delay the others with a series of large commands.
//
// The replica submits the waiting commands in batches, each followed by `RESUME`. If a commit has room for only a few of them, a
// long backlog would otherwise pass through the log again for each commit, and all other commands would wait behind it.
//
// A command in the log can expire while the replica runs a large command, although its client still waits. The expired command is
// submitted again in the same way, with more time. But the machine does not hold later commands back for it. So if a later
// command of its origin has gone through, the expired command is answered with its error instead.
//
// Real replicas and the simulator run this same code.
import type { Millis } from "@quorate/core";
import { RESUME } from "../accounts/postponed.ts";
import { bytesOf } from "../base/byte-string.ts";
import { heldBytes } from "../base/sizes.ts";
import type { Outcome, RefusalReason, Submission } from "./submission.ts";

type Answer = (outcome: Outcome) => void;

export interface ResubmissionOptions {
  /**
   * Submits a command to the log. The implementation must report what became of the command by calling `postponed`, `expired` or
   * `ended` of `Resubmissions`.
   */
  send(submission: Submission, answer: Answer): void;
  /** Monotonic time. */
  now(): Millis;
  pausedMs(withinMs: Millis): Millis;
  /** Calls `run` once, after a delay. */
  after(delay: Millis, run: () => void): void;
  /**
   * The size of the waiting commands above which a new command is refused. It applies once to the user with the most, and once to
   * all others together, so that the backlog of one user does not lock the others out.
   */
  readonly bytesMax: number;
  /** The number of commands in the first batch after a postponement. Each batch that causes none doubles it. */
  readonly batchSize: number;
}

interface Waiting {
  readonly submission: Submission;
  readonly answer: Answer;
  /** The monotonic time at which the command was last submitted. */
  readonly since: Millis;
  /** The time from which the command is refused as overloaded if the engine's queue is still full. */
  readonly refusedAt: Millis;
}

/**
 * The longest time that a command waits for room in the engine's queue before it is refused. It is half of a command's time-out,
 * so that the client gets a definite refusal before the time-out would report an unknown outcome.
 */
const WAITING_MS_MAX = 5000;
/** The memory of a waiting command, not counting its words. */
const WAITING_BYTES = 256;
const OVERLOADED_MS = 20;
const OVERLOADED: Outcome = { kind: "refused", reason: "overloaded" };

const RESUMPTION: Submission = { words: [bytesOf(RESUME)], user: "", notAfter: Number.MAX_SAFE_INTEGER };

const bytesHeldBy = ({ words }: Submission): number => WAITING_BYTES + heldBytes(words);

/** Whether a command only reads, and its client waits no longer. Each replica would compute its reply in vain. */
const isAbandonedRead = ({ request }: Submission): boolean => request?.writes === false && request.reply !== undefined;

export class Resubmissions {
  readonly #options: ResubmissionOptions;
  /**
   * The phase of resubmitting postponed commands. Once the state machine has postponed a command, it postpones all commands of
   * this replica until the replica submits the command `RESUME`.
   *
   * - `idle`: no command waits for resubmission.
   * - `postponing`: commands wait, and `RESUME` is not submitted yet.
   * - `resuming`: `RESUME` is submitted, and has no reply yet.
   * - `sending`: the waiting commands are being submitted.
   */
  #state: "idle" | "postponing" | "resuming" | "sending" = "idle";
  #postponed: Waiting[] = [];
  /**
   * The commands that were committed only after their expiry time, and so were not applied. They wait in `#postponed` to be
   * submitted again. They are grouped by their sender (`origin`), and each command maps to the outcome that reported its expiry.
   */
  readonly #expired = new Map<object, Map<Waiting, Outcome>>();
  /**
   * The commands that wait to be submitted. They are sent after the commands that the state machine has postponed (`#postponed`).
   */
  #held: Waiting[] = [];
  /** The number of commands at the start of the waiting list `#held` that were already sent or refused. */
  #sentCount = 0;
  #heldBytes = 0;
  readonly #heldBytesByUser = new Map<string, number>();
  /**
   * Records which senders (`origin`) have caused the state machine to start postponing commands. These occasions are numbered,
   * and the map has the number of each sender's last one. The waiting commands are submitted again in the order of their senders'
   * numbers, so the sender that caused the latest postponement goes last.
   */
  readonly #causes = new WeakMap<object, number>();
  /** The same for users, which can have many origins. It ranks before `#causes`, and is forgotten when no command waits. */
  readonly #userCauses = new Map<string, number>();
  #postponements = 0;
  /** Whether the machine has postponed a command since the last `RESUME`. */
  #hasCause = false;
  #batchSize = 0;
  /** The number of commands that the current batch can still take. There are no batches while only the engine's queue is full. */
  #batchRoom = Infinity;
  /** The number of the timer that may still proceed. Raising it cancels that timer. */
  #timer = 0;

  constructor(options: ResubmissionOptions) {
    this.#options = options;
  }

  get isWaiting(): boolean {
    return this.#state !== "idle";
  }

  /**
   * Whether a submitted command may leave in a rider now. While earlier commands wait to be submitted again, a forgotten rider could
   * overtake them.
   */
  mayRide({ mayRide }: Submission): boolean {
    return mayRide === true && !this.isWaiting;
  }

  submit(submission: Submission, answer: Answer): void {
    const isIdle = this.#state === "idle";
    if (isIdle && this.#trySend(submission, answer)) return;
    if (this.#isFullFor(submission.user)) {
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
    if (!this.#hasCause) {
      this.#hasCause = true;
      this.#causes.set(submission.origin ?? this, ++this.#postponements);
      this.#userCauses.set(submission.user, this.#postponements);
    }
    this.#collect({ submission, answer, since, refusedAt: Infinity });
  }

  /**
   * Handles a command that expired before the state machine could apply it. If the replica was busy with large commands
   * meanwhile, and the command's expiry time may still be extended, the command is submitted again. Otherwise it is answered with
   * `outcome`.
   */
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

  /**
   * Reports that a submitted command has been applied, or may have been. Earlier commands of the same sender (`origin`) may have
   * expired and be waiting for resubmission. They must not be applied after this command, so they are now answered with their
   * errors instead.
   */
  ended({ origin = this }: Submission): void {
    const overtaken = this.#expired.size === 0 ? undefined : this.#expired.get(origin);
    if (overtaken === undefined) return;
    this.#expired.delete(origin);
    this.#postponed = this.#postponed.filter((waiting) => !overtaken.has(waiting));
    for (const [{ answer }, outcome] of overtaken) answer(outcome);
  }

  /**
   * Holds new commands back until all commands that this replica has already submitted have their replies. Call it when those
   * commands may have expired, so that new commands do not overtake them before they are submitted again.
   */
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

  /** Refuses all commands that wait to be submitted. None of them was applied. */
  refuse(reason: RefusalReason): void {
    this.#timer++;
    this.#becomeIdle();
    for (const { answer } of this.#takeAll()) answer({ kind: "refused", reason });
  }

  #becomeIdle(): void {
    this.#state = "idle";
    this.#batchSize = 0;
    this.#batchRoom = Infinity;
    this.#userCauses.clear();
  }

  #isFullFor(user: string): boolean {
    const { bytesMax } = this.#options;
    if (this.#heldBytes <= bytesMax) return false;
    let most = 0;
    for (const bytes of this.#heldBytesByUser.values()) most = Math.max(most, bytes);
    return (this.#heldBytesByUser.get(user) ?? 0) > bytesMax || this.#heldBytes - most > bytesMax;
  }

  #hold(waiting: Waiting): void {
    this.#held.push(waiting);
    this.#count(waiting, 1);
  }

  #count({ submission }: Waiting, sign: 1 | -1): void {
    const bytes = sign * bytesHeldBy(submission);
    const own = (this.#heldBytesByUser.get(submission.user) ?? 0) + bytes;
    this.#heldBytes += bytes;
    if (own === 0) this.#heldBytesByUser.delete(submission.user);
    else this.#heldBytesByUser.set(submission.user, own);
  }

  #takeAll(): readonly Waiting[] {
    const all = this.#postponed.concat(this.#held.slice(this.#sentCount));
    this.#postponed = [];
    this.#expired.clear();
    this.#held = [];
    this.#sentCount = 0;
    this.#heldBytes = 0;
    this.#heldBytesByUser.clear();
    this.#hasCause = false;
    return all;
  }

  /**
   * Sorts commands so that those who caused the latest postponements come last. The commands of an origin keep their order.
   * The replica's own commands, which have no origin, come before all others.
   */
  #ranked(all: readonly Waiting[]): readonly Waiting[] {
    const queues = new Map<object, Waiting[]>();
    for (const waiting of all) {
      const origin = waiting.submission.origin ?? this;
      if (queues.get(origin)?.push(waiting) === undefined) queues.set(origin, [waiting]);
    }
    return [...queues]
      .map(([origin, queue]) => ({
        queue,
        userCause: origin === this ? -1 : (this.#userCauses.get(queue[0]!.submission.user) ?? 0),
        cause: this.#causes.get(origin) ?? 0,
      }))
      .sort((a, b) => a.userCause - b.userCause || a.cause - b.cause)
      .flatMap(({ queue }) => queue);
  }

  #proceed(): void {
    this.#timer++;
    const isDone = this.#state === "postponing" ? this.#resume() : this.#sendWaiting();
    if (!isDone) this.#proceedLater();
  }

  #proceedLater(): void {
    const timer = this.#timer;
    this.#options.after(OVERLOADED_MS, () => {
      if (timer === this.#timer) this.#proceed();
    });
  }

  #resume(): boolean {
    this.#state = "resuming";
    const isSent = this.#trySend(RESUMPTION, (outcome) => {
      if (outcome.kind !== "reply") return this.refuse(outcome.kind === "refused" ? outcome.reason : "recovering");
      this.#startBatch();
    });
    if (!isSent) this.#state = "postponing";
    return isSent;
  }

  #startBatch(): void {
    this.#batchSize = Math.max(this.#options.batchSize, this.#hasCause ? 0 : 2 * this.#batchSize);
    this.#batchRoom = this.#batchSize;
    const all = this.#takeAll();
    // Abandoned reads free their memory now, instead of waiting for their batch.
    const abandoned = all.filter(({ submission }) => isAbandonedRead(submission));
    for (const waiting of this.#ranked(all)) if (!isAbandonedRead(waiting.submission)) this.#hold(waiting);
    this.#state = "sending";
    this.#proceed();
    for (const { answer } of abandoned) answer(OVERLOADED);
  }

  #sendWaiting(): boolean {
    const now = this.#options.now();
    // The answer to a refused command may submit new ones, or stop the replica.
    while (this.#sentCount < this.#held.length) {
      if (this.#batchRoom <= 0) {
        this.awaitSent();
        return true;
      }
      const waiting = this.#held[this.#sentCount++]!;
      this.#count(waiting, -1);
      if (isAbandonedRead(waiting.submission)) waiting.answer(OVERLOADED);
      else if (this.#trySend(this.#extended(waiting), waiting.answer)) this.#batchRoom--;
      else if (now - this.#options.pausedMs(now - waiting.since) >= waiting.refusedAt) waiting.answer(OVERLOADED);
      else {
        this.#count(waiting, 1);
        this.#held.splice(0, this.#sentCount - 1);
        this.#sentCount = 0;
        return false;
      }
    }
    this.#takeAll();
    this.#becomeIdle();
    return true;
  }

  #extended({ since, submission }: Waiting): Submission {
    const { now, pausedMs } = this.#options;
    return extended(submission, pausedMs(now() - since));
  }

  /** Submits a command. If the replica refuses it immediately because of an overload, returns false and does not call `answer`. */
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

/**
 * Returns a copy of the submission with a later expiry time (`notAfter`). It makes up for `pausedMs`, the time for which the
 * command was delayed by large commands or a backlog. The extension is at most the submission's `pauseMsMax`.
 */
export function extended(submission: Submission, pausedMs: Millis): Submission {
  const { notAfter, pauseMsMax = 0, request } = submission;
  if (request?.reply !== undefined) return submission;
  const ms = Math.min(pauseMsMax, Math.ceil(pausedMs));
  return { ...submission, notAfter: notAfter + ms, pauseMsMax: pauseMsMax - ms };
}
