// Unmodified programs with their default options behind `quorate proxy`, while each replica fails in turn.
import { join } from "node:path";
import { createInterface } from "node:readline";
import { pause, RespClient, startProcess, temporaryDirectory, WITH_LARGE_PROGRAMS, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { type ProxyProcess, startProxy } from "@quorate/test-kit/proxy";
import { beforeAll, describe, expect, it } from "vitest";
import { CLIENTS } from "./failover.ts";
import { begin } from "./tools.ts";

const TEST_MS = 1_200_000;
const WAIT_MS = 120_000;
/** The rounds that each client completes during a fault, and after it. */
const ROUNDS = 50;

/** The command line of each client, without its arguments. */
type Commands = Readonly<Record<string, readonly string[]>>;

interface Setup {
  readonly cluster: ProcessCluster;
  readonly replicas: readonly number[];
  readonly proxy: ProxyProcess;
  readonly faults: Readonly<Record<string, Fault>>;
}

/** Causes a fault, and returns the function that ends it. */
type Fault = (cluster: ProcessCluster, index: number) => Promise<() => unknown> | (() => unknown);

const FAULTS: Readonly<Record<string, Fault>> = {
  kill: (cluster, index) => cluster.kill(index).then(() => () => cluster.start(index)),
  freeze(cluster, index) {
    cluster.process(index).kill("SIGSTOP");
    return () => cluster.process(index).kill("SIGCONT");
  },
  restart: (cluster, index) => cluster.stop(index).then(() => () => cluster.start(index)),
  partition(cluster, index) {
    cluster.setLinks(index, { isCut: true });
    return () => cluster.setLinks(index);
  },
};

const CLUSTERS: Readonly<Record<string, () => Promise<{ cluster: ProcessCluster; replicas?: readonly number[] }>>> = {
  "three members": async () => ({ cluster: await startProcessCluster() }),
  "a secure cluster": async () => ({ cluster: await startProcessCluster({ secure: true }) }),
  "a Byzantine cluster": async () => ({ cluster: await startProcessCluster({ replicas: 4, byzantine: 1 }) }),
  async "two observers"() {
    // The proxy cannot reach the member.
    const cluster = await startProcessCluster({ replicas: 1, flags: ["--redis-advertise", "127.0.0.1:1"] });
    return { cluster, replicas: [await cluster.add("OBSERVER"), await cluster.add("OBSERVER")] };
  },
};

/**
 * Starts a program that publishes the reply to each INCR, and prints both that reply and the message that its subscriber gets. Any
 * other line than the next number is an error, a duplicate or a loss.
 */
function startCounter(name: string, command: readonly string[], problems: string[]) {
  const counter = { name, count: 0, received: 0, pauseMs: 0, at: 0 };
  const child = startProcess(command, { cwd: CLIENTS, stdio: "pipe" });
  let errors = "";
  child.stderr!.on("data", (text) => (errors = `${errors}${text}`.slice(-2000)));
  child.on("close", () => problems.push(`${name} has ended: ${errors}`));
  createInterface(child.stdout!).on("line", (line) => {
    if (line === `message ${counter.received + 1}`) return void counter.received++;
    if (line !== String(counter.count + 1))
      problems.push(`${name}: ${line} after ${counter.count} and message ${counter.received}`);
    const at = performance.now();
    Object.assign(counter, { count: Number(line), pauseMs: Math.max(counter.pauseMs, at - counter.at), at });
  });
  return counter;
}

/** Runs the programs while each of the replicas has each of the faults. */
async function expectNoProblem(
  title: string,
  commands: Commands,
  url: string,
  { cluster, faults, proxy, replicas }: Setup,
): Promise<void> {
  const problems: string[] = [];
  const counters = Object.entries(commands).map(([name, words]) => startCounter(name, [...words, name, url], problems));
  const progress = async (): Promise<void> => {
    const before = counters.map(({ count }) => count);
    // The limit is for each round, so that it finds a stall, and does not measure the speed of the machine.
    for (let round = 1; round <= ROUNDS; round++)
      for (const [at, counter] of counters.entries()) {
        const isDone = () => problems.length > 0 || Math.min(counter.count, counter.received) > before[at]! + round;
        await waitUntil(isDone, `progress of ${counter.name}`, WAIT_MS);
      }
    expect(problems).toEqual([]);
  };
  await progress();
  for (const [name, cause] of Object.entries(faults)) {
    const [switches = 0] = await proxy.metric("switches_total");
    for (const counter of counters) counter.pauseMs = 0;
    for (const index of replicas) {
      const end = await cause(cluster, index);
      await progress();
      await end();
      await proxy.ready();
      await progress();
    }
    const pauseMs = Math.round(Math.max(...counters.map((counter) => counter.pauseMs)));
    console.log(`${title}, ${name}: the longest pause was ${pauseMs} ms`);
    expect((await proxy.metric("switches_total"))[0]).toBeGreaterThanOrEqual(switches + 2 * counters.length);
  }
  expect(await proxy.metric("closed_subscribers_total")).toEqual([0]);
}

describe.runIf(WITH_LARGE_PROGRAMS)("behind the proxy", { timeout: TEST_MS }, () => {
  let directory: string;
  beforeAll(async () => {
    directory = temporaryDirectory("clients");
    for (const [program, ...args] of [
      ["python3", "-m", "pip", "install", "--target", directory, "-c", "requirements.txt", "redis"],
      ["go", "build", "-o", directory, "./counter", "./sharded"],
      ["mvn", "--batch-mode", "dependency:copy-dependencies", `-DoutputDirectory=${directory}`],
    ])
      await begin(program!, args, "", { cwd: CLIENTS }).ended;
  }, TEST_MS);

  function commandsOf(program: "counter" | "sharded", javaFlags: readonly string[] = []): Commands {
    const node = [process.execPath, `${program}.mjs`];
    const java = [
      "java",
      ...javaFlags,
      "-cp",
      join(directory, "*"),
      program === "counter" ? "Counter.java" : "Sharded.java",
    ];
    return {
      ioredis: node,
      "node-redis": node,
      "redis-py": ["env", `PYTHONPATH=${directory}`, "python3", `${program}.py`],
      "go-redis": [join(directory, program)],
      Jedis: java,
      Lettuce: java,
    };
  }

  it.each(Object.entries(CLUSTERS))("six clients see no error, duplicate or loss with %s", async (title, start) => {
    const { cluster, replicas = cluster.serving } = await start();
    const proxy = await startProxy(cluster, { replicas });
    const url = `redis://${cluster.secrets === undefined ? "" : `:${cluster.secrets.token}@`}127.0.0.1:${proxy.port}`;
    await expectNoProblem(title, commandsOf("counter"), url, { cluster, faults: FAULTS, proxy, replicas });
  });

  // These programs have long time-outs, because ioredis would give a busy machine only a second to name the slots.
  it("six clients in cluster mode and with TLS see no error, duplicate or loss while each replica is killed", async () => {
    const cluster = await startProcessCluster({ secure: true });
    const { ca, token } = cluster.secrets!;
    const administrator = await RespClient.connect((await startProxy(cluster)).port);
    // The rules of docs/server.md.
    administrator.send(["AUTH", token], "USER.SET web PASSWORD secret +@all -@dangerous +info +role".split(" "));
    expect(await administrator.replies(2)).toEqual(["OK", "OK"]);
    const files = cluster.directoryOf(0);
    const flags = ["--cluster-mode", "--tls-certificate", join(files, "tls.crt"), "--tls-key", join(files, "tls.key")];
    const proxy = await startProxy(cluster, { flags });
    const store = join(temporaryDirectory("trust"), "store");
    await begin("keytool", ["-importcert", "-noprompt", "-file", ca, "-keystore", store, "-storepass", "public"], "")
      .ended;
    const javaFlags = [`-Djavax.net.ssl.trustStore=${store}`, "-Djavax.net.ssl.trustStorePassword=public"];
    const trust = ["env", `NODE_EXTRA_CA_CERTS=${ca}`, `SSL_CERT_FILE=${ca}`];
    const commands = Object.entries(commandsOf("sharded", javaFlags)).map(([name, words]) => [
      name,
      [...trust, ...words],
    ]);
    const setup = { cluster, faults: { kill: FAULTS["kill"]! }, proxy, replicas: cluster.serving };
    await expectNoProblem(
      "cluster mode",
      Object.fromEntries(commands),
      `rediss://web:secret@127.0.0.1:${proxy.port}`,
      setup,
    );
  });

  it("Sidekiq runs each of 10,000 jobs once in 20 faults", async () => {
    const faults = 20;
    const jobs = 500;
    const cluster = await startProcessCluster();
    const proxy = await startProxy(cluster);
    const env = { ...process.env, REDIS_URL: `redis://127.0.0.1:${proxy.port}` };
    const options = { cwd: join(CLIENTS, "../processes"), env };
    startProcess(["sidekiq", "--require", "./sidekiq_counted.rb"], options);
    const sender = startProcess(["ruby", "-W0", "sidekiq_counted.rb"], {
      ...options,
      stdio: ["pipe", "ignore", "inherit"],
    });
    const client = await RespClient.connect(proxy.port);
    const reach = async (count: number): Promise<void> => {
      const isReached = async () => Number((await client.run("HLEN", "runs")).slice(1)) >= count;
      await waitUntil(() => pause(50).then(isReached), `${count} jobs`, WAIT_MS);
    };
    const causes = Object.values(FAULTS);
    for (let turn = 0; turn < faults; turn++) {
      sender.stdin!.write(`${jobs}\n`);
      await reach(turn * jobs + 20);
      const end = await causes[turn % causes.length]!(cluster, turn % cluster.size);
      await reach((turn + 1) * jobs);
      await end();
      // The next fault leaves a quorum only if this replica has caught up.
      const isBack = async (): Promise<boolean> => {
        const direct = await RespClient.connect(cluster.redisPort(turn % cluster.size));
        return (
          (await direct
            .run("SET", "back", "yes")
            .catch(String)
            .finally(() => direct.close())) === "OK"
        );
      };
      await waitUntil(isBack, "a write at the replica", WAIT_MS);
      await proxy.ready();
    }
    expect(await client.run("HVALS", "runs")).toBe(
      `[${Array(faults * jobs)
        .fill('"1"')
        .join(" ")}]`,
    );
    expect((await proxy.metric("switches_total"))[0]).toBeGreaterThan(faults);
  });
});
