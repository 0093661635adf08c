// Bundles defective-build.ts, and restarts its replicas as a service manager would.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { atEnd } from "@quorate/test-kit";
import type { ProcessCluster } from "@quorate/test-kit/process-cluster";
import { inOnePiece } from "../../../../scripts/build/bundle.ts";

const root = join(import.meta.dirname, "../../../..");

/** Returns the path of a `quorate` program with the defects. It is removed when the current test or scope ends. */
export async function bundleDefectiveBuild(): Promise<string> {
  const folder = join(root, "packages/node/.run", `defective-${process.pid}`);
  atEnd(() => rmSync(folder, { recursive: true, force: true }));
  const outfile = join(folder, "bin.mjs");
  await inOnePiece(root, "packages/node/test/fatal-work/defective-build.ts", { outfile });
  return outfile;
}

/** Starts each of these replicas again whenever its process ends, until `stop` is called. Counts the restarts. */
export function keepRestarting(cluster: ProcessCluster, replicas: readonly number[] = cluster.serving) {
  const restarts = Array.from({ length: cluster.size }, () => 0);
  let isStopped = false;
  const watch = (replica: number): void =>
    void cluster.process(replica).once("exit", () => {
      if (isStopped) return;
      restarts[replica]!++;
      // The process may end again before it is ready.
      cluster.start(replica).catch(() => undefined);
      watch(replica);
    });
  const stop = (): void => void (isStopped = true);
  for (const replica of replicas) watch(replica);
  atEnd(stop);
  return { restarts, stop };
}
