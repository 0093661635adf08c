import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { expect, it } from "vitest";
import { buildConsole } from "../../../scripts/build/console.ts";

it("the console loads at most 150 kB of compressed script, and 475 kB with all lessons", async () => {
  const folder = await buildConsole(join(import.meta.dirname, "../../.."));
  const sizeOf = (name: string) => gzipSync(readFileSync(join(folder, name)), { level: 9 }).length;
  const scripts = readdirSync(folder).filter((name) => name.endsWith(".js"));
  const main = scripts.filter((name) => name.startsWith("main-"));
  const total = scripts.reduce((sum, name) => sum + sizeOf(name), 0);
  console.info(`console: ${sizeOf(main[0]!)} bytes with gzip, ${total} with all lessons`);
  expect(sizeOf(main[0]!)).toBeLessThan(150_000);
  expect(total).toBeLessThan(475_000);
});
