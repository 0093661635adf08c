// Cases: the test vectors for single rules. docs/reference/specification.md describes their form.
import { toHex } from "@quorate/core";
import type { Case } from "@quorate/test-kit/specification";

/** The name and the input of a case. An invalid input also has the name of the one rule that it breaks. */
export type Row<Input> = readonly [name: string, input: Input, breaks?: string];

/** Returns a copy in which all bytes are hexadecimal. */
export function inHex(value: unknown): unknown {
  if (value instanceof Uint8Array) return toHex(value);
  if (Array.isArray(value)) return value.map(inHex);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, inHex(item)]));
}

/**
 * Makes cases from rows, and throws if the engine has another verdict than a row. `decode` gives an input to the engine. It returns
 * the value of the case, true for a valid input without a value, and false or undefined for an invalid input.
 */
export function casesOf<Input>(
  type: string,
  graph: string | undefined,
  decode: (input: Input) => unknown,
  rows: readonly Row<Input>[],
): Case[] {
  return rows.map(([name, input, breaks]) => {
    const value = decode(input) ?? false;
    if ((value === false) !== (breaks !== undefined)) throw new Error(`the engine has another verdict on ${name}`);
    return {
      type,
      name,
      graph,
      input: inHex(input),
      breaks,
      value: typeof value === "boolean" ? undefined : inHex(value),
    };
  });
}

/** Returns the text of a file of vectors, with one line for each block, commit and case, and with runs of zeros abbreviated. */
export function printVectors({
  cases,
  graphs,
}: {
  readonly graphs: readonly object[];
  readonly cases: readonly Case[];
}): string {
  const graphLines = graphs.map((graph) => JSON.stringify(graph).replace(/("\w{60,}"(?=,")|\}),/g, "$1,\n"));
  const caseLines = cases.map((each) => JSON.stringify(each));
  const text = `{"graphs":[\n${graphLines.join(",\n")}\n],"cases":[\n${caseLines.join(",\n")}\n]}\n`;
  return text.replace(/0{64,}/g, ({ length }) => `<${length}>`);
}
