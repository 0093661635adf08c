// Commands without an equivalent in Redis: rate limits, bounded counters, timers, fences, and the holders of leases.
import { type Command, read, type Word, write } from "../base/command.ts";
import { type Decode, flag, integer, list, nothing, orNull, text, tuple } from "../base/reply.ts";
import { Family, option } from "./family.ts";

/** The answer of a rate limiter to `takeRate`. */
export interface RateResult {
  readonly allowed: boolean;
  /** How much of the rate limit is left in the current time window. */
  readonly left: number;
  /** The time until the rate limit allows the requested amount, or 0 if the request was allowed. */
  readonly retryMs: number;
  /** The time until the whole rate limit is available again. */
  readonly resetMs: number;
}

/** A current holder of a lease, with its fencing token. */
export interface Holder {
  readonly owner: string;
  readonly token: number;
  /** The estimated time until the holder's lease expires. */
  readonly leftMs: number;
}

/** The current holders of a lease, and the number of clients that wait for it. */
export interface Holders {
  readonly holders: readonly Holder[];
  readonly waiting: number;
}

/** The commands with which programs coordinate, such as rate limits, timers and queries of leases. */
export class CoordinationCommands<V> extends Family<V> {
  /**
   * Asks the rate limiter at `key` for `count` units (default: 1). The limiter allows `limit` units per `windowMs`. The result
   * says whether the request was allowed.
   */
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

  /**
   * Adds `amount` to the counter at `key`, but only if the sum is within the bounds. Returns the sum, or null if nothing was
   * added.
   */
  addWithin(
    key: Word,
    amount: number,
    bounds: { readonly min?: number; readonly max?: number },
  ): Command<number | null> {
    const words = [...option("MIN", bounds.min), ...option("MAX", bounds.max)];
    return write(orNull(integer), "COUNTER.ADD", key, amount, ...words);
  }

  /**
   * Sets a timer that runs a command once in the cluster, after a delay in log time. It replaces an existing timer with the same
   * name.
   */
  after(name: Word, delayMs: number, command: Command): Command<void> {
    return write(nothing, "TIMER.SET", name, delayMs, ...command.words);
  }

  /** Sets a timer that runs a command once in the cluster, at the given time. It replaces an existing timer with the same name. */
  at(name: Word, time: Date, command: Command): Command<void> {
    return write(nothing, "TIMER.AT", name, time.getTime(), ...command.words);
  }

  /** Cancels a timer. Returns false if the timer has already run or never existed. */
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

  /**
   * Runs a command only if the fencing token `token` belongs to a current holder of the lock, semaphore or election at `key`.
   * Otherwise the cluster rejects the command with `FENCED`.
   */
  fence<R>(key: Word, token: number, command: Command<R>): Command<R> {
    return write(command.decode, "FENCE", key, token, ...command.words);
  }

  /** Returns the holder of a lock and the number of waiting clients, or null if the lock is free. */
  lockHolder(name: Word): Command<Holders | null> {
    return read(holders, "LOCK.HOLDER", name);
  }

  /** Returns the holders of a semaphore's permits and the number of waiting clients, or null if no permit is held. */
  semaphoreHolders(name: Word): Command<Holders | null> {
    return read(holders, "SEMAPHORE.HOLDERS", name);
  }

  /** Returns the winner of an election and the number of waiting candidates, or null if there is no winner. */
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
