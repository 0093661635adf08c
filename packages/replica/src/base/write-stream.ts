// Writes a stream to a file, so that the caller can remove the file after an error.
import { createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";

/** Writes a file that only its owner can read, and syncs it. The file is closed when the promise resolves or rejects. */
export async function writeStream(
  path: string,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  signal?: AbortSignal,
): Promise<void> {
  const file = createWriteStream(path, { mode: 0o600, flush: true });
  const closed = new Promise<void>((resolve) => file.once("close", resolve));
  try {
    await pipeline(chunks, file, signal ? { signal } : {});
  } finally {
    // After an early error, `pipeline` rejects while the stream is still creating the file.
    file.destroy();
    await closed;
  }
}
