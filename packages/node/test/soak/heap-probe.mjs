// Node.js loads this file into each replica of a soak. The metric of the heap includes garbage, which would hide a slow leak.
import { memoryUsage } from "node:process";

process.on("message", ({ kind }) => {
  if (kind !== "heap") return;
  // The second collection waits until the buffers of the first one are freed.
  globalThis.gc();
  globalThis.gc({ type: "minor" });
  const { arrayBuffers, heapUsed } = memoryUsage();
  process.send({ kind, bytes: heapUsed + arrayBuffers }, () => {});
});
