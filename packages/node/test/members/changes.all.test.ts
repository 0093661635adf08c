// Changes of the members of real processes, with TLS links and disks, while clients write.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { joinWords, makeKeyPair } from "@quorate/replica";
import { requestJoin } from "@quorate/replica/open";
import { RespClient, scaled } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Writers } from "@quorate/test-kit/writers";
import { expect, it } from "vitest";

it("members are added, removed and replaced and a key is rotated, without a lost write or an error of a member that stays", async () => {
  const cluster = await startProcessCluster();
  const writers = new Writers(cluster, 64);
  const step = async (change: () => Promise<unknown>, leaving?: number): Promise<void> => {
    await writers.progress(scaled({ small: 100, all: 100, long: 1_000 }));
    if (leaving !== undefined) writers.excused.add(leaving);
    await change();
  };
  await step(() => cluster.add());
  await step(() => cluster.add());
  for (const index of [3, 4]) await step(() => cluster.remove(index, "FORCE"), index);
  for (const index of [1, 2]) await step(() => cluster.replace(index), index);
  await step(() => cluster.rotateKey(0));
  await step(() => cluster.replace(0), 0);
  await step(async () => undefined);
  expect(await writers.finish()).toEqual([]);
  expect(cluster.serving.toSorted()).toEqual([5, 6, 7]);
  expect(readFileSync(join(cluster.directoryOf(0), "log.jsonl"), "utf8")).toContain("was removed from the cluster");

  // A stranger's request does not reach the log.
  const [member = 0] = cluster.serving;
  const client = await RespClient.connect(cluster.redisPort(member));
  const proposals = async () =>
    (await (await fetch(`${cluster.httpUrl(member)}/metrics`)).text()).match(/^\w+proposals_total.*$/gm);
  await client.run("MEMBER.INVITE", "late", "ab".repeat(32));
  const before = await proposals();
  const asked = { address: cluster.peerAddress(member), genesisHash: cluster.genesisHash, ...makeKeyPair() };
  const words = joinWords({ ...asked, name: "late", address: "127.0.0.1:1", token: makeKeyPair().privateKey });
  expect(await requestJoin(asked, words)).toEqual({ error: "NOPERM the signature of the token is not valid" });
  expect(await proposals()).toEqual(before!.slice());
});
