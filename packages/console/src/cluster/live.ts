// The state of the cluster, which every page of the console shows. While the browser tab is hidden, nothing is requested.
import { computed, signal } from "@preact/signals";
import type {
  ClusterEvent,
  ClusterReport,
  ExplainReport,
  FigureName,
  FiguresReport,
  StatusReport,
} from "@quorate/client/api";
import { isSignInNeeded, RequestError, request } from "./api.ts";
import { failuresLeft } from "./tolerance.ts";

const REFRESH_MS = 2_000;
const HISTORY_MS = 3_600_000;
const EVENTS_MAX = 200;

export type Samples = FiguresReport["samples"];

export interface ReplicaFigures {
  readonly name: string;
  readonly figures: FiguresReport | null;
  readonly problem: string | null;
  /** The replica's recent metric samples. They are kept even while the replica does not answer. */
  readonly samples: Samples | undefined;
}

export const status = signal<StatusReport | undefined>(undefined);
export const explain = signal<ExplainReport | undefined>(undefined);
export const samples = signal<Samples | undefined>(undefined);
/** The recent events of the cluster, oldest first. */
export const events = signal<readonly ClusterEvent[]>([]);
export const replicas = signal<readonly ReplicaFigures[]>([]);
/** The condition of each member's process. Null unless `quorate local` runs the cluster. */
export const conditions = signal<ClusterReport["conditions"]>(null);
/** Whether the page was served by a website instead of a replica. If so, only the lessons work. */
export const isWebsite = signal(false);
/** The time since which the replica has not answered, in Unix milliseconds, or 0 if it answers. */
export const silentSince = signal(0);

/**
 * The number of further members that may fail without loss of the quorum, whichever members they are. Negative without a quorum.
 */
export const tolerance = computed(() => {
  if (status.value === undefined) return 0;
  const { members, quorum } = status.value;
  const stakes = members.filter(({ canVote }) => canVote).map(({ stake }) => stake);
  // A member that is up will vote again, so the others only wait for it.
  return Math.max(quorum.reached ? 0 : -1, failuresLeft(stakes, quorum.needed));
});

export async function refresh(): Promise<void> {
  const after = lastTime(samples.peek());
  const oldest = Math.min(...replicas.peek().map((replica) => lastTime(replica.samples)));
  try {
    const [newStatus, newExplain, figures, cluster] = await Promise.all([
      request<StatusReport>("v1/status"),
      request<ExplainReport>("v1/explain"),
      request<FiguresReport>(`v1/figures?after=${after}`),
      request<ClusterReport>(`v1/cluster?after=${Number.isFinite(oldest) ? oldest : 0}`),
    ]);
    status.value = newStatus;
    explain.value = newExplain;
    samples.value = joined(samples.peek(), figures.samples);
    // Two requests can be in progress at the same time, and return the same events.
    const added = figures.events?.filter(({ time }) => time > (events.peek().at(-1)?.time ?? 0)) ?? [];
    if (added.length > 0) events.value = [...events.peek(), ...added].slice(-EVENTS_MAX);
    replicas.value = cluster.replicas.map((replica) => {
      const before = replicas.peek().find(({ name }) => name === replica.name)?.samples;
      return { ...replica, samples: replica.figures === null ? before : joined(before, replica.figures.samples) };
    });
    conditions.value = cluster.conditions;
    silentSince.value = 0;
  } catch (error) {
    if (status.peek() === undefined && error instanceof RequestError && error.code === "404") isWebsite.value = true;
    if (!isSignInNeeded.peek() && silentSince.peek() === 0) silentSince.value = Date.now();
  }
}

function lastTime(of: Samples | undefined): number {
  return of?.time.at(-1) ?? 0;
}

/**
 * Returns the metric samples of `old` with the newer ones of `added` appended. When it appends samples, it drops those that are
 * older than `HISTORY_MS`.
 */
function joined(old: Samples | undefined, added: Samples): Samples {
  if (old === undefined) return added;
  const last = lastTime(old);
  const from = added.time.findIndex((time) => time! > last);
  if (from < 0) return old;
  const first = old.time.findIndex((time) => time! > Date.now() - HISTORY_MS);
  const names = Object.keys(old) as FigureName[];
  return Object.fromEntries(
    names.map((name) => [name, [...(first < 0 ? [] : old[name].slice(first)), ...added[name].slice(from)]]),
  ) as Record<FigureName, (number | null)[]>;
}

/** Starts to poll the replica every `REFRESH_MS` for the state of the cluster that the console shows. */
export function start(): void {
  const next = async (): Promise<void> => {
    if (!document.hidden && !isSignInNeeded.peek()) await refresh();
    if (!isWebsite.peek()) setTimeout(() => void next(), REFRESH_MS);
  };
  void next();
}
