// A spare and a dead member change places, with real processes.
import { waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Writers } from "@quorate/test-kit/writers";
import { expect, it } from "vitest";

const KILLED = 2;
const NEXT = 0;
const SPARE = 3;

it("a spare replaces a killed member, which returns as the spare and replaces the next dead member", async () => {
  const cluster = await startProcessCluster();
  const writers = new Writers(cluster, 8);
  const get = (index: number, path: string) =>
    fetch(`${cluster.httpUrl(index)}${path}`).then(
      (response) => response.text(),
      () => "{}",
    );
  const becomesSpare = (index: number) =>
    waitUntil(async () => (await get(index, "/v1/explain")).includes(`r${index + 1} is a spare`), "a spare");
  for (const index of [KILLED, NEXT]) writers.excused.add(index);
  await cluster.invite("SPARE", "1000");
  const first = cluster.start(SPARE);
  await becomesSpare(SPARE);
  await writers.progress(100);

  await cluster.kill(KILLED);
  await first;
  await writers.progress(100);
  const second = cluster.start(KILLED);
  await becomesSpare(KILLED);
  await cluster.kill(NEXT);
  await second;
  await writers.progress(100);

  expect(await writers.finish()).toEqual([]);
  expect(JSON.parse(await get(1, "/v1/status"))).toMatchObject({
    epoch: 2,
    members: [{ name: "r2" }, { name: "r3" }, { name: "r4" }],
    spares: [{ name: "r1", up: false }],
  });
});
