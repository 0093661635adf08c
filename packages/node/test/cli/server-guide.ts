// Follows docs/server.md with host names, and runs a job queue and a lock with the user and the options of that page.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { pause, startProcess } from "@quorate/test-kit";
import { expect } from "vitest";
import { blocksOf } from "./console-examples.ts";
import { HOST_NAMES, openShell, readPage, type Shell } from "./page-shell.ts";

const APPLICATION = new URL("../../../../services/redis/test/programs/processes/locked_jobs.mjs", import.meta.url);
const MEMBERS = ["a", "b", "c"];
const HANGS_MS = 90_000;

/** Follows docs/server.md from start to end. `program` is the path of the installed `quorate` command. */
export async function followServerGuide(program: string): Promise<void> {
  const page = readPage("docs/server.md");
  const [, , create = "", , connect = "", , restore = ""] = blocksOf(page);
  const [signIn = "", ...setUp] = connect.split("\n").filter((line) => !line.startsWith("redis-cli"));
  const shell = await openShell({ program, hasHostNames: true });
  const startAll = (parent: string) =>
    Promise.all(
      MEMBERS.map((name, at) =>
        shell.serve("quorate start --config quorate.yaml", { machine: at + 1, folder: `${parent}/${name}` }),
      ),
    );
  const copies = Object.fromEntries(MEMBERS.map((name, at) => [`root@10.0.0.${at + 1}:/var/lib/quorate`, name]));
  await shell.run(create, { names: { scp: "cp", ...copies } });
  const replicas = await startAll(".");
  await shell.run([signIn, ...setUp].join("\n"));

  const runJob = startApplication(shell, blocksOf(page, "js")[0]!);
  expect(await runJob("first")).toBe("first 1");
  // The client has asked the first sentinel, which has named itself.
  await replicas[0]!.kill();
  expect(await runJob("killed")).toBe("killed 2");

  await shell.run(`${signIn.replace("10.0.0.1", "10.0.0.2")}\nquorate backup monday.backup`);
  await Promise.all(replicas.map(({ stop }) => stop()));
  await shell.run(restore);
  await startAll("restored");
  expect(await runJob("restored")).toBe("restored 3");
}

/**
 * Starts the example application with these connection options. Returns a function that runs one job and resolves with its
 * result, or with the application's error output if it hangs.
 */
function startApplication(shell: Shell, options: string): (word: string) => Promise<string> {
  const source = `import { readFileSync } from "node:fs";\n${shell.translate(options)}\nexport { options };`;
  writeFileSync(join(shell.directory, "options.mjs"), source);
  const command = [process.execPath, `--import=${HOST_NAMES}`, fileURLToPath(APPLICATION)];
  const child = startProcess(command, { cwd: shell.directory, stdio: "pipe" });
  let errors = "";
  child.stderr!.on("data", (text) => (errors = `${errors}${text}`.slice(-2000)));
  const lines = createInterface(child.stdout!)[Symbol.asyncIterator]();
  return async (word) => {
    child.stdin!.write(`${word}\n`);
    return (await Promise.race([lines.next().then(({ value }) => value), pause(HANGS_MS)])) ?? errors;
  };
}
