// Checks the rules for skipped work (safety.md, rules 29 and 30) against what the honest replicas have really applied.
import { type AuthorIndex, COUNTERS_ONCE, type CommitIndex, endsWithSkip, NOTHING, parseSkip } from "@quorate/core";
import type { TraceEvent, TraceFacts } from "@quorate/engine";
import type { Replica } from "../world/replica.ts";

export class SkipChecks {
  readonly #fail: (text: string) => void;
  /** For each commit that a replica has paused, the last unit of work whose results a stale read could see. */
  readonly #seen = new Map<CommitIndex, number>();
  /** The decisions that have been checked, as their commit and their number of skips. */
  readonly #checked = new Set<string>();
  /** For each member and commit, the number of skips in the member's last signed proposal. A lost disk does not clear it. */
  readonly #signed = new Map<string, number>();

  constructor(fail: (text: string) => void) {
    this.#fail = fail;
  }

  paused(index: CommitIndex, place: number): void {
    this.#seen.set(index, Math.max(place, this.#seen.get(index) ?? 0));
  }

  /** `highest` is the last commit that any honest replica has applied. */
  traced(member: AuthorIndex, event: TraceEvent, { forced, skips, work }: TraceFacts, highest: CommitIndex): void {
    if (event !== "skip-proposed" && event !== "skip-decided") return;
    const { index, skip } = parseSkip(String(work))!;
    // This decision replaces the signed proposals, and the state does not record it.
    if (event === "skip-decided" && skip === NOTHING)
      for (const key of this.#signed.keys()) if (key.endsWith(` ${index}`)) this.#signed.delete(key);
    if (forced === "true") return;
    // A replica may have applied such a commit. `Causes.released` checks that the results are equal.
    if (endsWithSkip([skip], COUNTERS_ONCE)) return;
    if (event === "skip-proposed") this.#signed.set(`${member} ${index}`, Number(skips));
    else if (!this.#checked.has(`${index} ${skips}`)) {
      this.#checked.add(`${index} ${skips}`);
      if (highest >= index) this.#fail(`rule 29: ${work} is skipped, although a replica has applied that commit`);
      if (skip.place <= (this.#seen.get(index) ?? 0))
        this.#fail(`rule 29: ${work} is skipped, although reads could see it`);
    }
  }

  committed({ index, machine, runtime, self }: Replica): void {
    // A replica can crash after it has stored a decision, and before it traces that. The comparison of the logs then checks rule 29.
    if (this.#signed.size > 0) this.#checked.add(`${index} ${machine.skipsOf(index).length}`);
    const signed = this.#signed.get(`${self} ${index}`);
    // A follower's commits are attested, so an honest member has finished them.
    if (signed === undefined || runtime?.role !== "member" || machine.skipsOf(index).length >= signed) return;
    this.#fail(`rule 30: replica ${self} has applied commit ${index} without the skip that it has signed`);
  }
}
