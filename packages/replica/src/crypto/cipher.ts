// Encrypts the records of the log and the nodes of the state with XChaCha20-Poly1305:
//
//   0  number of the data key    2  nonce    26  encrypted bytes, then the tag
//
// Each nonce has 192 random bits. So no crash, copied directory or recycled segment repeats a nonce.
import { randomFillSync } from "node:crypto";
import { sodium } from "./sodium.ts";

const NONCE_AT = 2;
const NONCE_BYTES = 24;
const TEXT_AT = NONCE_AT + NONCE_BYTES;
const TAG_BYTES = 16;
/** The number of bytes that encryption adds to each message: the key number, the nonce and the tag. */
export const CIPHER_BYTES: number = TEXT_AT + TAG_BYTES;
export const DATA_KEYS_MAX: number = 2 ** 16;

/**
 * The kinds of data that are encrypted. The index of the kind in this list, and a number that identifies the data, are
 * authenticated with each message. A message therefore decrypts only if the same kind and number are given.
 */
const USES = ["data keys", "record", "node"] as const;
type Use = (typeof USES)[number];

/**
 * A pool of random nonces, which is refilled in one call, because asking for random bytes takes longer than encrypting a short
 * message.
 */
const nonces = Buffer.allocUnsafeSlow(256 * NONCE_BYTES);
let noncesUsed = nonces.length;
const place = Buffer.alloc(7);

function placeOf(use: Use, number: number): Buffer {
  place[0] = USES.indexOf(use);
  place.writeUIntLE(number, 1, 6);
  return place;
}

export type Allocate = (length: number) => Buffer;

const SCRATCH_BYTES = 1024 * 1024;
let scratchBytes: Buffer | undefined;

/**
 * Returns a temporary buffer that is valid only until the next call. It is reused because a new buffer for each message would
 * make V8 collect the whole heap often.
 */
export function scratch(length: number): Buffer {
  if (length > SCRATCH_BYTES) return Buffer.allocUnsafe(length);
  return (scratchBytes ??= Buffer.allocUnsafeSlow(SCRATCH_BYTES)).subarray(0, length);
}

export class Cipher {
  /** The data keys, oldest first. The last key encrypts new messages. */
  keys: readonly Uint8Array[];

  constructor(keys: readonly Uint8Array[]) {
    this.keys = keys;
  }

  encrypt(use: Use, number: number, plain: Uint8Array, allocate: Allocate = Buffer.allocUnsafe): Buffer {
    if (noncesUsed === nonces.length) {
      randomFillSync(nonces);
      noncesUsed = 0;
    }
    const nonce = nonces.subarray(noncesUsed, (noncesUsed += NONCE_BYTES));
    const message = allocate(CIPHER_BYTES + plain.length);
    message.writeUInt16LE(this.keys.length - 1);
    message.set(nonce, NONCE_AT);
    const text = message.subarray(TEXT_AT);
    const key = this.keys.at(-1)!;
    sodium().crypto_aead_xchacha20poly1305_ietf_encrypt(text, plain, placeOf(use, number), null, nonce, key);
    return message;
  }

  /**
   * Decrypts a message. `use` is the kind of the encrypted data, and `number` identifies the data within that kind. Returns
   * undefined if the message was changed, or was encrypted with a different `use` or `number`.
   */
  decrypt(use: Use, number: number, message: Buffer, allocate: Allocate = Buffer.allocUnsafe): Buffer | undefined {
    const length = message.length - CIPHER_BYTES;
    const key = length < 0 ? undefined : this.keys[message.readUInt16LE(0)];
    if (key === undefined) return undefined;
    const plain = allocate(length);
    const nonce = message.subarray(NONCE_AT, TEXT_AT);
    const text = message.subarray(TEXT_AT, message.length);
    // Load the library outside of the `try`, because a failure to load it is not corruption.
    const library = sodium();
    try {
      library.crypto_aead_xchacha20poly1305_ietf_decrypt(plain, null, text, placeOf(use, number), nonce, key);
      return plain;
    } catch (error) {
      // The stack has overflowed.
      if (error instanceof RangeError) throw error;
      return undefined;
    }
  }
}
