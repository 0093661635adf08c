// A member proposes two blocks in each round. It is the one Byzantine member, so it is replaced before the next fault.
import { waitUntil } from "@quorate/test-kit";
import { PATIENCE_MS } from "../journal.ts";
import { LASTING, nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { replaceMember } from "./replace.ts";
import { disposable, endure } from "./victims.ts";

export const equivocate: Fault = async (soak) => {
  const victim = soak.rng.pick(disposable(soak));
  soak.journal.note(`${nameOf(victim)} equivocates`);
  soak.replicas.cluster.setLinks(victim, { isEquivocating: true });
  await endure(soak, [victim]);
  const counted = new RegExp(`^quorate_peer_equivocations_total{.*peer="${nameOf(victim)}".*} [1-9]`, "m");
  const isDetected = async () => counted.test((await soak.replicas.get(LASTING, "/metrics"))?.text ?? "");
  await waitUntil(isDetected, `an equivocation of ${nameOf(victim)}`, PATIENCE_MS);
  await replaceMember(soak, victim, false);
};
