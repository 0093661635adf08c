import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pause, RespClient, SEED, scaled } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { worstInputs } from "./hostile-tenant.ts";

const LOAD_MS = scaled({ small: 10_000, all: 15_000, long: 300_000 });
const DELAY_MS = 50;

/** Measures repeatedly how many milliseconds late a timer fires and a lock's lease expires, as a client sees it. */
async function measure(client: RespClient, until: number): Promise<Record<"timer" | "lock", number[]>> {
  const delays = { timer: [] as number[], lock: [] as number[] };
  do {
    let start = performance.now();
    expect(await client.run("TIMER.SET", "job", String(DELAY_MS), "RPUSH", "done", "1")).toBe("OK");
    expect(await client.run("BLPOP", "done", "0")).toContain("done");
    delays.timer.push(performance.now() - start - DELAY_MS);
    start = performance.now();
    const queue =
      "redis.call('lock.try', 'lock', 'a', ARGV[1]) return redis.call('lock.wait', 'lock', 'b', 600000, 600000)";
    expect(await client.run("EVAL", queue, "0", String(DELAY_MS))).toBe("[nil :1]");
    while (!(await client.run("LOCK.HOLDER", "lock")).includes('"b"')) await pause(5);
    delays.lock.push(performance.now() - start - DELAY_MS);
    expect(await client.run("LOCK.LEAVE", "lock", "b")).toBe(":1");
  } while (performance.now() < until);
  return delays;
}

function report(when: string, delays: Record<string, number[]>): void {
  for (const [what, all] of Object.entries(delays)) {
    const [median, longest] = [all.length >> 1, -1].map((at) => Math.round(all.toSorted((a, b) => a - b).at(at)!));
    console.log(`${what} ${when}: median ${median} ms, longest ${longest} ms, of ${all.length}`);
  }
}

it(
  "a hostile tenant ends no replica, and stops no lock or timer of its neighbour",
  async () => {
    const cluster = await startProcessCluster({ nodeFlags: ["--max-old-space-size=512"] });
    const tokenOf = (user: string): string => user.padEnd(32, "0");
    async function signIn(user: string, replica: number): Promise<RespClient> {
      const client = await RespClient.connect(cluster.redisPort(replica));
      expect(await client.run("AUTH", tokenOf(user))).toBe("OK");
      return client;
    }
    await (await RespClient.connect(cluster.redisPort(0))).run("USER.SET", "root", "TOKEN", tokenOf("root"), "+@all");
    const root = await signIn("root", 0);
    for (const user of ["ann", "eve"]) {
      await root.run("TENANT.SET", user);
      await root.run("USER.SET", user, "TOKEN", tokenOf(user), "+@all", "TENANT", user);
    }
    const ann = await signIn("ann", 1);
    let eve = await signIn("eve", 0);
    report("alone", await measure(ann, performance.now() + LOAD_MS / 10));
    const until = performance.now() + LOAD_MS;
    let count = 0;
    async function attack(): Promise<void> {
      for (const lines of worstInputs(SEED)) {
        if (performance.now() > until) return;
        for (const words of lines) eve.send(words);
        // The server disconnects a client whose command is too large.
        await eve.replies(lines.length).catch(async () => {
          eve = await signIn("eve", 0).catch(() => {
            const log = readFileSync(join(cluster.directoryOf(0), "log.jsonl"), "utf8").slice(-4000);
            throw new Error(`r1 has ended at input ${count}, ${lines.at(-1)!.join(" ").slice(0, 100)}: ${log}`);
          });
        });
        count++;
      }
    }
    const [delays] = await Promise.all([measure(ann, until), attack()]);
    report(`beside ${count} inputs`, delays);
    for (let replica = 0; replica < cluster.size; replica++) {
      expect(cluster.process(replica).exitCode).toBeNull();
      expect(await (await signIn("ann", replica)).run("INCR", "alive")).toBe(`:${replica + 1}`);
    }
    expect(await root.run("WORK.LIST")).toBe("[]");
  },
  LOAD_MS + 300_000,
);
