// Encodes each commit that the replica has finished, and passes it to the archive writers. It never waits for a writer.
//
// The recorder exists before the replica opens, because a start applies the last commits of the block log again. It keeps these
// commits until each writer has found the end of its archive.
import { type CommitIndex, type Digest, isDigestDue, type Millis } from "@quorate/core";
import type { Commit } from "@quorate/engine";
import { COUNTS, type Machine, type Reply } from "@quorate/machine";
import type { EncryptionKeys } from "../../crypto/encryption-key.ts";
import type { Moment } from "../names.ts";
import { encodeCommit, failedPositions, WAITING_BYTES_MAX } from "./archive-file.ts";
import { decisionsOf } from "./decisions.ts";

export interface RecordedCommit extends Moment {
  readonly kind: "commit";
  readonly bytes: Uint8Array;
  /** The estimated memory of this object, in bytes. */
  readonly weight: number;
  readonly hasDigest: boolean;
  readonly hasSkips: boolean;
  /** When the replica finished the commit, by the monotonic clock. */
  readonly appliedAt: Millis;
}

export type Recorded =
  | RecordedCommit
  /** The replica has opened its state, which includes the commit `index`. */
  | { readonly kind: "opened"; readonly index: CommitIndex }
  /** The next commit does not continue the earlier ones. */
  | { readonly kind: "gap"; readonly why: string };

/** The facts that the recorder reads from its replica. */
interface RecordedReplica {
  /** The text of the genesis file. */
  readonly genesis: string;
  readonly modules: readonly string[];
  keys(): EncryptionKeys | undefined;
  /** Returns the digest of the state, or undefined during a commit and while the state is closed. */
  digest(): Digest | undefined;
}

/** The memory of a recorded commit in addition to its bytes. */
const COMMIT_WEIGHT = 400;
/** The times of commits do not go back, unless the clocks were set back by more than this. */
const SET_BACK_MS = 2_000;

export class CommitRecorder {
  /** The last finished commit. */
  index: CommitIndex = 0;
  #replica: RecordedReplica | undefined;
  #level = 0;
  #logTime: Millis = 0;
  /** The Unix time of the last commit, if this process has applied that commit. */
  #unixTime: Millis | undefined;
  readonly #listeners = new Set<(event: Recorded) => void>();
  /** The number of writers that have not subscribed yet. */
  #awaited: number;
  #backlog: Recorded[] = [];
  #backlogWeight = 0;

  constructor(writers: number) {
    this.#awaited = writers;
  }

  attach(replica: RecordedReplica): void {
    this.#replica = replica;
  }

  get replica(): RecordedReplica {
    return this.#replica!;
  }

  /**
   * The facts whose change starts a new backup: the feature level, the counts of the build, and the encryption key. So the newest
   * backup and its archive need only one version of Quorate and one key.
   */
  get basis(): string {
    return `level ${this.#level} counts ${COUNTS} key ${this.replica.keys()?.[0].id ?? "none"}`;
  }

  /** Returns the last finished commit. If its time is not known, `now`, the cluster's Unix time, stands for it. */
  moment(now: Millis): Moment {
    return { index: this.index, time: (this.#unixTime ??= now) };
  }

  /** Calls `listener` with all events since the start, and then with each new event. */
  subscribe(listener: (event: Recorded) => void): void {
    for (const event of this.#backlog) listener(event);
    this.#listeners.add(listener);
    if (--this.#awaited === 0) this.#backlog = [];
  }

  opened(machine: Machine, hasLostState: boolean): void {
    this.#moveTo(machine);
    // The lost state may have differed from that of the other members, and then the archived digests are wrong.
    this.#emit(
      hasLostState ? { kind: "gap", why: "the replica has lost its state" } : { kind: "opened", index: machine.index },
    );
  }

  /** Called after a snapshot of another member has replaced the state. */
  restored(machine: Machine): void {
    this.#moveTo(machine);
    this.#emit({ kind: "gap", why: "the replica has copied the state of another member" });
  }

  applied(commit: Commit, replies: readonly (readonly Reply[])[], machine: Machine): void {
    const { blocks, digest, endsEpoch, index, time } = commit;
    const { hasCounterDecided, skips } = decisionsOf(commit, machine);
    const hasSkips = skips.length > 0;
    // The machine has just flushed for the periodic digest and for a counter's decision, so the digest costs little.
    const hasDigest = isDigestDue(this.#logTime, time) || hasCounterDecided || hasSkips;
    const stated = unixTimeOf(commit);
    // After a start, only the log time of the previous commit is known. Without that limit, a Byzantine member could date this commit
    // and the next backup to 1970, and a restore to any earlier time would select that backup.
    const before = this.#unixTime ?? (machine.membership.fault.byzantine > 0 ? this.#logTime : 0);
    // The own clock must confirm that the clocks were set back, because a Byzantine member can state any `aheadMs`.
    const isSetBack = before - Math.max(stated, Date.now()) > SET_BACK_MS;
    // For the same reason, the own clock limits how far the time goes back.
    const earliest = !isSetBack ? before : machine.membership.fault.byzantine > 0 ? Date.now() - SET_BACK_MS : 0;
    const unixTime = Math.max(stated, earliest);
    const bytes = encodeCommit({
      index,
      time,
      unixTime,
      digest,
      stateDigest: hasDigest ? machine.digest : undefined,
      endsEpoch,
      hasCounterDecided,
      skips,
      failed: failedPositions(replies),
      blocks,
    });
    this.#moveTo(machine);
    this.#unixTime = unixTime;
    const weight = bytes.length + COMMIT_WEIGHT;
    const appliedAt = performance.now();
    this.#emit({ kind: "commit", index, time: unixTime, bytes, weight, hasDigest, hasSkips, appliedAt });
  }

  #moveTo({ index, level, time }: Machine): void {
    this.index = index;
    this.#level = level;
    this.#logTime = time;
    this.#unixTime = undefined;
  }

  #emit(event: Recorded): void {
    for (const listener of this.#listeners) listener(event);
    if (this.#awaited <= 0 || this.#backlogWeight > WAITING_BYTES_MAX) return;
    this.#backlog.push(event);
    this.#backlogWeight += event.kind === "commit" ? event.weight : COMMIT_WEIGHT;
    if (this.#backlogWeight > WAITING_BYTES_MAX)
      this.#backlog = [{ kind: "gap", why: "too many commits have waited for the archive since the start" }];
  }
}

/**
 * Returns the Unix time of a commit. Log time can be earlier than the blocks of the commit, and a restore to a time before a
 * command was sent must not include that command. So the newest block with commands counts too.
 *
 * The times of blocks follow the majority of the clocks. The clock of this replica must not limit them: if it were an hour behind,
 * a restore would include an hour of later commands.
 */
function unixTimeOf({ blocks, time }: Commit): Millis {
  let newest = time - (blocks.at(-1)?.aheadMs ?? 0);
  for (const block of blocks) if (block.commands > 0) newest = Math.max(newest, block.time - block.aheadMs);
  return newest;
}
