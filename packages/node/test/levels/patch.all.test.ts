// Installs and removes a real build with the same feature level and other counts (patch-build.ts).
import { execFile } from "node:child_process";
import { cpSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it } from "vitest";
import { run } from "../cli/run.ts";
import { stateHashesOf } from "../cluster/state-hashes.ts";
import { bundleNextBuild } from "./bundle-next-build.ts";

/** With this heap, a command may allocate 192 MiB. So only the patch stops one that makes 100 MiB of garbage. */
const nodeFlags = ["--max-old-space-size=512"];

/** A long list of results stays charged, so each pass of this script makes about 1 kB of garbage. */
const garbageScript = (passes: number): string[] => [
  "EVAL",
  "--more\nredis.call('INCR', 'done') local s = ('x'):rep(40) for i = 1, ARGV[1] do s:byte(1, -1) end",
  "0",
  String(passes),
];

let patch: string;
let passesPerMib = 0;
beforeAll(async () => {
  patch = await bundleNextBuild("patch");
  const small = new Driver({ config: { allocatedBytesPerCommand: 2 ** 20 } });
  while (small.run(...garbageScript(passesPerMib + 50)).kind !== "error") passesPerMib += 50;
}, 300_000);

async function ask(cluster: ProcessCluster, replica: number, ...words: readonly string[]): Promise<string> {
  const client = await RespClient.connect(cluster.redisPort(replica));
  return client.run(...words).finally(() => client.close());
}

/** Makes this much garbage, and returns `+` if the command succeeds, or `-` if a counter stops it. */
async function outcomeOf(cluster: ProcessCluster, replica: number, mib: number): Promise<string> {
  const reply = await ask(cluster, replica, ...garbageScript(mib * passesPerMib));
  return reply.includes("allocates more than") ? "-" : reply.startsWith("-") ? reply : "+";
}

it.each([
  { mode: "crash", replicas: 3, byzantine: 0, outcomes: "-++" },
  { mode: "Byzantine", replicas: 4, byzantine: 1, outcomes: "--+-" },
])(
  "a patch is rolled in and out in $mode mode, beside commands at the limit",
  async ({ byzantine, outcomes, replicas }) => {
    const cluster = await startProcessCluster({ byzantine, nodeFlags, replicas });
    const members = Array.from({ length: replicas }, (_, member) => member);
    const roll = async (entry: string | undefined): Promise<string> => {
      let seen = "";
      for (const member of members) {
        await cluster.stop(member);
        seen += await outcomeOf(cluster, (member + 1) % replicas, 225);
        await cluster.start(member, [], entry);
      }
      return seen;
    };
    expect([await roll(patch), await outcomeOf(cluster, 0, 100)]).toEqual([outcomes, "-"]);
    expect([await roll(undefined), await outcomeOf(cluster, 0, 100), await outcomeOf(cluster, 0, 225)]).toEqual([
      outcomes,
      "+",
      "-",
    ]);
    await waitUntil(async () => new Set(await stateHashesOf(cluster)).size === 1, "equal states of all replicas");
    for (const member of members) {
      expect(await ask(cluster, member, "GET", "done")).toBe(`"${2 * outcomes.replaceAll("-", "").length + 1}"`);
      expect(readFileSync(join(cluster.directoryOf(member), "log.jsonl"), "utf8")).not.toMatch(/"level":"error"/);
    }
  },
  600_000,
);

it.each([1, 3])(
  "after a crash of all %i members, a patch starts unless it would apply a refused command",
  async (replicas) => {
    const cluster = await startProcessCluster({ nodeFlags, replicas });
    const all = (act: (member: number) => unknown) =>
      Promise.all(Array.from({ length: replicas }, (_, member) => act(member)));
    const stateOf = (member: number): string => join(cluster.directoryOf(member), "data/state-1");
    await ask(cluster, 0, "SET", "done", "100");
    await all((member) => cluster.kill(member));
    // The test puts these states back after the next crash, so that it does not depend on the time of a flush.
    const saved = temporaryDirectory("states");
    await all((member) => cpSync(stateOf(member), join(saved, `${member}`), { recursive: true }));
    await all((member) => cluster.start(member));
    expect([await outcomeOf(cluster, 0, 225), await ask(cluster, 0, "DECRBY", "done", "10")]).toEqual(["-", ":90"]);
    await all((member) => cluster.kill(member));
    await all((member) => {
      rmSync(stateOf(member), { recursive: true });
      cpSync(join(saved, `${member}`), stateOf(member), { recursive: true });
    });

    const plan = [patch, "recover", "plan", "--config", join(cluster.directoryOf(0), "quorate.yaml")];
    await expect(promisify(execFile)(process.execPath, plan)).rejects.toMatchObject({
      code: 7,
      stderr: expect.stringContaining("run this command with the version that the cluster had"),
    });
    const { stdout } = await promisify(execFile)(process.execPath, [...plan, "--uncounted"]);
    expect(stdout).toContain("commands that the cluster has refused since then may be applied");
    const starts = all((member) => cluster.start(member, [], patch).catch(() => undefined));
    const logOf = (): string => readFileSync(join(cluster.directoryOf(0), "log.jsonl"), "utf8");
    await waitUntil(() => logOf().includes("counts-lacking"), "the advice in the log", 60_000);
    // The engine reports the wait one iteration after its log line.
    const readiness = async (): Promise<string> => (await fetch(`${cluster.httpUrl(0)}/readyz`)).text();
    await waitUntil(async () => (await readiness()).includes("with the previous version"), "the advice of /readyz");
    await all((member) => cluster.kill(member));
    await starts;

    await all((member) => cluster.start(member));
    await all(async (member) => expect(await ask(cluster, member, "GET", "done")).toBe('"90"'));
    await all((member) => cluster.stop(member));
    await all((member) => cluster.start(member));
    expect(await ask(cluster, 0, "DECRBY", "done", "10")).toBe(":80");
    await all((member) => cluster.kill(member));
    await all((member) => cluster.start(member, [], patch));
    expect([await outcomeOf(cluster, 0, 100), await ask(cluster, 0, "GET", "done")]).toEqual(["-", '"80"']);
  },
);

it("two members with a patch name the third as their reason to wait, and recover gets through their agreement", async () => {
  const cluster = await startProcessCluster({ nodeFlags });
  const logOf = (): string => readFileSync(join(cluster.directoryOf(0), "log.jsonl"), "utf8");
  const startPatched = (member: number) => cluster.start(member, [], patch).catch(() => undefined);
  await ask(cluster, 0, "SET", "done", "1");
  await Promise.all(cluster.serving.map((member) => cluster.stop(member)));
  const starts = [0, 1].map(startPatched);
  await waitUntil(() => logOf().includes("counts-lacking"), "the wait", 120_000);
  const explain = async () => (await run("explain", "--url", cluster.httpUrl(0))).stdout.replace(/\s+/g, " ");
  await waitUntil(async () => /r1 has changed its version.* start r3/.test(await explain()), "the advice");
  expect(await explain()).not.toMatch(/disk/);

  starts.push(startPatched(2));
  await waitUntil(() => logOf().includes("skip-decided"), "the agreement", 120_000);
  await Promise.all([0, 1, 2].map((member) => cluster.kill(member)));
  await Promise.all(starts);
  const plan = ["recover", "plan", "--config", join(cluster.directoryOf(0), "quorate.yaml")];
  // If the earlier version cannot apply the log, the patch must be able to.
  if ((await run(...plan)).code !== 0) await promisify(execFile)(process.execPath, [patch, ...plan]);

  await Promise.all([0, 1, 2].map((member) => cluster.start(member, [], patch)));
  expect(await (await fetch(`${cluster.httpUrl(0)}/metrics`)).text()).toContain("quorate_work_skipped_total 0\n");
  expect(logOf()).not.toMatch(/"level":"error"/);
}, 600_000);
