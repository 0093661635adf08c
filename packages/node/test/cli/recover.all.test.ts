// Follows docs/recover.md after a quorum of disks is lost, and counts the data.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { printAddress } from "@quorate/server";
import { atEnd, freePorts, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { parse, stringify } from "yaml";
import { outputPattern } from "./console-examples.ts";
import { type Run, run, start } from "./run.ts";

const page = readFileSync(new URL("../../../../docs/recover.md", import.meta.url), "utf8");

/**
 * Finds the example in docs/recover.md that runs `quorate` with the subcommand `verb`. Returns its arguments, with the
 * replacements in `names`, and a pattern for the output that the page shows.
 */
function example(verb: string, names: Readonly<Record<string, string>>) {
  const [, line = "", output = ""] = new RegExp(
    `^\\w+\\$ quorate (${verb}.*?)(?: &)?\n([^$\`]*?)^(?:\\w+\\$|\`)`,
    "m",
  ).exec(page)!;
  return { argv: line.split(" ").map((word) => names[word] ?? word), output: outputPattern(output.trim()) };
}

async function follow(verb: string, names: Readonly<Record<string, string>>): Promise<void> {
  const { argv, output } = example(verb, names);
  const { code, stderr, stdout } = await run(...argv);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  expect(stdout.trim().replace(/ {2,}/g, "  ")).toMatch(new RegExp(output.source.replace(/ {2,}/g, "  ")));
}

async function serve(
  ...argv: readonly string[]
): Promise<{ readonly replica: Run; readonly port: number; readonly url: string }> {
  const [port = 0, http] = await freePorts(2);
  const replica = start([...argv, "--redis-listen", `127.0.0.1:${port}`, "--http-listen", `127.0.0.1:${http}`]);
  atEnd(async () => {
    replica.signal("SIGTERM");
    await replica.code;
  });
  await replica.sent("ready");
  return { replica, port, url: `http://127.0.0.1:${http}` };
}

/** Starts one writer for each replica, which appends numbers to a list until its first error. */
function write(cluster: ProcessCluster, replicas: readonly number[]) {
  const acknowledged = replicas.map((): string[] => []);
  const loops = replicas.map(async (replica, writer) => {
    const client = await RespClient.connect(cluster.redisPort(replica));
    for (let count = 0; ; count++) {
      const reply = await client.run("RPUSH", "list", `${writer}/${count}`).catch(() => "-closed");
      if (reply.startsWith("-")) return;
      acknowledged[writer]!.push(`${writer}/${count}`);
    }
  });
  const progress = async (): Promise<void> => {
    const goal = acknowledged.flat().length + 200;
    await waitUntil(() => acknowledged.flat().length >= goal, "writes", 60_000);
  };
  return { acknowledged, progress, ended: Promise.all(loops) };
}

async function listAt(port: number, ...first: readonly string[]): Promise<readonly string[]> {
  const client = await RespClient.connect(port);
  for (const command of first) expect(await client.run(...command.split(" "))).toBe("OK");
  client.send(["LRANGE", "list", "0", "-1"]);
  const { value } = await client.wire();
  client.close();
  if (value === null || typeof value === "string") throw new Error(`LRANGE has failed: ${value}`);
  return value.map((item) => String(item.value));
}

/** Returns the hash of each data file in a directory, keyed by its path. */
function dataIn(directory: string): Readonly<Record<string, string>> {
  const paths = readdirSync(directory, { recursive: true, encoding: "utf8" });
  const hashOf = (path: string) =>
    createHash("sha256")
      .update(readFileSync(join(directory, path)))
      .digest("hex");
  return Object.fromEntries(
    paths.filter((path) => /\.log$|data\.mdb$|ends$|meta\.json$/.test(path)).map((path) => [path, hashOf(path)]),
  );
}

const configOf = (cluster: ProcessCluster, replica: number): string =>
  join(cluster.directoryOf(replica), "quorate.yaml");

it("after two of three members are lost, recover keeps all that the survivor had applied, and refuses a returning member", async () => {
  const cluster = await startProcessCluster();
  const writers = write(cluster, [0, 0, 1, 2]);
  await writers.progress();
  await cluster.rotateKey(0);
  await writers.progress();
  await Promise.all([cluster.kill(1), cluster.kill(2)]);
  const log = (replica: number): string => readFileSync(join(cluster.directoryOf(replica), "log.jsonl"), "utf8");
  const explain = async (replica: number) => (await run("explain", "--url", cluster.httpUrl(replica))).stdout;
  await waitUntil(async () => (await explain(0)).includes("no quorum"), "the loss of the quorum");
  const applied = await listAt(cluster.redisPort(0), "READ.MODE STALE");
  const directory = join(temporaryDirectory("recover"), "recovered");
  const config = join(directory, "quorate.yaml");
  const names = { "quorate.yaml": configOf(cluster, 0), recovered: directory, "recovered/quorate.yaml": config };
  expect((await run(...example("recover plan", names).argv)).code).toBe(9);
  await cluster.kill(0);
  await writers.ended;

  const data = join(cluster.directoryOf(0), "data");
  const before = dataIn(data);
  await follow("recover plan", names);
  await follow("recover apply", names);
  // An interruption leaves the first files, and the draft of the next one.
  const files = ["initial-state", "key.pem", "genesis.json", "data", "quorate.yaml"];
  for (const [at, interrupted] of files.entries()) {
    for (const name of files.slice(at)) rmSync(join(directory, name), { recursive: true });
    if (interrupted !== "data") writeFileSync(join(directory, `${interrupted}.draft`), "half");
    await follow("recover apply", names);
    expect(readdirSync(directory).sort()).toEqual(files.toSorted());
  }
  expect(dataIn(data)).toEqual(before);
  await expect(cluster.start(0)).rejects.toThrow(/ended with 7.*has continued .* as a new cluster/s);
  const second = await run("recover", "apply", "--config", configOf(cluster, 0), "--dir", `${directory}-2`);
  expect(second).toMatchObject({ code: 1, stderr: expect.stringContaining(`continue in ${directory} already`) });

  const first = await serve(...example("start", names).argv);
  const kept = await listAt(first.port);
  expect(kept.slice(0, applied.length)).toEqual(applied);
  expect(new Set(kept).size).toBe(kept.length);
  expect(kept).toEqual(expect.arrayContaining(writers.acknowledged.slice(0, 2).flat()));

  // It does not become ready.
  void cluster.start(1).catch(() => undefined);
  await waitUntil(() => log(1).includes("cluster superseded"), "the refusal in the log");
  expect(await explain(1)).toMatch(/r1 has continued as a new cluster.*stop this replica.*quorate member add/s);
  expect(first.replica.output.stderr).toContain("wrong-cluster");
  await cluster.kill(1);

  const { stdout } = await run(...example("member add", names).argv, "--url", first.url);
  const joining = { TOKEN: stdout.trimEnd().split("\n").at(-1)!, new: `${directory}-joined` };
  const [peer] = await freePorts(1);
  const joined = await serve(...example("join", joining).argv, "--peers-listen", `127.0.0.1:${peer}`);
  expect(await listAt(joined.port)).toEqual(kept);
  expect(await run(...example("recover apply", names).argv)).toMatchObject({ code: 0 });
  expect(await listAt(first.port)).toEqual(kept);
});

it("recover names the newest of several survivors, and keeps what it has acknowledged before kill -9", async () => {
  const cluster = await startProcessCluster({ replicas: 5 });
  const writers = write(cluster, [1, 1, 1, 2]);
  await writers.progress();
  await cluster.kill(0);
  const directory = join(temporaryDirectory("recover"), "recovered");
  const apply = (replica: number, ...flags: readonly string[]) =>
    run("recover", "apply", "--config", configOf(cluster, replica), "--dir", directory, ...flags);
  expect(await apply(0)).toMatchObject({ code: 1, stderr: expect.stringContaining("r2 still runs at") });
  await writers.progress();
  await Promise.all([1, 2, 3, 4].map((replica) => cluster.kill(replica)));
  await writers.ended;

  const reports: string[] = [];
  for (const replica of [0, 1, 2]) {
    reports.push(join(cluster.directoryOf(replica), "plan.json"));
    writeFileSync(
      reports[replica]!,
      (await run("recover", "plan", "--config", configOf(cluster, replica), "--json")).stdout,
    );
  }
  expect((await apply(0, "--with", reports[1]!)).stderr).toContain("r2 has newer data than r1");
  expect((await apply(1, "--with", ...reports)).stderr).toContain("a quorum has its data (r1, r2, r3)");
  expect((await apply(1, "--with", configOf(cluster, 0))).code).toBe(2);
  expect(existsSync(directory)).toBe(false);

  expect(await apply(1, "--with", reports[0]!)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("newest survivor: r2"),
  });
  const kept = await listAt((await serve("start", "--config", join(directory, "quorate.yaml"))).port);
  expect(new Set(kept).size).toBe(kept.length);
  expect(kept).toEqual(expect.arrayContaining(writers.acknowledged.slice(0, 3).flat()));
});

it("the recovered cluster starts although the old settings name the old cluster and its Byzantine stake", async () => {
  const cluster = await startProcessCluster({ replicas: 1 });
  const writers = write(cluster, [0]);
  await writers.progress();
  await cluster.kill(0);
  await writers.ended;
  const root = temporaryDirectory("recover");
  const secret = join(root, "secret");
  const directory = join(root, "recovered");
  writeFileSync(secret, "s".repeat(64), { mode: 0o600 });
  const idIn = (folder: string): string => JSON.parse(readFileSync(join(folder, "genesis.json"), "utf8")).clusterId;
  const members = { r1: printAddress(cluster.peerAddress(0)) };
  const added = {
    minimum: { byzantine: 1 },
    join: { secret, members, cluster: idIn(cluster.directoryOf(0)), restore: "old.backup" },
  };
  writeFileSync(configOf(cluster, 0), stringify({ ...parse(readFileSync(configOf(cluster, 0), "utf8")), ...added }));
  const applied = await run("recover", "apply", "--config", configOf(cluster, 0), "--dir", directory, "--force");
  expect(applied).toMatchObject({ code: 0 });
  const config = join(directory, "quorate.yaml");
  const settings = parse(readFileSync(config, "utf8"));
  expect([settings.minimum, settings.join]).toEqual([undefined, { secret, members, cluster: idIn(directory) }]);
  const { port } = await serve("start", "--config", config);
  expect(await listAt(port)).toEqual(expect.arrayContaining(writers.acknowledged[0]!));
});
