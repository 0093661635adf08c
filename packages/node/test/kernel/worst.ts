// The worst inputs of all command families: their examples, made large in every way, and inputs that need knowledge of a family.
import type { MachineConfig } from "@quorate/machine";
import { type Example, grown, type Words, withLongLists, withTail, withWord } from "./examples.ts";

export interface Input {
  readonly name: string;
  readonly lines: readonly Words[];
}

const ELEMENTS = 2000;

export function inputsOf(
  { lines }: Example,
  { valueBytesMax }: Pick<MachineConfig, "valueBytesMax">,
): readonly Input[] {
  const setup = lines.slice(0, -1);
  const last = lines.at(-1)!;
  const large = grown(setup, ELEMENTS);
  const words = [...new Set(lines.flatMap((each) => each.slice(1)))];
  const isNumber = (word: string): boolean => /^-?\d+$/.test(word);
  const withNumber = (word: string, number: number) => [...large, ...withWord([last], word, String(number))];
  return [
    ...words
      .filter((word) => !isNumber(word) && !/^[A-Z.]+$/.test(word))
      .map((word) => ({ name: `long ${word}`, lines: withWord(lines, word, word.padEnd(valueBytesMax, "x")) })),
    ...last
      .filter(isNumber)
      .flatMap((word) =>
        [1e6, -1e6].map((number) => ({ name: `${number} for ${word}`, lines: withNumber(word, number) })),
      ),
    ...[1, 2].map((period) => ({ name: `tail of ${period}`, lines: [...large, withTail(last, period, ELEMENTS)] })),
    ...(words.some((word) => word.includes("["))
      ? [{ name: "long lists", lines: withLongLists(lines, 4 * ELEMENTS) }]
      : []),
  ].map(({ name, lines: own }) => ({ name: `${last.join(" ").slice(0, 80)}: ${name.slice(0, 40)}`, lines: own }));
}

/**
 * Returns test inputs whose work is the product of the sizes of two large parts, such as a JSON document and a path. The sizes
 * are derived from the step limit of a command, so that the inputs come close to that limit or exceed it.
 */
export function productsOf({ stepsPerCommand }: Pick<MachineConfig, "stepsPerCommand">): readonly Input[] {
  const documentOf = (numbers: number): Words => ["JSON.SET", "document", "$", `[[${"1,".repeat(numbers)}1]]`];
  const path = (times: number): string => `$[${"0,".repeat(times)}0]`;
  return [1, 2, 3.5].flatMap((valuesPerStep) => {
    const numbers = Math.floor((valuesPerStep * stepsPerCommand) / 1800);
    const index = ["FT.CREATE", "numbers", "ON", "JSON", "SCHEMA", path(1800), "AS", "n", "NUMERIC"];
    const print = ["JSON.GET", "document", "INDENT", " ", "NEWLINE", "\n", path(1800)];
    return [
      { name: `an index of ${numbers} numbers`, lines: [index, ["TIMER.SET", "job", "1", ...documentOf(numbers)]] },
      { name: `a text of ${numbers} numbers`, lines: [documentOf(numbers), print] },
    ];
  });
}
