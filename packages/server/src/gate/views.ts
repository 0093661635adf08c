// A view of a buffer keeps the whole buffer in memory, but the servers count only its length. These functions bound the difference.

/** The size of a slab of Node.js's pool, from which short buffers come. Its default is 8 or 64 KiB, depending on the version. */
const SLAB_BYTES = 1024;

/**
 * Shrinks the slabs of the whole process. Otherwise a client could leave a few bytes in a server, use up the rest of their slab with
 * other requests, and repeat that.
 */
export function shrinkBufferPool(): void {
  Buffer.poolSize = Math.min(Buffer.poolSize, SLAB_BYTES);
}

/** Returns a copy of `part` if it is a small view of a large buffer. Use it for bytes that may stay for long. */
export const detached = <Bytes extends Uint8Array>(part: Bytes): Bytes | Buffer =>
  part.buffer.byteLength > 2 * part.length + Buffer.poolSize ? Buffer.from(part) : part;
