import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { createLocalCluster } from "../../src/run/local-cluster.ts";
import { write } from "../power/requests.ts";

it("a replica sleeps before the commits of other members only while a peer on loopback is linked", async () => {
  const sleep = vi.spyOn(Atomics, "wait");
  onTestFinished(() => sleep.mockRestore());
  // The links in memory are not on loopback. Only the link to member 2 claims to be.
  const cluster = await createLocalCluster({
    replicas: 3,
    durability: "memory",
    wrapTransport: (transport) =>
      overridden(transport, {
        open: (events) =>
          transport.open({ ...events, up: (peer, isLoopback) => events.up(peer, isLoopback || peer === 2) }),
      }),
  });
  onTestFinished(() => cluster.close());
  const sleepsOfWrite = async (): Promise<number> => {
    sleep.mockClear();
    await write(cluster.replica(0), "SET a 1");
    await waitUntil(() => cluster.replica(1).status().commitIndex >= cluster.replica(0).status().commitIndex);
    return sleep.mock.calls.length;
  };
  await waitUntil(async () => (await sleepsOfWrite()) > 0);
  await cluster.stop(2);
  await waitUntil(() => [0, 1].every((index) => !cluster.replica(index).status().members[2]!.up));
  expect(await sleepsOfWrite()).toBe(0);
});
