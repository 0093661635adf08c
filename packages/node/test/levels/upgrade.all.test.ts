// Follows docs/upgrades.md with two real builds: this one, and one with a higher level (next-build.ts).

import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { connect } from "@quorate/client";
import { LEVEL_MAX } from "@quorate/core";
import { atEnd, RespClient, temporaryDirectory, waitUntil, yieldToStarts } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it } from "vitest";
import { consoleExamples, outputPattern } from "../cli/console-examples.ts";
import { run } from "../cli/run.ts";
import { bundleNextBuild } from "./bundle-next-build.ts";

const root = join(import.meta.dirname, "../../../..");
const OLD = LEVEL_MAX;
const NEW = LEVEL_MAX + 1;

let next: string;
beforeAll(async () => {
  next = await bundleNextBuild();
});

/** The console examples of docs/upgrades.md, with the page's levels 1 and 2 replaced by the levels of the two builds. */
const examples = consoleExamples(
  readFileSync(join(root, "docs/upgrades.md"), "utf8").replace(
    /(?<=[Ll]evel | {3})[12]\b/g,
    (level) => `${OLD + Number(level) - 1}`,
  ),
);

async function follow(example: number, url: string): Promise<void> {
  const { line, output } = examples[example]!;
  const { stderr, stdout } = await run(...line.split(" ").slice(1), "--url", url);
  expect((stdout + stderr).trim()).toMatch(outputPattern(output));
}

async function ask(cluster: ProcessCluster, replica: number, ...lines: readonly string[]): Promise<string[]> {
  const client = await RespClient.connect(cluster.redisPort(replica));
  const replies: string[] = [];
  for (const line of lines) replies.push(await client.run(...line.split(" ")));
  client.close();
  return replies;
}

async function install(cluster: ProcessCluster, replica: number, entry?: string): Promise<void> {
  await cluster.stop(replica);
  await cluster.start(replica, [], entry);
}

/** Starts clients with default settings that increment a counter, and read back the values that they have set. */
async function startLoad(urls: readonly string[]) {
  const load = { rounds: 0, errors: [] as unknown[], isStopped: false };
  const clients = await Promise.all(
    Array.from({ length: 3 }, (_, at) => connect([...urls.slice(at % 3), ...urls.slice(0, at % 3)])),
  );
  const loops = clients.map(async (client, at) => {
    for (let count = 0; !load.isStopped; count++, load.rounds++) {
      await client.incr("rounds");
      await client.command("SET", `key:${at}`, `value ${count}`);
      expect(await client.get(`key:${at}`)).toBe(`value ${count}`);
      await yieldToStarts();
    }
  });
  const ended = Promise.all(loops.map((loop) => loop.catch((error: unknown) => load.errors.push(error))));
  const stop = async (): Promise<typeof load> => {
    load.isStopped = true;
    await ended;
    await Promise.all(clients.map((client) => client.close()));
    return load;
  };
  atEnd(stop);
  const progress = async (): Promise<void> => {
    const goal = load.rounds + 30;
    await waitUntil(() => load.rounds >= goal || load.errors.length > 0, "the clients", 60_000);
    expect(load.errors).toEqual([]);
  };
  return { progress, stop, client: clients[0]! };
}

/** Returns a line for each file and folder in a directory, with its name, its modification time and a hash of its content. */
function contentOf(directory: string): readonly string[] {
  return [".", ...readdirSync(directory, { recursive: true, encoding: "utf8" })].map((name) => {
    const stat = statSync(join(directory, name));
    const hash = createHash("sha256").update(stat.isFile() ? readFileSync(join(directory, name)) : "");
    return `${name} ${stat.mtimeMs} ${hash.digest("hex")}`;
  });
}

const LACKS_LEVEL = new RegExp(`ended with 7.*has feature level ${NEW}.*install a newer version`, "s");

async function expectRefusal(cluster: ProcessCluster, replica: number): Promise<void> {
  const data = join(cluster.directoryOf(replica), "data");
  const before = contentOf(data);
  await expect(cluster.start(replica)).rejects.toThrow(LACKS_LEVEL);
  expect(contentOf(data)).toEqual(before);
}

it("a cluster is upgraded, rolled back and raised under load, and no client sees an error", async () => {
  const cluster = await startProcessCluster();
  const [url = "", ...others] = [0, 1, 2].map((replica) => cluster.httpUrl(replica));
  const load = await startLoad([url, ...others]);
  const probes = ["SET old a", "STRLEN old", "GET old LENGTH", "GREET you", "GREET", "COMMAND INFO GREET"];
  const nested = ["EVAL return(redis.pcall('GREET','you')) 0", "MULTI", "GREET you", "EXEC"];
  const before = await ask(cluster, 0, ...probes, ...nested);
  expect(before.slice(0, 2)).toEqual(["OK", ":1"]);
  const step = async (replica: number, entry?: string): Promise<void> => {
    await install(cluster, replica, entry);
    await load.progress();
    for (const each of [0, 1, 2]) expect(await ask(cluster, each, ...probes, ...nested)).toEqual(before);
  };

  await step(0, next);
  await step(1, next);
  await follow(0, url);
  await step(2, next);
  expect((await run("explain", "--url", url)).stdout).toContain("run quorate level raise");
  await cluster.stop(2);
  await waitUntil(async () => (await run("level", "--url", url)).stdout.includes("down"), "the loss of the link");
  expect(await run("level", "raise", "--url", url)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("start r3 first"),
  });
  await cluster.start(2);
  await load.progress();
  await follow(2, url);
  expect(await ask(cluster, 2, `LEVEL.RAISE ${NEW}`)).toEqual([expect.stringContaining("first upgrade and start r3")]);
  await step(2, next);
  expect(await load.client.level()).toEqual({ level: OLD, possible: NEW, members: { r1: NEW, r2: NEW, r3: NEW } });
  const connected = await RespClient.connect(cluster.redisPort(0));
  await follow(1, url);
  await load.progress();

  for (const each of [0, 1, 2]) {
    const replies = await ask(cluster, each, "GET old", "SET new a", "STRLEN new", "GET new LENGTH", "GREET you");
    expect(replies).toEqual(['"a"', "STORED", ":2", ":1", '"hello you"']);
  }
  for (const line of ["MULTI", "GREET you"]) await connected.run(...line.split(" "));
  expect(await connected.run("EXEC")).toBe('["hello you"]');
  expect(await (await fetch(`${url}/metrics`)).text()).toContain(`quorate_level ${NEW}`);
  await cluster.kill(1);
  await expectRefusal(cluster, 1);
  await cluster.start(1, [], next);
  await load.progress();
  const { errors, rounds } = await load.stop();
  expect(errors).toEqual([]);
  expect(await ask(cluster, 1, "GET rounds")).toEqual([`"${rounds}"`]);
});

it("the earlier build stops at a raise that it has missed, and refuses to join, restore and recover", async () => {
  const cluster = await startProcessCluster();
  const url = cluster.httpUrl(0);
  const directory = temporaryDirectory("upgrade");
  for (const replica of [0, 1, 2]) await install(cluster, replica, next);
  await cluster.stop(2);
  expect((await run("level", "raise", "--force", "--url", url)).code).toBe(0);
  expect(await ask(cluster, 0, "SET k v")).toEqual(["STORED"]);

  // It can be ready for a moment, before it has fetched the commit.
  await cluster.start(2).catch(() => undefined);
  await waitUntil(() => cluster.process(2).exitCode === 7, "the end of the earlier build");
  expect(readFileSync(join(cluster.directoryOf(2), "log.jsonl"), "utf8")).not.toMatch(/skip|cannot be applied/);
  await expectRefusal(cluster, 2);
  await cluster.start(2, [], next);
  expect(await ask(cluster, 2, "GET k")).toEqual(['"v"']);

  const refused = { code: 7, stderr: expect.stringContaining(`has feature level ${NEW}`) };
  const token = (await run("member", "add", "r4", "--url", url)).stdout.trimEnd().split("\n").at(-1)!;
  expect(await run("join", token, "--dir", join(directory, "r4"))).toMatchObject(refused);
  expect((await run("member", "list", "--url", url)).stdout).toMatch(/r4 +invited/);

  const backup = join(directory, "backup");
  await run("backup", backup, "--url", url);
  const restore = ["restore", backup, "--members", "a=127.0.0.1:9001", "--dir", join(directory, "restored")];
  expect(await run(...restore)).toMatchObject(refused);
  await promisify(execFile)(process.execPath, [next, ...restore]);
  expect(await run("start", "--config", join(directory, "restored/a/quorate.yaml"))).toMatchObject(refused);

  await cluster.kill(0);
  expect(await run("recover", "plan", "--config", join(cluster.directoryOf(0), "quorate.yaml"))).toMatchObject(refused);
});

it("an upgraded observer is ready before the raise, and one of the earlier build makes the raise need --force", async () => {
  const cluster = await startProcessCluster({ replicas: 1 });
  const url = cluster.httpUrl(0);
  const observer = await cluster.add("OBSERVER");
  await install(cluster, 0, next);
  expect(await run("level", "raise", "--url", url)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("stops at the raise; upgrade r2 first"),
  });
  await install(cluster, observer, next);
  expect((await run("level", "--url", url)).stdout).toMatch(new RegExp(`r2 +${NEW} +observer`));
  expect((await run("level", "raise", "--url", url)).code).toBe(0);
  expect(await ask(cluster, observer, "SET k v")).toEqual(["STORED"]);
});

it("in Byzantine mode, clients get equal answers of both builds, and a vote of the operators raises the level", async () => {
  const cluster = await startProcessCluster({ replicas: 4 });
  const urls = [0, 1, 2, 3].map((replica) => cluster.httpUrl(replica));
  const keyFile = join(temporaryDirectory("operator"), "key.pem");
  const key = (await run("key", "make", keyFile)).stdout.trim();
  const enter = async () => (await ask(cluster, 0, `MEMBER.FAULTS 0 1 OPERATORS MAJORITY ${key}`))[0] === ":1";
  await waitUntil(enter, "Byzantine mode", 60_000);
  for (const replica of [0, 1]) await install(cluster, replica, next);
  const client = await connect(urls, { byzantine: 1 });
  atEnd(() => client.close());
  expect(await client.command("SET", "k", "v")).toBe("OK");
  await expect(client.command("GREET", "you")).rejects.toThrow("unknown command");
  for (const replica of [2, 3]) await install(cluster, replica, next);

  await expect(client.raiseLevel(NEW)).rejects.toThrow("only a vote of the operators");
  const { stdout } = await run("level", "raise", "--url", urls[3]!, "--force");
  const vote = /vote cast (\d+) yes/.exec(stdout)![1]!;
  expect((await client.level()).level).toBe(OLD);
  expect((await run("vote", "cast", vote, "yes", "--key", keyFile, "--url", urls.join())).stdout).toContain("approved");
  expect((await client.level()).level).toBe(NEW);
  expect(await client.command("SET", "k", "v")).toBe("STORED");
});
