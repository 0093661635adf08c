// One client of a Byzantine cluster sends far more than the rate limit of its member allows.
import type { ExplainReport } from "@quorate/client/api";
import { RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { startProxy } from "@quorate/test-kit/proxy";
import { expect, it } from "vitest";
import { TestClient } from "../../../../services/etcd/test/client.ts";

/** Each script has 50,000 steps, so all of them need the rate limit of 20 s. */
const SCRIPTS = 200;
const SCRIPT = "for i = 1, 500000 do end return redis.call('INCR', KEYS[1])";
const PUT = { method: "PUT", body: "v", headers: { "content-type": "application/octet-stream" } };

it("a pipeline above the rate limit gets replies and true rejections, while each server serves other clients", async () => {
  const cluster = await startProcessCluster({ replicas: 4, byzantine: 1, etcd: true });
  const proxy = await startProxy(cluster);
  const redis = await RespClient.connect(cluster.redisPort(0));
  const etcd = await TestClient.connect(cluster.etcdUrl(0));

  const advice = new Set<string>();
  async function explain(): Promise<void> {
    const { diagnostics } = (await (await fetch(`${cluster.httpUrl(0)}/v1/explain`)).json()) as ExplainReport;
    for (const { kind, todo } of diagnostics) if (kind === "step-rate") advice.add(todo);
  }
  await explain();
  expect(advice.size).toBe(0);

  /** Sends the pipeline to a port, and returns the number of its rejections. */
  async function flood(port: number, key: string): Promise<number> {
    const flooder = await RespClient.connect(port);
    flooder.send(...Array.from({ length: SCRIPTS }, () => ["EVAL", SCRIPT, "1", key]));
    let isFlooding = true;
    const answered = flooder.replies(SCRIPTS).finally(() => {
      isFlooding = false;
    });
    while (isFlooding) {
      const [set, { status }] = await Promise.all([
        redis.run("SET", "redis", "v"),
        fetch(`${cluster.httpUrl(0)}/v1/kv/http`, PUT),
        etcd.put("etcd", "v"),
        explain(),
      ]);
      expect([set, status]).toEqual(["OK", 200]);
    }
    const applied = (await answered).filter((reply) => !reply.includes("OVERLOADED the command cannot start in time"));
    expect(applied).toEqual(applied.map((_, at) => `:${at + 1}`));
    expect(await redis.run("GET", key)).toBe(`"${applied.length}"`);
    return SCRIPTS - applied.length;
  }

  const rejections = await flood(cluster.redisPort(0), "direct");
  expect(rejections).toBeGreaterThan(0);
  expect([...advice]).toEqual([expect.stringContaining("SETTING.SET step-rate")]);
  const metrics = await (await fetch(`${cluster.httpUrl(0)}/metrics`)).text();
  expect(metrics).toMatch(new RegExp(`^quorate_overdue_commands_total\\S* ${rejections}$`, "m"));
  await flood(proxy.port, "proxied");
});
