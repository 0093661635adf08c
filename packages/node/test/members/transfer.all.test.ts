// What an operator sees and sets while a replica copies a state.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { MembersReport, StatusReport } from "@quorate/client/api";
import { encode, RespClient, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

const MIB = 2 ** 20;
const VALUES = 300;
const VALUE = "v".repeat(100_000);

async function get<Report>(url: string): Promise<Report | undefined> {
  const response = await fetch(url).catch(() => undefined);
  return (await response?.json()) as Report | undefined;
}

it("a learner shows its progress, and keeps the chunks that it had written when it is killed", async () => {
  const cluster = await startProcessCluster({ replicas: 1, flags: ["--snapshot-rate", "6"] });
  const client = await RespClient.connect(cluster.redisPort(0));
  for (let key = 0; key < VALUES; key++) {
    client.socket.write(encode(["SET", `key${key}`, VALUE]));
    await client.reply();
  }
  client.socket.destroy();
  const learner = await cluster.invite("FORCE");
  const started = cluster.start(learner).catch(() => undefined);
  const listed = async () => (await get<MembersReport>(`${cluster.httpUrl(0)}/v1/members`))?.joining[0]?.transfer;
  await waitUntil(async () => ((await listed())?.doneBytes ?? 0) > 8 * MIB, "the member shows the progress");
  const { transfer } = (await get<StatusReport>(`${cluster.httpUrl(0)}/v1/status`))!.learners[0]!;
  const metrics = await (await fetch(`${cluster.httpUrl(0)}/metrics`)).text();
  await cluster.kill(learner);
  await started;
  expect(transfer?.sources.map(({ name }) => name)).toEqual(["r1"]);
  expect(metrics).toMatch(/^quorate_transfer_sources\S* 1$/m);

  await cluster.start(learner);
  const lines = readFileSync(join(cluster.directoryOf(learner), "log.jsonl"), "utf8").split("\n");
  const copied = JSON.parse(lines.find((line) => line.includes('"snapshot-copied"'))!);
  expect(copied.commit).toBe(transfer!.commitIndex);
  // The store writes a MiB at a time.
  expect(copied.fetchedBytes).toBeLessThan(copied.doneBytes - transfer!.doneBytes + 2 * MIB);

  await cluster.kill(learner);
  const restarted = cluster.start(learner, ["--minimum-byzantine", "1"]).catch(() => undefined);
  const explanation = async () => JSON.stringify((await get(`${cluster.httpUrl(learner)}/v1/explain`)) ?? "");
  await waitUntil(async () => (await explanation()).includes("minimum.byzantine"), "the replica names its minimum");
  await cluster.kill(learner);
  await restarted;
});
