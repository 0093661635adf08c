// Compares the work of a command with its price, by exact counts. It needs a bundle from scripts/campaigns/counted-kernel.ts.
import { Tally } from "@quorate/counters";
import { counters } from "@quorate/counters/prices";
import { Budget } from "@quorate/machine/internals";
import type { Words } from "./examples.ts";
import { kernel, reset, SITES, ticksBySite } from "./probe.ts";
import { World } from "./world.ts";

/** The last line is the command; the others build its state. */
export interface Input {
  readonly user: string;
  /** Commands that an administrator runs first. */
  readonly ofRoot?: readonly Words[];
  readonly lines: readonly Words[];
}

export interface Work {
  /** The declared steps, and what a script would pay to pass the words. */
  readonly price: number;
  readonly moduleTicks: number;
  /** With the ticks of counted code that runs outside of each unit, where no counter stops it either. */
  readonly kernelTicks: number;
  /** The ticks of the misses of `cached`. */
  readonly fillTicks: number;
  /** An exception that is not a declared error. */
  readonly defect: string | undefined;
}

/** Above it, the counters raise the cost of a command. */
const MODULE_TICKS_PER_STEP = 128;
/** No counter stops the kernel. At this ratio, a command at the default step limit takes ten seconds. */
const KERNEL_TICKS_PER_STEP = 512;
/** The size of a commit's scripts has a limit of its own. A commit may compile each of them twice. */
const FILL_TICKS_PER_BYTE = 1024;
/** A module may read the words of its command a few times. In a loop of a script, that needs steps. */
const PARSE_TICKS_PER_BYTE = 4;
/** For the commit, and for the stages of a command. */
const FREE_STEPS = 64;
const BYTES_PER_STEP = 128;
/** Each tally leaves the counter as it has found it. */
const OUTSIDE_TICKS = 2 ** 30;

const bytesIn = (words: Words): number => words.reduce((sum, word) => sum + word.length, 0);

/** Runs an input. The command may use `stepsMax` steps, and each other line `setupStepsMax`. */
export function workOf(
  world: World,
  { lines, ofRoot, user }: Input,
  stepsMax: number,
  setupStepsMax = 1_000_000,
): Work {
  if (SITES.length === 0) throw new Error("the kernel is not counted; bundle this program with countedKernelOptions()");
  const words = lines.at(-1)!;
  const price = FREE_STEPS + 2 * words.length + bytesIn(words) / BYTES_PER_STEP;
  const work = { price, moduleTicks: 0, kernelTicks: 0, fillTicks: 0, defect: undefined as string | undefined };
  const [{ step }, { end }] = [Budget.prototype, Tally.prototype];
  world.machine.observer.defect = (name, _, error) => void (work.defect ??= `${name}: ${error}`);
  try {
    reset(2 ** 31);
    Object.assign(world.machine.config, { stepsPerCommand: setupStepsMax });
    if (ofRoot !== undefined) world.all("root", ofRoot);
    world.all(user, lines.slice(0, -1));
    Object.assign(world.machine.config, { stepsPerCommand: stepsMax });
    Budget.prototype.step = function (count = 1) {
      work.price += Math.max(0, Math.min(count, this.stepsLeft));
      step.call(this, count);
    };
    Tally.prototype.end = function () {
      end.call(this);
      // A fill has the host of the unit around it.
      const isFill = (Reflect.get(this, "outer") as Tally | undefined)?.host === this.host;
      work[isFill ? "fillTicks" : "moduleTicks"] += this.ticks;
    };
    reset(4 * KERNEL_TICKS_PER_STEP * (price + stepsMax));
    counters.ticks = OUTSIDE_TICKS;
    world.all(user, [words]);
    work.kernelTicks = OUTSIDE_TICKS - counters.ticks;
  } catch (error) {
    work.defect ??= String(error);
  } finally {
    Budget.prototype.step = step;
    Tally.prototype.end = end;
    kernel.ticksMax = Number.POSITIVE_INFINITY;
  }
  return { ...work, kernelTicks: work.kernelTicks + kernel.ticks };
}

/** The work divided by what the price allows. */
export function ratiosOf({ lines }: Input, work: Work): Readonly<Record<"fills" | "kernel" | "module", number>> {
  const bytes = bytesIn([...new Set(lines.flat())]);
  return {
    // The counters make a command pay for the ticks of its modules.
    kernel: work.kernelTicks / Math.max(work.price, work.moduleTicks / MODULE_TICKS_PER_STEP) / KERNEL_TICKS_PER_STEP,
    module: work.moduleTicks / (MODULE_TICKS_PER_STEP * work.price + PARSE_TICKS_PER_BYTE * bytesIn(lines.at(-1)!)),
    fills: work.fillTicks / (FILL_TICKS_PER_BYTE * bytes + MODULE_TICKS_PER_STEP * work.price),
  };
}

/** Describes the unpaid work of the input that ran last; undefined if there is none. */
export function problemOf(input: Input, work: Work): string | undefined {
  const [[part, ratio] = ["", 0]] = Object.entries(ratiosOf(input, work)).sort(([, one], [, other]) => other - one);
  if (ratio <= 1) return work.defect && `a defect in ${work.defect}, by ${show(input.lines)}`;
  const site = SITES[ticksBySite.indexOf(ticksBySite.reduce((most, ticks) => Math.max(most, ticks)))];
  return `${part}: ${ratio.toFixed(1)} times the ticks for ${Math.round(work.price)} steps, by ${show(input.lines)}; most in ${site}`;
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

/** Runs an input on a new machine. */
export const checkWork = (input: Input, stepsMax: number): string | undefined =>
  problemOf(input, workOf(new World(), input, stepsMax));
