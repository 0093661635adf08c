// The one rule for all work that no command starts: the source that has used the fewest steps runs next. While sources have to
// wait, a record keeps those steps for the next commit. So a source with little work never waits behind a second large unit of
// another source.
//
// The steps are measured, not assumed. They depend only on the log, so all replicas do the same work in the same commit.
import type { Millis } from "@quorate/core";
import type { Budget } from "../accounts/budget.ts";
import { type ByteString, compareByteStrings } from "../base/byte-string.ts";
import { sized, Unpacker, varint } from "../base/packing.ts";
import type { KernelContext } from "./kernel-context.ts";

/** A queue of work, such as the deadlines of one kind, a derived index, or the garbage list. */
export interface Source {
  /** A name that is unique among the sources that take turns. */
  readonly name: ByteString;
  /** The log time at which the work became due. Of two sources that have used the same steps, the older one runs first. */
  readonly since: Millis;
  /** Whether the source gets its next turn even if no steps are left for it. */
  readonly isUrgent?: boolean;
  hasWork(): boolean;
  /** Runs one unit of work, which should end after about `stepsMax` steps. Returns false if the work has to wait instead. */
  run(stepsMax: number): boolean;
}

/** The limits for the sources that take turns. */
export interface Account {
  /** Returns the steps for the next turn of a source; 0 if the limits are reached. */
  grantFor(source: Source): number;
  /** Records the steps that a turn has used. */
  pay(source: Source, steps: number): void;
}

interface Place {
  readonly source: Source;
  steps: number;
}

/** The steps for starting a unit of work, which its own meter does not see. */
const UNIT_STEPS = 8;
/** The bytes of records that count as one step. Large records cost a unit no steps to read, because commands have a limit for them. */
const BYTES_PER_STEP = 256;

/** Returns a function that measures the steps of the units that end from now on, including the bytes of their records. */
export function measure(budget: Budget): () => number {
  const { recordBytes, stepsUsed } = budget;
  return () => budget.stepsUsed - stepsUsed + Math.floor((budget.recordBytes - recordBytes) / BYTES_PER_STEP);
}

/** The turns of a group of sources during one commit. */
export class Turns {
  readonly #context: KernelContext;
  readonly #key: ByteString | undefined;
  /** The steps that each source has used, by its name. Undefined until a source has work. */
  #used: Map<ByteString, number> | undefined;
  /** The lowest of those numbers among the sources that have to wait. */
  #least = Infinity;

  /** `key` is that of the record that keeps the turns between commits. A single source needs none. */
  constructor(context: KernelContext, key?: ByteString) {
    this.#context = context;
    this.#key = key;
  }

  /** Runs sources until they have no work left, or `account` has no steps. */
  *run(sources: readonly Source[], account: Account): Generator<undefined, void> {
    this.#least = Infinity;
    if (sources.length === 0) return;
    const { budget, deadlines } = this.#context;
    const used = (this.#used ??= unpackTurns(this.#key === undefined ? "" : deadlines.turns(this.#key)));
    const places = sources.map((source): Place => ({ source, steps: used.get(source.name) ?? 0 })).sort(nextLast);
    for (let place = places.pop(); place !== undefined; place = places.pop()) {
      const { source } = place;
      if (!source.hasWork()) continue;
      const grant = account.grantFor(source);
      const measured = measure(budget);
      const hasRun = (grant > 0 || source.isUrgent === true) && source.run(grant);
      if (hasRun && grant > 0) {
        const steps = UNIT_STEPS + measured();
        account.pay(source, steps);
        used.set(source.name, (place.steps += steps));
        places.splice(positionOf(places, place), 0, place);
      } else this.#least = Math.min(this.#least, place.steps);
      if (hasRun) yield;
    }
  }

  /** Keeps the turns for the next commit. */
  save(): void {
    if (this.#used !== undefined) this.#context.deadlines.setTurns(this.#key!, packTurns(this.#used, this.#least));
  }
}

const nextLast = (one: Place, other: Place): number =>
  other.steps - one.steps ||
  other.source.since - one.source.since ||
  compareByteStrings(other.source.name, one.source.name);

function positionOf(places: readonly Place[], place: Place): number {
  let low = 0;
  let high = places.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (nextLast(places[middle]!, place) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function unpackTurns(record: ByteString): Map<ByteString, number> {
  const used = new Map<ByteString, number>();
  for (const from = new Unpacker(record); !from.done;) used.set(from.sized(), from.varint());
  return used;
}

/** Encodes the steps of each source, relative to `least`, which is the lowest number among the sources that have to wait. */
function packTurns(used: ReadonlyMap<ByteString, number>, least: number): ByteString {
  let record = "";
  // A waiting source that has had a turn stays one step behind a source that becomes due later.
  for (const [name, steps] of used)
    if (steps >= least) record += sized(name) + varint(Math.max(1, Math.ceil(steps - least)));
  return record;
}
