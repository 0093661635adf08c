// Input files and text output of the command line.
import { readFile } from "node:fs/promises";
import process from "node:process";
import { buffer } from "node:stream/consumers";
import { InvalidArgumentError } from "commander";

/** Receives the output. Results go to `stdout`, errors and progress to `stderr`. */
export interface Io {
  stdout(text: string): void;
  stderr(text: string): void;
}

/** Reads a UTF-8 file; `-` is standard input. Refuses other encodings, in which two different values could look equal. */
export async function readText(file: string): Promise<string> {
  const bytes = file === "-" ? await buffer(process.stdin) : await readFile(file);
  return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
}

/** The name of an input file in messages. */
export function inputName(file: string): string {
  return file === "-" ? "standard input" : file;
}

/** Formats rows as lines with aligned columns, indented by two spaces. */
export function columns(rows: readonly (readonly string[])[]): readonly string[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [at, cell] of row.entries()) widths[at] = Math.max(widths[at] ?? 0, [...cell].length);
  }
  const padded = (cell: string, at: number) => cell + " ".repeat(widths[at]! - [...cell].length);
  return rows.map((row) => `  ${row.map(padded).join("   ")}`.trimEnd());
}

/** Formats a count with its noun, as in `1 round` or `2 rounds`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** Parses an option's value as a whole number within bounds. */
export function whole(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
    if (value >= min && value <= max) return value;
    throw new InvalidArgumentError(`Expected a whole number from ${min} to ${max}.`);
  };
}
