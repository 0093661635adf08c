// Kills replicas at the same moment, and starts them again.
import { RESTARTS_END_MINUTE } from "../growth.ts";
import { nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { disposable, endure, victimsOf } from "./victims.ts";

export const kill: Fault = async (soak) => {
  const { journal, replicas } = soak;
  const victims = victimsOf(soak, journal.minute < RESTARTS_END_MINUTE ? replicas.members : disposable(soak));
  journal.note(`kill ${victims.map(nameOf).join(", ")}`);
  await Promise.all(victims.map((index) => replicas.kill(index)));
  await endure(soak, victims);
  await Promise.all(victims.map((index) => replicas.start(index)));
};
