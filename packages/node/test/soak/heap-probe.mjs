// Node.js loads this file into each replica of a soak or of an overload test. The metric of the heap includes garbage, which would hide a slow leak.
import { memoryUsage } from "node:process";
import { getHeapCodeStatistics, writeHeapSnapshot } from "node:v8";

process.on("message", ({ kind, path }) => {
  if (kind === "heap") process.send({ kind, ...measure() }, () => {});
  else if (kind === "no-source-maps") process.setSourceMapsEnabled(false);
  else if (kind === "heap-snapshot") process.send({ kind, path: writeHeapSnapshot(path) }, () => {});
});

function measure() {
  // The second collection waits until the buffers of the first one are freed.
  globalThis.gc();
  globalThis.gc({ type: "minor" });
  const { arrayBuffers, heapUsed } = memoryUsage();
  const code = getHeapCodeStatistics();
  return {
    bytes: heapUsed + arrayBuffers,
    bufferBytes: arrayBuffers,
    codeBytes: code.code_and_metadata_size + code.bytecode_and_metadata_size,
  };
}
