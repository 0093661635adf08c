// A member whose state has a slow disk. A quorum does not need that member, so the clients of the others keep it behind.
import { LmdbStore } from "@quorate/replica/internals";
import { DEFAULT_DEADLINE_MS } from "@quorate/server";
import { atEnd, RespClient } from "@quorate/test-kit";
import { advance, useTestClock } from "@quorate/test-kit/clock";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it, vi } from "vitest";

/** A value that enters the log in parts, so that its command needs several commits. */
const LARGE = "v".repeat(300_000);

async function startWithSlowDisk() {
  useTestClock();
  const disk = { writeMs: 0 };
  const open = LmdbStore.open;
  const opening = vi.spyOn(LmdbStore, "open").mockImplementation((options) => {
    if (!/\br1\b/.test(options.path)) return open(options);
    const syncLog = async (): Promise<void> => {
      for (let ms = 0; ms < disk.writeMs; ms += 100) await advance(100);
    };
    const store = open({ ...options, syncLog, overlayBytesMax: 1 });
    // Each unwritten change fills the store, so the test needs few data.
    return Object.defineProperty(store, "overlayBytes", {
      get: () => (store.flushedIndex < store.index ? Infinity : 0),
    });
  });
  atEnd(() => opening.mockRestore());
  const cluster = await startCluster({ durability: "memory", redis: {} });
  const slow = await RespClient.connect(cluster.redisPort(0));
  const other = await RespClient.connect(cluster.redisPort(1));
  let isWriting = true;
  const writing = (async () => {
    for (; isWriting; await advance(250)) await other.run("INCR", "other");
  })();
  atEnd(() => {
    [isWriting, disk.writeMs] = [false, 0];
    return writing;
  });
  return { disk, slow };
}

it("a client gets no error while its replica falls behind, but applies commits", async () => {
  const { disk, slow } = await startWithSlowDisk();
  disk.writeMs = 3000;
  for (let waitedMs = 0; waitedMs < 1.7 * DEFAULT_DEADLINE_MS;) {
    const sentAt = performance.now();
    expect(await slow.run("SET", "a", LARGE)).toBe("OK");
    waitedMs = performance.now() - sentAt;
  }
});

it("a client gets an error after the usual time-out when the disk stops, and its command is not applied much later", async () => {
  const { disk, slow } = await startWithSlowDisk();
  disk.writeMs = Infinity;
  await advance(4000);
  const reply = await Promise.race([slow.run("SET", "a", LARGE), advance(1.3 * DEFAULT_DEADLINE_MS)]);
  expect(reply).toMatch(/^-INDETERMINATE /);
  await advance(7000);
  disk.writeMs = 0;
  await advance(3000);
  expect(await slow.run("EXISTS", "a")).toBe(":0");
});
