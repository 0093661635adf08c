import { mkdirSync, readdirSync } from "node:fs";
import { join, relative } from "node:path";
import { temporaryDirectory, usePlatform } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { lockDirectory } from "./directory-lock.ts";

it.each([...new Set([process.platform, "darwin" as const])])(
  "a directory with a long path has one owner at a time on %s, and its lock leaves no file behind",
  async (platform) => {
    const directory = join(temporaryDirectory("lock"), "a long name 名字 ".repeat(12));
    mkdirSync(directory);
    usePlatform(platform);
    for (const path of [directory, relative(".", directory)]) {
      const unlock = await lockDirectory(path);
      await expect(lockDirectory(path)).rejects.toMatchObject({ code: "data-directory-in-use" });
      expect(readdirSync("/tmp").filter((name) => name.startsWith(`quorate-lock.${process.pid}.`))).toEqual([]);
      await unlock();
      expect(readdirSync(directory)).toEqual([]);
    }
  },
);
