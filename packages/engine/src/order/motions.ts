// Decides what happens to a commit for which members have waived their counters (safety.md, rule 33).
//
// The members order blocks while their state machines wait. So a member puts a *motion* into a block, and all members find the same
// outcome in the commits that follow the waived one. That needs only a quorum, so a lost member cannot keep the others bound.
import { type AuthorIndex, type CommitIndex, type Committee, Reader, Writer } from "@quorate/core";
import { commandsOf } from "../dag/payload.ts";
import type { Commit } from "../ports.ts";

/** `waive` applies the commit without counters, and `count` ends the waivers for it. */
export type Motion = "waive" | "count";

/** The first byte of a motion. No command begins with it, so no client can make a motion, and the state machine ignores it. */
const MOTION = 0xf0;

export function encodeMotion(motion: Motion, index: CommitIndex): Uint8Array {
  const writer = new Writer(16);
  writer.byte(MOTION);
  writer.flag(motion === "waive");
  writer.varint(index);
  return writer.finish();
}

export class Motions {
  readonly #committee: Committee;
  /** For each commit, its outcome, or else the members that have moved to waive it so far. */
  readonly #found = new Map<CommitIndex, Motion | Set<AuthorIndex>>();
  /** The commit for which the outcome was last requested, and the last commit that has been searched. */
  #next: CommitIndex = 0;
  #searched: CommitIndex = 0;

  constructor(committee: Committee) {
    this.#committee = committee;
  }

  /** Returns the outcome for the commit `index`, if there is one yet. `commits` has no gap, and includes that commit. */
  outcomeOf(index: CommitIndex, commits: readonly Commit[]): Motion | undefined {
    if (index > this.#searched || index < this.#next) {
      this.#found.clear();
      this.#searched = index;
    }
    for (let passed = this.#next; passed < index && this.#found.size > 0; passed++) this.#found.delete(passed);
    this.#next = index;
    for (const commit of commits.slice(this.#searched + 1 - commits[0]!.index)) {
      this.#searched = commit.index;
      for (const { author, payload } of commit.blocks)
        for (const bytes of commandsOf(payload)) if (bytes[0] === MOTION) this.#add(author, bytes.subarray(1));
    }
    const found = this.#found.get(index);
    return typeof found === "string" ? found : undefined;
  }

  #add(author: AuthorIndex, bytes: Uint8Array): void {
    const reader = new Reader(bytes);
    const [isWaiving, index] = [reader.flag(), reader.varint()];
    const movers = this.#found.get(index) ?? new Set<AuthorIndex>();
    if (reader.failure !== undefined || index < this.#next || index >= this.#searched || typeof movers === "string")
      return;
    const { fault, stakes } = this.#committee;
    // It is always safe to count, but only an honest member knows that all members abstain.
    const isHonest = [...movers.add(author)].reduce((sum, member) => sum + stakes[member]!, 0) > fault.byzantine;
    this.#found.set(index, !isWaiving ? "count" : isHonest ? "waive" : movers);
  }
}
