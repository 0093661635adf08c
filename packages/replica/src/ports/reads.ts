// Linearizable reads of clients, until they are answered from the state.
//
// The reads of a connection run in their order, even if a later read barrier ends before an earlier one. Otherwise a later read could
// see an older state. The connection also could not send its reply before the earlier ones, so the replies would fill the heap.
//
// One connection can send a thousand slow reads in one batch, so after a slow read, the later reads of its connection wait behind
// those of all other connections.
//
// A user can open many connections. So after a user's turn, the reads of all its connections wait behind those of other users.

import type { Millis } from "@quorate/core";
import type { Read, Supervisor } from "@quorate/engine";
import { type Machine, replyBytes } from "@quorate/machine";
import type { Outcome, ReadOrigin, Words } from "@quorate/server";
import type { Clock } from "../base/clock.ts";
import type { Watchdog } from "../fatal-work/watchdog.ts";
import type { ReplicaObserver } from "../telemetry/observer.ts";
import type { CommandTicket } from "./machine.ts";
import type { ReadReports } from "./read-reports.ts";

/**
 * The duration from which a read counts as slow. After a slow read, the later reads of the same connection wait behind those of
 * all other connections.
 */
const SLOW_READ_MS = 2;
const TURN_MS = 10;
/** The turn of a user is longer than that of a connection, so that the user's connections take turns too. */
const USER_TURN_MS = 2 * TURN_MS;
/** A user waits for one read barrier for each turn that it has used, up to this number. A write of another user takes as long. */
const WAITED_BARRIERS = 4;
/** The longest time that a user waits for new connections. The time of its turn may include a freeze of the process. */
const ACCEPT_MS_MAX = 250;
/** The assumed speed at which a server encodes, encrypts and sends a reply. */
const SENT_BYTES_PER_MS = 256 * 1024;

interface UserTurn {
  readonly start: Millis;
  usedMs: Millis;
  /** The reads that wait for the user's next turn. Undefined until this turn is over. */
  postponed: Read[] | undefined;
}

export interface ReadsOptions {
  readonly machine: Machine;
  readonly runtime: Supervisor<CommandTicket>;
  readonly clock: Clock;
  readonly gate: { readonly acceptedCount: number };
  readonly observer: Pick<ReplicaObserver, "read">;
  /** Returns the outcome that says why the replica currently refuses reads. */
  readonly refusal: () => Outcome;
  readonly reports: ReadReports;
  readonly watchdog: Watchdog | undefined;
  /** Called if the state cannot be read. The callback must call `Reads.stop`. */
  readonly failed: (cause: unknown) => void;
}

export class Reads {
  readonly #options: ReadsOptions;
  /**
   * The reads that wait for a new commit. Each has met something, such as an expiring key, whose deadline lies between the time
   * of the last commit and the current time. Such a read is repeated after a commit has advanced log time past that deadline.
   */
  #overdue: Read[] = [];
  /**
   * The connections whose reads are postponed so that other connections get a turn. Each has the list of its reads that have
   * passed their read barrier in the meantime.
   */
  readonly #waiting = new Map<ReadOrigin, ClientRead[]>();
  /** The reads of each connection, from the oldest one whose read barrier has not ended. */
  readonly #inBarriers = new WeakMap<ReadOrigin, ClientRead[]>();
  readonly #userTurns = new Map<string, UserTurn>();
  /** The number of reads that have no answer yet. */
  size = 0;
  /** The duration of the last query. */
  lastMs = 0;
  #isStopped = false;
  /** The time of the last progress: the last answer, or the arrival of a read while no other read was waiting. */
  #movedAt: Millis = 0;

  constructor(options: ReadsOptions) {
    this.#options = options;
  }

  add(words: Words, answer: (outcome: Outcome) => void, user: string, origin?: ReadOrigin): void {
    const { clock, runtime } = this.#options;
    const now = clock.monotonic();
    if (this.size++ === 0) this.#movedAt = now;
    const read = new ClientRead(this, words, user, answer, now, origin);
    if (origin !== undefined && this.#inBarriers.get(origin)?.push(read) === undefined)
      this.#inBarriers.set(origin, [read]);
    runtime.read(read);
  }

  /** Continues with a read whose barrier has passed or failed, unless an earlier read of its connection still waits for its own. */
  endBarrier(read: ClientRead, hasPassed: boolean): void {
    const { origin } = read;
    const reads = origin === undefined ? [read] : this.#inBarriers.get(origin)!;
    read.hasPassed = hasPassed;
    if (reads[0] !== read) return;
    while (reads[0]?.hasPassed !== undefined) {
      const next = reads.shift()!;
      // A barrier can fail while the state is not readable, so the reads that have waited for it are refused too.
      if (!hasPassed || !next.hasPassed) this.finish(next);
      else {
        // No time limit covers this loop, so the reads that have waited run in a later turn of their connection.
        if (next !== read) this.#endTurn(origin);
        this.#run(next);
      }
    }
  }

  /**
   * The time for which the queue of reads has been stuck, that is, has had waiting reads without answering any. It is 0 if no
   * read waits.
   */
  get waitedMs(): Millis {
    return this.size === 0 ? 0 : this.#options.clock.monotonic() - this.#movedAt;
  }

  /**
   * Answers a read from the local state as it is, without a read barrier. Whether a key has expired is judged by the time of the
   * last applied commit, even if the log already has later commits.
   */
  stale(words: Words, user: string): Outcome {
    const outcome = this.#query(words, user, 0);
    if (typeof outcome === "number") throw new Error(`a stale read waits for the deadline ${outcome}`);
    return outcome;
  }

  #run(read: ClientRead): void {
    const { clock, failed, runtime } = this.#options;
    const { origin } = read;
    // The time is set before the read waits, so that one commit serves all reads behind an overdue read.
    read.wall = Math.min(read.wall, runtime.time);
    const waiting = origin === undefined || this.#waiting.size === 0 ? undefined : this.#waiting.get(origin);
    if (waiting !== undefined) {
      waiting.push(read);
      return;
    }
    const isWanted = !this.#isStopped && origin?.isClosed !== true;
    const postponed = isWanted ? this.#userTurns.get(read.user)?.postponed : undefined;
    if (postponed !== undefined) {
      postponed.push(origin === undefined ? read : this.#nextTurn(origin, [read]));
      return;
    }
    const start = clock.monotonic();
    let outcome: Outcome | Millis | undefined;
    try {
      if (isWanted) outcome = this.#query(read.words, read.user, read.wall);
    } catch (error) {
      failed(error);
    }
    if (typeof outcome === "number") {
      this.#overdue.push(origin === undefined ? read : this.#nextTurn(origin, [read]));
      runtime.advanceTime(outcome);
      return;
    }
    if (isWanted && this.lastMs >= SLOW_READ_MS && this.size > 1) this.#endTurn(origin);
    this.finish(read, outcome);
    if (this.size > 0) this.#charge(read, start, outcome);
    else if (this.#userTurns.size > 0) this.#userTurns.clear();
  }

  /** Adds the time of a read to the turn of its user. A server may encode the reply later, so its size sets a minimum. */
  #charge({ since, user }: ClientRead, start: Millis, outcome: Outcome | undefined): void {
    const { clock } = this.#options;
    let turn = this.#userTurns.get(user);
    if (turn?.postponed !== undefined || this.#isStopped) return;
    // If the read has arrived after the turn began, all reads that waited then have had their turn.
    if (turn === undefined || since > turn.start)
      this.#userTurns.set(user, (turn = { start, usedMs: 0, postponed: undefined }));
    const bytes = outcome?.kind === "reply" ? replyBytes(outcome.reply, USER_TURN_MS * SENT_BYTES_PER_MS) : 0;
    turn.usedMs += Math.max(clock.monotonic() - start, bytes / SENT_BYTES_PER_MS);
    if (turn.usedMs >= USER_TURN_MS) this.#endUserTurn(user, turn);
  }

  /**
   * Postpones the reads of a user for a few read barriers. Node.js accepts only one connection in each iteration of the event loop,
   * so new clients need more iterations than that. While connections arrive, the user waits on, at most as long as its turn took.
   */
  #endUserTurn(user: string, turn: UserTurn): void {
    const { clock, gate, runtime } = this.#options;
    const until = clock.monotonic() + Math.min(turn.usedMs, ACCEPT_MS_MAX);
    const postponed: Read[] = (turn.postponed = []);
    const release = (method: keyof Read) => (): void => {
      this.#userTurns.delete(user);
      for (const read of postponed.splice(0)) read[method]();
    };
    const wait = (barriers: number): void => {
      const { acceptedCount } = gate;
      const waitsOn = (): boolean => barriers > 1 || (gate.acceptedCount > acceptedCount && clock.monotonic() < until);
      runtime.read({ ready: () => (waitsOn() ? wait(barriers - 1) : release("ready")()), fail: release("fail") });
    };
    wait(Math.min(WAITED_BARRIERS, Math.floor(turn.usedMs / USER_TURN_MS)));
  }

  #endTurn(origin: ReadOrigin | undefined): void {
    if (origin !== undefined && !this.#waiting.has(origin)) this.#options.runtime.read(this.#nextTurn(origin, []));
  }

  /**
   * Postpones the later reads of this connection, and returns a `Read` that runs them when it is the connection's turn again. The
   * engine handles that object like a new read, so it runs only when no commit is partly applied.
   */
  #nextTurn(origin: ReadOrigin, reads: ClientRead[]): Read {
    const { clock } = this.#options;
    this.#waiting.set(origin, reads);
    return {
      ready: () => {
        this.#waiting.delete(origin);
        const until = clock.monotonic() + TURN_MS;
        for (const read of reads) {
          if (clock.monotonic() >= until) this.#endTurn(origin);
          this.#run(read);
        }
      },
      fail: () => {
        this.#waiting.delete(origin);
        for (const read of reads) this.finish(read);
      },
    };
  }

  finish({ answer, since }: ClientRead, outcome: Outcome = this.#options.refusal()): void {
    this.size -= 1;
    this.#movedAt = this.#options.clock.monotonic();
    this.#options.observer.read(outcome.kind, this.#movedAt - since);
    answer(outcome);
  }

  /** Retries the reads that were waiting for log time to advance. Call it after each commit. */
  applied(): void {
    if (this.#overdue.length === 0) return;
    const overdue = this.#overdue;
    this.#overdue = [];
    // The engine limits the time for reads in each iteration.
    for (const read of overdue) this.#options.runtime.read(read);
  }

  stop(): void {
    this.#isStopped = true;
    this.#options.reports.stop();
    const overdue = this.#overdue;
    this.#overdue = [];
    for (const read of overdue) read.fail();
  }

  /**
   * Runs a query on the state, and returns the reply. If a deadline, such as the expiry of a key, is due by `time` but no commit
   * has processed it yet, returns the time of that deadline instead. The query must then be repeated after a commit has reached
   * that time.
   */
  #query(words: Words, user: string, time: Millis): Outcome | Millis {
    const { clock, machine, reports, runtime, watchdog } = this.#options;
    const start = clock.monotonic();
    const query = () => machine.query(words, time, user, runtime.aheadMs);
    const result = watchdog === undefined ? query() : watchdog.watchRead(query);
    this.lastMs = clock.monotonic() - start;
    reports.check();
    if ("deadline" in result) return result.deadline;
    return { kind: "reply", reply: result.reply, index: machine.index, block: undefined, work: result.work };
  }
}

class ClientRead implements Read {
  readonly #reads: Reads;
  readonly words: Words;
  readonly user: string;
  readonly answer: (outcome: Outcome) => void;
  readonly since: Millis;
  readonly origin: ReadOrigin | undefined;
  /**
   * The cluster's time at the first attempt of this read, which determines the keys that count as expired. The read may have to
   * wait for a commit that removes such keys. Its retry then uses the same time, because further keys could otherwise expire in
   * the meantime, and make it wait again.
   */
  wall: Millis = Number.POSITIVE_INFINITY;
  /** Whether the read barrier has passed or failed. Undefined while it waits. */
  hasPassed: boolean | undefined;

  constructor(
    reads: Reads,
    words: Words,
    user: string,
    answer: (outcome: Outcome) => void,
    since: Millis,
    origin: ReadOrigin | undefined,
  ) {
    this.#reads = reads;
    this.words = words;
    this.user = user;
    this.answer = answer;
    this.since = since;
    this.origin = origin;
  }

  ready(): void {
    this.#reads.endBarrier(this, true);
  }

  fail(): void {
    this.#reads.endBarrier(this, false);
  }
}
