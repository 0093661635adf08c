// Stops the processes of replicas. Their connections stay open.
import { nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { endure, victimsOf } from "./victims.ts";

export const freeze: Fault = async (soak) => {
  const { cluster, members } = soak.replicas;
  const victims = victimsOf(soak, members);
  soak.journal.note(`freeze ${victims.map(nameOf).join(", ")}`);
  for (const index of victims) cluster.process(index).kill("SIGSTOP");
  await endure(soak, victims);
  for (const index of victims) cluster.process(index).kill("SIGCONT");
};
