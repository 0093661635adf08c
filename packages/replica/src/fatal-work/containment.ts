// The files and the thread with which a replica survives work that ends its process (docs/fatal-work.md).
import type { CommitIndex, Millis } from "@quorate/core";
import type { Commit, SkipPorts, WorkMark } from "@quorate/engine";
import { UnusableData } from "../base/distrust.ts";
import { CorruptState, StorageError } from "../base/storage-error.ts";
import type { EncryptionKeys } from "../crypto/encryption-key.ts";
import type { DataDirectory } from "../disk/log/data-directory.ts";
import { SkipFile } from "../disk/log/skip-file.ts";
import type { StateOptions } from "../disk/state/open-state.ts";
import { MarkFile } from "./mark-file.ts";
import { answerSkipRequest, type SkipAnswer } from "./skip-request.ts";
import { Watchdog } from "./watchdog.ts";
import { encryptWorkReport, writeWorkReport } from "./work-report.ts";

export interface ContainmentOptions extends Pick<StateOptions, "genesisHash" | "logger"> {
  /** The configured name of this replica. */
  readonly name: string;
  readonly directory: string;
  /** Whether a replica whose block log is corrupt recovers from the other members. If false, a corrupt log causes an error. */
  readonly rebuild: boolean;
  /** See `ReplicaOptions.watchdogMs`. */
  readonly watchdogMs: Millis | undefined;
  /** Returns the keys for encryption at rest, as they are after the last rotation. */
  readonly currentKeys: () => EncryptionKeys | undefined;
}

export class Containment {
  readonly #options: ContainmentOptions;
  readonly #skips: SkipFile;
  readonly #markFile: MarkFile;
  readonly watchdog: Watchdog | undefined;

  constructor(options: ContainmentOptions, { bootId, id, start }: DataDirectory) {
    const { currentKeys, directory, logger, name, watchdogMs } = options;
    const keys = currentKeys();
    this.#options = options;
    this.#skips = readSkipFile(options, start.kind === "amnesia");
    if (keys !== undefined) encryptWorkReport(directory, keys);
    this.#markFile = new MarkFile({ directory, bootId, logId: id, isFresh: start.kind === "fresh" });
    if (watchdogMs !== undefined)
      this.watchdog = new Watchdog(this.#markFile, { unitMs: watchdogMs, member: name }, logger);
  }

  get mark(): WorkMark {
    return this.#markFile.mark;
  }

  /** Returns the ports for the engine. `fail` stops consensus with an error. */
  ports(fail: (error: Error) => void): SkipPorts {
    return {
      mark: this.mark,
      records: this.#skips.records,
      keep: (record) => this.#skips.append(record),
      held: (commit, place) => this.#report(commit, place),
      discardState: (index: CommitIndex) =>
        fail(new CorruptState(`the state includes work of commit ${index} that an operator has skipped`)),
    };
  }

  /** Answers a waiting `quorate skip`. */
  answerRequest(answer: (name: string) => SkipAnswer): void {
    try {
      answerSkipRequest(this.#options.directory, answer);
    } catch (cause) {
      this.#options.logger.warn({ cause }, "cannot answer quorate skip");
    }
  }

  /** Closes the files. After a clean stop, the mark survives a reboot. */
  async close(isClean: boolean): Promise<void> {
    await this.watchdog?.stop();
    try {
      this.mark.cancel();
      if (isClean) this.#markFile.seal();
    } finally {
      this.#markFile.close();
    }
  }

  #report(commit: Commit, place: number): void {
    const { currentKeys, directory, logger } = this.#options;
    try {
      const path = writeWorkReport(directory, currentKeys(), commit, place);
      logger.error(
        { commit: commit.index, place, path },
        "saved the commit that ends replicas; see quorate skip --report",
      );
    } catch (cause) {
      // The report must not keep the cluster from continuing.
      logger.warn({ cause }, "cannot save the commit that ends replicas");
    }
  }
}

function readSkipFile({ directory, genesisHash, rebuild }: ContainmentOptions, isLogLost: boolean): SkipFile {
  try {
    return new SkipFile(directory, genesisHash, isLogLost);
  } catch (error) {
    const isCorrupt = error instanceof StorageError && error.code === "corruption";
    throw isCorrupt && rebuild ? new UnusableData({ part: "all", why: error.message }) : error;
  }
}
