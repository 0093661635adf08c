// Copies the keys and functions of an RDB file into a cluster. The whole file is checked before the first write.
import { globOf } from "@quorate/machine";
import { NotCopied, PART_BYTES, type Step } from "../client/read-value.ts";
import {
  type ImportCounts,
  type ImportOptions,
  type ImportWriter,
  PART_WORDS,
  sizeOf,
  withWriter,
} from "./import-writer.ts";
import type { FileKey, RdbFile } from "./rdb-file.ts";

/** The number of small keys that are written concurrently, and their total size. */
const WINDOW = { keys: 1000, bytes: 4 * 1024 * 1024 };

export async function importFile(file: RdbFile, options: ImportOptions, counts: ImportCounts): Promise<void> {
  const matches = options.match === undefined ? () => true : globOf(options.match);
  await withWriter(options, counts, async (writer) => {
    await file.check(({ key }) => {
      if (matches(key)) counts.total++;
    });
    const window = new Window(writer);
    let database: number | undefined;
    for (const item of file.items()) {
      if (item.kind === "library") {
        if (options.match === undefined) await writer.loadLibrary(item.source);
      } else if (matches(item.key) && item.expireAt <= Date.now()) counts.gone++;
      else if (matches(item.key)) {
        if (item.database !== database) {
          await window.flush();
          await writer.select((database = item.database));
        }
        if (!writer.omits(item.key)) await window.add(item);
      }
    }
    await window.flush();
  });
}

/** Collects small keys, to write them concurrently. A large key is written while it is read, so it never is in memory as a whole. */
class Window {
  readonly #writer: ImportWriter;
  #writes: (() => Promise<void>)[] = [];
  #bytes = 0;

  constructor(writer: ImportWriter) {
    this.#writer = writer;
  }

  async add({ key, steps }: FileKey): Promise<void> {
    const first: Step[] = [];
    let bytes = 0;
    let count = 0;
    try {
      for (let next = steps.next(); next.done !== true; next = steps.next()) {
        const words = next.value(key);
        first.push(next.value);
        bytes += sizeOf(words);
        count += words.length;
        if (bytes <= PART_BYTES && count <= PART_WORDS) continue;
        if (!(await this.#writer.keeps(key))) await this.#writer.copy(key, chained(first, steps), 0);
        return;
      }
    } catch (error) {
      if (!(error instanceof NotCopied)) throw error;
      return this.#writer.fail(key, error);
    }
    this.#writes.push(() => this.#writer.copy(key, first, 0));
    this.#bytes += bytes;
    if (this.#writes.length >= WINDOW.keys || this.#bytes >= WINDOW.bytes) await this.flush();
  }

  async flush(): Promise<void> {
    this.#bytes = 0;
    await Promise.all(this.#writes.splice(0).map((write) => write()));
  }
}

function* chained(first: Iterable<Step>, rest: Iterable<Step>): Generator<Step> {
  yield* first;
  yield* rest;
}
