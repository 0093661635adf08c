// The files and the thread with which a replica survives work that ends its process (docs/fatal-work.md).
import type { CommitIndex } from "@quorate/core";
import { type Commit, CounterRecord, type SkipPorts, type WorkMark } from "@quorate/engine";
import { CorruptState, StorageError } from "../base/storage-error.ts";
import type { DataDirectory } from "../disk/log/data-directory.ts";
import { RecordFile, type RecordFileName } from "../disk/log/record-file.ts";
import { UnusableData } from "../ports/distrust.ts";
import type { InstanceOptions } from "../ports/instance-options.ts";
import { MarkFile } from "./mark-file.ts";
import { answerSkipRequest, type SkipAnswer } from "./skip-request.ts";
import { Watchdog } from "./watchdog.ts";
import { encryptWorkReport, writeWorkReport } from "./work-report.ts";

export class Containment {
  readonly #options: InstanceOptions;
  readonly #skips: RecordFile;
  readonly #markFile: MarkFile;
  readonly counterRecord: CounterRecord;
  readonly watchdog: Watchdog | undefined;

  constructor(options: InstanceOptions, { bootId, id, start }: DataDirectory) {
    const { currentKeys, directory, logger, name, watchdogMs } = options;
    const keys = currentKeys();
    this.#options = options;
    this.#skips = readRecords(options, "skips", start.kind === "amnesia");
    const counters = readRecords(options, "counters", start.kind === "amnesia");
    this.counterRecord = new CounterRecord(counters.records[0], (record) => counters.write([record]));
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
      keep: (record) => this.#skips.write([...this.#skips.records, record]),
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

  async close(): Promise<void> {
    await this.watchdog?.stop();
    try {
      this.mark.cancel();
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

function readRecords(
  { directory, genesisHash, rebuild }: InstanceOptions,
  name: RecordFileName,
  isLogLost: boolean,
): RecordFile {
  try {
    return new RecordFile(directory, name, genesisHash, isLogLost);
  } catch (error) {
    const isCorrupt = error instanceof StorageError && error.code === "corruption";
    throw isCorrupt && rebuild ? new UnusableData({ part: "all", why: error.message }) : error;
  }
}
