import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";

const FILES = 10;
const BUILD = `
  import { mkdirSync, writeFileSync } from "node:fs";
  import { replaceFolder } from "${new URL("sources.ts", import.meta.url).href}";
  for (let round = 0; round < 200; round++) {
    const built = "built-" + process.pid;
    mkdirSync(built);
    for (let file = 0; file < ${FILES}; file++) writeFileSync(built + "/" + file, "");
    replaceFolder("bundle", built);
  }`;

it("processes that replace a built folder at the same time all succeed, and leave one complete folder", async () => {
  const cwd = temporaryDirectory("bundle");
  const build = () => promisify(execFile)(process.execPath, ["--input-type=module", "-e", BUILD], { cwd });
  await Promise.all([build(), build(), build()]);
  expect(readdirSync(cwd)).toEqual(["bundle"]);
  expect(readdirSync(join(cwd, "bundle"))).toHaveLength(FILES);
});
