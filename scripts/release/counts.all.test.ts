import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { COUNTS_FILE, checkCounts, hashOfCounts } from "./counts.ts";
import { ROOT } from "./steps.ts";

it("a release is refused unless the kept files have the hash of the current counts", () => {
  const folder = temporaryDirectory("kept");
  expect(() => checkCounts(ROOT, folder)).toThrow("add 1 to LEVEL_MAX");
  writeFileSync(join(folder, COUNTS_FILE), "0".repeat(64));
  expect(() => checkCounts(ROOT, folder)).toThrow("add 1 to LEVEL_MAX");
  writeFileSync(join(folder, COUNTS_FILE), `${hashOfCounts(ROOT)}\n`);
  checkCounts(ROOT, folder);
});
