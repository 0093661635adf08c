// Lists, writes, reads and deletes objects of S3. An object appears only when it is complete, and memory holds about one part of it.
import { setImmediate } from "node:timers/promises";
import { printS3Url, S3Error, type S3Location, type S3Options } from "./location.ts";
import { elementsOf, type S3Request, type S3Response, send, textsOf } from "./request.ts";

export interface S3Object extends S3Location {
  readonly bytes: number;
}

interface S3Listing {
  readonly files: readonly S3Object[];
  readonly folders: readonly string[];
}

/**
 * The size of each part of a multipart upload, and of each range of a download. It is fixed, because some services need parts of
 * equal size.
 */
const PART_BYTES = 16 * 1024 * 1024;
/** The maximum number of parts in one upload, which S3 imposes. */
const PARTS_MAX = 10_000;
const PAGES_MAX = 100;
const ABORT_MS = 3000;

export class S3Objects {
  readonly #options: S3Options;
  readonly #signal: AbortSignal | undefined;

  /** Creates a client for S3 objects. Aborting `signal` cancels all its requests. */
  constructor(options: S3Options, signal?: AbortSignal) {
    this.#options = options;
    this.#signal = signal;
  }

  /** Lists the objects whose keys begin with the key of `prefix`. */
  async list(prefix: S3Location): Promise<readonly S3Object[]> {
    return (await this.#list(prefix, {})).files;
  }

  /** Lists the objects in a folder, and the keys of its subfolders. */
  listFolder(folder: S3Location): Promise<S3Listing> {
    return this.#list(folder, { delimiter: "/" });
  }

  async #list(prefix: S3Location, options: Readonly<Record<string, string>>): Promise<S3Listing> {
    const { bucket } = prefix;
    const files = [] as S3Object[];
    const folders = new Set<string>();
    let next = {};
    for (let page = 0; page < PAGES_MAX; page++) {
      const query = { "list-type": "2", prefix: prefix.key, ...options, ...next };
      const xml = String((await this.#send({ method: "GET", bucket, key: "", query })).body);
      if (!xml.includes("<ListBucketResult")) throw notS3(prefix);
      for (const entry of elementsOf(xml, "Contents"))
        files.push({ bucket, key: textsOf(entry, "Key")[0] ?? "", bytes: Number(textsOf(entry, "Size")[0]) });
      for (const entry of elementsOf(xml, "CommonPrefixes")) folders.add(textsOf(entry, "Prefix")[0] ?? "");
      if (textsOf(xml, "IsTruncated")[0] !== "true") return { files, folders: [...folders] };
      next = { "continuation-token": textsOf(xml, "NextContinuationToken")[0] ?? "" };
    }
    throw new S3Error("failed", `${printS3Url(prefix)} has too many objects; name a folder with fewer`);
  }

  /** Writes an object in one request. Unlike `write`, it allocates no buffer for a part. */
  async put(location: S3Location, body: Uint8Array): Promise<void> {
    await this.#send({ ...location, method: "PUT", body });
  }

  async write(location: S3Location, chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<void> {
    let uploadId: string | undefined;
    const tags: string[] = [];
    try {
      for await (const body of partsOf(chunks)) {
        if (uploadId === undefined && body.length < PART_BYTES) return await this.put(location, body);
        if (body.length === 0) break;
        if (tags.length === PARTS_MAX)
          throw new S3Error("failed", `the backup exceeds ${(PARTS_MAX * PART_BYTES) / 2 ** 30} GiB; use a directory`);
        uploadId ??= await this.#begin(location);
        const query = { partNumber: String(tags.length + 1), uploadId };
        const { headers } = await this.#send({ ...location, method: "PUT", query, body });
        tags.push(headers.get("etag") ?? "");
      }
      await this.#complete(location, uploadId!, tags);
    } catch (error) {
      // The parts of an unfinished upload are invisible, but cost money.
      if (uploadId !== undefined) {
        const abort = { method: "DELETE", query: { uploadId }, signal: AbortSignal.timeout(ABORT_MS) } as const;
        await this.#send({ ...location, ...abort }).catch(() => undefined);
      }
      throw error;
    }
  }

  /** Downloads an object in ranges, so that after a broken connection only one range is repeated. */
  async *read(object: S3Object): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < object.bytes; at += PART_BYTES) {
      const end = Math.min(at + PART_BYTES, object.bytes);
      const { body } = await this.#send({ ...object, method: "GET", headers: { range: `bytes=${at}-${end - 1}` } });
      if (body.length !== end - at)
        throw new S3Error("failed", `${printS3Url(object)} has changed during the download; repeat the command`);
      yield body;
    }
  }

  async remove(location: S3Location): Promise<void> {
    await this.#send({ ...location, method: "DELETE" });
  }

  async #begin(location: S3Location): Promise<string> {
    const { body } = await this.#send({ ...location, method: "POST", query: { uploads: "" } });
    const [uploadId] = textsOf(String(body), "UploadId");
    if (uploadId === undefined) throw notS3(location);
    return uploadId;
  }

  async #complete(location: S3Location, uploadId: string, tags: readonly string[]): Promise<void> {
    const parts = tags.map((tag, at) => `<Part><PartNumber>${at + 1}</PartNumber><ETag>${tag}</ETag></Part>`);
    const body = Buffer.from(`<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`);
    const headers = { "content-type": "application/xml" };
    const answer = await this.#send({ ...location, method: "POST", query: { uploadId }, headers, body });
    if (!answer.body.includes("<CompleteMultipartUploadResult")) throw notS3(location);
  }

  #send(request: S3Request): Promise<S3Response> {
    return send({ signal: this.#signal, ...request }, this.#options);
  }
}

/**
 * Regroups chunks into parts of `PART_BYTES`. Only the last part is shorter, and it may be empty. A part is valid only until the
 * next one is requested.
 */
async function* partsOf(chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const part = Buffer.allocUnsafe(PART_BYTES);
  let length = 0;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      const piece = chunk.subarray(at, at + PART_BYTES - length);
      part.set(piece, length);
      at += piece.length;
      length = (length + piece.length) % PART_BYTES;
      if (length === 0) yield part;
    }
    // The state is read synchronously, and the replica must serve meanwhile.
    await setImmediate();
  }
  yield part.subarray(0, length);
}

function notS3(location: S3Location): S3Error {
  return new S3Error("failed", `the answer for ${printS3Url(location)} is not an S3 response; check the endpoint`);
}
