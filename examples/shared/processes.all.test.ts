import { once } from "node:events";
import { readdirSync } from "node:fs";
import { LOADER, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";

/**
 * Returns the source of a program that runs as an example does, and sends itself SIGINT. The JavaScript expression
 * `duringCleanUp` runs while the program cleans up after that signal, before its last clean-up function.
 */
const programOf = (duringCleanUp: string): string => `
  import { setTimeout as pause } from "node:timers/promises";
  import { atEnd, temporaryDirectory } from "@quorate/test-kit";
  import { runExample } from "./processes.ts";
  await runExample(async () => {
    temporaryDirectory("example");
    atEnd(() => process.stdout.write("clean"));
    atEnd(() => (${duringCleanUp}, pause(100)));
    process.kill(process.pid, "SIGINT");
    await pause(60_000);
  });`;

it.each([
  ["a second signal", 'process.kill(process.pid, "SIGINT")'],
  ["an unhandled error", 'Promise.reject(new Error("the cluster has ended"))'],
])("an interrupted example fails, and runs all clean-ups despite %s", async (_, duringCleanUp) => {
  const cwd = import.meta.dirname;
  const TMPDIR = temporaryDirectory("examples");
  const flags = ["--conditions=@quorate/source", "--import", LOADER, "--input-type=module"];
  const example = startProcess([process.execPath, ...flags, "--eval", programOf(duringCleanUp)], {
    cwd,
    env: { ...process.env, TMPDIR },
    stdio: ["ignore", "pipe", "ignore"],
  });
  const [output, exit] = await Promise.all([example.stdout!.toArray(), once(example, "exit")]);
  expect([output.join(""), exit]).toEqual(["clean", [1, null]]);
  expect(readdirSync(TMPDIR).filter((name) => name.startsWith("quorate-"))).toEqual([]);
});
