// What one replica does with its state machine besides applying the log: it serves reads and metrics, also in the middle of a commit,
// flushes at its own times, and has a cache of its own size. None of that may change a commit, so the replicas of a test each get
// their own.
import { type CommandGroup, decodeCommand, isRejection } from "@quorate/core";
import { createMachine, type Machine, type MachineOptions } from "@quorate/machine";
import type { Rng } from "../rng.ts";
import { type Words, wordsOf } from "./words.ts";

export interface LocalActivity {
  /** Returns a read of the test's own data. Other reads are the examples of all commands. Default: only those. */
  readonly read?: (rng: Rng) => Words;
  /** The users who send the reads. Default: only the system. */
  readonly users?: readonly string[];
}

const CACHE_BYTES = [1, 4000, 100_000, 64_000_000];
/** The probability of a read in a pause of a commit, and of a flush between two commits. Each replica draws one of each. */
const READ_CHANCES = [1, 1 / 4, 1 / 32];
const FLUSH_CHANCES = [1, 1 / 4, 1 / 32, 0];
/** The number of recent keys and other names of the log that the reads use. */
const NAMES_MAX = 32;
const NAME_BYTES_MAX = 64;

/** Creates a state machine that does random reads and flushes by itself while it applies commits. */
export function createActiveMachine(options: MachineOptions, rng: Rng, { read, users = [""] }: LocalActivity): Machine {
  const machine = createMachine({ ...options, cacheBytes: rng.pick(CACHE_BYTES) });
  const readChance = rng.pick(READ_CHANCES);
  const flushChance = rng.pick(FLUSH_CHANCES);
  const names: Uint8Array[] = [];
  let examples: readonly Words[] | undefined;

  function nextRead(): readonly Uint8Array[] {
    if (read !== undefined && rng.chance(0.5)) return wordsOf(read(rng));
    const words = wordsOf(rng.pick((examples ??= readExamples(machine))));
    return words.length > 1 && names.length > 0 && rng.chance(0.7) ? words.with(1, rng.pick(names)) : words;
  }

  function pause(): void {
    if (!rng.chance(readChance)) return;
    if (rng.chance(1 / 16)) void [machine.stats, machine.nextDeadline, machine.chain.length, machine.membership];
    else machine.query(nextRead(), machine.time + rng.pick([0, 0, 10, 5000]), rng.pick(users));
  }

  const apply = machine.applyInSteps.bind(machine);
  machine.applyInSteps = function* (context, groups) {
    if (rng.chance(flushChance)) machine.flush();
    for (const name of namesIn(groups)) names[names.length < NAMES_MAX ? names.length : rng.integer(NAMES_MAX)] = name;
    pause();
    for (const steps = apply(context, groups); ; yield) {
      const step = steps.next();
      if (step.done === true) return step.value;
      pause();
    }
  };
  return machine;
}

/** Returns the first argument of each command, which is usually a key. */
const namesIn = (groups: readonly CommandGroup[]): readonly Uint8Array[] =>
  groups.flatMap(({ payload }) =>
    payload.flatMap((bytes) => {
      const command = decodeCommand(bytes);
      const name = isRejection(command) ? undefined : command.words[1];
      return name === undefined || name.length > NAME_BYTES_MAX ? [] : [name];
    }),
  );

function readExamples({ commands }: Machine): readonly Words[] {
  const lines = [...commands.values()].flatMap(({ examples }) => examples.map(({ run }) => run));
  return lines
    .filter((line) => commands.get(line.split(" ", 1)[0]!.toLowerCase())?.flags.includes("readonly"))
    .map((line) =>
      Array.from(line.matchAll(/"((?:[^"\\]|\\.)*)"|\S+/g), ([bare, quoted]) => quoted?.replaceAll('\\"', '"') ?? bare),
    );
}
