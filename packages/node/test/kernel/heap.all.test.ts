// No input needs more memory than the limits of the machine allow.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { atEnd, SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";

/** The loaded code takes 48 MB, and V8 needs room to collect. The rest is a sixteenth of the 512 MB that the docs promise. */
const HEAP_MB = 96;

it("the worst inputs of all families and kinds fit into a fixed heap", async () => {
  const stride = scaled({ small: 40, all: 10, long: 1 });
  const file = fileURLToPath(new URL("heap-process.ts", import.meta.url));
  const flags = ["--conditions=@quorate/source", "--import", "tsx", `--max-old-space-size=${HEAP_MB}`];
  const child = spawn(process.execPath, [...flags, file, String(stride), String(SEED)], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  atEnd(() => void child.kill("SIGKILL"));
  let [inputs, errors] = ["", ""];
  child.stdout.on("data", (data) => (inputs += data));
  child.stderr.on("data", (data) => (errors += data));
  await once(child, "close");
  expect(inputs.trimEnd().split("\n").at(-1), errors.slice(0, 2000)).toBe("finished");
}, 1_200_000);
