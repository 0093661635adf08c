// What an operator sees and sets while a replica copies a state.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { MembersReport, StatusReport } from "@quorate/client/api";
import { atEnd, encode, endProcess, RespClient, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { type Run, run, start } from "../cli/run.ts";

const MIB = 2 ** 20;
const VALUES = 300;
const VALUE = "v".repeat(100_000);

async function get<Report>(url: string): Promise<Report | undefined> {
  const response = await fetch(url).catch(() => undefined);
  return (await response?.json()) as Report | undefined;
}

async function startSlowSource(): Promise<ProcessCluster> {
  const cluster = await startProcessCluster({ replicas: 1, flags: ["--snapshot-rate", "6"] });
  const client = await RespClient.connect(cluster.redisPort(0));
  for (let key = 0; key < VALUES; key++) {
    client.socket.write(encode(["SET", `key${key}`, VALUE]));
    await client.reply();
  }
  client.socket.destroy();
  return cluster;
}

it("member add --wait shows the progress until the learner is a member, and fails if it is cancelled", async () => {
  const url = ["--url", (await startSlowSource()).httpUrl(0)];
  const invite = async (): Promise<Run> => {
    const adding = start(["member", "add", "r2", "--wait", "--force", ...url]);
    await waitUntil(() => adding.output.stderr.includes("r2: invited"), "the invitation");
    return adding;
  };
  const cancelled = await invite();
  await run("member", "cancel", "r2", ...url);
  expect(await cancelled.code).toBe(1);

  const { code, output } = await invite();
  const token = output.stdout.trimEnd().split("\n").at(-1)!;
  const folder = temporaryDirectory("join");
  const joiner = startProcess([...(await quorateCommand()), "join", token, "--dir", folder], { stdio: "ignore" });
  atEnd(() => endProcess(joiner));
  expect(await code).toBe(0);
  expect(output.stderr).toMatch(/copies the state: .* MiB\/s from r1.*r2 is a member in epoch 1/s);
});

it("a learner shows its progress, and keeps the chunks that it had written when it is killed", async () => {
  const cluster = await startSlowSource();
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
