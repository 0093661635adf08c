// The limit for keys and values. CONFIG SET maxmemory of the Redis server uses these commands.

import { rangedInteger, word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { NO_KEYS } from "../../base/command.ts";
import { TENANT_DATABASE_MAX } from "../../base/database-names.ts";
import { errors, wrongArity } from "../../base/errors.ts";
import { array, bulk, integer, OK } from "../../base/reply.ts";
import { dataBytes } from "../../keys/databases.ts";
import { EVICTION_POLICIES, type ReadCounts, USES_MAX, useOrder } from "../../keys/key-uses.ts";
import type { BuiltInFamily } from "../../run/kernel-context.ts";

export const evictionCommands: BuiltInFamily = {
  name: "eviction",
  title: "Memory limit",
  commands: [
    {
      name: "EVICTION.GET",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Returns the limit for keys and values in bytes (0: none), the eviction policy, their present size, and the number of evicted keys. A key counts its name, its value and 64 bytes.",
      syntax: "EVICTION.GET",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "EVICTION.GET", reply: '1) (integer) 0\n2) "noeviction"\n3) (integer) 66\n4) (integer) 0' },
      ],
      run: ({ meta }) =>
        array([
          integer(meta.dataBytesMax),
          bulk(EVICTION_POLICIES[meta.evictionPolicy]!),
          integer(dataBytes(meta)),
          integer(meta.evictedCount),
        ]),
    },
    {
      name: "EVICTION.SET",
      arity: 3,
      flags: ["write", "admin"],
      rules: { alias: "config|set" },
      keys: NO_KEYS,
      summary:
        "Sets the limit for keys and values in bytes (0: none) and what to do above it. `noeviction` refuses commands that add data. The other policies remove keys from random samples: those used longest ago (`lru`), those used least often (`lfu`), those that expire first (`ttl`), or any. `volatile` policies remove only keys with an expiry. Locks are never removed.",
      syntax: `EVICTION.SET bytes <${EVICTION_POLICIES.join(" | ")}>`,
      examples: [
        { run: "EVICTION.SET 1000000 allkeys-lru", reply: "OK" },
        { run: "EVICTION.SET 0 noeviction", reply: "OK" },
      ],
      run({ meta }, [bytes, policy]) {
        const limit = rangedInteger(bytes!, 0, 2 ** 48 - 1, errors.evictionLimit);
        const code = (EVICTION_POLICIES as readonly string[]).indexOf(word(policy));
        if (code < 0) throw errors.evictionPolicy(EVICTION_POLICIES.join(", "));
        Object.assign(meta, { dataBytesMax: limit, evictionPolicy: code });
        if (limit === 0) meta.isFull = 0;
        return OK;
      },
    },
    {
      name: "EVICTION.TOUCH",
      arity: -4,
      flags: ["write", "admin", "changes-no-keys"],
      keys: NO_KEYS,
      summary:
        "Counts reads of keys for the policies `lru` and `lfu`; no effect under others. Replicas use it to report the reads that did not enter the log.",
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

/** The command that reports the oldest of these reads, which are removed. There must be one. */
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
