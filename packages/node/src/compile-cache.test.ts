import { chmodSync, existsSync, mkdirSync, realpathSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { safeCacheFolder } from "./compile-cache.ts";

const newHome = (): string => realpathSync(temporaryDirectory("home"));

function folderWithMode(mode: number): string {
  const folder = join(newHome(), "shared");
  mkdirSync(folder);
  chmodSync(folder, mode);
  return folder;
}

it("the compile cache gets a private folder among the user's caches", () => {
  const HOME = newHome();
  const XDG_CACHE_HOME = newHome();
  const CACHE_DIRECTORY = newHome();
  expect(safeCacheFolder({ HOME })).toBe(join(HOME, ".cache/quorate"));
  expect(statSync(join(HOME, ".cache/quorate")).mode & 0o777).toBe(0o700);
  expect(safeCacheFolder({ HOME, XDG_CACHE_HOME })).toBe(join(XDG_CACHE_HOME, "quorate"));
  expect(safeCacheFolder({ HOME, XDG_CACHE_HOME, CACHE_DIRECTORY })).toBe(CACHE_DIRECTORY);
});

it.each([0o777, 0o770, 0o755, 0o1777])("the compile cache is not kept in a folder with the mode %d", (mode) => {
  expect(safeCacheFolder({ CACHE_DIRECTORY: folderWithMode(mode) })).toBeUndefined();
});

it("the compile cache is not kept below a folder that others can change, even through a link", () => {
  const HOME = folderWithMode(0o777);
  expect(safeCacheFolder({ HOME })).toBeUndefined();
  expect(existsSync(join(HOME, ".cache"))).toBe(false);
  mkdirSync(join(HOME, "private"), { mode: 0o700 });
  const CACHE_DIRECTORY = join(newHome(), "link");
  symlinkSync(join(HOME, "private"), CACHE_DIRECTORY);
  expect(safeCacheFolder({ CACHE_DIRECTORY })).toBeUndefined();
});

it("the command has no compile cache if no folder is named, or if it cannot be made", () => {
  const HOME = join(newHome(), "file");
  writeFileSync(HOME, "");
  expect(safeCacheFolder({})).toBeUndefined();
  expect(safeCacheFolder({ HOME })).toBeUndefined();
});
