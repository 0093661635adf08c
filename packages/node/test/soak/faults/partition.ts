// Cuts replicas off from all others. Clients still reach them.
import { pause, waitUntil } from "@quorate/test-kit";
import { PATIENCE_MS } from "../journal.ts";
import { nameOf } from "../replicas.ts";
import type { Fault, Soak } from "../soak.ts";
import { endure, victimsOf } from "./victims.ts";

/** Longer than the 30 s for which the proxy waits for a quorum. */
const OUTAGE_MS = 40_000;

export const partition: Fault = (soak) => {
  const victims = victimsOf(soak, soak.replicas.members);
  return cutOff(soak, victims, () => endure(soak, victims));
};

export const outage: Fault = (soak) => cutOff(soak, soak.replicas.members, () => pause(OUTAGE_MS));

async function cutOff(
  { journal, replicas }: Soak,
  victims: readonly number[],
  wait: () => Promise<void>,
): Promise<void> {
  journal.note(`cut off ${victims.map(nameOf).join(", ")}`);
  for (const index of victims) replicas.cluster.setLinks(index, { isCut: true });
  await wait();
  // Without this check, the soak would also pass if the replicas ignored the fault.
  for (const index of victims) {
    const isUnready = async () => (await replicas.get(index, "/readyz"))?.status === 503;
    await waitUntil(isUnready, `${nameOf(index)} to lose its quorum`, PATIENCE_MS);
  }
  for (const index of victims) replicas.cluster.setLinks(index);
}
