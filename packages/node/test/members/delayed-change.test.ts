// A member reports a long backlog. The reports show it, and a change of the members waits if it would need that member.
import { decodeMessage, encodeMessage, HEADS } from "@quorate/engine";
import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { createLocalCluster } from "../../src/run/local-cluster.ts";
import { write } from "../power/requests.ts";

it("a change waits only if a quorum needs a member with a backlog, and the reports count voters", async () => {
  let voter: { readonly canVote: boolean; readonly backlogMs: number } | undefined;
  const cluster = await createLocalCluster({
    durability: "os",
    wrapTransport: (transport, member) =>
      overridden(transport, {
        send: (to, channel, frame) => {
          const heads = voter !== undefined && member === 2 && frame[0] === HEADS && decodeMessage(frame, 3);
          transport.send(
            to,
            channel,
            heads && heads.kind === HEADS ? encodeMessage({ ...heads, voter: voter! }) : frame,
          );
        },
      }),
  });
  onTestFinished(() => cluster.close());
  const replica = cluster.replica(1);
  const explained = (): string => JSON.stringify(replica.explain().diagnostics);
  const run = async (line: string): Promise<string> => JSON.stringify(await write(replica, line));
  const DELAYED = /PREPARING the change would pause writes until r3 has caught up/;

  voter = { canVote: false, backlogMs: 0 };
  await waitUntil(() => explained().includes("r3 is up, but does not vote; no further member may fail"));
  expect(replica.status().quorum).toEqual({ reachable: 3, voting: 2, needed: 2, reached: true });

  voter = { canVote: true, backlogMs: 12_000 };
  await waitUntil(() => explained().includes("the state of r3 is 12 s behind its votes, which delays its own clients"));
  expect(explained()).not.toContain("new epoch");
  // Without FORCE, the state machine refuses this change, so it can be repeated until the replica has looked at the backlogs.
  await waitUntil(async () => DELAYED.test(await run("MEMBER.REMOVE r1")));
  for (const line of [
    "member.remove r1 FORCE",
    "ONCE id MEMBER.REMOVE r1 FORCE",
    "TXN.EXEC 0 3 MEMBER.REMOVE r1 FORCE",
  ])
    expect(await run(line)).toMatch(DELAYED);
  for (const line of [
    "SET member.remove r1",
    "MEMBER.REMOVE r3",
    "MEMBER.REMOVE r9",
    "MEMBER.WINDOW 1",
    "MEMBER.SET r1 STAKE x",
  ])
    expect(await run(line)).not.toMatch(DELAYED);

  await cluster.stop(0);
  await waitUntil(() => explained().includes("it also delays receipts and each new epoch"));
  expect(await run("MEMBER.WINDOW 4")).toMatch(DELAYED);
  voter = undefined;
  await waitUntil(async () => !DELAYED.test(await run("MEMBER.WINDOW 4")));
  await waitUntil(() => replica.status().cluster.window === 4);
});
