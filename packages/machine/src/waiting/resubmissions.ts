// Holds the commands that cannot start yet: those that the machine has postponed, and those for which the member's rate limit or the
// queue of the engine has no room. They enter the log in the order of `FairQueue`. The commands of one origin keep their order.
//
// A waiting command is unanswered, so its connection soon stops reading from the client. That is the backpressure. The replica
// refuses a command as overloaded only if it has waited too long, or if too many commands wait.
//
// A signed command cannot be refused once a block has carried it, because a Byzantine member can copy it (docs/safety.md, after rule
// 22). So in Byzantine mode, a command enters the log only while the estimated load of the unanswered commands is less than what is
// left of the rate limit. A wrong estimate costs only time: the machine enforces the limit, and postpones the excess. The
// engine has its own limit for the bytes of blocks, with a smaller burst, and its queue has no turns. So the unanswered commands must
// also have fewer bytes than that limit has left.
//
// After the first postponed command, the machine postpones all commands of this replica until its `RESUME`. So the replica
// submits `RESUME`, and holds new commands back. When `RESUME` has its reply, all earlier commands have theirs, and the replica
// submits the postponed commands and the new ones.
//
// The replica submits the waiting commands in batches, each followed by `RESUME`. If a commit has room for only a few of them, a
// long backlog would otherwise pass through the log again for each commit, and all other commands would wait behind it.
//
// A command in the log can expire while the replica runs a large command, although its client still waits. The expired command is
// submitted again in the same way, with more time. But the machine does not hold later commands back for it. So if a later
// command of its origin has gone through, the expired command is answered with its error instead.
//
// Real replicas and the simulator run this same code.
import type { MemberNumber, Millis, TimedWork } from "@quorate/core";
import { RESUME } from "../accounts/postponed.ts";
import { bytesOf } from "../base/byte-string.ts";
import { heldBytes } from "../base/sizes.ts";
import type { CommandTable } from "../run/kernel-context.ts";
import { mayRunCopyable, outermostCommand } from "./command-names.ts";
import { type Charge, connectionOf, FairQueue, TURN_LOAD } from "./fair-queue.ts";
import { LoadEstimates } from "./load-estimates.ts";
import type { Outcome, RefusalReason, Submission } from "./submission.ts";

type Answer = (outcome: Outcome) => void;

/** The members of the class `Machine` that this file uses. This folder may not import that class. */
interface LimitedMachine {
  readonly commands: CommandTable;
  readonly isApplying: boolean;
  readonly time: Millis;
  rateLimitLeft(member: MemberNumber, afterMs: Millis): number;
}

export interface ResubmissionOptions {
  /**
   * Submits a command to the log. The implementation must report what became of the command by calling `postponed`, `expired` or
   * `ended` of `Resubmissions`. `arrivedAt` is the time since which the command has waited, if it has.
   */
  send(submission: Submission, answer: Answer, arrivedAt: Millis | undefined): void;
  readonly machine: LimitedMachine;
  /** Returns the member whose blocks carry the commands; undefined while `send` would forward or refuse them. */
  author(): MemberNumber | undefined;
  /** Returns the bytes that the engine may still put into blocks without a wait. Default: no limit. */
  payloadBytesLeft?(): number;
  /** Called with the number of commands that are refused because they have waited too long. */
  onOverdue?(count: number): void;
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
  /** The monotonic time at which the command was first submitted. */
  readonly arrivedAt: Millis;
  /** Whether the command is refused if it waits too long. */
  readonly isRefusable: boolean;
}

/** A command in the log whose load counts, because it has waited or because its member has a rate limit. */
interface InFlight {
  readonly name: string;
  /** The estimated load. */
  readonly load: number;
  readonly bytes: number;
  /** This field and the next one are undefined if the command has not waited. */
  readonly arrivedAt: Millis | undefined;
  readonly charge: Charge | undefined;
}

/** The default of `Submission.waitMsMax`. */
const WAIT_MS_MAX = 5000;
/**
 * The replica leaves what its rate limit allows in this time unused, so that a small error in an estimate causes no postponement.
 * That costs no throughput, because the rate limit saves the rest for later commands.
 */
const RESERVE_MS = 50;
/** Each command counts as at least this load, so that each turn ends. */
const LOAD_MIN = 1 / 65_536;
/** The bytes that a rate limit saves for a burst by default. */
const BURST_BYTES = 48 * 1024 * 1024;
/** The memory of a waiting command, not counting its words. */
const WAITING_BYTES = 256;
const RETRY_MS = 20;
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
   * - `sending`: the waiting commands are being submitted, as far as there is room.
   */
  #state: "idle" | "postponing" | "resuming" | "sending" = "idle";
  #postponed: Waiting[] = [];
  /**
   * The commands that were committed only after their expiry time, and so were not applied. They wait in `#postponed` to be
   * submitted again. They are grouped by their sender (`origin`), and each command maps to the outcome that reported its expiry.
   */
  readonly #expired = new Map<object, Map<Waiting, Outcome>>();
  /** The commands that wait to be submitted. Those in `#postponed` join them when `RESUME` has its reply. */
  readonly #held = new FairQueue<Waiting>();
  #heldBytes = 0;
  readonly #heldBytesByUser = new Map<string, number>();
  readonly #estimates = new LoadEstimates();
  readonly #inFlight = new Map<Submission, InFlight>();
  #loadInFlight = 0;
  #bytesInFlight = 0;
  /** What was left of the rate limit when it was last read; undefined if a command may have used it since. */
  #rateLimitLeft: number | undefined;
  /** What was left of the engine's limit at the same time. */
  #payloadBytesLeft = Infinity;
  /** The monotonic time at which the machine began to apply the last commit. */
  #committedAt: Millis;
  /** Whether the machine has postponed a command since the last `RESUME`. */
  #hasPostponed = false;
  #batchSize = 0;
  /** The number of commands that the current batch can still take. There are no batches without a postponement. */
  #batchRoom = Infinity;
  /** The number of the timer that may still proceed. Raising it cancels that timer. */
  #timer = 0;

  constructor(options: ResubmissionOptions) {
    this.#options = options;
    this.#committedAt = options.now();
  }

  get waitingCount(): number {
    return this.#held.size + this.#postponed.length;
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

  /** Whether a member that has seen the command can bring about its effect, or a part of it, with a command of its own. */
  isSigned(submission: Submission): boolean {
    return submission.clientSignature !== undefined || this.isCopyable(submission);
  }

  /** Whether the command may contain a signature that, unlike that of a client, has no expiry time. */
  isCopyable({ words }: Submission): boolean {
    return mayRunCopyable(this.#options.machine.commands, words);
  }

  submit(submission: Submission, answer: Answer): void {
    const isIdle = this.#state === "idle";
    if (isIdle && this.#trySendAtOnce(submission, answer)) return;
    if (this.#isFullFor(submission.user)) {
      answer(OVERLOADED);
      return;
    }
    const since = this.#options.now();
    const waiting = { submission, answer, since, arrivedAt: since, isRefusable: true };
    this.#held.add(waiting);
    this.#count(waiting, 1);
    if (!isIdle) return;
    this.#state = "sending";
    this.#proceedLater();
  }

  /** Reports that the machine has applied a commit, which took `tookMs`, and that its commands have their replies. */
  committed(tookMs: Millis): void {
    this.#committedAt = this.#options.now() - tookMs;
    this.#rateLimitLeft = undefined;
    if (this.#state === "sending") {
      // A full queue of the engine waits for the timer, so that the commands enter it in large groups.
      if (this.#isLimited) this.#sendWaiting();
    } else if (this.#state === "idle" && this.#inFlight.size === 0 && this.#hasRoom) this.#held.forgive();
  }

  postponed(submission: Submission, answer: Answer, since: Millis): void {
    this.#hasPostponed = true;
    const arrivedAt = this.#settle(submission, 0)?.arrivedAt ?? since;
    // Without a rate limit, the command waits only for large commands, which time-outs do not count.
    const isRefusable = this.#isLimited && !this.isSigned(submission);
    this.#collect({ submission, answer, since, arrivedAt, isRefusable });
  }

  /**
   * Handles a command that expired before the state machine could apply it. If the replica was busy with large commands
   * meanwhile, and the command's expiry time may still be extended, the command is submitted again. Otherwise it is answered with
   * `outcome`.
   */
  expired(submission: Submission, answer: Answer, since: Millis, outcome: Outcome): void {
    // The command pays for the room that it has taken. Otherwise a series of expiring commands would never end its turn.
    // It also pays for its bytes, which the rate limit has charged.
    const byteSeconds = outcome.kind === "reply" ? (outcome.work?.byteSeconds ?? 0) : 0;
    const load = Math.max(this.#inFlight.get(submission)?.load ?? 0, byteSeconds);
    const arrivedAt = this.#settle(submission, load)?.arrivedAt ?? since;
    const waiting = { submission, answer, since, arrivedAt, isRefusable: false };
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
    this.#becomeIdle();
    this.#putBack(this.#takePostponed());
    const all = this.#held.remove(() => "remove");
    this.#answerAll(all, { kind: "refused", reason });
  }

  #becomeIdle(): void {
    this.#timer++;
    this.#state = "idle";
    this.#batchSize = 0;
    this.#batchRoom = Infinity;
  }

  #isFullFor(user: string): boolean {
    const { bytesMax } = this.#options;
    if (this.#heldBytes <= bytesMax) return false;
    let most = 0;
    for (const bytes of this.#heldBytesByUser.values()) most = Math.max(most, bytes);
    return (this.#heldBytesByUser.get(user) ?? 0) > bytesMax || this.#heldBytes - most > bytesMax;
  }

  #count({ submission }: Waiting, sign: 1 | -1): void {
    const bytes = sign * bytesHeldBy(submission);
    const own = (this.#heldBytesByUser.get(submission.user) ?? 0) + bytes;
    this.#heldBytes += bytes;
    if (own === 0) this.#heldBytesByUser.delete(submission.user);
    else this.#heldBytesByUser.set(submission.user, own);
  }

  #takePostponed(): readonly Waiting[] {
    const postponed = this.#postponed;
    this.#postponed = [];
    this.#expired.clear();
    this.#hasPostponed = false;
    return postponed;
  }

  #putBack(all: readonly Waiting[]): void {
    this.#held.putBack(all);
    for (const waiting of all) this.#count(waiting, 1);
  }

  #answerAll(removed: readonly Waiting[], outcome: Outcome): void {
    for (const waiting of removed) {
      this.#count(waiting, -1);
      waiting.answer(outcome);
    }
  }

  #proceed(): void {
    this.#timer++;
    if (this.#state === "postponing") this.#resume();
    else if (!this.#sendWaiting()) this.#refuseOverdue();
    if (this.#state === "postponing" || this.#state === "sending") this.#proceedLater();
  }

  #proceedLater(): void {
    const timer = ++this.#timer;
    this.#options.after(RETRY_MS, () => {
      if (timer === this.#timer) this.#proceed();
    });
  }

  #resume(): void {
    this.#state = "resuming";
    const isSent = this.#trySend(RESUMPTION, (outcome) => {
      if (outcome.kind !== "reply") return this.refuse(outcome.kind === "refused" ? outcome.reason : "recovering");
      this.#startBatch();
    });
    if (!isSent) this.#state = "postponing";
  }

  #startBatch(): void {
    this.#batchSize = Math.max(this.#options.batchSize, this.#hasPostponed ? 0 : 2 * this.#batchSize);
    this.#batchRoom = this.#batchSize;
    this.#putBack(this.#takePostponed());
    // Abandoned reads free their memory now, instead of waiting for their batch.
    const abandoned = this.#held.remove(({ submission }) => (isAbandonedRead(submission) ? "remove" : "keep"));
    this.#state = "sending";
    this.#proceed();
    this.#answerAll(abandoned, OVERLOADED);
  }

  /** Submits the waiting commands of this batch. Returns false if the rate limit or the engine's queue has no room for the next one. */
  #sendWaiting(): boolean {
    // The answer to a refused command may submit new ones, or stop the replica.
    while (this.#held.size > 0) {
      if (this.#batchRoom <= 0) {
        this.awaitSent();
        return true;
      }
      // The replica's own commands are few, and its reports run even above the rate limit.
      if (!this.#held.hasOwn && !this.#hasRoom) return false;
      if (!this.#sendNext()) return false;
    }
    this.#becomeIdle();
    return true;
  }

  /** Submits the command whose turn it is. Returns false if the engine's queue is full. */
  #sendNext(): boolean {
    const { item: waiting, load, charge } = this.#held.take(({ submission }) => this.#estimate(submission));
    this.#count(waiting, -1);
    if (isAbandonedRead(waiting.submission)) {
      charge.settle(0);
      waiting.answer(OVERLOADED);
      return true;
    }
    const { answer, arrivedAt } = waiting;
    const submission = this.#extended(waiting);
    const isSent = this.#trySend(submission, answer, {
      name: this.#nameOf(submission),
      load,
      bytes: bytesHeldBy(submission),
      arrivedAt,
      charge,
    });
    if (isSent) this.#batchRoom--;
    else this.#putBack([waiting]);
    return isSent;
  }

  #refuseOverdue(): void {
    const { onOverdue, pausedMs } = this.#options;
    const now = this.#options.now();
    // Computing the pauses takes time, and many commands have about the same age.
    const pauses = new Map<Millis, Millis>();
    const overdue = this.#held.remove(({ arrivedAt, isRefusable, submission: { waitMsMax = WAIT_MS_MAX } }) => {
      if (!isRefusable) return "keep";
      const waitedMs = now - arrivedAt;
      if (waitedMs < waitMsMax) return "keep-rest";
      const ageMs = RETRY_MS * Math.ceil(waitedMs / RETRY_MS);
      if (!pauses.has(ageMs)) pauses.set(ageMs, pausedMs(ageMs));
      return waitedMs - pauses.get(ageMs)! < waitMsMax ? "keep-rest" : "remove";
    });
    if (overdue.length > 0) onOverdue?.(overdue.length);
    this.#answerAll(overdue, OVERLOADED);
  }

  get #isLimited(): boolean {
    return (this.#rateLimitLeft ??= this.#readRateLimit()) !== Infinity;
  }

  /** Whether the rate limit will probably let a further command start. */
  get #hasRoom(): boolean {
    if (this.#hadRoom) return true;
    this.#rateLimitLeft = this.#readRateLimit();
    return this.#hadRoom;
  }

  get #hadRoom(): boolean {
    return this.#loadInFlight < (this.#rateLimitLeft ?? 0) && this.#bytesInFlight < this.#payloadBytesLeft;
  }

  /** Reads what is left of the rate limit. It refills by the time since the last commit, because a wall clock may be wrong. */
  #readRateLimit(): number {
    const { machine } = this.#options;
    const author = this.#options.author();
    this.#payloadBytesLeft = author === undefined ? Infinity : (this.#options.payloadBytesLeft?.() ?? Infinity);
    if (author === undefined) return Infinity;
    const elapsedMs = machine.isApplying ? 0 : this.#options.now() - this.#committedAt;
    return machine.rateLimitLeft(author, elapsedMs - RESERVE_MS);
  }

  #nameOf({ words }: Submission): string {
    return outermostCommand(this.#options.machine.commands, words)?.name ?? "";
  }

  #estimate(submission: Submission, name = this.#nameOf(submission)): number {
    const { notAfter, pauseMsMax = 0, request } = submission;
    // A command that is certain to expire needs room only for its bytes, so a backlog of short ones leaves in one commit.
    const lastAt = request?.reply === undefined ? notAfter + pauseMsMax : notAfter;
    if (lastAt < this.#options.machine.time) return Math.max(LOAD_MIN, bytesHeldBy(submission) / BURST_BYTES);
    return this.#estimates.of(name, connectionOf(submission));
  }

  #extended({ since, submission }: Waiting): Submission {
    const { now, pausedMs } = this.#options;
    return extended(submission, pausedMs(now() - since));
  }

  #trySendAtOnce(submission: Submission, answer: Answer): boolean {
    if (!this.#isLimited) return this.#trySend(submission, answer);
    if (submission.origin !== undefined && !this.#hasRoom) return false;
    const name = this.#nameOf(submission);
    const load = this.#estimate(submission, name);
    return this.#trySend(submission, answer, {
      name,
      load,
      bytes: bytesHeldBy(submission),
      arrivedAt: undefined,
      charge: undefined,
    });
  }

  /** Submits a command. If the replica refuses it immediately because of an overload, returns false and does not call `answer`. */
  #trySend(submission: Submission, answer: Answer, inFlight?: InFlight): boolean {
    if (inFlight !== undefined) {
      // A caller may submit the same object twice.
      this.#settle(submission, undefined);
      this.#inFlight.set(submission, inFlight);
      this.#loadInFlight += inFlight.load;
      this.#bytesInFlight += inFlight.bytes;
    }
    let isSending = true;
    let isOverloaded = false;
    const receive: Answer = (outcome) => {
      if (outcome.kind === "reply") this.#measure(submission, outcome.work);
      else this.#settle(submission, 0);
      if (isSending && outcome.kind === "refused" && outcome.reason === "overloaded") isOverloaded = true;
      else answer(outcome);
    };
    this.#options.send(submission, receive, inFlight?.arrivedAt);
    isSending = false;
    return !isOverloaded;
  }

  /** Records the load of a command that has run. A reply from another replica has no load. */
  #measure(submission: Submission, work: TimedWork | undefined): void {
    const load = work?.load === undefined ? undefined : Math.max(LOAD_MIN, work.load);
    // A burst of bytes is the rate limit of many seconds. If turns were parts of it, a round of them could outlast a time-out.
    const inFlight = this.#settle(submission, load && Math.max(load, work?.byteSeconds ?? 0));
    // A large command counts even if it has not waited, because the next one is likely to be postponed.
    if (load !== undefined && (inFlight !== undefined || load > TURN_LOAD))
      this.#estimates.record(inFlight?.name ?? this.#nameOf(submission), connectionOf(submission), load);
  }

  /** Stops counting a command as in flight, and charges `load` for it; by default the estimate. */
  #settle(submission: Submission, load: number | undefined): InFlight | undefined {
    const inFlight = this.#inFlight.size === 0 ? undefined : this.#inFlight.get(submission);
    if (inFlight === undefined) return undefined;
    this.#inFlight.delete(submission);
    // Rounding errors must not add up.
    this.#loadInFlight = this.#inFlight.size === 0 ? 0 : this.#loadInFlight - inFlight.load;
    this.#bytesInFlight -= inFlight.bytes;
    this.#rateLimitLeft = undefined;
    inFlight.charge?.settle(load ?? inFlight.load);
    return inFlight;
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
