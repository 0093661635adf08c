// Checks each state transfer: the target that the receiver chooses, the chunks that it copies, and the promotion of a learner.
// The agreement checker compares the digest of each restored state.
import type { AuthorIndex, CommitIndex, LearnerMember, Millis } from "@quorate/core";
import type { TraceEvent, TraceFacts } from "@quorate/engine";
import { SnapshotError } from "@quorate/machine";
import type { Replica } from "../world/replica.ts";

/**
 * The maximum log time by which a learner may lag behind when it becomes a member. A longer lag is allowed if the learner is
 * within `LAG_COMMITS_MAX` commits. Both limits are those of docs/protocol.md.
 */
const LAG_MS_MAX: Millis = 2_000;
const LAG_COMMITS_MAX = 16;

export class TransferChecks {
  readonly #now: () => Millis;
  readonly #fail: (text: string) => void;
  /** For each replica, the newest commit that its state has ever reached. */
  readonly #reached = new Map<AuthorIndex, { readonly index: CommitIndex; readonly time: Millis }>();
  #newest: { readonly index: CommitIndex; readonly learners: readonly LearnerMember[] } = { index: 0, learners: [] };
  /** For each receiver, the commit indexes of the snapshots that honest members have pinned for it. */
  readonly #pinned = new Map<number, Set<number>>();
  readonly #hasProvenManifest = new Map<AuthorIndex, boolean>();
  /**
   * Whether to check that the receiver of a state transfer chooses a snapshot that an honest member has pinned. A scenario's
   * script turns the check off while it deliberately makes more members Byzantine than the receiver's epoch tolerates.
   */
  checksTargets = true;

  constructor(now: () => Millis, fail: (text: string) => void) {
    this.#now = now;
    this.#fail = fail;
  }

  reached({ machine: { index, time }, self }: Replica): void {
    if (index > (this.#reached.get(self)?.index ?? -1)) this.#reached.set(self, { index, time });
  }

  committed(replica: Replica): void {
    this.reached(replica);
    const { index, membership, time } = replica.machine;
    if (index !== this.#newest.index + 1) return;
    for (const { number, spareAfterMs } of this.#newest.learners) {
      const own = this.#reached.get(number);
      if (own === undefined || spareAfterMs > 0 || !membership.members.some((member) => member.number === number))
        continue;
      if (index - own.index > LAG_COMMITS_MAX + 1 && time - own.time > LAG_MS_MAX)
        this.#fail(`promotion: the learner ${number} got its seat in commit ${index}, and had commit ${own.index}`);
    }
    this.#newest = { index, learners: membership.learners };
  }

  traced(self: AuthorIndex, event: TraceEvent, { commit, manifest, member }: TraceFacts): void {
    if (event === "snapshot-served")
      this.#pinned.set(Number(member), (this.#pinned.get(Number(member)) ?? new Set<number>()).add(Number(commit)));
    if (event !== "snapshot-chosen") return;
    this.#hasProvenManifest.set(self, manifest === "proven");
    // An unproven manifest belongs to the state of an epoch certificate.
    if (this.checksTargets && manifest === "proven" && this.#pinned.get(self)?.has(Number(commit)) !== true)
      this.#fail(
        `target: at ${this.#now().toFixed(0)} ms, replica ${self} chose commit ${commit}, which no honest member has pinned for it`,
      );
  }

  /**
   * Handles a replica's rejection of a snapshot that it has copied. Reports a violation if the snapshot is invalid although its
   * manifest was proven to come from an honest member. Such a manifest has the hashes of the correct chunks, so the snapshot can
   * be invalid only if the replica has accepted a chunk that does not match its hash.
   */
  refused(self: AuthorIndex, cause: unknown): void {
    if (this.#hasProvenManifest.get(self) === true && cause instanceof SnapshotError)
      this.#fail(`chunks: replica ${self} has written a false chunk`);
  }
}
