// A member that was ready falls behind, while clients write through another member.
import { decodeLagReport, encodeLagReport, LAG_REPORT } from "@quorate/replica/internals";
import { pause, RespClient, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it, onTestFinished } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { createLocalCluster } from "../../src/run/local-cluster.ts";
import { replyValue, wordsOf, write } from "../power/requests.ts";

const WAIT_MS = 120_000;

/** Returns the frame, or for a report of the lag, one that claims a state which no member can reach. */
function lie(frame: Uint8Array): Uint8Array {
  return frame[0] === LAG_REPORT ? encodeLagReport({ ...decodeLagReport(frame)!, index: 1e9 }) : frame;
}

it.each([
  { mode: "crash mode", byzantine: 0 },
  { mode: "Byzantine mode", byzantine: 1 },
])(
  "only a member whose blocks wait in its links is not ready, until it has caught up, in $mode",
  async ({ byzantine }) => {
    const slow = 2;
    const liar = 3;
    let unread: (() => void)[] | undefined;
    const cluster = await createLocalCluster({
      replicas: 3 + byzantine,
      byzantine,
      durability: "os",
      wrapTransport: (transport, member) =>
        overridden(transport, {
          send: (to, channel, bytes) => {
            const frame = member === liar ? lie(bytes) : bytes;
            // Other bulk frames wait too, because the blocks could arrive on a detour when a member stops.
            const passes = channel === "bulk" && frame[0] === LAG_REPORT;
            if (to !== slow || passes || unread === undefined) return transport.send(to, channel, frame);
            unread.push(() => {
              transport.send(to, channel, frame);
              transport.flush();
            });
          },
        }),
    });
    onTestFinished(() => cluster.close());
    const reasons = new Set<string>();
    let count = 0;
    unread = [];
    const isBehind = async (): Promise<boolean> => {
      expect(replyValue(await write(cluster.replica(0), "INCR count"))).toBe(++count);
      for (const other of [0, 1]) reasons.add(cluster.replica(other).ready().why);
      return cluster.replica(slow).ready().why.startsWith("it has fallen behind");
    };
    await waitUntil(isBehind, "the lag of r3", WAIT_MS);
    expect([...reasons]).toEqual([""]);
    // The remaining members still show the lag.
    await cluster.stop(0);
    await waitUntil(() => !cluster.replica(slow).status().members[0]!.up);
    expect(cluster.replica(slow).ready().why).toMatch(/^it has fallen behind/);
    for (const deliver of unread) deliver();
    unread = undefined;
    await waitUntil(() => cluster.replica(slow).ready().ready, "the readiness of r3", WAIT_MS);
    await waitUntil(() => replyValue(cluster.replica(slow).readStale(wordsOf("GET count"))) === `${count}`);
  },
  3 * WAIT_MS,
);

it("a member reports its state on a new link before the other member can ask for bulk data", async () => {
  const isReported: boolean[] = [];
  const cluster = await createLocalCluster({
    wrapTransport: (transport) => {
      const recipients = new Set<number>();
      return overridden(transport, {
        send: (to, channel, frame) => {
          if (frame[0] === LAG_REPORT) recipients.add(to);
          transport.send(to, channel, frame);
        },
        open: (events) =>
          transport.open({
            ...events,
            up: (peer, isLoopback) => {
              recipients.clear();
              events.up(peer, isLoopback);
              isReported.push(recipients.has(peer));
            },
          }),
      });
    },
  });
  onTestFinished(() => cluster.close());
  expect(new Set(isReported)).toEqual(new Set([true]));
});

it(
  "/readyz fails, and /livez does not, while a member gets too little CPU time for few large commands",
  async () => {
    const cluster = await startProcessCluster({ durability: "os" });
    const get = (path: string) => fetch(`${cluster.httpUrl(2)}${path}`);
    const client = await RespClient.connect(cluster.redisPort(0));
    onTestFinished(() => client.close());
    let isSlow = true;
    const writing = async (): Promise<void> => {
      while (isSlow) {
        client.send([
          "EVAL",
          "for i = 1, 30000 do redis.call('INCR', 'count') end return redis.status_reply('OK')",
          "0",
        ]);
        expect(await client.replies(1)).toEqual(["OK"]);
      }
    };
    const throttling = async (): Promise<void> => {
      while (isSlow) {
        cluster.process(2).kill("SIGSTOP");
        await pause(80);
        cluster.process(2).kill("SIGCONT");
        await pause(20);
      }
    };
    const watching = async (): Promise<void> => {
      const isBehind = async () => (await (await get("/readyz?verbose")).text()).includes("has fallen behind");
      await waitUntil(isBehind, "the lag of r3", WAIT_MS);
      expect([(await get("/readyz")).status, (await get("/livez")).status]).toEqual([503, 200]);
    };
    await Promise.all([writing(), throttling(), watching().finally(() => (isSlow = false))]);
    await waitUntil(async () => (await get("/readyz")).ok, "the readiness of r3", WAIT_MS);
  },
  3 * WAIT_MS,
);
