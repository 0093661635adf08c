// The command that runs BullMQ's tests. A program in place of BullMQ's Vitest shows what the tests would get.
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { atEnd, isFree, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";

const ENSURE = join(import.meta.dirname, "../ensure.mjs");
const PORT = 6379;
const FAILING_TESTS = `import { connect } from "node:net";
const socket = connect(${PORT}, process.env.REDIS_HOST);
socket.write("INCR n\\r\\n");
socket.once("data", (reply) => {
  console.log(process.argv.at(-1), String(reply));
  process.exit(1);
});`;

function createClone(): string {
  const clone = temporaryDirectory("bullmq");
  for (const folder of ["node_modules/vitest", "src/scripts"]) mkdirSync(join(clone, folder), { recursive: true });
  writeFileSync(join(clone, "src/scripts/index.ts"), "");
  writeFileSync(join(clone, "node_modules/vitest/vitest.mjs"), FAILING_TESTS);
  return clone;
}

async function run(...words: readonly string[]) {
  const child = startProcess([process.execPath, ENSURE, "test:bullmq", ...words], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  const [stdout, stderr, [code]] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, "exit")]);
  return { code, stdout, stderr };
}

describe("test:bullmq", () => {
  it("runs the tests against a cluster, and returns their exit code", async ({ skip }) => {
    skip(!(await isFree(PORT)), `port ${PORT} is in use`);
    const { code, stdout } = await run(createClone(), "--replicas", "1", "tests/queue.test.ts");
    expect(stdout).toContain("tests/queue.test.ts :1");
    expect(code).toBe(1);
    expect(await isFree(PORT)).toBe(true);
  });

  it("does not run the tests against another server", async () => {
    // If another program has the port already, the test uses that program as the server.
    const other = createServer();
    await new Promise((resolve) => other.once("error", resolve).listen(PORT, "127.0.0.1", () => resolve(undefined)));
    atEnd(() => other.close());
    expect(await run(createClone())).toEqual({ code: 2, stdout: "", stderr: expect.stringContaining("is in use") });
  });

  it("says how to prepare the clone", async () => {
    expect(await run(temporaryDirectory("empty"))).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("pretest"),
    });
  });
});
