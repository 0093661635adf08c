// The private keys of a replica: the one that it started with, and those that it has rotated to.
import type { KeyObject } from "node:crypto";
import { type Crypto, concatBytes, equalBytes, memberStatement, toHex } from "@quorate/core";
import type { Keys } from "@quorate/engine";
import type { Identity, Logger } from "@quorate/server";
import { publicKeyOf, secretOf } from "../crypto/keys.ts";
import { createNodeCrypto, sha256, verifySignature } from "../crypto/node-crypto.ts";

/**
 * The source of the new private key for a key rotation. The key must be available here before the command that rotates the member
 * to it is submitted.
 */
export interface NextKey {
  /** Returns the new key, or undefined if no rotation is prepared. Called at the start, and whenever the members change. */
  read(): KeyObject | undefined;
  /**
   * Makes this key the replica's only key for later starts. Called once an epoch whose certificate is on disk lists the key for
   * this replica.
   */
  adopt(key: KeyObject): void;
}

interface OwnKey {
  readonly privateKey: KeyObject;
  readonly publicKey: Uint8Array;
  readonly secret: Uint8Array;
  readonly sign: Crypto["sign"];
}

export interface KeyRingOptions {
  readonly genesisHash: Uint8Array;
  readonly privateKey: KeyObject;
  readonly nextKey: NextKey | undefined;
  readonly logger: Logger;
}

export class KeyRing implements Keys {
  readonly verify: Keys["verify"] = verifySignature;
  readonly #options: KeyRingOptions;
  readonly #keys: OwnKey[];
  #current: OwnKey;

  constructor(options: KeyRingOptions) {
    this.#options = options;
    this.#current = ownKey(options.privateKey);
    this.#keys = [this.#current];
  }

  /** The private key that the replica currently uses for its links. */
  get current(): KeyObject {
    return this.#current.privateKey;
  }

  readonly hash = (bytes: Uint8Array): Uint8Array => sha256(concatBytes([this.#options.genesisHash, bytes]));

  owns(publicKey: Uint8Array): boolean {
    if (this.#find(publicKey) !== undefined) return true;
    const next = this.#readNext();
    if (next === undefined || !equalBytes(publicKeyOf(next), publicKey)) return false;
    this.#keys.push(ownKey(next));
    return true;
  }

  sign(publicKey: Uint8Array, bytes: Uint8Array): Uint8Array {
    return this.#find(publicKey)!.sign(bytes);
  }

  identity(publicKey: Uint8Array, directory: string): Identity | undefined {
    const key = this.#find(publicKey);
    const cluster = toHex(this.#options.genesisHash);
    return key && { directory, secret: key.secret, sign: (words) => toHex(key.sign(memberStatement(cluster, words))) };
  }

  /**
   * Makes this key the one that the replica uses, if it is newer than the current one, which completes a key rotation. Call it
   * with the key that an epoch on disk lists for this replica. An older key, from an epoch before a rotation, changes nothing.
   */
  use(publicKey: Uint8Array): void {
    const key = this.#find(publicKey)!;
    if (this.#keys.indexOf(key) <= this.#keys.indexOf(this.#current)) return;
    const { logger, nextKey } = this.#options;
    this.#current = key;
    try {
      nextKey?.adopt(key.privateKey);
      logger.info({}, "key rotated");
    } catch (cause) {
      logger.error({ cause }, "cannot replace the old key; replace it by hand before the next rotation");
    }
  }

  #find(publicKey: Uint8Array): OwnKey | undefined {
    return this.#keys.find((key) => equalBytes(key.publicKey, publicKey));
  }

  #readNext(): KeyObject | undefined {
    try {
      return this.#options.nextKey?.read();
    } catch (cause) {
      this.#options.logger.error({ cause }, "cannot read the next key");
      return undefined;
    }
  }
}

function ownKey(privateKey: KeyObject): OwnKey {
  const { sign } = createNodeCrypto({ privateKey, publicKeys: [] });
  return { privateKey, publicKey: publicKeyOf(privateKey), secret: secretOf(privateKey), sign };
}
