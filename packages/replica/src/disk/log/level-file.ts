// The file `level`: the highest feature level that the replica has seen in its cluster. It is missing until the first raise. It is
// durable before any data of that level, so an older build can refuse the directory before it opens anything else.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { checkLevel, type Level } from "@quorate/core";
import { replaceDurably } from "../../base/draft.ts";
import { onDevice } from "../../base/storage-error.ts";

const NAME = "level";

/**
 * Throws a `LevelError` if the directory's `level` file names a feature level that this build does not support. A corrupt file is
 * ignored, because the state also records the level.
 */
export function checkLevelFile(directory: string): void {
  checkLevel(readLevel(directory));
}

export function keepLevel(directory: string, level: Level): void {
  const path = join(directory, NAME);
  if (onDevice(`read ${path}`, () => readLevel(directory)) < level) replaceDurably(path, `${level}\n`);
}

function readLevel(directory: string): Level {
  const path = join(directory, NAME);
  return existsSync(path) ? Number(readFileSync(path, "utf8")) || 0 : 0;
}
