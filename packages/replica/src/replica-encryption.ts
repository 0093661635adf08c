// The encryption of a running replica: its keys, their rotation, and the files that the first key does not protect yet.
import { existsSync } from "node:fs";
import { basename } from "node:path";
import type { StatusReport } from "@quorate/client/api";
import type { Logger } from "@quorate/server";
import { reencryptBackup } from "./backup/encrypted-backup.ts";
import { type EncryptionKeys, findKey } from "./crypto/encryption-key.ts";
import type { DataDirectory } from "./disk/log/data-directory.ts";

/** The backup with which the cluster began, and its hash in the genesis. */
interface InitialState {
  readonly path: string;
  readonly hash: string;
}

export class ReplicaEncryption {
  keys: EncryptionKeys;
  /** A member reads this file again after it has lost its disk. */
  readonly #initialState: InitialState | undefined;
  readonly #logger: Logger;
  #isInitialStateBehind = false;
  /** Changes of files run one after the other. */
  #working: Promise<unknown> = Promise.resolve();

  constructor(keys: EncryptionKeys, initialState: InitialState | undefined, logger: Logger) {
    this.keys = keys;
    this.#initialState = initialState;
    this.#logger = logger;
  }

  /** Call it when the data directory is open, which proves the keys. */
  begin(): Promise<void> {
    return this.#inTurn(() => this.#encryptInitialState(this.keys));
  }

  /** The directory comes last, so its key shows that the rotation is complete. */
  rotate(keys: EncryptionKeys, data: DataDirectory, directory: string): Promise<void> {
    return this.#inTurn(async () => {
      const before = findKey(keys, data.keyId!, directory).id;
      await this.#encryptInitialState(keys);
      this.keys = keys;
      await data.rotateKey(keys);
      if (before !== data.keyId) this.#logger.info({ key: data.keyId, before }, "rotated the encryption key");
    });
  }

  report(data: DataDirectory | undefined): StatusReport["storage"]["encryption"] {
    if (data === undefined) return undefined;
    const remaining = [...data.earlier, ...(this.#isInitialStateBehind ? [this.#initialState!.path] : [])];
    return { key: data.keyId!, remaining: remaining.map((path) => basename(path)) };
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#working.then(work);
    this.#working = done.catch(() => undefined);
    return done;
  }

  /** The replica runs without this file, so a failure only shows in the status. */
  async #encryptInitialState(keys: EncryptionKeys): Promise<void> {
    const { hash, path } = this.#initialState ?? {};
    try {
      // The cluster can have begun without encryption.
      if (path !== undefined && existsSync(path)) await reencryptBackup(path, keys, { acceptsPlain: true, hash });
      this.#isInitialStateBehind = false;
    } catch (error) {
      this.#isInitialStateBehind = true;
      this.#logger.warn({ path, error: String(error) }, "cannot encrypt the initial state with the first key");
    }
  }
}
