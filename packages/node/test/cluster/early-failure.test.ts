// Failures before a replica is open. It stops with the error, and can be started again.
import { rmSync } from "node:fs";
import { nodeFiles, StorageError } from "@quorate/replica";
import type { Files, OpenFile } from "@quorate/replica/internals";
import { type ClientServer, type RunningReplica, SILENT } from "@quorate/server";
import { expect, it, onTestFinished } from "vitest";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import { createLocalCluster, type LocalCluster } from "../../src/run/local-cluster.ts";
import { write } from "../power/requests.ts";

/** Wraps `files` so that `check` is called before each sync. */
function checked(files: Files, check: () => void): Files {
  const wrap = (file: OpenFile): OpenFile => ({
    size: file.size,
    isSlow: true,
    syncNow: () => file.syncNow(),
    write: (bytes, position) => file.write(bytes, position),
    writeLater: (bytes, position) => file.writeLater(bytes, position),
    read: (into, position) => file.read(into, position),
    sync: async () => {
      check();
      await file.sync();
    },
    close: () => file.close(),
  });
  return {
    ...files,
    create: async (path) => wrap(await files.create(path)),
    open: async (path) => wrap(await files.open(path)),
  };
}

interface Subject {
  readonly cluster: LocalCluster;
  /** A hook that is called before each sync. If the hook throws, the sync fails with that error. */
  syncing: () => void;
  /** A hook that the replica awaits before it opens its links, so that a test can delay them. */
  opening: () => Promise<void>;
  openServers: (replica: RunningReplica) => Promise<readonly ClientServer[]>;
  /** Called when the replica logs an error. */
  failed: () => void;
  transportsOpen: number;
}

/** Starts a cluster of one replica, with hooks through which a test can make it fail. */
async function subject(): Promise<Subject> {
  const own: Omit<Subject, "cluster"> = {
    syncing: () => undefined,
    opening: async () => undefined,
    openServers: async () => [],
    failed: () => undefined,
    transportsOpen: 0,
  };
  const cluster = await createLocalCluster({
    replicas: 1,
    files: checked(nodeFiles, () => own.syncing()),
    logger: { ...SILENT, error: () => own.failed() },
    openServers: (replica) => own.openServers(replica),
    wrapTransport: (transport) => {
      let isOpen = false;
      return overridden(transport, {
        async open(events) {
          own.transportsOpen += 1;
          isOpen = true;
          await own.opening();
          await transport.open(events);
        },
        async close() {
          await transport.close();
          if (isOpen) own.transportsOpen -= 1;
          isOpen = false;
        },
      });
    },
  });
  onTestFinished(() => cluster.close());
  return Object.assign(own, { cluster });
}

function brokenDevice(): never {
  throw Object.assign(new Error("the device is gone"), { code: "EIO" });
}

/** Checks that the failed replica has closed its transport, and that it starts again once the test's faults are removed. */
async function startsAgain(own: Subject): Promise<void> {
  expect(own.transportsOpen).toBe(0);
  own.syncing = () => undefined;
  own.opening = async () => undefined;
  own.openServers = async () => [];
  await own.cluster.start(0);
}

it("a disk failure while the links are opened stops the replica and its servers", async () => {
  const own = await subject();
  await own.cluster.stop(0);
  // A recovering replica writes to its log in the first turn.
  rmSync(own.cluster.directoryOf(0), { recursive: true });
  let closed = 0;
  own.openServers = async () => {
    const close = async (): Promise<void> => void (closed += 1);
    return [{ name: "server", address: "nowhere", connections: 0, close, renewCertificate: () => undefined }];
  };
  own.opening = () => {
    own.syncing = brokenDevice;
    return new Promise((resolve) => (own.failed = resolve));
  };
  await expect(own.cluster.start(0)).rejects.toMatchObject({ code: "storage-failed" });
  expect(closed).toBe(1);
  await startsAgain(own);
});

it("a server that cannot be opened stops the replica before it reads its data", async () => {
  const own = await subject();
  await own.cluster.stop(0);
  own.openServers = () => Promise.reject(new Error("the port is in use"));
  await expect(own.cluster.start(0)).rejects.toThrow("the port is in use");
  await startsAgain(own);
});

it("a replica that is closed during a recovery closes the new instance too", async () => {
  const own = await subject();
  let open = (): void => undefined;
  const begun = new Promise<void>((resolve) => {
    own.opening = () => {
      resolve();
      return new Promise((opened) => (open = opened));
    };
  });
  // A single failure could hit the preparation of a spare segment, and the write would succeed.
  own.failed = () => {
    own.syncing = () => undefined;
  };
  own.syncing = () => {
    throw new StorageError("corruption", "rotten");
  };
  void write(own.cluster.replica(0), "SET k 1");
  await begun;
  let isClosed = false;
  const closing = own.cluster.stop(0).then(() => (isClosed = true));
  await new Promise((resolve) => setImmediate(resolve));
  expect(isClosed).toBe(false);
  open();
  await closing;
  await startsAgain(own);
});
