// The steps of a seed: commands of all families, transactions, Lua programs, and legal commands with the worst arguments.

import { commandTable } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import { Chance } from "../compare/chance.ts";
import type { Generator, Words } from "../compare/compare.ts";
import { GENERATORS, largeValues } from "../compare/families.ts";
import { transactions } from "../compare/transactions.ts";
import { LegalCommands } from "../legal-commands.ts";
import { compareProcesses, type Step } from "./processes.ts";
import { Programs } from "./programs.ts";

/**
 * The size of the random workload that is generated from one seed: its numbers of ordinary commands, of Lua programs, and of
 * commands with worst-case arguments (`attacks`).
 */
export interface Size {
  readonly commands: number;
  readonly programs: number;
  /**
   * The number of valid commands with worst-case arguments in the workload. Most of them run until their step limit, which takes
   * up to a second in a process without optimized code.
   */
  readonly attacks: number;
}

const TABLE = commandTable([redisModule]);
const REDIS = Object.values(GENERATORS);
const EXAMPLES = [...TABLE.values()].map(({ examples }) => examples.map(({ run }) => wordsOf(run)));

function wordsOf(line: string): Words {
  return [...line.matchAll(/"([^"]*)"|\S+/g)].map(([bare, quoted]) => (quoted ?? bare).replace(/[^\0-~]/g, "?"));
}

/**
 * Generates the documented examples of a randomly chosen command, with some arguments replaced by random values. The other
 * generators produce only Redis commands, so this one covers the commands that are specific to Quorate.
 */
const examples: Generator = (chance) =>
  chance.pick(EXAMPLES).map((words) => words.map((word, at) => (at > 0 && chance.once(10) ? chance.value() : word)));

const anyCommands: Generator = (chance) =>
  chance.weighted<Generator>([12, chance.pick(REDIS)], [4, examples], [1, largeValues])(chance);

export function stepsOf(seed: number, { attacks, commands, programs }: Size): readonly Step[] {
  const chance = new Chance(seed);
  const lua = new Programs(chance, anyCommands);
  const legal = new LegalCommands(chance, TABLE);
  const transaction: Generator = () => [...transactions(REDIS)(chance), ["DISCARD"]];
  const groups: (readonly Words[])[] = [];
  const insert = (count: number, make: () => readonly Words[]): void => {
    for (let made = 0; made < count; made++) groups.splice(chance.below(groups.length + 1), 0, make());
  };
  insert(commands, () => (chance.once(30) ? transaction : anyCommands)(chance));
  insert(programs, () => [[chance.once(8) ? "EVAL_RO" : "EVAL", lua.one(), "1", chance.key()]]);
  insert(attacks, () => [legal.one()]);
  const steps = groups.flatMap((group): Step[] => {
    const isQuery = group.length === 1 && TABLE.get(group[0]![0]!.toLowerCase())?.flags.includes("readonly") === true;
    const kind = isQuery && chance.once(2) ? "query" : "command";
    return [
      ...group.map((words): Step => ({ kind, words })),
      ...(chance.once(50) ? [{ kind: "digest" } as const] : []),
    ];
  });
  return [...steps, { kind: "digest" }];
}

/**
 * Generates a random workload from each seed, and runs it in two Node.js processes with different settings, which must get the
 * same results. Returns statistics of the results, and the differences between the processes.
 */
export async function compareSeeds(
  seeds: readonly number[],
  size: Size,
): Promise<{ readonly counts: Readonly<Record<string, number>>; readonly problems: readonly string[] }> {
  const runs = seeds.map((seed) => stepsOf(seed, size));
  const { lines, problems } = await compareProcesses({ runs, config: FEW_STEPS });
  const matching = (pattern: RegExp): number => lines.filter((line) => pattern.test(line)).length;
  const counts = {
    seeds: seeds.length,
    "compared replies and digests": lines.length,
    programs: seeds.length * size.programs,
    "replies with NaN": matching(/-nan/),
    "replies with a limit of the stack": matching(
      /stack overflow|too complex|too many (?:nested|syntax)|excessive depth/i,
    ),
    "replies with a step or memory limit": matching(/exceeds the limit/),
  };
  return { counts, problems: problems.map(({ run, text }) => `seed ${seeds[run]}, ${text}`) };
}
