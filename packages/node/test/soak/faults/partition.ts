// Cuts replicas off from all others. Clients still reach them.
import { nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { endure, victimsOf } from "./victims.ts";

export const partition: Fault = async (soak) => {
  const { journal, replicas } = soak;
  const victims = victimsOf(soak, replicas.members);
  journal.note(`cut off ${victims.map(nameOf).join(", ")}`);
  for (const index of victims) replicas.setLinks(index, { isCut: true });
  await endure(soak, victims);
  for (const index of victims) replicas.setLinks(index);
};
