// The file `epochs`: the certificates that end the epochs, in order. It outlives the incarnations of the data directory.
//
// Each record is a checksum, a length and a certificate. The first invalid record and all later ones are dropped, because the
// peers supply them again.
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { deviceError } from "../../base/storage-error.ts";
import { type Files, type OpenFile, readAll } from "./files.ts";

const NAME = "epochs";
const HEADER_BYTES = 8;

export class CertificateFile {
  /** The certificates that the file had when it was opened. */
  readonly found: readonly Uint8Array[];
  readonly #path: string;
  readonly #file: OpenFile;
  /**
   * The checksum of the last record in the file. Each checksum is seeded with the previous one, and the first with the hash of
   * the genesis. So a record is valid only at its own position, and only in its own cluster.
   */
  #sum: number;
  #end = 0;

  static async open(files: Files, directory: string, genesisHash: Uint8Array): Promise<CertificateFile> {
    const path = join(directory, NAME);
    const file = await ((await files.list(directory)).includes(NAME) ? files.open(path) : files.create(path));
    try {
      // A killed process may have left the name or the last record in the page cache only. After a failed sync, only a new
      // write brings the record to the device.
      const bytes = await readAll(file);
      file.write(bytes, 0);
      await file.sync();
      await files.syncDirectory(directory);
      return new CertificateFile(path, file, bytes, crc32(genesisHash));
    } catch (error) {
      file.close();
      throw error;
    }
  }

  private constructor(path: string, file: OpenFile, bytes: Buffer, sum: number) {
    this.#path = path;
    this.#file = file;
    this.#sum = sum;
    const found: Uint8Array[] = [];
    while (this.#end + HEADER_BYTES < bytes.length) {
      const next = this.#end + HEADER_BYTES + bytes.readUInt32LE(this.#end + 4);
      const expected = bytes.readUInt32LE(this.#end);
      if (next > bytes.length || crc32(bytes.subarray(this.#end + 4, next), this.#sum) !== expected) break;
      found.push(Uint8Array.from(bytes.subarray(this.#end + HEADER_BYTES, next)));
      this.#sum = expected;
      this.#end = next;
    }
    this.found = found;
  }

  /** Appends a certificate to the file. The certificate is durable when this method returns. */
  append(certificate: Uint8Array): void {
    const record = Buffer.alloc(HEADER_BYTES + certificate.length);
    record.writeUInt32LE(certificate.length, 4);
    record.set(certificate, HEADER_BYTES);
    const sum = crc32(record.subarray(4), this.#sum);
    record.writeUInt32LE(sum);
    try {
      this.#file.write(record, this.#end);
      this.#file.syncNow();
    } catch (cause) {
      throw deviceError(`write ${this.#path}`, cause);
    }
    this.#sum = sum;
    this.#end += record.length;
  }

  close(): void {
    this.#file.close();
  }
}

/** Reads the epoch certificates from the data directory of a stopped replica. */
export async function readCertificates(
  files: Files,
  { directory, genesisHash }: { readonly directory: string; readonly genesisHash: Uint8Array },
): Promise<readonly Uint8Array[]> {
  const file = await CertificateFile.open(files, directory, genesisHash);
  file.close();
  return file.found;
}
