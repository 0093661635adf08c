// Large commands on a cluster of processes with default settings and a small heap. Other clients see a delay, but no error.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pause, RespClient } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it } from "vitest";

const TEST_MS = 600_000;

const words = (count: number, of: (n: number) => readonly string[]): string[] =>
  Array.from({ length: count }, (_, n) => of(n)).flat();
const script = (source: string): string[] => ["EVAL", source, "0"];

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await startProcessCluster({ nodeFlags: ["--max-old-space-size=512"] });
}, TEST_MS);

const connect = (replica: number): Promise<RespClient> => RespClient.connect(cluster.redisPort(replica));

/** Runs a test while a client of each replica writes and reads. */
async function besideOtherClients(test: () => Promise<void>): Promise<void> {
  let isOver = false;
  const others = Array.from({ length: cluster.size }, async (_, replica) => {
    const client = await connect(replica);
    await client.run("DEL", `count ${replica}`);
    for (let count = 1; !isOver; count++, await pause(50)) {
      expect(await client.run("INCR", `count ${replica}`)).toBe(`:${count}`);
      expect(await client.run("GET", `count ${replica}`)).toBe(`"${count}"`);
    }
  });
  await Promise.all([test().finally(() => (isOver = true)), ...others]);
  for (let replica = 0; replica < cluster.size; replica++) {
    const log = readFileSync(join(cluster.directoryOf(replica), "log.jsonl"), "utf8");
    expect(log.split("\n").filter((line) => /link lost|snapshot|"level":"error"/.test(line))).toEqual([]);
  }
}

/** Sends commands in a pipeline, and returns their replies. */
function run(client: RespClient, ...commands: readonly (readonly string[])[]): Promise<readonly string[]> {
  for (const command of commands) client.send(command);
  return client.replies(commands.length);
}

// This test is the first one, because the metrics must come from its own commands.
it(
  "large commands that arrive together all succeed, in the order of their connections",
  async () => {
    await besideOtherClients(async () => {
      const sent = [0, 0, 1, 2].map(async (replica, at) => {
        const large = script(`for i = 1, 12e6 do end return redis.call('INCR', 'order ${at}')`);
        const plain = ["INCR", `order ${at}`];
        expect(await run(await connect(replica), large, plain, large, plain)).toEqual([":1", ":2", ":3", ":4"]);
      });
      await Promise.all(sent);
    });
    const metrics = await (await fetch(`${cluster.httpUrl(0)}/metrics`)).text();
    expect(metrics).toMatch(/^quorate_postponed_commands_total\S* [1-9]/m);
    expect(metrics).toMatch(/^quorate_long_commands_total\S* [1-9]/m);
  },
  TEST_MS,
);

it(
  "bulk commands succeed",
  async () => {
    const client = await connect(0);
    const last = async (...commands: readonly (readonly string[])[]): Promise<string> =>
      (await run(client, ...commands)).at(-1)!;
    await besideOtherClients(async () => {
      client.send(["MULTI"]);
      for (let n = 0; n < 50_000; n++) client.send(["SET", `cache:${n}`, "v".repeat(100), "EX", "3600"]);
      client.send(["EXEC"]);
      const executed = (await client.replies(50_002)).at(-1)!;
      expect(executed.match(/OK/g)?.length, executed.slice(0, 200)).toBe(50_000);
      expect(await last(["MSET", ...words(50_000, (n) => [`cache:${50_000 + n}`, "v"])])).toBe("OK");
      expect(await last(["UNLINK", ...words(100_000, (n) => [`cache:${n}`])])).toBe(":100000");

      expect(await last(["HSET", "hash", ...words(100_000, (n) => [`field:${n}`, `value ${n}`])])).toBe(":100000");
      expect(await last(script("return redis.call('RESTORE', 'copy', 0, redis.call('DUMP', 'hash'))"))).toBe("OK");
      expect(await last(["HLEN", "copy"])).toBe(":100000");

      expect(await last(["RPUSH", "list", ...words(200_000, (n) => [`element ${n}`.padEnd(36)])])).toBe(":200000");

      for (const set of ["a", "b"]) await last(["SADD", set, ...words(50_000, (n) => [`member ${set} ${n}`])]);
      expect(await last(["SUNIONSTORE", "union", "a", "b"])).toBe(":100000");

      await last(["ZADD", "delayed", ...words(50_000, (n) => [String(n), `job ${n}`])]);
      const move = `for _, job in ipairs(redis.call('ZRANGE', 'delayed', 0, -1)) do
        redis.call('ZREM', 'delayed', job) redis.call('RPUSH', 'ready', job) end return redis.call('LLEN', 'ready')`;
      expect(await last(script(move))).toBe(":50000");
    });
  },
  TEST_MS,
);

/** Returns the user CPU time of the main thread of a process, in hundredths of a second. */
const cpuTicks = (pid: number): number =>
  Number(readFileSync(`/proc/${pid}/task/${pid}/stat`, "latin1").split(") ")[1]!.split(" ")[11]);

/**
 * Stops the first replica for `ms` as soon as it is inside a long command. The replica is inside one if it works for 0.1 s without
 * answering a `PING`. CPU time alone is no proof, because the replica also works for its other clients. If `reply` arrives first,
 * the replica is stopped then.
 */
async function stopInsideCommand(probe: RespClient, reply: Promise<unknown>, ms: number) {
  const replica = cluster.process(0);
  const stop = async (): Promise<void> => {
    replica.kill("SIGSTOP");
    await pause(ms);
    replica.kill("SIGCONT");
  };
  const isOver = settled(reply);
  while (!isOver()) {
    const before = cpuTicks(replica.pid!);
    const pong = probe.run("PING");
    const isAnswered = settled(pong);
    while (!isAnswered() && cpuTicks(replica.pid!) < before + 10) await pause(5);
    const isInside = !isAnswered();
    if (isInside) await stop();
    expect(await pong).toBe("PONG");
    if (isInside) return;
  }
  await stop();
}

/** Returns a function that says whether the promise has settled. The caller must still await the promise to see its error. */
function settled(promise: Promise<unknown>): () => boolean {
  let isSettled = false;
  void Promise.allSettled([promise]).then(() => (isSettled = true));
  return () => isSettled;
}

// A stopped process stands for a loaded machine: the other replicas see no difference.
it.runIf(process.platform === "linux")(
  "a replica that stays in one command for longer than all time-outs loses no link and no client",
  async () => {
    const client = await connect(0);
    const probe = await connect(0);
    const loop = (count: number): string[] => script(`for i = 1, ${count} do local a = i % 7.5 end return 1`);
    // On a fast machine, a script within the default limit ends before `stopInsideCommand` can notice it.
    expect(await client.run("SETTING.SET", "step-limit", "20000000")).toBe("OK");
    await besideOtherClients(async () => {
      // The first script of a replica is slow even if it is short, and would be mistaken for the long command.
      expect(await client.run(...loop(1e6))).toBe(":1");
      const reply = client.run(...loop(1.2e8));
      await stopInsideCommand(probe, reply, 12_000);
      expect(await reply).toBe(":1");
    });
  },
  TEST_MS,
);
