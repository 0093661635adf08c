// The types of decoded messages. A missing field has its default: zero, false, no bytes, an empty list, or null for a message.

/** A decoded 64-bit integer. `toString` returns its exact value. */
export type Int64 = { toString(): string };

export interface KeyValueMessage {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: Int64;
  readonly modRevision: Int64;
  readonly version: Int64;
  readonly lease: Int64;
}

export interface Keys {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface RangeMessage extends Keys {
  readonly limit: Int64;
  readonly revision: Int64;
  readonly sortOrder: number;
  readonly sortTarget: number;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: Int64;
  readonly maxModRevision: Int64;
  readonly minCreateRevision: Int64;
  readonly maxCreateRevision: Int64;
}

export interface PutMessage {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: Int64;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface DeleteMessage extends Keys {
  readonly prevKv: boolean;
}

export interface CompareMessage extends Keys, KeyValueMessage {
  readonly result: number;
  readonly target: number;
}

export interface OperationMessage {
  readonly requestRange: RangeMessage | null;
  readonly requestPut: PutMessage | null;
  readonly requestDeleteRange: DeleteMessage | null;
  readonly requestTxn: TxnMessage | null;
}

export interface TxnMessage {
  readonly compare: readonly CompareMessage[];
  readonly success: readonly OperationMessage[];
  readonly failure: readonly OperationMessage[];
}

export interface WatchCreateMessage extends Keys {
  readonly startRevision: Int64;
  readonly progressNotify: boolean;
  readonly filters: readonly number[];
  readonly prevKv: boolean;
  readonly watchId: Int64;
  readonly fragment: boolean;
}

export interface WatchMessage {
  readonly createRequest: WatchCreateMessage | null;
  readonly cancelRequest: { readonly watchId: Int64 } | null;
  readonly progressRequest: object | null;
}

/** Converts a decoded 64-bit integer to a number. The result is exact up to 2^53. */
export const numberOf = (value: Int64): number => Number(value.toString());

/**
 * Returns a decoded bytes field as a `Buffer`. The conversion is needed because the protobuf library gives a missing bytes field
 * an empty array.
 */
export const bufferOf = (bytes: Uint8Array): Buffer => (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes));

export const textOfBytes = (bytes: Uint8Array): string => bufferOf(bytes).toString("latin1");

export const bytesOfText = (text: string): Buffer => Buffer.from(text, "latin1");
