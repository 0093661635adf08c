// Records in the block log under which epoch's rule the state of this replica is proven (safety.md, rule 28).
//
// A replica takes a state if more than f stake of its newest epoch has signed it. A later epoch can remove one of those keys, or
// can tolerate more Byzantine stake. The state may then stem from an attacker, and needs a new proof. The round of a proof's record
// is the first round of the epoch under whose rule the state is proven. Each record of a runtime counts as a proof too, because a
// runtime starts only with a proven state.
//
// The first such record has a second purpose. A state without any record counts as the remains of a lost block log, so a replica
// writes that record before it takes its first state.
import type { CommitIndex, Round } from "@quorate/core";
import type { BlockLog, LogRecord } from "../ports.ts";
import { PROOF_RECORD, TARGET_RECORD } from "../record-kinds.ts";
import type { EpochChain } from "./epoch-chain.ts";
import { firstRoundOf } from "./epoch-ports.ts";

const RECORD = Uint8Array.of(PROOF_RECORD);

export class StateProof {
  readonly #epochs: EpochChain;
  readonly #blockLog: BlockLog;
  readonly #synced: () => void;
  #round: Round = 0;
  /**
   * Whether the block log has any record yet. That matters because a state without any record counts as the remains of a lost
   * block log. The value is `none` while there is no record of any kind, `syncing` while a record that this class has appended is
   * not durable yet, and otherwise `written`.
   */
  #records: "none" | "syncing" | "written" = "none";

  /**
   * Creates the object that tracks for which epoch the replica's state is proven. It appends records to `blockLog`, and calls
   * `synced` when the result of its method `mayTakeState` or `limit` may have changed.
   */
  constructor(epochs: EpochChain, blockLog: BlockLog, synced: () => void) {
    this.#epochs = epochs;
    this.#blockLog = blockLog;
    this.#synced = synced;
  }

  /**
   * Whether the replica's state is still proven in the newest epoch. A proof stops being valid when a later epoch removes a
   * member's key or runs in Byzantine mode. While the state is not proven, the replica signs nothing, and does not take part in
   * the protocol.
   */
  get isCurrent(): boolean {
    return this.#round >= firstRoundOf(this.#epochs.distrusting);
  }

  /** The stake that may be Byzantine (f) in the epoch for which the replica's state was last proven. */
  get byzantineBound(): number {
    return this.#epochs.bounds.findLast((_, epoch) => firstRoundOf({ epoch }) <= this.#round)!;
  }

  get isSyncing(): boolean {
    return this.#records === "syncing";
  }

  /** Determines for which epoch the replica's state is proven, from the records that were found in the block log at startup. */
  found(records: readonly LogRecord[]): void {
    if (records.length > 0) this.#records = "written";
    for (const { bytes, round } of records) {
      if (bytes[0] === PROOF_RECORD) this.#round = round;
      else if (bytes[0] !== TARGET_RECORD) this.#round = Math.max(this.#round, round);
    }
  }

  /**
   * Appends a record to the block log that says that the replica's state after the commit `index` is proven. The caller must sync
   * the block log.
   */
  add(index: CommitIndex): void {
    this.#round = firstRoundOf({ epoch: this.#epochs.epochOf(index + 1) });
    this.#blockLog.append(this.#round, RECORD);
  }

  /**
   * Whether this replica, whose last commit is `index`, may accept commits or a snapshot from a peer. It may not while its block
   * log is empty, because after a restart it would find a state without any records, and would conclude that it has lost its
   * block log. If the block log is empty, this method therefore appends a record and starts a sync.
   */
  mayTakeState(index: CommitIndex): boolean {
    if (this.#records === "none") this.#writeAndSync();
    return this.#records === "written" && this.limit(index);
  }

  /**
   * Makes sure that the block log does not claim a proof for a later epoch than that of the current state, whose last commit is
   * `index`. Returns false until the correction is durable, and true if none is needed.
   *
   * The block log records the epoch for which the replica's state is proven. That record can outlive the proven state, or its
   * epoch certificate, if these are lost. If the record stayed, a false state that the replica accepts next would count as
   * proven.
   */
  limit(index: CommitIndex): boolean {
    const { epoch } = this.#epochs;
    if (this.#round >= firstRoundOf({ epoch: this.#epochs.epochOf(index + 1) + 1 })) {
      this.#round = index < epoch.start ? 0 : firstRoundOf(epoch);
      this.#writeAndSync();
    }
    return !this.isSyncing;
  }

  /**
   * If the block log is still empty, appends a record that says that the state is proven. Otherwise a restart would find a state
   * with an empty block log, and would conclude that the log was lost. Call it before a runtime starts. The first sync of that
   * runtime makes the record durable.
   */
  beforeRuntime(): void {
    if (this.#records === "none") this.#blockLog.append(0, RECORD);
    this.#records = "written";
  }

  #writeAndSync(): void {
    this.#records = "syncing";
    this.#blockLog.append(this.#round, RECORD);
    this.#blockLog.sync(() => {
      this.#records = "written";
      this.#synced();
    });
  }
}
