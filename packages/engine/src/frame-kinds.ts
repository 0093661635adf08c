// The kinds of frames between replicas. The first byte of a frame is its kind. docs/reference/specification.md has the fields.

/** The frame kind of a block or a proposal (`dag/block.ts`). The bytes of such a frame are also a record of the block log. */
export const BLOCK_KIND = 1;

// Messages between the runtimes of one epoch (`messages.ts`).
export const HEADS = 2;
export const WANT = 3;
export const SYNC_DONE = 4;
export const FETCH = 5;
export const FRONTIER_REQUEST = 6;
export const FRONTIER = 7;
export const RECOVERY_REQUEST = 8;
export const RECOVERY = 9;
export const SIGNATURE = 10;
export const REFUSAL = 11;
export const DETOUR = 12;

// Frames between supervisors, which belong to no epoch (`epochs/frames.ts`).
export const POSITION = 16;
export const EPOCH_CERTIFICATE = 17;
export const EPOCH_SIGNATURE = 18;
export const FOLLOW = 19;
export const OFFER = 20;
export const NO_OFFER = 21;
export const PIECE = 22;
export const ATTEST = 23;
export const ATTESTATION = 24;
export const READY = 25;
export const FORWARD = 26;
export const FORWARDED = 27;
export const CONFIRM = 28;
export const TARGET_REQUEST = 29;
export const TARGET = 30;
export const NO_TARGET = 31;
export const PAGE_REQUEST = 32;
export const PAGE = 33;
export const CHUNK_REQUEST = 34;
export const CHUNKS = 35;
export const RELEASE = 36;
export const PROGRESS = 37;
export const CHOICE = 38;
export const SKIP_STATUS = 39;
export const SKIP_DECISION = 40;

export const isSupervisorFrame = (frame: Uint8Array): boolean => frame[0]! >= POSITION;
