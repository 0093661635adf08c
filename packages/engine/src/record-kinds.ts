// The kinds of records in the block log. The first byte of a record is its kind. A record of one block has the same bytes as the
// frame of that block, and so begins with `BLOCK_KIND` of `frame-kinds.ts`.

/**
 * A placeholder for the kind of a block log record that belongs to another epoch. When a runtime reads the block log, it sees
 * such records with this kind. No record is ever written with it.
 */
export const FOREIGN_RECORD = 0;
/** The kind of a checkpoint record, which names a commit from which a restart can continue (`apply/checkpoints.ts`). */
export const CHECKPOINT_RECORD = 32;
/** The kind of a record that marks the beginning or the end of a recovery after a lost disk (`sync/recovery.ts`). */
export const RECOVERY_RECORD = 33;
/** The kind of a record that names the newest block of an author that this member has signed (`byzantine/signer.ts`). */
export const SIGNED_RECORD = 34;
/**
 * The kind of a block log record that holds several blocks with one copy of their certificate (`dag/block-record.ts`). Blocks can
 * share a certificate, because one signature of a member can cover a list of blocks.
 */
export const BLOCKS_RECORD = 35;
/**
 * The kind of a block log record that names the epoch whose members have vouched for this replica's state, so that the replica can
 * still trust the state after a restart (`epochs/state-proof.ts`).
 */
export const PROOF_RECORD = 36;
/**
 * The kind of a block log record that holds the commit point of a snapshot that this replica restores.
 * `transfer/target-record.ts` explains why it is needed.
 */
export const TARGET_RECORD = 37;
/** The kind of a record that says that this member has begun to run an epoch after the first one (`runtime.ts`). */
export const STARTED_RECORD = 38;
/** The kind of a record that lists the members whose state differs from this replica's (`apply/divergence.ts`). */
export const DIVERGENCE_RECORD = 40;
