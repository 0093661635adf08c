// Reads docs/reference/vectors.json, and runs the programs in Python that check it.
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { temporaryDirectory } from "./temporary-directory.ts";

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

export const VECTORS: string = pathOf("../../../docs/reference/vectors.json");

const PROGRAMS = "../../engine/test/specification/";

/** A test vector for a single rule. docs/reference/specification.md describes the keys. */
export interface Case {
  readonly type: string;
  readonly name: string;
  readonly graph?: string | undefined;
  readonly input: unknown;
  readonly breaks?: string | undefined;
  readonly value?: unknown;
}

interface Vectors {
  readonly graphs: readonly { readonly name: string; readonly genesis: object; readonly commits: object[] }[];
  readonly cases: readonly Case[];
}

export const readVectors = (): Vectors =>
  JSON.parse(readFileSync(VECTORS, "utf8").replace(/<(\d+)>/g, (_, length) => "0".repeat(Number(length))));

export const hasPython = (): boolean => spawnSync("python3", ["-c", "import cryptography"]).status === 0;

/** Runs a program of the folder `PROGRAMS` with a file that has `input` as JSON and with `more` arguments, and returns its output. */
export function runPython(program: string, input: object, ...more: readonly string[]): string {
  const file = join(temporaryDirectory("vectors"), "input.json");
  writeFileSync(file, JSON.stringify(input));
  // With -B, Python leaves no cache in the repository.
  const { stderr, stdout } = spawnSync("python3", ["-B", pathOf(PROGRAMS + program), file, ...more], {
    encoding: "utf8",
  });
  return (stdout + stderr).trim();
}
