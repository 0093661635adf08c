// Cuts replicas off from all others. Clients still reach them.
import { waitUntil } from "@quorate/test-kit";
import { PATIENCE_MS } from "../journal.ts";
import { nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { endure, victimsOf } from "./victims.ts";

export const partition: Fault = async (soak) => {
  const { journal, replicas } = soak;
  const victims = victimsOf(soak, replicas.members);
  journal.note(`cut off ${victims.map(nameOf).join(", ")}`);
  for (const index of victims) replicas.cluster.setLinks(index, { isCut: true });
  await endure(soak, victims);
  // Without this check, the soak would also pass if the replicas ignored the fault.
  for (const index of victims) {
    const isUnready = async () => (await replicas.get(index, "/readyz"))?.status === 503;
    await waitUntil(isUnready, `${nameOf(index)} to lose its quorum`, PATIENCE_MS);
  }
  for (const index of victims) replicas.cluster.setLinks(index);
};
