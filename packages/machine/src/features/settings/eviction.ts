// Reports the reads of keys to all replicas. Reads do not enter the log, but the eviction policies `lru` and `lfu` depend on them.

import { rangedInteger } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { NO_KEYS } from "../../base/command.ts";
import { TENANT_DATABASE_MAX } from "../../base/database-names.ts";
import { errors, wrongArity } from "../../base/errors.ts";
import { OK } from "../../base/reply.ts";
import { type ReadCounts, USES_MAX, useOrder } from "../../keys/key-uses.ts";
import type { BuiltInFamily } from "../../run/kernel-context.ts";

export const evictionCommands: BuiltInFamily = {
  name: "eviction",
  title: "Eviction",
  commands: [
    {
      name: "EVICTION.TOUCH",
      arity: -4,
      flags: ["write", "admin", "changes-no-keys"],
      keys: NO_KEYS,
      summary:
        "Counts reads of keys for the policies `lru` and `lfu`; no effect under others. Replicas use it to report the reads that did not enter the log.",
      isInternal: true,
      syntax: "EVICTION.TOUCH database key reads [database key reads ...]",
      examples: [{ run: "EVICTION.TOUCH 0 a 3", reply: "OK" }],
      run({ config, reads, meta }, args) {
        if (args.length % 3 !== 0) throw wrongArity("EVICTION.TOUCH");
        for (let at = 0; at < args.length; at += 3) {
          const database = rangedInteger(args[at]!, 0, TENANT_DATABASE_MAX);
          const count = rangedInteger(args[at + 2]!, 1, USES_MAX);
          const key = args[at + 1]!;
          if (key.length > config.keyBytesMax) throw errors.keyTooLong(config.keyBytesMax);
          if (useOrder(meta) !== undefined) reads.add(database, key, count);
        }
        return OK;
      },
    },
  ],
};

const REPORTED_KEYS_MAX = 1024;
const REPORTED_BYTES_MAX = 64 * 1024;

/**
 * Removes the oldest read counts from `reads`, and returns the EVICTION.TOUCH command that reports them. `reads` must not be
 * empty.
 */
export function takeReport(reads: ReadCounts): readonly ByteString[] {
  const words = ["EVICTION.TOUCH"];
  let bytes = 0;
  for (const { database, key, count } of reads.take()) {
    words.push(String(database), key, String(count));
    bytes += key.length;
    if (words.length > 3 * REPORTED_KEYS_MAX || bytes >= REPORTED_BYTES_MAX) break;
  }
  return words;
}
