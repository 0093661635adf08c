import { type ClientEvent, cmd, connect } from "@quorate/client";
import type { MembersReport } from "@quorate/client/api";
import { generateVoterKey, votesOf } from "@quorate/client/votes";
import { call } from "@quorate/server";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";

it("a client follows a cluster into Byzantine mode, through a removal and back, although one replica lies", async () => {
  const cluster = await startCluster({ replicas: 5, http: {} });
  const all = [0, 1, 2, 3, 4].map(cluster.httpUrl);
  const urls = new Set([all[0]!]);
  const log = (event: ClientEvent): void => {
    if (event.kind === "replica-added") urls.add(event.url);
    if (event.kind === "replica-removed") urls.delete(event.url);
  };
  let isLying = false;
  let isSigned = false;
  const asked = new Set<string>();
  // The first replica claims a later epoch in crash mode, with itself and a stranger as the members.
  const lying: typeof fetch = async (url, init) => {
    asked.add(new URL(String(url)).origin);
    if (String(init?.body).includes('"INCR"')) isSigned = String(init?.body).includes('"signature"');
    const response = await fetch(url, init);
    if (!isLying || url !== `${all[0]}/v1/members`) return response;
    const report = (await response.json()) as MembersReport;
    const members = [report.members[0], { ...report.members[1], url: "http://127.0.0.1:1" }];
    return Response.json({ ...report, epoch: 99, fault: { crash: 0, byzantine: 0 }, members });
  };
  const client = connect([...urls], { log, fetch: lying });
  atEnd(() => client.close());
  const watch = client.watch({ key: "n", values: true });
  await watch.started;
  let count = 0;
  const writeUntil = (holds: () => boolean) =>
    waitUntil(
      async () => {
        expect(await client.incr("n")).toBe(++count);
        expect((await watch.next()).value).toMatchObject({ value: String(count) });
        return holds();
      },
      () => `${[...urls]} ${isSigned}`,
    );
  await writeUntil(() => urls.size === 5);

  const key = await generateVoterKey();
  const enter = () => call(cluster.replica(1), "MEMBER.FAULTS", 0, 1, "FORCE", "OPERATORS", 1, key.voter.slice(4));
  await waitUntil(async () => (await enter()) !== "PREPARING", "Byzantine mode");
  isLying = true;
  await writeUntil(() => isSigned);

  const votes = votesOf(client);
  const approve = async (...words: readonly [string, ...string[]]): Promise<void> => {
    const id = await votes.open({
      panel: "system:operators",
      subject: "change",
      durationMs: 60_000,
      onApproval: [cmd.command(...words)],
    });
    expect(await votes.castSigned((await votes.get(id))!, key, "yes")).toBe("approved");
  };
  await approve("MEMBER.REMOVE", "r5", "FORCE");
  await writeUntil(() => !urls.has(all[4]!));
  await writeUntil(() => true);
  expect([[...urls].sort(), isSigned]).toEqual([all.slice(0, 4).sort(), true]);
  expect(asked).toEqual(new Set(all));

  isLying = false;
  await approve("MEMBER.FAULTS", "1", "0", "FORCE");
  await writeUntil(() => !isSigned);
});
