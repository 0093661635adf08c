// A member proposes two blocks in each round. It is the one Byzantine member, so it is replaced before the next fault.
import { nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { replaceMember } from "./replace.ts";
import { disposable, endure } from "./victims.ts";

export const equivocate: Fault = async (soak) => {
  const victim = soak.rng.pick(disposable(soak));
  soak.journal.note(`${nameOf(victim)} equivocates`);
  soak.replicas.setLinks(victim, { isEquivocating: true });
  await endure(soak, [victim]);
  await replaceMember(soak, victim, false);
};
