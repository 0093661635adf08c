// The steps of a command also limit its memory. Each case runs in a process of its own, because a full heap ends the process.
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { PRODUCTS } from "./products.ts";

/** A replica with a heap of 512 MB needs the rest for its caches and blocks. */
const HEAP_MB = 320;

it.each(Object.keys(PRODUCTS))("a limit ends the command before the heap is full: %s", async (name) => {
  const loader = ["--conditions=@quorate/source", "--import", import.meta.resolve("tsx")];
  const script = fileURLToPath(new URL("run-product.ts", import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [
    `--max-old-space-size=${HEAP_MB}`,
    ...loader,
    script,
    name,
  ]);
  expect(stdout).toMatch(/^(OK\n)+ERR .*(exceeds the (limit|maximum) of|would have more than) \d+.*\n$/);
});
