// Files whose syncs take longer below one folder. With a slow log, a replica's state can be ahead of the log.

import type { Files, OpenFile } from "@quorate/replica/internals";
import { pause } from "@quorate/test-kit";

export interface Slowness {
  directory: string;
  syncMs: number;
  /** The delay of the syncs of all other files. Default: 0. */
  readonly otherSyncMs?: number;
}

export function slowFiles(files: Files, slowness: Slowness): Files {
  const delayOf = (path: string): number =>
    (path.startsWith(slowness.directory) && slowness.syncMs) || (slowness.otherSyncMs ?? 0);
  const isSlow = (path: string): boolean => delayOf(path) > 0;
  const wrap = (path: string, file: OpenFile): OpenFile => ({
    size: file.size,
    // The other files are synced as in production: in the replica's own thread if the write is small.
    get isSlow() {
      return isSlow(path);
    },
    syncNow: () => file.syncNow(),
    write: (bytes, position) => file.write(bytes, position),
    writeLater: (bytes, position) => file.writeLater(bytes, position),
    read: (into, position) => file.read(into, position),
    async sync() {
      if (isSlow(path)) await pause(delayOf(path));
      await file.sync();
    },
    close: () => file.close(),
  });
  return {
    ...files,
    create: async (path) => wrap(path, await files.create(path)),
    open: async (path) => wrap(path, await files.open(path)),
  };
}
