// Compares the work of a command with its price, by exact counts. It needs a bundle from scripts/campaigns/counted-kernel.ts.
import { Tally } from "@quorate/counters";
import { counters } from "@quorate/counters/prices";
import { MemoryStore } from "@quorate/machine";
import { Budget, RangeReader, RecordCache } from "@quorate/machine/internals";
import type { Words } from "./examples.ts";
import { kernel, opsBySite, reset, SITES } from "./probe.ts";
import { World } from "./world.ts";

/** A list of commands, of which the last one has its work measured. The earlier commands create the data that it needs. */
export interface Input {
  readonly user: string;
  /** Commands that the administrator `root` runs as a preparation, before `user` runs the commands in `lines`. */
  readonly ofRoot?: readonly Words[];
  readonly lines: readonly Words[];
  /** If set, this many of the last commands are measured, in one commit. The data of the earlier ones are in the store by then. */
  readonly measured?: number;
}

/** What range reads and the store have touched. The store's own work has no ops. */
interface Touched {
  /** The entries that the store has returned, and those that range reads have taken from the batch. */
  entries: number;
  /** The size of the values that the store has returned, beyond the large records for which the commands were charged. */
  bytes: number;
}

export interface Work {
  /**
   * The steps that the measured command pays. These are the steps that its code charges, plus those that a script would pay to
   * pass the command's arguments, plus a small free allowance.
   */
  readonly price: number;
  readonly moduleOps: number;
  /**
   * The work of the kernel for the measured command, in ops, the unit of the work counters. It includes counted code that runs
   * outside of any unit of work, because that code, like the kernel, runs without a limit.
   */
  readonly kernelOps: number;
  /**
   * The work, in ops of the work counters, that the measured command has spent on filling caches after a miss, for example on
   * compiling a script.
   */
  readonly fillOps: number;
  readonly touched: Touched;
  /**
   * A description of an unexpected exception during the measured command, as opposed to an ordinary error reply. Undefined if
   * there was none.
   */
  readonly defect: string | undefined;
}

/**
 * The units of counted work (ops) that a module may use for each step that it charges. If a module uses more, a replica raises
 * the cost of the command accordingly.
 */
const MODULE_OPS_PER_STEP = 128;
/**
 * The units of counted work (ops) that these tests allow the kernel for each step that a command pays. On a replica, no counter
 * stops the kernel, so only the tests enforce this ratio. At this ratio, a command at the default step limit takes ten seconds.
 */
const KERNEL_OPS_PER_STEP = 512;
/**
 * The units of counted work (ops) that these tests allow for filling a cache, such as that of compiled scripts, for each byte
 * of the input. This work need not be paid in steps, because a separate limit on the total size of a commit's scripts bounds it.
 * The value is high enough for a commit that compiles each script twice.
 */
const FILL_OPS_PER_BYTE = 1024;
/**
 * The work that these tests allow a module for each byte of a command, so that the module can read its arguments a few times
 * without charging steps. The unit is one function call or loop iteration of counted code, which the counters call an op.
 *
 * Only the bytes of the command that the client has sent earn this allowance. So if that command is a script that calls another
 * command in a loop, the calls get no further allowance, and must charge steps for reading their arguments.
 */
const PARSE_OPS_PER_BYTE = 4;
/**
 * The steps that these tests add to what every command pays, before they compare that with its work. They cover the kernel's
 * fixed work for a commit and for a command.
 */
const FREE_STEPS = 64;
const BYTES_PER_STEP = 128;
/** The entries and bytes that may be touched for each step. A small record has up to 4,096 bytes, and reading it costs 3 steps. */
const TOUCHED_PER_STEP: Readonly<Touched> = { entries: 1, bytes: 2048 };
/**
 * The value to which the test sets the work counter before a command. The counter counts down, but each unit of work puts the
 * previous value back when it ends. So the amount by which the counter is lower after the command is the work of counted code
 * that ran outside of any unit of work.
 */
const OUTSIDE_OPS = 2 ** 30;

const bytesIn = (words: Words): number => words.reduce((sum, word) => sum + word.length, 0);

/** Adds to `touched` what the batch and the store touch from now on. Returns a function that ends this. */
function countTouched(touched: Touched): () => void {
  const { get, range } = MemoryStore.prototype;
  const { read } = RangeReader.prototype;
  const { chargeDiskRead } = Budget.prototype;
  MemoryStore.prototype.get = function (key) {
    const value = get.call(this, key);
    touched.entries++;
    touched.bytes += value?.length ?? 0;
    return value;
  };
  // Only a flush peeks. It may write the changes of earlier commands, which have paid for that.
  const { peek } = RecordCache.prototype;
  RecordCache.prototype.peek = function (key) {
    const before = { ...touched };
    const record = peek.call(this, key);
    Object.assign(touched, before);
    return record;
  };
  MemoryStore.prototype.range = function (wanted) {
    const entries = range.call(this, wanted);
    touched.entries += 1 + entries.length;
    for (const [, value] of entries) touched.bytes += value.length;
    return entries;
  };
  RangeReader.prototype.read = function (wanted, written) {
    touched.entries += written.length;
    return read.call(this, wanted, written);
  };
  Budget.prototype.chargeDiskRead = function (key, bytes) {
    touched.bytes -= bytes;
    chargeDiskRead.call(this, key, bytes);
  };
  return () => {
    Object.assign(MemoryStore.prototype, { get, range });
    RangeReader.prototype.read = read;
    RecordCache.prototype.peek = peek;
    Budget.prototype.chargeDiskRead = chargeDiskRead;
  };
}

/**
 * Runs the commands in `lines`, and measures the last one; the earlier ones only prepare the state. Returns the work that the
 * counters in the code have counted for the last command, together with the steps that it was charged. That command may use
 * `stepsMax` steps, and each earlier one `setupStepsMax`.
 */
export function workOf(
  world: World,
  { lines, measured, ofRoot, user }: Input,
  stepsMax: number,
  setupStepsMax = 1_000_000,
): Work {
  if (SITES.length === 0) throw new Error("the kernel is not counted; bundle this program with countedKernelOptions()");
  const setup = lines.slice(0, -(measured ?? 1));
  const commands = lines.slice(-(measured ?? 1));
  const price = commands.reduce(
    (sum, words) => sum + FREE_STEPS + 2 * words.length + bytesIn(words) / BYTES_PER_STEP,
    0,
  );
  const touched = { entries: 0, bytes: 0 };
  const work = {
    price,
    moduleOps: 0,
    kernelOps: 0,
    fillOps: 0,
    touched,
    defect: undefined as string | undefined,
  };
  let endCounting: (() => void) | undefined;
  const { step } = Budget.prototype;
  const { end } = Tally.prototype;
  world.machine.observer.defect = (name, _, error) => void (work.defect ??= `${name}: ${error}`);
  try {
    reset(2 ** 31);
    Object.assign(world.machine.config, { stepsPerCommand: setupStepsMax });
    if (ofRoot !== undefined) world.all("root", ofRoot);
    world.all(user, setup);
    if (measured !== undefined) world.machine.flush();
    Object.assign(world.machine.config, { stepsPerCommand: stepsMax });
    Budget.prototype.step = function (count = 1) {
      work.price += Math.max(0, Math.min(count, this.stepsLeft));
      step.call(this, count);
    };
    Tally.prototype.end = function () {
      end.call(this);
      // A fill has the host of the unit around it.
      const isFill = (Reflect.get(this, "outer") as Tally | undefined)?.host === this.host;
      work[isFill ? "fillOps" : "moduleOps"] += this.ops;
    };
    reset(4 * KERNEL_OPS_PER_STEP * (price + stepsMax));
    counters.ops = OUTSIDE_OPS;
    endCounting = countTouched(touched);
    world.all(user, commands);
    work.kernelOps = OUTSIDE_OPS - counters.ops;
  } catch (error) {
    work.defect ??= String(error);
  } finally {
    endCounting?.();
    Budget.prototype.step = step;
    Tally.prototype.end = end;
    kernel.opsMax = Number.POSITIVE_INFINITY;
  }
  return { ...work, kernelOps: work.kernelOps + kernel.ops };
}

/**
 * Compares the measured work of a command with the work that its steps pay for. Returns that ratio separately for the kernel, for
 * the module, for the filling of caches, and for the entries and bytes of the store. A ratio above 1 means that the command is charged too little.
 */
export function ratiosOf(
  { lines, measured = 1 }: Input,
  work: Work,
): Readonly<Record<"bytes" | "entries" | "fills" | "kernel" | "module", number>> {
  const bytes = bytesIn([...new Set(lines.flat())]);
  // The fixed work of a command does not touch the store.
  const steps = work.price - FREE_STEPS * (measured - 1);
  return {
    // The counters make a command pay for the ops of its modules.
    kernel: work.kernelOps / Math.max(work.price, work.moduleOps / MODULE_OPS_PER_STEP) / KERNEL_OPS_PER_STEP,
    module:
      work.moduleOps / (MODULE_OPS_PER_STEP * work.price + PARSE_OPS_PER_BYTE * bytesIn(lines.slice(-measured).flat())),
    fills: work.fillOps / (FILL_OPS_PER_BYTE * bytes + MODULE_OPS_PER_STEP * work.price),
    entries: work.touched.entries / steps / TOUCHED_PER_STEP.entries,
    bytes: work.touched.bytes / steps / TOUCHED_PER_STEP.bytes,
  };
}

/**
 * Returns a description of the problem if the input has caused more work than its steps pay for, or an unexpected exception.
 * Otherwise returns undefined. It must be called before another input runs, because it reads global counters.
 */
export function problemOf(input: Input, work: Work): string | undefined {
  const [[part, ratio] = ["", 0]] = Object.entries(ratiosOf(input, work)).sort(([, one], [, other]) => other - one);
  if (ratio <= 1) return work.defect && `a defect in ${work.defect}, by ${show(input.lines)}`;
  const site = SITES[opsBySite.indexOf(opsBySite.reduce((most, ops) => Math.max(most, ops)))];
  return `${part}: ${ratio.toFixed(1)} times the allowance for ${Math.round(work.price)} steps, by ${show(input.lines)}; most in ${site}`;
}

function show(lines: readonly Words[]): string {
  const short = (word: string): string =>
    JSON.stringify(word.length > 60 ? `${word.slice(0, 16)}…(${word.length})` : word).slice(1, -1);
  const line = (words: Words): string =>
    words.slice(0, 10).map(short).join(" ") + (words.length > 10 ? ` …(${words.length} words)` : "");
  const shown =
    lines.length > 3 ? [line(lines[0]!), `…(${lines.length} lines)`, ...lines.slice(-2).map(line)] : lines.map(line);
  return shown.join("; ");
}

/**
 * Runs the commands of an input on a new state machine. Returns a description of the problem if the last command does more work
 * than its steps pay for, and otherwise undefined.
 */
export const checkWork = (input: Input, stepsMax: number): string | undefined =>
  problemOf(input, workOf(new World(), input, stepsMax));
