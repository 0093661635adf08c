// Real replicas with planted defects, under load: they skip the work, or copy the state of a replica that has finished it.
import { once } from "node:events";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "@quorate/client";
import { makeEncryptionKey } from "@quorate/replica";
import { atEnd, pause, RespClient, scaled, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import {
  type ProcessCluster,
  type ProcessClusterOptions,
  startProcessCluster,
} from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it } from "vitest";
import { blocksOf, consoleExamples, outputPattern } from "../cli/console-examples.ts";
import { run } from "../cli/run.ts";
import { stateHashesOf } from "../cluster/state-hashes.ts";
import { bundleNextBuild } from "../levels/bundle-next-build.ts";
import { bundleDefectiveBuild, keepRestarting } from "./defects.ts";

const SKIPPED = /the cluster has skipped this work/;
const WAIT_MS = 240_000;
/** The long runs have the default limit of the watchdog, so that their pauses are those that an operator sees. */
const WATCHDOG = scaled({ small: ["--watchdog-limit", "4"], all: ["--watchdog-limit", "4"], long: [] });

let entry: string;
beforeAll(async () => {
  entry = await bundleDefectiveBuild();
});

const startDefective = (options: ProcessClusterOptions = {}): Promise<ProcessCluster> =>
  startProcessCluster({
    entry,
    flags: WATCHDOG,
    nodeFlags: ["--max-old-space-size=512"],
    readyMs: WAIT_MS,
    ...options,
  });

const configOf = (cluster: ProcessCluster, replica: number): string =>
  join(cluster.directoryOf(replica), "quorate.yaml");
const logOf = (cluster: ProcessCluster, replica: number): string =>
  readFileSync(join(cluster.directoryOf(replica), "log.jsonl"), "utf8");

async function ask(cluster: ProcessCluster, replica: number, line: string): Promise<string> {
  const client = await RespClient.connect(cluster.redisPort(replica));
  return await client.run(...line.split(" ")).finally(() => client.close());
}

const explain = async (cluster: ProcessCluster, replica: number): Promise<string> =>
  (await run("explain", "--url", cluster.httpUrl(replica))).stdout.replace(/\s+/g, " ");

/** Adds numbers to a set through all replicas. `stop` checks that the set has each acknowledged number, and returns the longest pause. */
function startLoad(cluster: ProcessCluster) {
  const acknowledged: string[] = [];
  let isStopped = false;
  let lastAt = performance.now();
  let pauseMs = 0;
  const loop = (async () => {
    for (let count = 0; !isStopped; count++, await pause(20)) {
      const reply = await ask(cluster, count % cluster.size, `SADD load ${count}`).catch(() => "");
      if (reply !== ":1") continue;
      acknowledged.push(String(count));
      pauseMs = Math.max(pauseMs, performance.now() - lastAt);
      lastAt = performance.now();
    }
  })();
  atEnd(() => void (isStopped = true));
  return async function stop(): Promise<number> {
    const before = acknowledged.length;
    await waitUntil(() => acknowledged.length > before + cluster.size, "writes after the skip", WAIT_MS);
    isStopped = true;
    await loop;
    for (const replica of cluster.serving)
      expect(await ask(cluster, replica, `SMISMEMBER load ${acknowledged.join(" ")}`)).not.toMatch(/\b0\b/);
    return pauseMs;
  };
}

/** Resolves when each replica serves, and all have skipped this much work. */
async function hasSkipped(cluster: ProcessCluster, count: number): Promise<void> {
  const isDone = async (replica: number): Promise<boolean> =>
    (await (await fetch(`${cluster.httpUrl(replica)}/metrics`)).text()).includes(
      `quorate_work_skipped_total ${count}\n`,
    );
  const areDone = async () =>
    cluster.serving.length === cluster.size && (await Promise.all(cluster.serving.map(isDone))).every(Boolean);
  await waitUntil(() => areDone().catch(() => false), `${count} skips`, WAIT_MS);
}

const haveEqualStates = (cluster: ProcessCluster) =>
  waitUntil(async () => new Set(await stateHashesOf(cluster)).size === 1, "equal states");

const TRIGGERS = {
  command: (defect: string) => `SET defect:${defect} now`,
  timer: (defect: string) => `TIMER.SET job 50 SET defect:${defect} now`,
  expiry: (defect: string) => `SET defect:${defect} later PX 50`,
};
const DEFECTS = ["loop", "heap", "stack", "invariant"];
const PLACES = ["command", "timer", "expiry"] as const;
type Case = readonly [defect: string, place: (typeof PLACES)[number]];

it.each([0, 1])(
  "replicas with f = %i skip work that ends them, after at most two restarts each",
  { timeout: 3_600_000 },
  async (byzantine) => {
    const cluster = await startDefective({ replicas: 3 + byzantine, byzantine });
    const { restarts } = keepRestarting(cluster);
    // The two modes together have each defect and each place.
    const sample: readonly Case[] =
      byzantine === 0
        ? [
            ["loop", "timer"],
            ["heap", "command"],
            ["stack", "expiry"],
          ]
        : [["invariant", "command"]];
    const all = DEFECTS.flatMap((defect) => PLACES.map((place): Case => [defect, place]));
    const cases = scaled({ small: sample, all: sample, long: all });
    let suspensions = 0;
    for (const [count, [defect, place]] of cases.entries()) {
      const stopLoad = startLoad(cluster);
      restarts.fill(0);
      void ask(cluster, 0, TRIGGERS[place](defect)).catch(() => undefined);
      await hasSkipped(cluster, count + 1);
      console.info(
        `f = ${byzantine}, ${defect} in ${place}: writes paused for ${Math.round(await stopLoad())} ms, restarts ${restarts}`,
      );
      expect(Math.max(...restarts)).toBeLessThanOrEqual(2);
      expect(await ask(cluster, 1, `EXISTS defect:${defect}`)).toBe(":0");
      expect(await ask(cluster, 1, "WORK.LIST")).toMatch(SKIPPED);
      // A skip also suspends its command, or a kind of deadline that was skipped before.
      if (place === "command" || cases.slice(0, count).some((each) => each[1] === place))
        expect(await ask(cluster, 1, `WORK.RETRY ${++suspensions}`)).toBe(":1");
      if (place !== "command") expect(await ask(cluster, 1, `WORK.DROP ${++suspensions}`)).toBe(":1");
    }
    expect(await explain(cluster, 2)).toMatch(/the cluster skipped the work \d+\/\d+/);
    await haveEqualStates(cluster);
  },
);

it.each(scaled({ small: [[0]], all: [[0]], long: [[0], [0, 1]] }).map((immune) => ({ immune })))(
  "a reply stays true if the replicas $immune finish the work, and the others copy their state",
  { timeout: 600_000 },
  async ({ immune }) => {
    const cluster = await startDefective();
    for (const replica of immune) writeFileSync(join(cluster.directoryOf(replica), "immune"), "");
    const { restarts } = keepRestarting(cluster);
    const stopLoad = startLoad(cluster);
    const client = await connect([cluster.httpUrl(0)], { timeoutMs: WAIT_MS });
    expect(await client.command("SET", "defect:invariant", "now").finally(() => client.close())).toBe("OK");
    await waitUntil(() => logOf(cluster, 2).includes("restored the state"), "a snapshot", WAIT_MS);
    await hasSkipped(cluster, 0);
    console.info(`${immune.length} of 3 finish: writes paused for ${Math.round(await stopLoad())} ms`);
    expect(restarts).toEqual([0, 1, 2].map((replica) => (immune.includes(replica) ? 0 : 1)));
    for (const replica of cluster.serving) expect(await ask(cluster, replica, "GET defect:invariant")).toContain("now");
  },
);

it("an operator installs the repair of a defect that keeps firing, and retries the suspended work", {
  timeout: 900_000,
}, async () => {
  const [cluster, repaired] = await Promise.all([startDefective(), bundleNextBuild("patch")]);
  const managers = [0, 1, 2].map((replica) => keepRestarting(cluster, [replica]));
  const stopLoad = startLoad(cluster);
  const fire = (replica: number, key: string): void =>
    void ask(cluster, replica, `SET defect:invariant-${key} now`).catch(() => undefined);
  const call = async (...words: readonly string[]): Promise<string> =>
    (await run("call", "--url", cluster.httpUrl(0), ...words)).stdout;

  fire(0, "first");
  await hasSkipped(cluster, 1);
  expect(await ask(cluster, 1, "SET defect:invariant-first now")).toMatch(SKIPPED);
  await call("EVAL", "for i = 1, 200 do redis.call('SET', 'defect:invariant-' .. i, 1, 'PX', 500) end", "0");
  await hasSkipped(cluster, 3);

  for (const [replica, manager] of managers.entries()) {
    manager.stop();
    await cluster.stop(replica);
    // The defect ends the other members while the first one is down.
    if (replica === 0) {
      fire(1, "second");
      await Promise.race([1, 2].map((other) => once(cluster.process(other), "exit")));
    }
    await cluster.start(replica, [], repaired);
    await hasSkipped(cluster, 3);
  }

  const page = readFileSync(new URL("../../../../docs/fatal-work.md", import.meta.url), "utf8");
  const [list, retry] = blocksOf(page)[0]!
    .split("\n")
    .map((line) => line.split(" ").slice(2));
  const numbers = [...(await call(...list!)).matchAll(/"number".*?\(integer\) (\d+)/gs)].map(([, number]) => number!);
  expect(await call(retry![0]!, ...numbers)).toContain("(integer) 4");
  expect(await call(...list!)).toContain("empty");
  expect(await ask(cluster, 2, "SET defect:invariant-first now")).toBe("OK");
  await waitUntil(async () => (await ask(cluster, 2, "DBSIZE")) === ":3", "the expiry of all other keys", WAIT_MS);
  await stopLoad();
  await haveEqualStates(cluster);
  expect(logOf(cluster, 0)).toContain("/counters+");
  for (const replica of cluster.serving) expect(logOf(cluster, replica)).not.toContain('"forced":"true"');
});

it("one command continues without a missing member, which discards its state when it returns", {
  timeout: 600_000,
}, async () => {
  const encryptionFile = join(temporaryDirectory("keys"), "data.key");
  writeFileSync(encryptionFile, makeEncryptionKey(), { mode: 0o600 });
  const cluster = await startDefective({ encryptionFile });
  const config = configOf(cluster, 1);
  const env = ["--config", configOf(cluster, 1)];
  writeFileSync(config, `${readFileSync(config, "utf8")}\nencryption:\n  file: ${encryptionFile}\n`);
  writeFileSync(join(cluster.directoryOf(0), "immune"), "");
  const exits = [1, 2].map((replica) => once(cluster.process(replica), "exit"));
  expect((await run("skip", "7/1", ...env)).stderr).toContain("does not wait for that commit");
  // A replica that has not decided the commit yet needs the first one for that.
  const reply = ask(cluster, 0, "SET defect:invariant now");
  await Promise.all(exits);
  expect(await reply).toBe("OK");
  await cluster.stop(0);

  const starts = [1, 2].map((replica) => cluster.start(replica));
  let advice: RegExpExecArray | null = null;
  const isAdvised = async (): Promise<boolean> => {
    const text = await explain(cluster, 1);
    advice = /run quorate skip (\S+) .* if r1 has applied commit/.exec(text);
    return advice !== null && !text.includes("r3 has not promised");
  };
  await waitUntil(isAdvised, "the advice of explain", WAIT_MS);
  // The commands of the guide, with this cluster's commit.
  const work = advice![1]!;
  const page = readFileSync(new URL("../../../../docs/fatal-work.md", import.meta.url), "utf8");
  const guide = page.replaceAll("1200/3", work).replaceAll("1200", work.split("/")[0]!);
  for (const { line, output } of consoleExamples(guide)) {
    const words = line.replace("http://127.0.0.1:8002", cluster.httpUrl(1)).replace("quorate.yaml", config).split(" ");
    expect((await run(...words.slice(1))).stdout.trim()).toMatch(outputPattern(output));
  }
  await Promise.all(starts);
  expect(await ask(cluster, 2, "EXISTS defect:invariant")).toBe(":0");

  await cluster.start(0);
  expect(await ask(cluster, 0, "EXISTS defect:invariant")).toBe(":0");
  expect(logOf(cluster, 0)).toContain("an operator has skipped work that this replica has applied");

  const report = join(cluster.directoryOf(1), "data/fatal-work");
  expect([statSync(report).mode & 0o777, readFileSync(report, "latin1").includes("defect")]).toEqual([0o600, false]);
  const { commands } = JSON.parse((await run("skip", "--report", ...env)).stdout) as { commands: unknown };
  expect(commands).toContainEqual({ user: "", words: ["SET", "defect:invariant", "now"] });
});

it("the watchdog ends a replica whose read never ends", async () => {
  const cluster = await startDefective({ replicas: 1 });
  await expect(ask(cluster, 0, "STRLEN defect:loop")).rejects.toThrow("closed the connection");
  expect(logOf(cluster, 0)).toContain("a read runs far beyond its limits");
});

it("a frozen replica triggers nothing, a stalled one obeys SIGTERM, and recover can leave the work out", {
  timeout: 600_000,
}, async () => {
  const cluster = await startDefective({ replicas: 1, flags: ["--watchdog-limit", "30"] });
  const child = cluster.process(0);
  const config = ["--config", configOf(cluster, 0)];
  expect(await ask(cluster, 0, "SET kept 1")).toBe("OK");
  void ask(cluster, 0, "SET defect:loop now").catch(() => undefined);
  const mark = join(cluster.directoryOf(0), "data/applying");
  const running = (): number => readFileSync(mark).readDoubleLE(3 * Float64Array.BYTES_PER_ELEMENT);
  const isStalled = async (): Promise<boolean> => {
    const before = running();
    await pause(500);
    return before > 0 && running() === before;
  };
  await waitUntil(isStalled, "the endless loop");
  const commit = String(running());
  child.kill("SIGSTOP");
  await pause(scaled({ small: 1_000, all: 1_000, long: 120_000 }));
  child.kill("SIGCONT");
  await cluster.stop(0);
  expect(logOf(cluster, 0)).toContain("keeps the replica from stopping");
  expect(logOf(cluster, 0)).not.toContain("far beyond its limits");

  const { survivors } = JSON.parse((await run("recover", "plan", "--skip", commit, "--json", ...config)).stdout);
  expect(survivors).toMatchObject([{ keys: 1, problems: [expect.stringContaining(`the work ${commit} is left out`)] }]);
});
