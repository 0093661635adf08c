// Library functions get their temporary memory refunded. If a script could keep such memory, it could exhaust the heap of all replicas.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { LOADER, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { KEEPING_SCRIPTS } from "./keeping-scripts.ts";

/** The heap that a replica has for each byte that a command may allocate. */
const HEAP_PER_BYTE = 1.25;
const CODE_MIB = 32;

it("no script keeps more memory than the allocation counter has charged", async () => {
  const limitMib = scaled({ small: 1, all: 1, long: 16 });
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...["--conditions=@quorate/source", "--import", LOADER],
    ...["--expose-gc", "--single-threaded", `--max-old-space-size=${CODE_MIB + 2 * limitMib}`],
    join(import.meta.dirname, "kept-memory-process.ts"),
    String(limitMib * 2 ** 20),
  ]);
  const lines = stdout.trim().split("\n");
  const ratios = lines.map((line) => JSON.parse(line) as [name: string, ratio: number | null]);
  expect(ratios.map(([name]) => name)).toEqual(Object.keys(KEEPING_SCRIPTS));
  expect(ratios.filter(([, ratio]) => ratio === null || ratio > HEAP_PER_BYTE)).toEqual([]);
});
