// The steps of a command also limit its memory. Each case runs in a process of its own, because a full heap ends the process.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { LOADER } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { SearchDriver } from "./driver.ts";
import { PRODUCTS, SLOW_PRODUCTS } from "./products.ts";

/**
 * The heap limit of each process in which a test runs one command. It is below the 512 MB of a replica, because a replica needs
 * the rest for its caches and blocks.
 */
const HEAP_MB = 320;

it.each(Object.keys(PRODUCTS))("a limit ends the command before the heap is full: %s", async (name) => {
  const loader = ["--conditions=@quorate/source", "--import", LOADER];
  const script = join(import.meta.dirname, "run-product.ts");
  const { stdout } = await promisify(execFile)(process.execPath, [
    `--max-old-space-size=${HEAP_MB}`,
    ...loader,
    script,
    name,
  ]);
  expect(stdout).toMatch(/^(OK\n)+ERR .*(exceeds the (limit|maximum) of|(would have|allocates) more than) \d+.*\n$/);
});

it.each(Object.entries(SLOW_PRODUCTS))("the step limit ends the command: %s", (_, commands) => {
  const driver = new SearchDriver();
  const errors = commands().map((words) => driver.commit([words]).find((reply) => reply.kind === "error")?.text);
  expect(errors.pop()).toContain("exceeds the limit of 5000000 steps");
  expect(new Set(errors)).toEqual(new Set([undefined]));
});
