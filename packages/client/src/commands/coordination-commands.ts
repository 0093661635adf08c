// Commands without an equivalent in Redis: rate limits, bounded counters, timers, fences, and the holders of leases.
import { type Command, read, type Word, write } from "../base/command.ts";
import { type Decode, flag, integer, list, nothing, orNull, text, tuple } from "../base/reply.ts";
import { Family, option } from "./family.ts";

export interface RateResult {
  readonly allowed: boolean;
  /** What remains in the window. */
  readonly left: number;
  /** Time until the requested amount is available; 0 if it was taken. */
  readonly retryMs: number;
  /** Time until the full limit is available. */
  readonly resetMs: number;
}

export interface Holder {
  readonly owner: string;
  readonly token: number;
  /** Estimated remaining time. */
  readonly leftMs: number;
}

export interface Holders {
  readonly holders: readonly Holder[];
  readonly waiting: number;
}

export class CoordinationCommands<V> extends Family<V> {
  /** Takes `count` (default: 1) from a limit per time window. */
  takeRate(
    key: Word,
    limit: { readonly limit: number; readonly windowMs: number; readonly count?: number },
  ): Command<RateResult> {
    return write(
      (reply) => {
        const [allowed, left, retryMs, resetMs] = tuple(reply, 4).map(integer);
        return { allowed: allowed === 1, left: left!, retryMs: retryMs!, resetMs: resetMs! };
      },
      "RATE.TAKE",
      key,
      limit.limit,
      limit.windowMs,
      ...option("COUNT", limit.count),
    );
  }

  /** Adds to a number if the sum is within the bounds. Returns the sum, or null if nothing was added. */
  addWithin(
    key: Word,
    amount: number,
    bounds: { readonly min?: number; readonly max?: number },
  ): Command<number | null> {
    const words = [...option("MIN", bounds.min), ...option("MAX", bounds.max)];
    return write(orNull(integer), "COUNTER.ADD", key, amount, ...words);
  }

  /** Runs a command on the cluster once, after a delay in log time. Replaces the timer with the same name. */
  after(name: Word, delayMs: number, command: Command): Command<void> {
    return write(nothing, "TIMER.SET", name, delayMs, ...command.words);
  }

  /** Runs a command on the cluster once, at a time. Replaces the timer with the same name. */
  at(name: Word, time: Date, command: Command): Command<void> {
    return write(nothing, "TIMER.AT", name, time.getTime(), ...command.words);
  }

  /** Returns false if the timer has already run or never existed. */
  cancelTimer(name: Word): Command<boolean> {
    return write(flag, "TIMER.CANCEL", name);
  }

  /** The estimated time in milliseconds until a timer runs; null if it does not exist. */
  timer(name: Word): Command<number | null> {
    return read(
      orNull((reply) => integer(tuple(reply, 2)[0]!)),
      "TIMER.GET",
      name,
    );
  }

  /** Runs a command if the token still holds the lock, permit or office. Otherwise rejects it with `FENCED`. */
  fence<R>(key: Word, token: number, command: Command<R>): Command<R> {
    return write(command.decode, "FENCE", key, token, ...command.words);
  }

  /** Null if the lock is free. */
  lockHolder(name: Word): Command<Holders | null> {
    return read(holders, "LOCK.HOLDER", name);
  }

  /** Null if no permit is held. */
  semaphoreHolders(name: Word): Command<Holders | null> {
    return read(holders, "SEMAPHORE.HOLDERS", name);
  }

  /** Null if the office is free. */
  electionWinner(name: Word): Command<Holders | null> {
    return read(holders, "ELECTION.WINNER", name);
  }
}

const holders: Decode<Holders | null> = orNull((reply) => {
  const [held, waiting] = tuple(reply, 2);
  const one: Decode<Holder> = (holder) => {
    const [owner, token, leftMs] = tuple(holder, 3);
    return { owner: text(owner!), token: integer(token!), leftMs: integer(leftMs!) };
  };
  return { holders: list(one)(held!), waiting: integer(waiting!) };
});
