import { atEnd, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { TlsCluster } from "./tls-cluster.ts";

const HOUR_MS = 3_600_000;

it("a member that loses a link dials its missing peers without their pause, but only once in a pause", async () => {
  const cluster = new TlsCluster(4, { redialMsMin: HOUR_MS, redialMsMax: HOUR_MS });
  const open = async (index: number) => {
    const transport = cluster.transport(index);
    atEnd(() => transport.close());
    await transport.open({ up: () => {}, down: () => {}, frame: () => {} });
    return transport;
  };
  const stopping = await open(2);
  const dialing = await open(0);
  const peer = (index: number) => dialing.facts().peers[index - 1]!;
  await waitUntil(() => peer(1).failedDials === 1 && peer(2).up);
  const restarted = await open(1);
  await stopping.close();
  await waitUntil(() => peer(1).up, "the link to the restarted member");
  await restarted.close();
  await waitUntil(() => peer(2).failedDials === 1);
  expect(peer(3).failedDials).toBe(2);
});
