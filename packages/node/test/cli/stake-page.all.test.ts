// Runs docs/stake.md. The replicas run in this process.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as light from "@quorate/client/light";
import type { StakeReport } from "@quorate/ledger/stake";
import { freeOffset, freePorts, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { consoleExamples, outputPattern } from "./console-examples.ts";
import { readPage } from "./page-shell.ts";
import { start } from "./run.ts";

const PAGE = readPage("docs/stake.md") + readPage("docs/reference/stake.md");
const WAIT_MS = 240_000;
const OPTIONS = { timeout: 900_000 };
/**
 * The private key of the ledger's owner, which is test account 0, as docs/stake.md shows it. `NEWCOMER_KEY` is the key of test
 * account 9.
 */
const OWNER_KEY = /QUORATE_ACCOUNT_KEY=(\w+)/.exec(PAGE)![1]!;
const NEWCOMER_KEY = "0x2a871d0798f97d79848a013d4936a73bf4cc922c825d33c1cf7073dff6d409c6";

const blocksOf = (language: string): string[] =>
  [...PAGE.matchAll(new RegExp(`\`\`\`${language}\n([^\`]*)\`\`\``, "g"))].map(([, block]) => block!.trim());

/** Starts a `quorate` subcommand that does not exit by itself, and stops it when the test ends. Returns its output. */
function keepRunning(argv: readonly string[]) {
  const running = start(argv);
  onTestFinished(async () => {
    running.signal("SIGINT");
    await running.code;
  }, WAIT_MS);
  return running.output;
}

async function startLocal(flags: string, count: number) {
  const root = temporaryDirectory("stake");
  const offset = await freeOffset(count);
  const directory = join(root, "cluster");
  const where = ["--in-process", "--durability", "os", "--dir", directory, "--port-offset", `${offset}`];
  const output = keepRunning(["local", ...flags.split(" "), ...where]);
  await waitUntil(
    () => output.stdout.includes("Ctrl-C"),
    () => output.stderr,
    WAIT_MS,
  );
  const urlOf = (replica: number): string => `http://127.0.0.1:${8000 + offset + replica}`;
  const env: Record<string, string> = { QUORATE_URL: urlOf(1), QUORATE_ACCOUNT_KEY: OWNER_KEY };
  /**
   * Runs a `quorate` command line, and returns its standard output and standard error together. It retries while the replica is
   * unavailable, which happens briefly when a replica changes its role.
   */
  const quorate = async (line: string, more: Record<string, string> = {}): Promise<string> => {
    const { code, output } = start(line.replace(/^quorate /, "").split(" "), { env: { ...env, ...more } });
    return (await code) === EXIT.unavailable ? await quorate(line, more) : (output.stdout + output.stderr).trim();
  };
  const prints = async (line: string, pattern: RegExp, more?: Record<string, string>): Promise<void> => {
    let printed = "";
    const matches = async () => pattern.test((printed = await quorate(line, more)));
    await waitUntil(matches, () => `${line}: ${pattern}, but it prints\n${printed}`, WAIT_MS);
  };
  /**
   * Runs the two commands of docs/stake.md that register a candidate and start its replica. It substitutes free ports, and
   * shortens the time for which the stake is locked to one that the local cluster allows.
   */
  const runCandidate = async (): Promise<void> => {
    const [register, run] = blocksOf("sh")[1]!
      .replace(/(--dir |--config |--account )/g, `$1${root}/`)
      .replace("http://10.0.0.1:8001", urlOf(1))
      .replace("30d", "30m")
      .split("\n") as [string, string];
    const [peers, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    writeFileSync(join(root, "bonding.key"), NEWCOMER_KEY);
    const ports = `--peers-listen ${peers} --http-listen ${http} --redis-listen off`;
    expect(await quorate(`${register} ${ports}`)).toContain("paris is a candidate");
    keepRunning(run.split(" ").slice(1));
    await prints("stake list", /paris +member +1000 /);
  };
  return { directory, env, offset, prints, quorate, runCandidate, urlOf };
}

it("the commands and the light client of docs/stake.md show the real output", OPTIONS, async () => {
  const { directory, prints, quorate, urlOf } = await startLocal(blocksOf("sh")[0]!.replace("npm start -- ", ""), 7);
  const [, bond, list, plan] = consoleExamples(PAGE);
  for (const { line, output } of [bond!, plan!]) expect(await quorate(line), line).toMatch(outputPattern(output));
  await prints(list!.line, new RegExp(outputPattern(list!.output).source.replace(/\$$/, "")));

  const { transaction } = JSON.parse(await quorate("stake unbond 50 r7 --json"));
  expect(await quorate("stake show")).toMatch(/r7 +150 +1800 s +225 [\s\S]*r7 +50 /);
  expect(await quorate("stake bond 1 r7 --lock 30d")).toContain("give a --lock from 30m to 1h");
  expect(await quorate("stake withdraw")).toContain("no tokens are released yet");
  expect(await quorate("stake claim r7")).toContain("there is nothing to move");

  const code = blocksOf("js")[0]!
    .replace(/^import .*$/gm, "")
    .replace('"genesis.json"', JSON.stringify(join(directory, "genesis.json")))
    .replace(/http:\/\/10\.0\.0\.(\d):8001/g, (_, replica) => urlOf(Number(replica)));
  const names = { ...light, readFileSync, transactionHash: transaction };
  const example = `return (async () => { ${code}; await source.update(); return [status, logs.length]; })();`;
  expect(await new Function(...Object.keys(names), example)(...Object.values(names))).toEqual(["success", 1]);
});

it("quorate init takes the file of docs/stake.md", async () => {
  const root = temporaryDirectory("stake");
  writeFileSync(join(root, "ledger.json"), blocksOf("json")[0]!);
  const members = ["--members", ["a", "b", "c", "d"].map((name, at) => `${name}=127.0.0.1:${9001 + at}`).join()];
  const { code, output } = start([
    "init",
    ...members,
    "--ledger",
    join(root, "ledger.json"),
    "--dir",
    join(root, "new"),
  ]);
  expect(await code, output.stderr).toBe(0);
});

it(
  "in signed-command mode, a key user stakes at any replica, and a bound user writes while its replica has a seat",
  OPTIONS,
  async () => {
    const { directory, env, offset, prints, quorate, runCandidate, urlOf } = await startLocal(
      "--ledger --candidates 4 --admin",
      4,
    );
    expect(await quorate("stake list")).toContain("QUORATE_TOKEN");
    env["QUORATE_USER_KEY"] = join(directory, "admin.key");
    const token = "7c1f0e9a52d84b36".repeat(2);
    expect(await quorate(`call USER.SET shop MEMBER r4 TOKEN ${token} +@read +@write +@pubsub`)).toBe("OK");
    const atR4 = { QUORATE_URL: urlOf(4) };
    const asShop = { ...atR4, QUORATE_USER_KEY: "", QUORATE_USER: "shop", QUORATE_TOKEN: token };
    await prints("call SET a 1", /^OK$/, asShop);

    await runCandidate();
    await prints("call SET a 2", /NOPERM .*observers forward only the commands of key users/, asShop);
    expect(await quorate("call GET a", asShop)).toMatch(/^"\d"$/);
    // The subscribers of a candidate without a seat count too.
    const subscriber = await RespClient.connect(7004 + offset);
    await subscriber.run("AUTH", "shop", token);
    await subscriber.run("SUBSCRIBE", "news");
    await prints("call PUBSUB NUMSUB news", /\(integer\) 1$/);
    expect(await quorate("stake bond 500 r4", atR4)).toContain("500 ether are bonded");
    await prints("call SET a 3", /^OK$/, asShop);
    expect(await quorate("stake bond 1 paris", asShop)).toContain("1 ether are bonded");

    // The tokens stay visible after their candidate has left.
    await quorate("stake unbond 1000", { QUORATE_ACCOUNT_KEY: NEWCOMER_KEY });
    const hasLeft = async () => !(JSON.parse(await quorate("stake list --json")) as StakeReport).candidates[4];
    await waitUntil(hasLeft, "paris to leave", WAIT_MS);
    expect(await quorate("stake show")).toMatch(/0xa0ee7a\w+ \(has left\) +1 /);
  },
);
