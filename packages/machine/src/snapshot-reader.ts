// Reads the state of one commit, in the form in which modules see it. A server uses it to export the data in another format.
//
// The reader is a second machine that only answers queries, on a snapshot of the store. So it changes nothing, and does not delay commits.
import type { Millis } from "@quorate/core";
import { bytesOf } from "./base/byte-string.ts";
import { NO_KEYS } from "./base/command.ts";
import { OK, type Reply } from "./base/reply.ts";
import type { CommandContext } from "./run/host.ts";
import type { Module } from "./run/module.ts";
import type { Store, StoreSnapshot } from "./store/store.ts";

export interface SnapshotReader {
  /**
   * Runs a function as a query with all permissions, and throws if it fails or exceeds the limits of a query. Each call gets the
   * same context, with database 0 selected. The state never changes, so an iteration may continue in a later call.
   */
  read<T>(run: (context: CommandContext) => T): T;
  close(): void;
}

interface QueryingMachine {
  readonly time: Millis;
  query(words: readonly Uint8Array[], wall: Millis, user: string, aheadMs: Millis): object;
}

const READ = "SNAPSHOT.READ";

/** `open` creates a machine on a store, with one more module. */
export function snapshotReaderOf(
  snapshot: StoreSnapshot,
  aheadMs: Millis,
  open: (store: Store, module: Module) => QueryingMachine,
): SnapshotReader {
  const unsupported = (): never => {
    throw new TypeError("the reader of a snapshot cannot copy or replace its store");
  };
  const store: Store = {
    index: snapshot.index,
    get: (key) => snapshot.get(key),
    range: (range) => snapshot.range(range),
    // A machine also flushes to empty its caches. It has no changes then.
    commit() {},
    snapshot: unsupported,
    replace: unsupported,
  };
  let task = (_: CommandContext): void => {};
  const run = (context: CommandContext): Reply => {
    task(context);
    return OK;
  };
  const command = { name: READ, arity: 1, keys: NO_KEYS, summary: "", syntax: READ, examples: [], run };
  const commands = [{ ...command, flags: ["readonly"] as const }];
  let machine: QueryingMachine | undefined;
  return {
    read<T>(read: (context: CommandContext) => T): T {
      machine ??= open(store, { name: "snapshot", families: [{ name: "snapshot", title: "", commands }] });
      let result: T | undefined;
      task = (context) => {
        result = read(context);
      };
      // At the time of the commit, no deadline has passed by the wall clock only.
      const { reply } = machine.query([bytesOf(READ)], machine.time, "", aheadMs) as { readonly reply: Reply };
      if (reply.kind === "error") throw new Error(reply.text);
      return result as T;
    },
    close() {
      machine = undefined;
      snapshot.close();
    },
  };
}
