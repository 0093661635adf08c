// Installs the imagined next release on one replica after the other, and raises the feature level.
import { cmd } from "@quorate/client";
import { LEVEL_MAX } from "@quorate/core";
import { waitUntil } from "@quorate/test-kit";
import { bundleNextBuild } from "../../levels/bundle-next-build.ts";
import { PATIENCE_MS } from "../journal.ts";
import { LASTING, nameOf } from "../replicas.ts";
import type { Fault } from "../soak.ts";
import { disposable } from "./victims.ts";

const NEXT = LEVEL_MAX + 1;

export const upgrade: Fault = async (soak) => {
  const { journal, replicas, rng } = soak;
  replicas.entry = await bundleNextBuild();
  // On a slow machine, a later restart of the lasting replica would empty its caches just before the first measurement.
  for (const index of [LASTING, ...rng.shuffle(disposable(soak))]) {
    journal.note(`upgrade ${nameOf(index)}`);
    await replicas.install(index);
  }
  const levels = () => journal.commit("administration", replicas.admin, cmd.level());
  await waitUntil(async () => (await levels()).possible === NEXT, `support for level ${NEXT}`, PATIENCE_MS);
  journal.note(`raise the level to ${NEXT}`);
  await replicas.change(["LEVEL.RAISE", String(NEXT)]);
  await waitUntil(async () => (await levels()).level === NEXT, `level ${NEXT}`, PATIENCE_MS);
};
