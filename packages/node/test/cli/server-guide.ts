// Follows docs/server.md with host names, and runs a job queue and a lock with the user and the options of that page, both
// through the proxy and with Sentinel settings.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { freePorts, pause, startProcess } from "@quorate/test-kit";
import { expect } from "vitest";
import { blocksOf } from "./console-examples.ts";
import { HOST_NAMES, openShell, readPage, type Shell } from "./page-shell.ts";

const APPLICATION = new URL("../../../../services/redis/test/programs/processes/locked_jobs.mjs", import.meta.url);
const MEMBERS = ["a", "b", "c"];
const HANGS_MS = 90_000;

/** Follows docs/server.md from step 3. `program` is the path of the installed executable, and `upgrade` replaces that file. */
export async function followServerGuide(program: string, upgrade: () => Promise<void>): Promise<void> {
  const page = readPage("docs/server.md");
  const [, , create = "", , connect = "", proxy = "", , restore = ""] = blocksOf(page);
  const [signIn = "", ...setUp] = connect.split("\n").filter((line) => !line.startsWith("redis-cli"));
  const shell = await openShell({ program, hasHostNames: true });
  const start = (parent: string, at: number) =>
    shell.serve("quorate start --config quorate.yaml", { machine: at + 1, folder: `${parent}/${MEMBERS[at]}` });
  const startAll = (parent: string) => Promise.all(MEMBERS.map((_, at) => start(parent, at)));
  const copies = Object.fromEntries(MEMBERS.map((name, at) => [`root@10.0.0.${at + 1}:/var/lib/quorate`, name]));
  await shell.run(create, { names: { scp: "cp", ...copies } });
  const replicas = await startAll(".");
  await shell.run([signIn, ...setUp].join("\n"));

  const [port, metricsPort] = await freePorts(2);
  const names = { 6380: String(port), 6381: String(metricsPort) };
  const [, startProxy] = /^ExecStart=\/usr\/local\/bin\/(.*)/m.exec(readPage("deploy/systemd/quorate-proxy.service"))!;
  await shell.serve(
    proxy.replace(/^systemctl .*/m, () => `set -a; . /etc/quorate/proxy.env\n${startProxy}`),
    {
      names: { ...names, "/etc/quorate": join(shell.directory, "etc") },
      folder: "cluster",
      until: /Redis clients/,
    },
  );
  // Each application has its own database.
  const applications = blocksOf(page, "js").map((options, db) =>
    startApplication(shell, `${shell.translate(options, { names })}\noptions.db = ${db};`, `options-${db}.mjs`),
  );
  expect(applications).toHaveLength(2);
  let jobs = 0;
  const expectJobs = async (word: string): Promise<void> => {
    jobs++;
    for (const runJob of applications) expect(await runJob(word)).toBe(`${word} ${jobs}`);
  };
  await expectJobs("first");
  // The client has asked the first sentinel, which has named itself.
  await replicas[0]!.kill();
  await expectJobs("killed");
  replicas[0] = await start(".", 0);

  await upgrade();
  for (const [at, name] of MEMBERS.entries()) {
    await replicas[at]!.stop();
    await expectJobs(`without-${name}`);
    replicas[at] = await start(".", at);
  }

  await shell.run(`${signIn.replace("10.0.0.1", "10.0.0.2")}\nquorate backup monday.backup`);
  await Promise.all(replicas.map(({ stop }) => stop()));
  await shell.run(restore);
  await startAll("restored");
  await expectJobs("restored");
}

/**
 * Starts the example application with these connection options. Returns a function that runs one job and resolves with its
 * result, or with the application's error output if it hangs.
 */
function startApplication(shell: Shell, options: string, file: string): (word: string) => Promise<string> {
  const source = `import { readFileSync } from "node:fs";\n${options}\nexport { options };`;
  writeFileSync(join(shell.directory, file), source);
  const command = [process.execPath, `--import=${HOST_NAMES}`, fileURLToPath(APPLICATION), file];
  const child = startProcess(command, { cwd: shell.directory, stdio: "pipe" });
  let errors = "";
  child.stderr!.on("data", (text) => (errors = `${errors}${text}`.slice(-2000)));
  const lines = createInterface(child.stdout!)[Symbol.asyncIterator]();
  return async (word) => {
    child.stdin!.write(`${word}\n`);
    return (await Promise.race([lines.next().then(({ value }) => value), pause(HANGS_MS)])) ?? errors;
  };
}
