// The disk of one member runs full. While it is nearly full, the member uses reserved space and reports pressure. When no space
// is left, it stops, and starts again once there is space.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { CHUNK_REQUEST } from "@quorate/engine/internals";
import { nodeFiles } from "@quorate/replica";
import type { Files } from "@quorate/replica/internals";
import { SILENT } from "@quorate/server";
import { createRng } from "@quorate/sim";
import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";
import { Load } from "./load.ts";
import { replyValue, write } from "./requests.ts";

const PLENTY = 1024 * 1024 * 1024;

interface Room {
  /** The folder that is on the simulated small disk. */
  directory: string;
  bytes: number;
}

/** Wraps `files` so that the files below `room.directory` are on a simulated small disk, which can run out of space. */
function cramped(files: Files, room: Room): Files {
  const isFull = (path: string): boolean => path.startsWith(room.directory) && room.bytes <= 0;
  const full = (): Error => Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
  return {
    ...files,
    async create(path) {
      if (isFull(path)) throw full();
      const file = await files.create(path);
      return {
        size: file.size,
        isSlow: true,
        syncNow: () => file.syncNow(),
        write: (bytes, position) => file.write(bytes, position),
        writeLater: (bytes, position) => (isFull(path) ? Promise.reject(full()) : file.writeLater(bytes, position)),
        read: (into, position) => file.read(into, position),
        sync: () => file.sync(),
        close: () => file.close(),
      };
    },
    freeBytes: (directory) => (directory.startsWith(room.directory) ? room.bytes : PLENTY),
  };
}

async function open(
  options: LocalClusterOptions = {},
): Promise<{ readonly cluster: LocalCluster; readonly room: Room }> {
  const room: Room = { directory: "/nowhere", bytes: PLENTY };
  const cluster = await createLocalCluster({ ...options, files: cramped(nodeFiles, room) });
  onTestFinished(() => cluster.close());
  room.directory = cluster.directoryOf(1);
  return { cluster, room };
}

it("a member reports a nearly full disk until there is space again, and serves meanwhile", async () => {
  const { cluster, room } = await open();
  const replica = cluster.replica(1);
  for (let times = 0; times < 2; times++) {
    room.bytes = 100 * 1024 * 1024;
    await waitUntil(() => replica.pressure === "soft");
    expect(replica.status().storage.pressure).toBe("soft");
    expect(replyValue(await write(replica, "DEL key"))).toBeTypeOf("number");
    room.bytes = PLENTY;
    await waitUntil(() => replica.pressure === "none");
  }
  expect(cluster.replica(0).pressure).toBe("none");
});

it("a member stops when its reserved space is used up, loses no write, and starts again with space", async () => {
  const { cluster, room } = await open();
  const load = new Load(cluster, createRng(5), 2);
  load.begin();
  await waitUntil(() => load.counts.acknowledged > 30);
  room.bytes = 0;
  const full = cluster.replica(1);
  let stopped: { readonly failure: Error | undefined } | undefined;
  void full.stopped.then((how) => {
    stopped = how;
  });
  const bulk = "b".repeat(240_000);
  const isOver = (): boolean => stopped !== undefined;
  // Other members write until its log segments are full.
  while (!isOver()) {
    await Promise.all([0, 0, 2, 2].map((index) => write(cluster.replica(index), `SET bulk:${index} ${bulk}`)));
  }
  expect(stopped?.failure).toMatchObject({ code: "disk-full" });
  expect(await write(full, "SET more 1")).toMatchObject({ kind: "refused", reason: "stopping" });
  await load.end();
  await cluster.stop(1);
  room.bytes = PLENTY;
  const back = await cluster.start(1);
  await waitUntil(() => back.ready().ready);
  expect(back.status().replica.incarnation).toBe(1);
  expect(await load.check([0, 1, 2])).toEqual([]);
  expect(load.checkHistory()).toEqual([]);
});

const BULK = "b".repeat(100_000);
const SHORT_LOG = { gcDepth: 24, weakDepth: 12, checkpointCommits: 32 };

/**
 * Stops the second member, and writes until the other members have deleted the first segment of their block logs. The second
 * member then needs a snapshot to catch up.
 */
async function leaveBehind(cluster: LocalCluster): Promise<void> {
  await cluster.stop(1);
  const hasForgotten = (index: number): boolean =>
    !readdirSync(join(cluster.directoryOf(index), "log-1")).includes("0000000001.log");
  while (!hasForgotten(0) || !hasForgotten(2)) {
    await Promise.all([0, 2].map((index) => write(cluster.replica(index), `SET bulk:${index} ${BULK}`)));
  }
}

it("a member without space for a snapshot keeps running, and fetches the snapshot once there is space", async () => {
  let refused = 0;
  const { cluster, room } = await open({
    limits: SHORT_LOG,
    absenceBytesMax: 0,
    logger: { ...SILENT, warn: (_, text) => (text === "cannot restore the state of another member" ? refused++ : 0) },
  });
  await leaveBehind(cluster);
  room.bytes = 100 * 1024 * 1024;
  const back = await cluster.start(1);
  await waitUntil(() => refused > 1);
  expect(await back.alive()).toBe(true);
  expect(back.ready().ready).toBe(false);
  room.bytes = PLENTY;
  await waitUntil(() => back.ready().ready);
});

it("a source closes its snapshot before the replaced entries fill its disk", async () => {
  let isStalled = true;
  let expired = 0;
  const { cluster, room } = await open({
    limits: SHORT_LOG,
    absenceBytesMax: 0,
    logger: { ...SILENT, warn: (_, text) => (text?.includes("retains too much of the disk") ? expired++ : 0) },
    wrapTransport: (transport) =>
      overridden(transport, {
        send: (to, channel, frame) => {
          if (!isStalled || frame[0] !== CHUNK_REQUEST) transport.send(to, channel, frame);
        },
      }),
  });
  await leaveBehind(cluster);
  const back = await cluster.start(1);
  await waitUntil(() => back.status().transfer !== undefined);
  Object.assign(room, { directory: cluster.directoryOf(0), bytes: 100 * 1024 * 1024 });
  // These writes are a tenth of what a source keeps of its log.
  for (let nth = 0; nth < 1000 && expired === 0; nth++) await write(cluster.replica(2), `SET key:${nth % 200} ${BULK}`);
  expect(expired).toBeGreaterThan(0);
  isStalled = false;
  await waitUntil(() => back.ready().ready);
});
