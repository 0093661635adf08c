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
  /** Whether the block log has any record, and whether a record that limits the proof still waits for its sync. */
  #records: "none" | "syncing" | "written" = "none";

  /** `synced` is called when `mayTakeState` or `limit` may have another result. */
  constructor(epochs: EpochChain, blockLog: BlockLog, synced: () => void) {
    this.#epochs = epochs;
    this.#blockLog = blockLog;
    this.#synced = synced;
  }

  /** Whether the proof holds for the newest epoch. Otherwise the replica signs nothing, and runs no epoch. */
  get isCurrent(): boolean {
    return this.#round >= firstRoundOf(this.#epochs.distrusting);
  }

  /** The Byzantine bound of the epoch under whose rule the state is proven. */
  get byzantineBound(): number {
    return this.#epochs.bounds.findLast((_, epoch) => firstRoundOf({ epoch }) <= this.#round)!;
  }

  get isSyncing(): boolean {
    return this.#records === "syncing";
  }

  /** Takes all records that the start found. */
  found(records: readonly LogRecord[]): void {
    if (records.length > 0) this.#records = "written";
    for (const { bytes, round } of records) {
      if (bytes[0] === PROOF_RECORD) this.#round = round;
      else if (bytes[0] !== TARGET_RECORD) this.#round = Math.max(this.#round, round);
    }
  }

  /** Appends the record that the state after this commit is proven. The caller syncs the block log. */
  add(index: CommitIndex): void {
    this.#round = firstRoundOf({ epoch: this.#epochs.epochOf(index + 1) });
    this.#blockLog.append(this.#round, RECORD);
  }

  /**
   * Whether a replica with this last commit may take commits or a state. If the block log first needs a record, this method appends
   * and syncs that record.
   */
  mayTakeState(index: CommitIndex): boolean {
    if (this.#records === "none") this.#writeAndSync();
    return this.#records === "written" && this.limit(index);
  }

  /**
   * Withdraws a proof that is about a later epoch than the state with this last commit. The block log can outlive the proven state
   * or its epoch certificate. If the proof stayed, it would cover a false state that the replica takes next. Returns whether the
   * withdrawal is durable, or unnecessary.
   */
  limit(index: CommitIndex): boolean {
    const { epoch } = this.#epochs;
    if (this.#round >= firstRoundOf({ epoch: this.#epochs.epochOf(index + 1) + 1 })) {
      this.#round = index < epoch.start ? 0 : firstRoundOf(epoch);
      this.#writeAndSync();
    }
    return !this.isSyncing;
  }

  /** Call it before a runtime starts. The first sync of that runtime makes the record durable. */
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
