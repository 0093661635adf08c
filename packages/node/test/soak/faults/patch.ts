// Installs a patch of the imagined next release: a build with the same level and other counts. Another fault comes between each
// two members, so those faults hit a cluster with two versions.
import { pause, waitUntil } from "@quorate/test-kit";
import { bundleNextBuild } from "../../levels/bundle-next-build.ts";
import { continualIn } from "../coverage.ts";
import { PATIENCE_MS } from "../journal.ts";
import { LASTING, nameOf } from "../replicas.ts";
import type { Fault, Soak } from "../soak.ts";
import { setWindow } from "./window.ts";

const COUNTS = "fedcba9876543210";
const POLL_MS = 1000;

export const beginPatch: Fault = async (soak) => {
  const { journal, replicas } = soak;
  // The patch must overlap with riders, and a window has none.
  await setWindow(soak, 1);
  replicas.entry = await bundleNextBuild("next", COUNTS);
  await patch(soak, LASTING);
  await replicas.count();
  const before = new Map(journal.counts);
  const missing = () => continualIn(replicas.mode).filter((name) => journal.counts.get(name) === before.get(name));
  const hasAll = async (): Promise<boolean> => {
    await pause(POLL_MS);
    await replicas.count();
    return missing().length === 0;
  };
  await waitUntil(hasAll, () => `${missing().join(", ")} during the patch`, PATIENCE_MS);
};

export const continuePatch: Fault = async (soak) => {
  const { journal, replicas, rng } = soak;
  // The last fault may have replaced the last member without the patch.
  if (replicas.outdated.length > 0) await patch(soak, rng.pick(replicas.outdated));
  // At least two members have the patch now, which turns the counters off in both modes. They turn on when at most f members
  // lack it (docs/decisions/0044).
  const isOpen = replicas.outdated.length > (replicas.mode === "byzantine" ? 1 : 0);
  for (const index of replicas.members) {
    const agrees = async () => (await replicas.metrics(index))?.("upgrade_open") === Number(isOpen);
    await waitUntil(agrees, `${nameOf(index)} to turn its counters ${isOpen ? "off" : "on"}`, PATIENCE_MS);
  }
  if (replicas.outdated.length > 0) return;
  journal.note("all members have the patch, and count again");
  journal.count("finished patches");
};

function patch({ journal, replicas }: Soak, index: number): Promise<void> {
  journal.note(`patch ${nameOf(index)}`);
  return replicas.install(index);
}
