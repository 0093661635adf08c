// Copies a running etcd into a cluster: the keys of one revision, then the later changes, and last the times of the leases.
//
// The cluster refuses writes of etcd clients until the import has compared both stores and found them equal.
import { createHash } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import type { ByteString } from "@quorate/machine";
import { UNBOUNDED } from "../module/key-range.ts";
import type { KeyValue } from "../replies.ts";
import type { EtcdAddress } from "../wire/client.ts";
import { CODES, Status } from "../wire/status.ts";
import { Source } from "./source.ts";

export type { EtcdAddress };

/** The progress of an import from etcd. It is updated while the import runs. */
export interface EtcdImportProgress {
  phase: "copying" | "following" | "comparing";
  /** The number of keys that etcd had at the revision whose keys the import copies first, before it follows later changes. */
  total: number;
  copied: number;
  /**
   * The last etcd revision that the import has copied into the cluster. `sourceRevision` is the latest revision that the etcd
   * server has reported.
   */
  revision: number;
  sourceRevision: number;
  leases: number;
}

export interface EtcdImport {
  readonly source: EtcdAddress;
  /**
   * Runs a command on the cluster. In the result, lists are arrays, integers are numbers, and strings are `ByteString`s. Rejects
   * if the reply is an error.
   */
  run(words: readonly ByteString[]): Promise<unknown>;
  /**
   * The signal that ends the phase in which the import keeps copying new changes from etcd. Without a signal, that phase ends as
   * soon as the import has caught up.
   */
  readonly until?: AbortSignal | undefined;
}

export class EtcdImportError extends Error {
  override readonly name: string = "EtcdImportError";
  readonly code: string;

  constructor(code: "failed" | "not-allowed" | "unavailable", message: string) {
    super(message);
    this.code = code;
  }
}

const BATCH_KEYS = 256;
const BATCH_BYTES = 512 * 1024;
const POLL_MS = 200;
/** The maximum number of attempts of an import. The import starts again if etcd compacts away the revision that is being copied. */
const ATTEMPTS = 3;

export async function importEtcd(options: EtcdImport, progress: EtcdImportProgress): Promise<void> {
  let source: Source | undefined;
  try {
    source = await Source.connect(options.source);
    for (let attempt = 1; ; attempt++) {
      try {
        return await new Import(source, options, progress).run();
      } catch (error) {
        if ((error as Status).code !== CODES.OUTOFRANGE || attempt === ATTEMPTS) throw error;
      }
    }
  } catch (error) {
    throw error instanceof Status ? errorOf(error) : error;
  } finally {
    await source?.close();
  }
}

function errorOf({ code, message }: Status): EtcdImportError {
  if (code === CODES.UNAVAILABLE) return new EtcdImportError("unavailable", message);
  if (code === CODES.OUTOFRANGE)
    return new EtcdImportError("failed", "the source compacts faster than the import copies; compact it less often");
  const isRefusal = code === CODES.DENIED || /user name is empty|authentication failed/.test(message);
  if (!isRefusal) return new EtcdImportError("failed", `the source has refused a request: ${message}`);
  return new EtcdImportError(
    "not-allowed",
    `the source says "${message}"; set ETCDCTL_USER to a user that reads all keys`,
  );
}

class Import {
  readonly #source: Source;
  readonly #options: EtcdImport;
  readonly #progress: EtcdImportProgress;
  #number = "";

  constructor(source: Source, options: EtcdImport, progress: EtcdImportProgress) {
    this.#source = source;
    this.#options = options;
    this.#progress = progress;
  }

  async run(): Promise<void> {
    const source = this.#source;
    const progress = this.#progress;
    const { keys: total, revision } = await source.summary();
    this.#number = String(await this.#options.run(["ETCD.IMPORT", "BEGIN", String(revision)]));
    Object.assign(progress, { phase: "copying", total, copied: 0, revision, sourceRevision: revision, leases: 0 });
    for await (const page of source.pages(revision)) {
      for (const batch of batchesOf(page, () => true)) await this.#step("KEYS", batch.flatMap(wordsOf));
      progress.copied += page.length;
    }
    await this.#step("EVENTS", []);
    progress.phase = "following";
    await this.#follow();
    progress.phase = "comparing";
    await this.#compare();
    for await (const leases of source.leases()) {
      await this.#step("LEASES", leases.flat().map(String));
      progress.leases += leases.length;
    }
    await this.#step("END", []);
    progress.sourceRevision = await source.revision();
  }

  async #follow(): Promise<void> {
    const progress = this.#progress;
    const done = new AbortController();
    const copying = async (): Promise<void> => {
      for await (const events of this.#source.events(progress.revision, done.signal)) {
        for (const batch of batchesOf(events, (last, next) => last.modRevision < next.modRevision)) {
          await this.#step("EVENTS", batch.flatMap(wordsOf));
          progress.revision = batch.at(-1)!.modRevision;
        }
      }
    };
    const ending = async (): Promise<void> => {
      // The revision that the source has at the signal.
      let last = Infinity;
      for (; progress.revision < last && !done.signal.aborted; await setTimeout(POLL_MS)) {
        const isEnding = this.#options.until?.aborted !== false;
        progress.sourceRevision = await this.#source.revision();
        if (isEnding) last = Math.min(last, progress.sourceRevision);
      }
    };
    const ends = await Promise.allSettled([copying, ending].map((work) => work().finally(() => done.abort())));
    for (const end of ends) if (end.status === "rejected") throw end.reason;
  }

  async #compare(): Promise<void> {
    const { revision } = this.#progress;
    const [theirs, ours] = await Promise.all([this.#source.pages(revision), this.#ownPages()].map(hashOf));
    if (theirs !== ours)
      throw new EtcdImportError("failed", `the stores differ at revision ${revision}; run the import again`);
  }

  async *#ownPages(): AsyncGenerator<readonly KeyValue[]> {
    type Fields = [ByteString, ByteString, number, number, number, string];
    for (let next: ByteString | null = UNBOUNDED; next !== null;) {
      const reply = await this.#options.run(["ETCD.RANGE", next, "END", UNBOUNDED, "SLICE"]);
      const [, , , keys, rest] = reply as [number, number, number, Fields[], ByteString | null];
      yield keys.map(([key, value, createRevision, modRevision, version, lease]) => {
        return { key, value, createRevision, modRevision, version, lease };
      });
      next = rest;
    }
  }

  #step(step: string, words: readonly ByteString[]): Promise<unknown> {
    return this.#options.run(["ETCD.IMPORT", step, this.#number, ...words]);
  }
}

const wordsOf = ({ createRevision, key, lease, modRevision, value, version }: KeyValue): ByteString[] =>
  [key, value, createRevision, modRevision, version, lease].map(String);

function* batchesOf(keys: readonly KeyValue[], maySplit: (last: KeyValue, next: KeyValue) => boolean) {
  let batch = [] as KeyValue[];
  let bytes = 0;
  for (const next of keys) {
    if ((batch.length >= BATCH_KEYS || bytes >= BATCH_BYTES) && maySplit(batch.at(-1)!, next)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(next);
    bytes += next.key.length + next.value.length;
  }
  if (batch.length > 0) yield batch;
}

async function hashOf(pages: AsyncIterable<readonly KeyValue[]>): Promise<string> {
  const hash = createHash("sha256");
  for await (const page of pages) for (const each of page) hash.update(JSON.stringify(wordsOf(each)));
  return hash.digest("hex");
}
