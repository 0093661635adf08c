// Runs the examples of votes in the README and in their guides, on five replicas, as `npm start` has.
import { execFile, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import * as client from "@quorate/client";
import * as votes from "@quorate/client/votes";
import { temporaryDirectory } from "@quorate/test-kit";
import { splitLine } from "@quorate/test-kit/driver";
import { describe, expect, it, onTestFinished } from "vitest";
import { openServers } from "../../src/run/create-replica.ts";
import { createLocalCluster } from "../../src/run/local-cluster.ts";
import { consoleExamples, outputPattern } from "./console-examples.ts";
import { start } from "./run.ts";

const hasRedisCli = spawnSync("redis-cli", ["--version"]).status === 0;
const read = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), "utf8");

/**
 * The heading of the last section of docs/votes.md. The examples in that section create users, so they need a cluster of their
 * own.
 */
const GRANTS = "## Guard a command by a vote\n";

/**
 * Runs the console examples of a documentation page on a new cluster, and checks that each prints the output that the page shows.
 * Returns the URL of a replica.
 */
async function runExamples(page: string): Promise<string> {
  const listen = { host: "127.0.0.1", port: 0 };
  const cluster = await createLocalCluster({
    replicas: 5,
    durability: "memory",
    openServers: (replica) => openServers(replica, { redis: { listen }, http: { listen } }),
  });
  onTestFinished(() => cluster.close());
  const address = (index: number, server: string): string =>
    cluster
      .replica(index)
      .status()
      .servers.find(({ name }) => name === server)!.address;
  const url = `http://${address(0, "http")}`;
  const directory = temporaryDirectory("keys");

  let id = "";

  /**
   * Runs one example line, and returns its output. `isTerminal` makes `redis-cli` print the types of replies, as it does only on
   * a terminal.
   */
  async function run(line: string, isTerminal = true): Promise<string> {
    if (line.startsWith("ID=")) {
      id = await run(line.slice("ID=$(".length, -1), false);
      return "";
    }
    const [inner, innerLine] = /\$\((.*?)\)/.exec(line) ?? [];
    if (inner !== undefined) return await run(line.replace(inner, await run(innerLine!)));
    const [program, ...words] = splitLine(line.replace("$ID", id)).map((word) =>
      word.endsWith(".pem") ? join(directory, word) : word,
    );
    if (program === "quorate") {
      const { code, output } = start(words, { env: { QUORATE_URL: url } });
      expect(await code, output.stderr).toBe(0);
      return output.stdout.trim();
    }
    const port = address(Number(words[1]) - 7001, "redis").split(":")[1]!;
    return (
      await promisify(execFile)(program!, [isTerminal ? "--no-raw" : "--raw", ...words.with(1, port)])
    ).stdout.trim();
  }

  for (const { line, output } of consoleExamples(page)) expect(await run(line), line).toMatch(outputPattern(output));
  return url;
}

describe.skipIf(!hasRedisCli)("the examples of votes", () => {
  it("in the README have at most five lines, use different replicas, and show the real output", async () => {
    const section = read("README.md")
      .split(/^## /m)
      .find((text) => text.includes("VOTE.OPEN"))!;
    const lines = consoleExamples(section).map(({ line }) => line);
    expect(lines.length).toBeLessThanOrEqual(5);
    expect(new Set(lines.map((line) => /^redis-cli -p (\d+)/.exec(line)![1])).size).toBe(3);
    await runExamples(section);
  });

  it("in the section on grants of docs/votes.md show the real output", async () => {
    await runExamples(read("docs/votes.md").split(GRANTS)[1]!);
  });

  it("in the other sections of docs/votes.md show the real output", async () => {
    const page = read("docs/votes.md").split(GRANTS)[0]!;
    const url = await runExamples(page);
    const code = /```ts\n([\s\S]*?)```/
      .exec(page)![1]!
      .replace(/^import .*$/gm, "")
      .replace("http://127.0.0.1:8001", url);
    const printed: string[] = [];
    const names = { ...client, ...votes, console: { log: (text: string) => printed.push(text) } };
    await new Function(...Object.keys(names), `return (async () => { ${code} })();`)(...Object.values(names));
    expect(printed).toEqual(["approved"]);
  });
});
