// Counts the rare paths that honest replicas took in a run: the marks of the engine, and faults that hit a transition.
import type { AuthorIndex } from "@quorate/core";
import { MARKS, type Mark } from "@quorate/engine";

/** Marks that only the simulator can see. */
const FAULT_MARKS = [
  "crash-during-recovery",
  "crash-during-snapshot",
  "crash-after-withdrawal",
  "disk-lost-again",
  "disk-lost-during-recovery",
  "snapshot-with-default-rules",
] as const;

export type RunMark = Mark | (typeof FAULT_MARKS)[number];

/** The named scenarios must reach each of these. */
export const RUN_MARKS: readonly RunMark[] = [...(Object.keys(MARKS) as Mark[]), ...FAULT_MARKS];

/** The named scenarios, the random ones in which the members change or a replica catches up, or the other random ones. */
type Runs = "named" | "members" | "transfers" | "random";

function runsOf(mark: RunMark): Runs {
  if (mark === "epoch-too-weak" || mark === "snapshot-unavailable") return "named";
  if (/^(follower-state-discarded|snapshot-(refused|source-lost|abandoned))$/.test(mark)) return "transfers";
  return /^(end-|epoch-|follower-|member-retired)/.test(mark) ? "members" : "random";
}

/** The marks that these runs must reach, and have not reached. */
export function missedMarks(counts: Readonly<Record<string, number>>, runs: Runs): readonly RunMark[] {
  return RUN_MARKS.filter((mark) => (runs === "named" || runs === runsOf(mark)) && !(counts[mark]! > 0));
}

export class MarkCounts {
  readonly counts: Map<RunMark, number> = new Map();
  readonly #hasDefaultRules: boolean;
  readonly #recovering = new Set<AuthorIndex>();
  readonly #recovered = new Set<AuthorIndex>();
  readonly #copying = new Set<AuthorIndex>();
  /** Members that have sent no proposal since they withdrew one. */
  readonly #withdrawing = new Set<AuthorIndex>();

  constructor(hasDefaultRules: boolean) {
    this.#hasDefaultRules = hasDefaultRules;
  }

  marked(member: AuthorIndex, mark: Mark): void {
    this.#count(mark);
    if (mark === "recovery-started") {
      if (this.#recovering.has(member)) this.#count("disk-lost-during-recovery");
      else if (this.#recovered.has(member)) this.#count("disk-lost-again");
      this.#recovering.add(member);
    } else if (mark === "recovery-ended") {
      this.#recovering.delete(member);
      this.#recovered.add(member);
    } else if (mark === "proposal-withdrawn") this.#withdrawing.add(member);
    else if (mark === "snapshot-requested") this.#copying.add(member);
    else if (mark === "snapshot-restored" && this.#hasDefaultRules) this.#count("snapshot-with-default-rules");
    if (mark === "snapshot-copied" || mark === "snapshot-abandoned") this.#copying.delete(member);
  }

  proposed(member: AuthorIndex): void {
    this.#withdrawing.delete(member);
  }

  crashed(member: AuthorIndex): void {
    if (this.#recovering.has(member)) this.#count("crash-during-recovery");
    if (this.#copying.delete(member)) this.#count("crash-during-snapshot");
    if (this.#withdrawing.delete(member)) this.#count("crash-after-withdrawal");
  }

  #count(mark: RunMark): void {
    this.counts.set(mark, (this.counts.get(mark) ?? 0) + 1);
  }
}
