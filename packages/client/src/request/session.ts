// Sessions number the writes of the client. The cluster applies each number once and stores its reply until the client
// acknowledges it. Therefore the client can send a write again, to any replica.
//
// Invariant: a number is acknowledged only if the outcomes of it and of all lower numbers are known. If an outcome stays
// unknown, the session is retired: later writes use a new session, and the old one remains for `resolve()`.
import { type Deadline, Stopwatch, sleep } from "../base/clock.ts";
import type { Outcome } from "../base/errors.ts";

/** The maximum number of unacknowledged commands in a session. The cluster's own limit is higher. */
export const WINDOW = 512;

/** The signing key of one session. */
export interface Signer {
  readonly publicKey: Uint8Array;
  sign(message: Uint8Array): Promise<Uint8Array>;
}

export interface CommandId {
  readonly session: Session;
  readonly seq: number;
}

export class Session {
  readonly id: string;
  /**
   * The signer for the commands of this session. Undefined if the session was opened without a public key, so that its commands
   * need no signature.
   */
  readonly signer: Signer | undefined;
  readonly #timeoutMs: number;
  readonly #finished = new Set<number>();
  #retired = false;
  #acknowledged = 0;
  #last = 0;
  #lastUse = new Stopwatch();
  #waiting: (() => void)[] = [];

  constructor(id: string, timeoutMs: number, signer?: Signer) {
    this.id = id;
    this.#timeoutMs = timeoutMs;
    this.signer = signer;
  }

  /** The highest sequence number up to which the outcomes of all commands are known. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  get freeNumbers(): number {
    return WINDOW - (this.#last - this.#acknowledged);
  }

  /**
   * Whether new writes may use this session. It is false after `retire`, which the client calls if the outcome of a command stays
   * unknown. It is also false if the session has been idle so long that it may expire before a write arrives.
   */
  get isUsable(): boolean {
    const isIdle = this.#last === this.#acknowledged && this.#lastUse.elapsedMs > this.#timeoutMs / 2;
    return !this.#retired && !isIdle;
  }

  nextId(): CommandId {
    this.#lastUse = new Stopwatch();
    return { session: this, seq: ++this.#last };
  }

  /** Records that the outcome of the command with this sequence number is known. */
  finish(seq: number): void {
    this.#finished.add(seq);
    while (this.#finished.delete(this.#acknowledged + 1)) this.#acknowledged++;
    this.#wake();
  }

  retire(): void {
    this.#retired = true;
    this.#wake();
  }

  /**
   * Waits until the outcome of a command in this session becomes known, which may allow further commands, or until the client
   * gives up the session or the deadline passes.
   */
  async waitForChange(deadline: Deadline): Promise<void> {
    await Promise.race([
      new Promise<void>((resolve) => this.#waiting.push(resolve)),
      sleep(deadline.remainingMs, deadline.signal),
    ]);
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}

/** Opens a session, or returns the error at the deadline. */
export type OpenSession = (deadline: Deadline) => Promise<Outcome<Session>>;

/**
 * The sessions of a client. All commands share one session, except blocking commands such as BLPOP, each of which has its own.
 * Replies are acknowledged in order, and a session allows only a limited number of unacknowledged commands. So a command that
 * waits for long would hold up the others in its session.
 */
export class SessionPool {
  readonly #open: OpenSession;
  readonly #shared: Sessions;
  #idle: Sessions[] = [];

  constructor(open: OpenSession) {
    this.#open = open;
    this.#shared = new Sessions(open);
  }

  /** The open sessions in which no blocking command is waiting. */
  get open(): readonly Session[] {
    return [this.#shared, ...this.#idle].flatMap(({ current }) => current ?? []);
  }

  async use<T>({ waitMs }: { readonly waitMs: number }, run: (sessions: Sessions) => Promise<T>): Promise<T> {
    if (waitMs === 0) return await run(this.#shared);
    const own = this.#idle.pop() ?? new Sessions(this.#open);
    try {
      return await run(own);
    } finally {
      this.#idle.push(own);
    }
  }
}

/**
 * Manages the session in which a client sends its writes. It opens a session for the first write, and a new one whenever the
 * current session is no longer usable.
 */
export class Sessions {
  readonly #open: OpenSession;
  #current: Session | undefined;
  #opening: Promise<Outcome<Session>> | undefined;

  constructor(open: OpenSession) {
    this.#open = open;
  }

  get current(): Session | undefined {
    return this.#current;
  }

  /**
   * Reserves `count` consecutive sequence numbers of one session. It opens a session if necessary, and waits if the session
   * already has too many unacknowledged commands.
   */
  async takeIds(count: number, deadline: Deadline): Promise<Outcome<readonly CommandId[]> | "timeout"> {
    while (!deadline.isOver) {
      const session = this.#current;
      if (session?.isUsable !== true) {
        const opened = await this.#openOnce(deadline);
        if (opened?.error !== undefined) return opened;
      } else if (session.freeNumbers >= count) {
        const ids = Array.from({ length: count }, () => session.nextId());
        return { kind: "committed", value: ids, index: undefined };
      } else {
        await session.waitForChange(deadline);
      }
    }
    return "timeout";
  }

  /**
   * Opens a new session. Concurrent callers share one attempt, which has the deadline of the first caller. So only the first
   * caller gets the attempt's error, and the others get undefined.
   */
  async #openOnce(deadline: Deadline): Promise<Outcome<Session> | undefined> {
    const isFirst = this.#opening === undefined;
    this.#opening ??= this.#open(deadline).then((opened) => {
      if (opened.error === undefined) this.#current = opened.value;
      this.#opening = undefined;
      return opened;
    });
    if (isFirst) return await this.#opening;
    const opened = await Promise.race([this.#opening, sleep(deadline.remainingMs, deadline.signal)]);
    return opened?.kind === "committed" ? opened : undefined;
  }
}
