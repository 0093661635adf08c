// The cryptography of replicas: SHA-256 from node:crypto, Ed25519 and ChaCha20 from libsodium.
//
// Measured with Node 20.20, node:crypto takes twice as long as libsodium to sign and to verify, and three times as long for a key
// stream of 2 KiB. Only Byzantine mode and changes of members need these functions,
// so libsodium is loaded at their first use.
import { hash as digest, type KeyObject } from "node:crypto";
import { allocateBytes, type Crypto, invariant, PUBLIC_KEY_BYTES, SIGNATURE_BYTES } from "@quorate/core";
import { checkPublicKey, publicKeyOf } from "./keys.ts";
import { sodium } from "./sodium.ts";

export interface NodeCryptoOptions {
  /** The replica's private key for signing. Omit it if nothing is signed: in crash mode, and in tools that only verify. */
  readonly privateKey?: KeyObject;
  /** The members' raw public keys, by author index. May be empty if nothing is verified. */
  readonly publicKeys: readonly Uint8Array[];
}

const HASH_BYTES = 32;
const SEED_BYTES = 32;
const NONCE = new Uint8Array(8);

/**
 * Creates the `Crypto` port of a replica. Its functions return plain `Uint8Array`s instead of Buffers, because `slice` copies a
 * `Uint8Array`, but returns a view of a Buffer.
 */
export function createNodeCrypto({ privateKey, publicKeys }: NodeCryptoOptions): Crypto {
  for (const key of publicKeys) if (key.length > 0) checkPublicKey(key);
  let secretKey: Uint8Array | undefined;
  return {
    hash: sha256,
    sign(bytes) {
      invariant(privateKey !== undefined, "a replica without a private key cannot sign");
      secretKey ??= secretKeyOf(privateKey);
      const signature = allocateBytes(SIGNATURE_BYTES);
      sodium().crypto_sign_detached(signature, bytes, secretKey);
      return signature;
    },
    verify: (author, bytes, signature) => verifySignature(publicKeys[author], bytes, signature),
  };
}

export function verifySignature(key: Uint8Array | undefined, bytes: Uint8Array, signature: Uint8Array): boolean {
  if (key?.length !== PUBLIC_KEY_BYTES || signature.length !== SIGNATURE_BYTES) return false;
  return sodium().crypto_sign_verify_detached(signature, bytes, key);
}

/** Fills `stream` with the ChaCha20 key stream of a key, with nonce 0. */
export function keyStream(key: Uint8Array, stream: Uint8Array): void {
  sodium().crypto_stream_chacha20(stream, NONCE, key);
}

/**
 * Converts a private key to the secret key of libsodium: the seed, then the public key. Uses `Buffer.alloc`, which shares no
 * memory with other buffers.
 */
function secretKeyOf(privateKey: KeyObject): Uint8Array {
  const secretKey = Buffer.alloc(SEED_BYTES + PUBLIC_KEY_BYTES);
  secretKey.write(privateKey.export({ format: "jwk" }).d!, "base64url");
  secretKey.set(publicKeyOf(privateKey), SEED_BYTES);
  return secretKey;
}

export function sha256(bytes: Uint8Array): Uint8Array {
  const text = digest("sha256", bytes, "binary");
  const out = allocateBytes(HASH_BYTES);
  for (let index = 0; index < HASH_BYTES; index++) out[index] = text.charCodeAt(index);
  return out;
}
