// Kills a replica, and starts it without its data.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { disposable } from "./victims.ts";

export const wipe: Fault = async (soak) => {
  const { journal, replicas, rng } = soak;
  const victim = rng.pick(disposable(soak));
  journal.note(`wipe the disk of ${nameOf(victim)}`);
  await replicas.kill(victim);
  rmSync(join(replicas.cluster.directoryOf(victim), "data"), { recursive: true });
  await replicas.start(victim);
};
