// Counts the rare paths that honest replicas took in a run: the trace events of the engine, and faults that hit a transition.
import type { AuthorIndex } from "@quorate/core";
import { TRACE_EVENTS, type TraceEvent } from "@quorate/engine";

/** The trace events that the simulator detects itself because no replica can report them, such as a crash during a recovery. */
const FAULT_EVENTS = [
  "crash-during-recovery",
  "crash-during-snapshot",
  "crash-after-withdrawal",
  "disk-lost-again",
  "disk-lost-during-recovery",
  "snapshot-with-default-rules",
] as const;

export type RunEvent = TraceEvent | (typeof FAULT_EVENTS)[number];

/**
 * All trace events that the simulator counts. Each of them must occur in at least one of the named (not randomly generated)
 * scenarios.
 */
export const RUN_EVENTS: readonly RunEvent[] = [...(Object.keys(TRACE_EVENTS) as TraceEvent[]), ...FAULT_EVENTS];

/**
 * A group of simulator runs: the named scenarios (`named`), the random scenarios in which the members change (`members`), a
 * replica catches up (`transfers`) or members are slow (`slow`), or the other random scenarios (`random`).
 */
type Runs = "named" | "members" | "transfers" | "slow" | "random";

function runsOf(event: RunEvent): Runs {
  if (/^(epoch-too-weak|snapshot-unavailable|counts-lacking|change-delayed|skip-)/.test(event)) return "named";
  if (/^(backlog-|shortcut-)/.test(event)) return "slow";
  if (/^(follower-state-discarded|snapshot-(refused|source-lost|abandoned))$/.test(event)) return "transfers";
  return /^(end-|epoch-|follower-|member-retired)/.test(event) ? "members" : "random";
}

/**
 * Returns the trace events that the simulator runs of the group `runs` must reach, but that have not occurred. `counts` says how
 * often each event has occurred in those runs.
 */
export function missedEvents(counts: Readonly<Record<string, number>>, runs: Runs): readonly RunEvent[] {
  return RUN_EVENTS.filter((event) => (runs === "named" || runs === runsOf(event)) && !(counts[event]! > 0));
}

export class EventCounts {
  readonly counts: Map<RunEvent, number> = new Map();
  readonly #hasDefaultRules: boolean;
  readonly #recovering = new Set<AuthorIndex>();
  readonly #recovered = new Set<AuthorIndex>();
  readonly #copying = new Set<AuthorIndex>();
  /** Members that have withdrawn a proposal and have not sent a new one since. */
  readonly #withdrawing = new Set<AuthorIndex>();

  constructor(hasDefaultRules: boolean) {
    this.#hasDefaultRules = hasDefaultRules;
  }

  traced(member: AuthorIndex, event: TraceEvent): void {
    this.#count(event);
    if (event === "recovery-started") {
      if (this.#recovering.has(member)) this.#count("disk-lost-during-recovery");
      else if (this.#recovered.has(member)) this.#count("disk-lost-again");
      this.#recovering.add(member);
    } else if (event === "recovery-ended") {
      this.#recovering.delete(member);
      this.#recovered.add(member);
    } else if (event === "proposal-withdrawn") this.#withdrawing.add(member);
    else if (event === "snapshot-requested") this.#copying.add(member);
    else if (event === "snapshot-restored" && this.#hasDefaultRules) this.#count("snapshot-with-default-rules");
    if (event === "snapshot-copied" || event === "snapshot-abandoned") this.#copying.delete(member);
  }

  proposed(member: AuthorIndex): void {
    this.#withdrawing.delete(member);
  }

  crashed(member: AuthorIndex): void {
    if (this.#recovering.has(member)) this.#count("crash-during-recovery");
    if (this.#copying.delete(member)) this.#count("crash-during-snapshot");
    if (this.#withdrawing.delete(member)) this.#count("crash-after-withdrawal");
  }

  #count(event: RunEvent): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + 1);
  }
}
