// Goes from page to page on one cluster, in one terminal. So each page must work after the keys, users and changes of the
// pages before it. Only ports are replaced; `scripts/first-hour.all.test.ts` runs the installations and the kills.
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { blocksOf, consoleExamples, outputPattern } from "./console-examples.ts";
import { openShell, readPage } from "./page-shell.ts";

const hasRedisCli = spawnSync("redis-cli", ["--version"]).status === 0;
const ROOT = join(import.meta.dirname, "../../../..");
const POLL = { timeout: 120_000, interval: 500 };
/**
 * Matches the ports of replicas as the documentation shows them: 7001, 8001 and 9001 for the first replica, 7002, 8002 and 9002
 * for the second, and so on.
 */
const PORT = /\b([789]00)([1-4])\b/g;
const PROXY_PORT = /\b6380\b/g;

/** Returns the section of a documentation page that has this heading, up to the next heading. */
const sectionOf = (path: string, heading: string): string =>
  readPage(path)
    .split(/^#+ /m)
    .find((text) => text.startsWith(`${heading}\n`))!;

async function openTerminal() {
  const shell = await openShell();
  const variables = join(shell.directory, "variables");
  writeFileSync(variables, "");
  const withPorts = (text: string): string =>
    text
      .replace(PORT, (_, base, nth) => `${shell.port(10 * base, Number(nth))}`)
      .replace(PROXY_PORT, (port) => `${Number(port) + shell.offset}`);
  /**
   * Runs a shell script from a documentation page, with the page's ports replaced by those of the test. The variables for ids and
   * tokens that it sets stay set for later scripts.
   */
  const run = (script: string, folder = "."): Promise<string> =>
    shell.run(
      `. ${variables}\nset -a\n${withPorts(script)}\nexport -p | grep -E ' (ID|\\w*TOKEN|REDISCLI_AUTH)=' > ${variables} || true`,
      { folder },
    );

  return {
    run,
    directory: shell.directory,

    /**
     * Runs the commands in the `console` code blocks of this documentation text, and checks that each prints the output that the
     * text shows.
     */
    async follow(text: string): Promise<void> {
      const examples = consoleExamples(text);
      expect(examples).not.toEqual([]);
      // The output goes into a pipe, but the pages show that of a terminal.
      for (const { line, output } of examples)
        expect(await run(line.replace(/^redis-cli /, "$&--no-raw ")), line).toMatch(outputPattern(output));
    },

    start(line: string) {
      const env = { QUORATE_REDIS_LISTEN: undefined, QUORATE_HTTP_LISTEN: undefined, QUORATE_PEERS_LISTEN: undefined };
      const command = `${line.replace("npm start --", "quorate local")} --port-offset ${shell.offset}`;
      return shell.serve(command, { env, until: /Ctrl-C/ });
    },

    /**
     * Runs the command line that joins a new replica to the cluster, and waits until the replica is a member. The replica listens
     * on the ports that the test reserves for a fifth replica.
     */
    join(line: string) {
      const script = `. ${variables}\n${line.replace(/ &$/, "")}`;
      const env = { QUORATE_URL: `http://127.0.0.1:${shell.port(8000)}` };
      return shell.serve(script, { env, machine: 5, until: /promoted to a member/ });
    },

    /** Creates a project folder with these files. Its `node_modules` is that of the repository's folder `programs`. */
    makeProject(folder: string, programs: string, files: readonly (readonly [string, string])[]): void {
      for (const [name, text] of files) {
        const path = join(shell.directory, folder, name);
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, withPorts(text));
      }
      const modules = new URL(`../../../../${programs}/node_modules`, import.meta.url);
      symlinkSync(fileURLToPath(modules), join(shell.directory, folder, "node_modules"));
    },
  };
}

it.runIf(hasRedisCli)(
  "one cluster gets a lock, a user and a new member, is restored, and then takes a vote and a contract",
  { timeout: 900_000 },
  async () => {
    const { directory, follow, join, makeProject, run, start } = await openTerminal();
    const readme = readPage("README.md");
    const gettingStarted = readPage("docs/getting-started.md");
    const [, command] = /To follow all guides on one cluster, start it with `(.*?)`/.exec(gettingStarted)!;
    const first = await start(command!);

    await follow(readme);
    await follow(gettingStarted);
    makeProject("shop", "services/redis/test/programs", [["shop.mjs", blocksOf(gettingStarted, "js")[0]!]]);
    const seats = (await run(blocksOf(gettingStarted)[2]!, "shop")).match(/\d+(?= seats)/g)!.map(Number);
    expect(seats[0]! + seats[1]!).toBe(10);
    await follow(sectionOf("docs/votes.md", "Attached commands"));

    await follow(sectionOf("docs/redis.md", "Take a lock"));

    const users = readPage("docs/users.md");
    await follow(users);
    expect(await run(blocksOf(users)[0]!)).toContain("quorum");

    // The machine of r4 is lost.
    const [, pid] = /^ +r4 .* (\d+)$/m.exec(first.output())!;
    const [, data] = /Data and logs: (\S+)/.exec(first.output())!;
    await run(`mv ${data}/r4 ${data}/lost\nkill -9 ${pid}`);
    await expect.poll(first.output, POLL).toContain("r4 stays down");
    const joined = await join(blocksOf(readPage("docs/members.md"))[0]!);
    await expect.poll(() => run("quorate member list"), POLL).toMatch(/r3 +up.*\n +r6 +up/);

    const [backUp, , restore] = blocksOf(readPage("docs/backup.md"));
    await run(backUp!);
    const [create, startRestored] = restore!.split("\n");
    await run(create!);
    await Promise.all([first.stop(), joined.stop()]);
    await start(startRestored!);
    expect(await run("redis-cli -p 7002 MGET version room cart:1")).toBe("1.5\ntidy\ntea");
    expect(await run(/`(quorate call GET .*?)`/.exec(readPage("docs/backup.md"))![1]!)).toBe('"hello"');

    // Only a cluster with users has an opener to show.
    await follow(sectionOf("docs/votes.md", "Approve something").replace("  on approval", "  opener        root\n$&"));

    const [, createVoter, password] = /`(USER.SET ann PASSWORD (\S+) .*?)`/.exec(readPage("docs/votes.md"))!;
    await run(`quorate call ${createVoter}\nID=$(redis-cli -p 7001 VOTE.OPEN release "ship 1.6" 3600000)`);
    expect(await run(`redis-cli -p 7002 --user ann --pass ${password} --no-auth-warning VOTE.CAST $ID ann yes`)).toBe(
      "open",
    );

    // In a clone, these files have keys and data. The pages make the projects outside the clone.
    const made = readdirSync(directory).filter((name) => !["shop", "variables"].includes(name));
    const ignored = spawnSync("git", ["check-ignore", ...made], { cwd: ROOT, encoding: "utf8" }).stdout;
    expect(ignored.trim().split("\n")).toEqual(made);

    const ledger = readPage("docs/ledger.md");
    const files = [...blocksOf(ledger, "solidity"), ...blocksOf(ledger, "js")];
    makeProject(
      "token",
      "services/ledger/test/programs",
      files.map((text) => [/^\/\/ (\S+)/.exec(text)![1]!, text]),
    );
    const [deploy] = blocksOf(sectionOf("docs/ledger.md", "With viem"));
    expect(await run(deploy!.replace(/^npm install.*\n/, ""), "token")).toMatch(/5n$/);
  },
);
