// Files whose syncs take longer below one folder. With a slow log, a replica's state can be ahead of the log.

import type { Files, OpenFile } from "@quorate/replica/internals";
import { pause } from "@quorate/test-kit";

export interface Slowness {
  directory: string;
  syncMs: number;
}

export function slowFiles(files: Files, slowness: Slowness): Files {
  const wrap = (path: string, file: OpenFile): OpenFile => ({
    size: file.size,
    isSlow: true,
    syncNow: () => file.syncNow(),
    write: (bytes, position) => file.write(bytes, position),
    writeLater: (bytes, position) => file.writeLater(bytes, position),
    read: (into, position) => file.read(into, position),
    async sync() {
      if (slowness.syncMs > 0 && path.startsWith(slowness.directory)) await pause(slowness.syncMs);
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
