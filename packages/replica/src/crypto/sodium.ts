// The functions of libsodium for signatures and for encryption at rest. The library is loaded at its first use.
import { createRequire } from "node:module";

type Bytes = Uint8Array;

interface Sodium {
  crypto_sign_detached(signature: Bytes, message: Bytes, secretKey: Bytes): void;
  crypto_sign_verify_detached(signature: Bytes, message: Bytes, publicKey: Bytes): boolean;
  crypto_stream_chacha20(stream: Bytes, nonce: Bytes, key: Bytes): void;
  readonly crypto_secretstream_xchacha20poly1305_STATEBYTES: number;
  readonly crypto_secretstream_xchacha20poly1305_HEADERBYTES: number;
  readonly crypto_secretstream_xchacha20poly1305_ABYTES: number;
  readonly crypto_secretstream_xchacha20poly1305_TAG_MESSAGE: number;
  readonly crypto_secretstream_xchacha20poly1305_TAG_FINAL: number;
  crypto_secretstream_xchacha20poly1305_init_push(state: Bytes, header: Bytes, key: Bytes): void;
  crypto_secretstream_xchacha20poly1305_push(state: Bytes, out: Bytes, plain: Bytes, data: null, tag: number): number;
  crypto_secretstream_xchacha20poly1305_init_pull(state: Bytes, header: Bytes, key: Bytes): void;
  /** Decrypts the next message of a stream into `out`. Throws if the message is not authentic. */
  crypto_secretstream_xchacha20poly1305_pull(state: Bytes, out: Bytes, tag: Bytes, message: Bytes, data: null): number;
  crypto_aead_xchacha20poly1305_ietf_encrypt(
    out: Bytes,
    plain: Bytes,
    data: Bytes,
    unused: null,
    nonce: Bytes,
    key: Bytes,
  ): number;
  /** Decrypts a message into `out`. Throws if the message is not authentic. */
  crypto_aead_xchacha20poly1305_ietf_decrypt(
    out: Bytes,
    unused: null,
    message: Bytes,
    data: Bytes,
    nonce: Bytes,
    key: Bytes,
  ): number;
}

const require = createRequire(import.meta.url);
let loaded: Sodium | undefined;

export const sodium = (): Sodium => (loaded ??= require("sodium-native") as Sodium);
