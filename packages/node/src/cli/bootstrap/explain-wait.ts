// The message with which a replica explains why it cannot form or join its cluster yet.
import type { BootstrapReport, BootstrapWait } from "@quorate/engine";
import type { Logger } from "@quorate/server";
import type { InitialMembers, Obstacle } from "./initial-members.ts";
import { EMPTY_VOLUME } from "./problem.ts";

/**
 * How long a problem must keep a replica from forming or joining its cluster before it is logged. A short wait is normal, because
 * replicas rarely start at the same moment.
 */
const QUIET_MS = 2_000;
const REPEAT_MS = 60_000;

export function explainWait(wait: BootstrapWait, initialMembers: InitialMembers, pinned: string | undefined): Obstacle {
  if (wait.why === "other-cluster") return otherClusters(wait.reports, pinned);
  if (wait.why === "other-members")
    return {
      what: `${wait.names.join(", ")} and this replica have different initial members`,
      todo: "give all replicas the same names in join.members",
    };
  if (wait.why === "other-backup")
    return {
      what: `only some initial members have join.restore: ${wait.names.join(", ")}`,
      todo: "give all initial members the same backup, or none",
    };
  if (pinned !== undefined)
    return (
      firstObstacle(initialMembers) ?? {
        what: `no initial member runs the cluster ${pinned}`,
        todo: "start its members; to form a new, empty cluster instead, remove join.cluster",
      }
    );
  const names = wait.why === "missing" ? wait.names : [...initialMembers.silences.keys()].sort();
  return (
    firstObstacle(initialMembers) ?? {
      what:
        names.length === 0 ? "the initial members have not formed the cluster yet" : `waiting for ${names.join(", ")}`,
      todo: "start all initial members, and check their addresses in join.members; a new cluster forms only with all of them",
    }
  );
}

export function explainAdmission(initialMembers: InitialMembers, cluster: string): Obstacle {
  return (
    firstObstacle(initialMembers) ?? {
      what: `no member of cluster ${cluster} answers`,
      todo: "start its members, and check their addresses in join.members",
    }
  );
}

export function otherClusters(reports: readonly BootstrapReport[], pinned?: string): Obstacle {
  const clusters = new Map<string, string[]>(pinned === undefined ? [] : [[pinned, ["join.cluster"]]]);
  for (const report of reports)
    if (report.phase !== "new") clusters.set(report.cluster, [...(clusters.get(report.cluster) ?? []), report.name]);
  const groups = [...clusters].map(([cluster, names]) => `${cluster} (${names.sort().join(", ")})`);
  return {
    what: `the volumes belong to different clusters: ${groups.sort().join(" and ")}`,
    todo: `on each replica of the wrong cluster, mount its own volume, or ${EMPTY_VOLUME}`,
  };
}

function firstObstacle({ obstacles }: InitialMembers): Obstacle | undefined {
  return obstacles.get([...obstacles.keys()].sort()[0] ?? "");
}

/**
 * Logs why the replica cannot form or join its cluster yet, once the same reason has lasted for a moment. It repeats the message
 * each minute.
 */
export class WaitLog {
  current: Obstacle = { what: "the replica is contacting the initial members", todo: "wait" };
  readonly #logger: Logger;
  #dueAt = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  report(obstacle: Obstacle, { silences }: InitialMembers): void {
    const now = performance.now();
    if (obstacle.what !== this.current.what) this.#dueAt = now + QUIET_MS;
    this.current = obstacle;
    if (now < this.#dueAt) return;
    this.#dueAt = now + REPEAT_MS;
    this.#logger.warn({ why: obstacle.what, todo: obstacle.todo, silent: silences }, "cannot join");
  }
}
