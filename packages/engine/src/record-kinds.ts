// The kinds of records in the block log. The first byte of a record is its kind. A record of one block has the same bytes as the
// frame of that block, and so begins with `BLOCK_KIND` of `frame-kinds.ts`.

/** Stands for a record of another epoch when a runtime reads the block log. It is never written. */
export const FOREIGN_RECORD = 0;
/** A commit from which a restart can continue (`order/checkpoints.ts`). */
export const CHECKPOINT_RECORD = 32;
/** The beginning or the end of a recovery after a lost disk (`sync/recovery.ts`). */
export const RECOVERY_RECORD = 33;
/** The newest block of an author that this member has signed (`byzantine/signer.ts`). */
export const SIGNED_RECORD = 34;
/** Several blocks with the same certificate (`dag/block-record.ts`). */
export const BLOCKS_RECORD = 35;
/** The epoch under whose rule the state is proven (`epochs/state-proof.ts`). */
export const PROOF_RECORD = 36;
/** The commit point of a snapshot (`transfer/target-record.ts`). */
export const TARGET_RECORD = 37;
/** The member has begun to run an epoch after the first one (`runtime.ts`). */
export const STARTED_RECORD = 38;
/** The members whose state differs from the own one (`order/divergence.ts`). */
export const DIVERGENCE_RECORD = 40;
