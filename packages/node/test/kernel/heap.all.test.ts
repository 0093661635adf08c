// No input needs more heap or stack than the limits of the machine allow.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { DEFAULT_CONFIG } from "@quorate/machine";
import { atEnd, LOADER, SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { EXAMPLES, userOf } from "./examples.ts";
import { World } from "./world.ts";

/**
 * The heap limit of the test process, which runs a state machine with a sixteenth of the default limits. The heap has room for a
 * sixteenth of the 512 MB that the documentation says is enough for a replica. The rest is for the loaded code, which takes 48
 * MB, and for V8's garbage collection.
 */
const HEAP_MB = 96;

it("the worst inputs of all families and kinds fit into a fixed heap", async () => {
  const stride = scaled({ small: 40, all: 20, long: 1 });
  const file = join(import.meta.dirname, "heap-process.ts");
  const flags = ["--conditions=@quorate/source", "--import", LOADER, `--max-old-space-size=${HEAP_MB}`];
  const child = spawn(process.execPath, [...flags, file, String(stride), String(SEED)], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  atEnd(() => void child.kill("SIGKILL"));
  let inputs = "";
  let errors = "";
  child.stdout.on("data", (data) => (inputs += data));
  child.stderr.on("data", (data) => (errors += data));
  await once(child, "close");
  expect(inputs.trimEnd().split("\n").at(-1), errors.slice(0, 2000)).toBe("finished");
}, 1_200_000);

// The stack does not shrink with the limits, so these words have their full size.
it("no word of the largest size exhausts the stack", () => {
  const { valueBytesMax } = DEFAULT_CONFIG;
  const ways = [(word: string) => word.padEnd(valueBytesMax, "x"), (word: string) => word.padEnd(valueBytesMax, word)];
  const stride = scaled({ small: 8, all: 8, long: 1 });
  const seen = new Set<string>();
  for (const example of EXAMPLES) {
    const last = example.lines.at(-1)!;
    for (const [at, word] of last.entries()) {
      const place = `${last[0]} ${/^[A-Z]+$/.test(last[1] ?? "") ? last[1] : ""} ${at}`;
      if (/^(-?\d*|[A-Z._]+)$/.test(word) || seen.has(place)) continue;
      if ((seen.add(place).size + SEED) % stride !== 0) continue;
      for (const lengthen of ways) {
        const world = new World();
        world.all(userOf(example), example.lines.slice(0, -1));
        expect(
          () => world.all(userOf(example), [last.with(at, lengthen(word))]),
          `${last.join(" ")}: ${word}`,
        ).not.toThrow();
      }
    }
  }
}, 600_000);
