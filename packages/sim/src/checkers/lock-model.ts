// Model of a lock, for the search. A lease can end at any time. Each grant has a higher token than the one before; uses with another
// token are refused. A refusal of the last token, or the next grant, shows that the lease has ended. A state has the last token,
// and whether its lease still lasts.
import type { Interval, Model } from "./search.ts";

export type LockOperation =
  /** A grant of the lock. `token` is undefined if it is unknown whether the lock was granted, and with which token. */
  | { readonly f: "grant"; readonly token: number | undefined }
  /** An operation that the cluster accepted with this fencing token: a write, or an extension of the lease. */
  | { readonly f: "use"; readonly token: number }
  | { readonly f: "release"; readonly token: number }
  | { readonly f: "refused"; readonly token: number }
  /** An attempt to acquire the lock that failed because another owner held it. */
  | { readonly f: "busy" };

const SCALE = 4;
const HELD = 1;
/**
 * A flag in the number that encodes the state of the modelled lock. It means that the lock is held by a client that never learned
 * its fencing token. That token is higher than the last known one.
 */
const HELD_BY_UNKNOWN = 2;

export class LockModel implements Model {
  readonly initial: number = 0;
  readonly #operations: readonly LockOperation[];
  /**
   * The fencing tokens that clients received, in ascending order. The linearizability search puts the operations into a
   * sequential order one by one, and `#grantsLeft` holds the tokens whose grant it has not yet put into that order.
   */
  readonly #tokens: readonly number[];
  readonly #grantsLeft = new Set<number>();
  /**
   * For each fencing token, the number of its uses and releases that the linearizability search has not yet placed in its order.
   */
  readonly #usesLeft = new Map<number, number>();

  constructor(operations: readonly LockOperation[]) {
    this.#operations = operations;
    this.#tokens = operations
      .flatMap((done) => (done.f === "grant" && done.token !== undefined ? [done.token] : []))
      .sort((left, right) => left - right);
    for (const place of operations.keys()) this.leave(place);
  }

  step(state: number, operation: number): number {
    const done = this.#operations[operation]!;
    const last = Math.floor(state / SCALE);
    const how = state % SCALE;
    const isHolders = "token" in done && done.token === last && how === HELD;
    switch (done.f) {
      case "grant":
        // An unknown holder is only needed if no known one holds the lock.
        if (done.token === undefined) return how === 0 ? last * SCALE + HELD_BY_UNKNOWN : -1;
        // Earlier tokens and uses of the last one must be placed before.
        if (this.#usesOf(last) > 0 || this.#tokens.find((token) => this.#grantsLeft.has(token)) !== done.token)
          return -1;
        return done.token > last ? done.token * SCALE + HELD : -1;
      case "use":
        return isHolders ? state : -1;
      case "release":
        return isHolders && this.#usesOf(last) === 1 ? last * SCALE : -1;
      case "refused":
        if (!isHolders) return state;
        return this.#usesOf(last) > 0 ? -1 : last * SCALE;
      case "busy":
        return how === 0 ? -1 : state;
    }
  }

  harmless(state: number, operation: number): boolean {
    const { f } = this.#operations[operation]!;
    return (f === "use" || f === "busy" || f === "refused") && this.step(state, operation) === state;
  }

  classOf(operation: number): string {
    return JSON.stringify(this.#operations[operation]!);
  }

  canonical(state: number): number {
    return state;
  }

  enter(operation: number): void {
    const done = this.#operations[operation]!;
    if (done.f === "grant" && done.token !== undefined) this.#grantsLeft.delete(done.token);
    else if (done.f === "use" || done.f === "release") this.#usesLeft.set(done.token, this.#usesOf(done.token) - 1);
  }

  leave(operation: number): void {
    const done = this.#operations[operation]!;
    if (done.f === "grant" && done.token !== undefined) this.#grantsLeft.add(done.token);
    else if (done.f === "use" || done.f === "release") this.#usesLeft.set(done.token, this.#usesOf(done.token) + 1);
  }

  #usesOf(token: number): number {
    return this.#usesLeft.get(token) ?? 0;
  }
}

export function printLock(operation: LockOperation & Interval): string {
  const { end, f, start } = operation;
  const token = "token" in operation ? ` ${operation.token ?? "?"}` : "";
  return `${f}${token} [${start}, ${end === Number.POSITIVE_INFINITY ? "open" : end}]`;
}
