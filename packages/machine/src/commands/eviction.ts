// The limit for keys and values. CONFIG SET maxmemory of the Redis server uses these commands.
import { array, bulk, integer, OK } from "../reply/reply.ts";
import { dataBytes, EVICTION_POLICIES } from "../state/eviction.ts";
import { rangedInteger, word } from "./arguments.ts";
import { type CommandFamily, NO_KEYS } from "./command.ts";
import { errors } from "./errors.ts";

export const evictionCommands: CommandFamily = {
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
      run: ({ state: { meta } }) =>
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
      keys: NO_KEYS,
      summary:
        "Sets the limit for keys and values in bytes (0: none) and what to do above it. `noeviction` refuses commands that add data. The other policies remove keys from random samples: those written longest ago (`lru`), those that expire first (`ttl`), or any. `volatile` policies remove only keys with an expiry. Locks are never removed.",
      syntax: `EVICTION.SET bytes <${EVICTION_POLICIES.join(" | ")}>`,
      examples: [
        { run: "EVICTION.SET 1000000 allkeys-lru", reply: "OK" },
        { run: "EVICTION.SET 0 noeviction", reply: "OK" },
      ],
      run({ state: { meta } }, [bytes, policy]) {
        const limit = rangedInteger(bytes!, 0, 2 ** 48 - 1, errors.evictionLimit);
        const code = (EVICTION_POLICIES as readonly string[]).indexOf(word(policy));
        if (code < 0) throw errors.evictionPolicy(EVICTION_POLICIES.join(", "));
        Object.assign(meta, { dataBytesMax: limit, evictionPolicy: code });
        if (limit === 0) meta.isFull = 0;
        return OK;
      },
    },
  ],
};
