// Looks for commands whose work is large compared with their price. It starts from the examples of one family of commands. As PerfFuzz
// does, it keeps each input that raises the record of any one function or loop. The result depends only on the seed.
import { COMMANDS, EXAMPLES, FAMILIES, userOf, type Words, withWord } from "./examples.ts";
import { opsBySite, SITES } from "./probe.ts";
import { type Input, problemOf, ratiosOf, workOf } from "./work.ts";
import { World } from "./world.ts";

const STEPS_MAX = 10_000;
const BYTES_MAX = 120_000;
const WORDS_MAX = 3000;
const LINES_MAX = 400;
/**
 * The number of fuzzed inputs that run on the same state machine before a new one is created. They share it because creating a
 * state machine takes longer than running most inputs.
 */
const INPUTS_PER_WORLD = 100;
/** One of this many inputs deletes before it reads. It creates `DELETED` items, deletes them, and reads as many times. */
const INPUTS_PER_DELETION = 50;
const DELETED = 250;
const REMOVERS = /DEL|REM|DROP|CANCEL|RELEASE|REVOKE|LEAVE|CLOSE|PERSIST/;
const FILLERS = [..."x09 ,*-\\\xff\x01"];
const EXTREMES = "0 1 -1 100 10000 -10000 4000000 1e300 1e-300 1e-19999 0x1 * + - $..*  9223372036854775807".split(" ");

const entryOf = (words: Words) => COMMANDS.get(words[0]!.toLowerCase());

/**
 * The examples from which the fuzzer starts. Commands for administrators are excluded, because they could change the users and
 * the limits that later inputs need.
 */
const SEEDS = EXAMPLES.filter((example) => userOf(example) !== "root");
export const FUZZED_FAMILIES = FAMILIES.filter((name) => SEEDS.some(({ command }) => command.family === name));

/**
 * Returns a variation of a command's argument for the fuzzer: `by` is added to a number or a stream ID, or appended to a name. A
 * keyword is returned unchanged.
 */
function varied(word: string, by: number): string {
  if (/^\d{1,9}$/.test(word)) return String(Number(word) + by);
  if (/^\d+-\d+$/.test(word)) return `${Number.parseInt(word, 10) + by}-0`;
  return /^[A-Z_.]+$|^.$/.test(word) ? word : word + by;
}

function isSmall(lines: readonly Words[]): boolean {
  const words = lines.flat();
  return (
    lines.length <= LINES_MAX &&
    words.length <= WORDS_MAX &&
    words.reduce((sum, { length }) => sum + length, 0) <= BYTES_MAX
  );
}

class Mutator {
  #state: number;
  readonly #commands: readonly Words[];

  constructor(seed: number, commands: readonly Words[]) {
    this.#state = Math.imul(seed + 1, 0x9e3779b1);
    this.#commands = commands;
  }

  below(count: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * count);
  }

  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)]!;
  }

  mutate(lines: readonly Words[]): readonly Words[] {
    const row = this.below(2) === 0 ? lines.length - 1 : this.below(lines.length);
    const words = lines[row]!;
    const at = 1 + this.below(Math.max(1, words.length - 1));
    const word = words[at] ?? "";
    const count = this.pick([2, 3, 10, 30, 100, 300, 1000]);
    const isHeads = this.below(2) === 0;
    const replace = (other: string) =>
      isHeads ? withWord(lines, word, other) : lines.with(row, words.toSpliced(at, 1, other));
    const makeWordLong = () =>
      replace(word[this.pick(["padStart", "padEnd"] as const)](100 * count, this.pick([...FILLERS, word])));
    const repeatLetters = () => {
      const from = this.below(word.length);
      const piece = word.slice(from, from + 1 + this.below(12)) + this.pick(["", "", "", " ", ",", "|"]);
      return replace(word.slice(0, from) + piece.repeat(count * this.pick([1, 10])) + word.slice(from));
    };
    const repeatWords = () => {
      const piece = words.slice(at, at + 1 + this.below(4));
      const added = Array.from({ length: count }, (_, n) =>
        piece.map((each) => (isHeads ? varied(each, n + 1) : each)),
      ).flat();
      // An earlier number may count these words.
      const counter =
        this.below(2) === 0 ? words.findLastIndex((each, place) => place < at && /^\d{1,4}$/.test(each)) : -1;
      const counted =
        counter < 0 ? words : words.with(counter, varied(words[counter]!, this.pick([count, added.length])));
      return lines.with(row, counted.toSpliced(at + piece.length, 0, ...added));
    };
    const addOption = () => {
      const keyword = this.pick(entryOf(words)!.syntax.match(/\b[A-Z][A-Z_]+\b/g) ?? ["X"]);
      const values = Array.from({ length: this.below(3) }, () =>
        this.pick(["1", "0", "1000", this.pick(this.pick(lines))]),
      );
      return lines.with(row, words.toSpliced(isHeads ? words.length : at, 0, keyword, ...values));
    };
    const repeatLine = () => {
      const places = [at, 1 + this.below(words.length)];
      const copy = (n: number) => words.map((each, place) => (places.includes(place) ? varied(each, n + 1) : each));
      return lines.toSpliced(row, 0, ...Array.from({ length: Math.min(300, count) }, (_, n) => copy(n)));
    };
    const addCommand = () => {
      const other = this.pick(this.#commands);
      return lines.toSpliced(
        isHeads ? lines.length : row,
        0,
        other.length > 1 && words.length > 1 ? other.with(1, words[1]!) : other,
      );
    };
    return this.pick([
      makeWordLong,
      repeatLetters,
      repeatWords,
      repeatWords,
      addOption,
      repeatLine,
      addCommand,
      () => replace(this.pick(EXTREMES)),
      () => (this.below(2) === 0 ? replace(this.pick(this.pick(lines))) : lines.with(row, words.toSpliced(at, 1))),
    ])();
  }

  /**
   * Returns an input that creates many items with an earlier command of `lines`, and is measured while it deletes them and then
   * repeats the last command. Range reads must not skip the deleted records again and again.
   */
  deleteBeforeReading({ lines, user }: Input, variesKey = this.below(3) > 0): Input {
    const last = lines.at(-1)!;
    const creators = lines.slice(0, -1).filter((words) => words.length > 1 && entryOf(words)!.flags.includes("write"));
    const creator = creators.length > 0 ? this.pick(creators) : ["SET", "key", "value"];
    const at = variesKey ? 1 : 1 + this.below(creator.length - 1);
    const removers = this.#commands.filter((words) => words.length > 1 && REMOVERS.test(words[0]!));
    const remover = removers.length > 0 && (at > 1 || this.below(2) === 0) ? this.pick(removers) : ["DEL", "key"];
    const times = (make: (n: number) => Words) => Array.from({ length: DELETED }, (_, n) => make(n + 1));
    const itemOf = (n: number): string => varied(creator[at]!.replace(/^[a-z]$/, "$&:"), n);
    const created = times((n) => creator.with(at, itemOf(n)));
    const removed = times((n) => remover.with(1, creator[1]!).with(Math.min(at, remover.length - 1), itemOf(n)));
    const cursor = last.findIndex((word) => /^\d+$/.test(word));
    const reads = times((n) => (cursor < 0 ? last : last.with(cursor, varied(last[cursor]!, n))));
    return { user, lines: [...lines.slice(0, -1), ...created, ...removed, ...reads], measured: 2 * DELETED };
  }
}

export interface Fuzzed {
  readonly family: string;
  readonly inputs: number;
  /** The number of functions and loops of the kernel and the modules that the fuzzed inputs have reached. */
  readonly sites: number;
  /**
   * For each command in which the fuzzer has found a problem, a description of the worst one. A problem is work that the
   * command's steps do not pay for, or an unexpected exception.
   */
  readonly problems: readonly string[];
}

/**
 * Searches for commands that do more work than their steps pay for, in the family of commands that the seed selects. It runs the
 * family's documented examples, and then `mutations` random mutations of them.
 */
export function fuzzWork(seed: number, mutations: number): Fuzzed {
  const family = FUZZED_FAMILIES[seed % FUZZED_FAMILIES.length]!;
  const examples = SEEDS.filter(({ command }) => command.family === family).map((each) => ({
    user: userOf(each),
    lines: each.lines,
  }));
  const mutator = new Mutator(
    seed,
    examples.map(({ lines }) => lines.at(-1)!),
  );
  /**
   * For each function or loop of the kernel and the modules, the input that has caused the most work there, relative to the steps
   * that the input was charged. The fuzzer keeps these inputs, and mutates them further.
   */
  const records = new Map<number, { readonly input: Input; readonly ops: number }>();
  const worst = new Map<
    string,
    { readonly input: Input; readonly ratio: number; readonly problem: string | undefined }
  >();
  let world = undefined as World | undefined;
  let inputs = 0;

  function run(input: Input): void {
    if (inputs++ % INPUTS_PER_WORLD === 0 || world === undefined) world = new World();
    const work = workOf(world, { ...input, lines: [["FLUSHALL"], ...input.lines] }, STEPS_MAX, 5 * STEPS_MAX);
    for (let site = 0; site < SITES.length && input.measured === undefined; site++) {
      const ops = opsBySite[site]! / work.price;
      if (ops > 0 && ops > 1.3 * (records.get(site)?.ops ?? 0)) records.set(site, { input, ops });
    }
    if (work.defect !== undefined) world = undefined;
    const ratio = Math.max(work.defect === undefined ? 0 : 1, ...Object.values(ratiosOf(input, work)));
    const { name } = entryOf(input.lines.at(-1)!)!;
    if (ratio > (worst.get(name)?.ratio ?? 0)) worst.set(name, { input, ratio, problem: problemOf(input, work) });
  }

  for (const example of examples) run(example);
  for (let done = 0; done < mutations;) {
    const hot = [...records.values()].filter(({ ops }) => ops > 2);
    const pools = [examples.map((input) => ({ input })), [...records.values()], hot, [...worst.values()]];
    let { lines, user } = mutator.pick<{ input: Input }>(mutator.pick(pools.filter(({ length }) => length > 0))).input;
    for (let count = 1 + mutator.below(3); count > 0 && isSmall(lines); count--) lines = mutator.mutate(lines);
    if (!isSmall(lines)) continue;
    run({ lines, user });
    if (++done % INPUTS_PER_DELETION === 0) run(mutator.deleteBeforeReading(mutator.pick(examples)));
  }
  return { family, inputs, sites: records.size, problems: [...worst.values()].flatMap(({ problem }) => problem ?? []) };
}

/** Runs one input that deletes before it reads for each example of a command. Returns the problems. */
export function deleteBeforeReading(name: string): readonly string[] {
  const mutator = new Mutator(0, []);
  return SEEDS.filter(({ command }) => command.name === name).flatMap((example) => {
    const input = mutator.deleteBeforeReading({ user: userOf(example), lines: example.lines }, true);
    return problemOf(input, workOf(new World(), input, STEPS_MAX)) ?? [];
  });
}
