// The one message of a replica that cannot form or join its cluster yet.
import type { FoundingReport, FoundingWait } from "@quorate/engine";
import type { Logger } from "@quorate/server";
import type { Founders, Obstacle } from "./founders.ts";
import { EMPTY_VOLUME } from "./problem.ts";

/** Replicas rarely start at the same moment. */
const QUIET_MS = 2_000;
const REPEAT_MS = 60_000;

export function explainWait(wait: FoundingWait, founders: Founders, pinned: string | undefined): Obstacle {
  if (wait.why === "other-cluster") return otherClusters(wait.reports, pinned);
  if (wait.why === "other-founders")
    return {
      what: `${wait.names.join(", ")} and this replica have different founders`,
      todo: "give all replicas the same names in join.founders",
    };
  if (wait.why === "other-backup")
    return {
      what: `only some founders have join.restore: ${wait.names.join(", ")}`,
      todo: "give all founders the same backup, or none",
    };
  if (pinned !== undefined)
    return (
      firstObstacle(founders) ?? {
        what: `no founder runs the cluster ${pinned}`,
        todo: "start its members; to form a new, empty cluster instead, remove join.cluster",
      }
    );
  const names = wait.why === "missing" ? wait.names : [...founders.silences.keys()].sort();
  return (
    firstObstacle(founders) ?? {
      what: names.length === 0 ? "the founders have not formed the cluster yet" : `waiting for ${names.join(", ")}`,
      todo: "start all founders, and check their addresses in join.founders; a new cluster forms only with all of them",
    }
  );
}

export function explainAdmission(founders: Founders, cluster: string): Obstacle {
  return (
    firstObstacle(founders) ?? {
      what: `no member of cluster ${cluster} answers`,
      todo: "start its members, and check their addresses in join.founders",
    }
  );
}

export function otherClusters(reports: readonly FoundingReport[], pinned?: string): Obstacle {
  const clusters = new Map<string, string[]>(pinned === undefined ? [] : [[pinned, ["join.cluster"]]]);
  for (const report of reports)
    if (report.phase !== "new") clusters.set(report.cluster, [...(clusters.get(report.cluster) ?? []), report.name]);
  const groups = [...clusters].map(([cluster, names]) => `${cluster} (${names.sort().join(", ")})`);
  return {
    what: `the volumes belong to different clusters: ${groups.sort().join(" and ")}`,
    todo: `on each replica of the wrong cluster, mount its own volume, or ${EMPTY_VOLUME}`,
  };
}

function firstObstacle({ obstacles }: Founders): Obstacle | undefined {
  return obstacles.get([...obstacles.keys()].sort()[0] ?? "");
}

/** Logs an obstacle that lasts, and repeats it each minute. */
export class WaitLog {
  current: Obstacle = { what: "the replica asks the founders", todo: "wait" };
  readonly #logger: Logger;
  #dueAt = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  report(obstacle: Obstacle, { silences }: Founders): void {
    const now = performance.now();
    if (obstacle.what !== this.current.what) this.#dueAt = now + QUIET_MS;
    this.current = obstacle;
    if (now < this.#dueAt) return;
    this.#dueAt = now + REPEAT_MS;
    this.#logger.warn({ why: obstacle.what, todo: obstacle.todo, silent: silences }, "cannot join");
  }
}
