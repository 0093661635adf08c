import { pbkdf2 } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { writeStream } from "./write-stream.ts";

function* failing(): Generator<Uint8Array> {
  yield* [];
  throw new Error("no bytes");
}

it("writeStream does not create its file after it has rejected", async () => {
  const path = join(temporaryDirectory("stream"), "file");
  // These jobs occupy the thread pool, so that the file opens late.
  const jobs = Array.from({ length: 16 }, () => promisify(pbkdf2)("", "", 20_000, 32, "sha256"));
  expect(await writeStream(path, failing()).catch(() => existsSync(path))).toBe(true);
  await Promise.all(jobs);
});

it("writeStream rejects if it is cancelled, or cannot open its file", async () => {
  const folder = temporaryDirectory("stream");
  await expect(writeStream(join(folder, "file"), [], AbortSignal.abort())).rejects.toThrow("aborted");
  await expect(writeStream(join(folder, "missing/file"), [])).rejects.toThrow("ENOENT");
});
