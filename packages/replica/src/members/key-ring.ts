// The private keys of a replica: the one that it started with, and those that it has rotated to.
import type { KeyObject } from "node:crypto";
import { type Crypto, concatBytes, equalBytes, memberStatement, toHex } from "@quorate/core";
import type { Keys } from "@quorate/engine";
import type { Identity, Logger } from "@quorate/server";
import { publicKeyOf, secretOf } from "../crypto/keys.ts";
import { createNodeCrypto, sha256, verifySignature } from "../crypto/node-crypto.ts";

/** Where a replica finds the key that it is rotated to. Provide that key before the command that names it. */
export interface NextKey {
  /** Called whenever the members change, and at the start. Undefined if no rotation is prepared. */
  read(): KeyObject | undefined;
  /** A durable epoch names this key, so later starts need only this key. */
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

  /** The key for links. */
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
    const [key, cluster] = [this.#find(publicKey), toHex(this.#options.genesisHash)];
    return key && { directory, secret: key.secret, sign: (words) => toHex(key.sign(memberStatement(cluster, words))) };
  }

  /** Call it with the own key of a durable epoch. An epoch from before a rotation changes nothing. */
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
