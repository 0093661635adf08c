// The encryption of a running replica: its keys, their rotation, and the files that the first key does not protect yet.
import { existsSync } from "node:fs";
import { basename } from "node:path";
import type { StatusReport } from "@quorate/client/api";
import type { Logger } from "@quorate/server";
import { reencryptBackup } from "./backup-format/encrypted-backup.ts";
import { type EncryptionKeys, findKey } from "./crypto/encryption-key.ts";
import type { DataDirectory } from "./disk/log/data-directory.ts";

/** The backup with which the cluster began, and its hash in the genesis. */
interface InitialState {
  readonly path: string;
  readonly hash: string;
}

export class ReplicaEncryption {
  keys: EncryptionKeys;
  /**
   * The backup file with which the cluster began, if any. It is kept encrypted, because a member reads it again after it has lost
   * its disk.
   */
  readonly #initialState: InitialState | undefined;
  readonly #logger: Logger;
  #isInitialStateBehind = false;
  /** The promise of the last queued change of files. The next change waits for it, so that the changes run one after the other. */
  #working: Promise<unknown> = Promise.resolve();

  constructor(keys: EncryptionKeys, initialState: InitialState | undefined, logger: Logger) {
    this.keys = keys;
    this.#initialState = initialState;
    this.#logger = logger;
  }

  /**
   * Encrypts the backup file from which the cluster was restored, if there is one, unless that file already uses the current
   * encryption key (the first in the list). Call it only after the data directory has been opened, because a successful open
   * shows that the configured keys are the right ones.
   */
  begin(): Promise<void> {
    return this.#inTurn(() => this.#encryptInitialState(this.keys));
  }

  /**
   * Rotates the encryption at rest to the first key in `keys`. It first re-encrypts the backup from which the cluster was
   * started, and then rotates the key of the data directory. Because the directory comes last, the whole rotation is complete if
   * the directory uses the new key.
   */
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

  /**
   * Re-encrypts the backup with which the cluster began, using the first of these keys. The replica can run without this file, so
   * a failure is only logged and shown in the status.
   */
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
