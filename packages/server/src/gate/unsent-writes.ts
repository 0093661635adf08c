// Counts the writes that wait in a stream. `writableLength` has only their bytes, but a short write takes far more memory than that.
import type { Writable } from "node:stream";
import { copyOf } from "@quorate/machine";

/** The measured memory of an unsent write, in addition to its bytes: its entry in the stream, its buffer or text, and its callback. */
const WRITE_BYTES = 400;

type Written = (error?: Error | null) => void;

/**
 * Calls `onChange` whenever a write begins to wait in the stream, and whenever waiting writes have been sent. The argument is the
 * change of their overhead in bytes. A single short write causes no call, because TLS reports each write as sent only later.
 *
 * Returns a function that tells the number of writes so far. Use it instead of `bytesWritten`, which throws if `onChange` is called
 * while the stream takes a write from its queue.
 */
export function watchUnsentWrites(stream: Writable, onChange: (moreBytes: number) => void): () => number {
  const { _write, _writev, write } = stream;
  let writes = 0;
  let unsent = 0;
  let reported = 0;
  const report = (): void => {
    // The stream drops an invalid write, and the last chunk of `end` does not pass `write`.
    if (stream.writableLength === 0 || unsent < 0) unsent = 0;
    const counted = unsent > 1 || stream.writableNeedDrain ? unsent : 0;
    const more = counted - reported;
    reported = counted;
    if (more !== 0) onChange(WRITE_BYTES * more);
  };
  const counting =
    (count: number, done: Written): Written =>
    (error) => {
      unsent -= count;
      done(error);
      report();
    };
  stream.write = (chunk: unknown, encoding?: unknown, done?: Written) => {
    writes++;
    unsent++;
    // A text can be a tree with a node for each short reply, or a part of a longer text. Only a copy takes as much as its length.
    const kept = typeof chunk === "string" && stream.writableLength > 0 ? copyOf(chunk) : chunk;
    const hasRoom = write.call(stream, kept, encoding as BufferEncoding, done);
    report();
    return hasRoom;
  };
  stream._write = (chunk, encoding, done) => _write.call(stream, chunk, encoding, counting(1, done));
  if (_writev) stream._writev = (parts, done) => _writev.call(stream, parts, counting(parts.length, done));
  return () => writes;
}
