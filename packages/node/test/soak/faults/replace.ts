// Replaces a running or a dead member by a new one.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { nameOf } from "../replicas.ts";
import type { Fault, Soak } from "../soak.ts";
import { BOUND_USERS } from "../users.ts";
import { disposable } from "./victims.ts";

export const replace: Fault = (soak) => replaceMember(soak, soak.rng.pick(disposable(soak)), soak.rng.chance(0.5));

export async function replaceMember({ journal, replicas }: Soak, old: number, isDead: boolean): Promise<void> {
  const { cluster } = replicas;
  journal.note(`replace the ${isDead ? "dead" : "running"} ${nameOf(old)} by ${nameOf(cluster.size)}`);
  if (isDead) await replicas.kill(old);
  else replicas.expectEnd(old);
  const added = await cluster.invite("REPLACE", nameOf(old));
  for (const { name } of BOUND_USERS) await replicas.run("USER.SET", name, "MEMBER", nameOf(added));
  replicas.members = replicas.members.map((index) => (index === old ? added : index));
  await replicas.start(added);
  await cluster.retired(old);
  rmSync(join(cluster.directoryOf(old), "data"), { recursive: true });
}
