// Commands that read the change log.

import { SYSTEM } from "../../access/principals.ts";
import { rangedInteger, word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { ALL_KEYS, FIRST_KEY, NO_KEYS } from "../../base/command.ts";
import { isTenant, keyOfName, tenantOfName, withoutTenant } from "../../base/database-names.ts";
import { errors, syntaxError } from "../../base/errors.ts";
import { array, bulk, integer, NULL, type Reply, replyBytes } from "../../base/reply.ts";
import type { KeyEntry } from "../../keys/headers.ts";
import type { BuiltInFamily, KernelContext, TableEntry } from "../../run/kernel-context.ts";

export const changeCommands: BuiltInFamily = {
  name: "changes",
  title: "Change log",
  isForTenants: true,
  commands: [
    {
      name: "CHANGES.RANGE",
      arity: 1,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary: "Returns the first revision in the change log and the last revision.",
      syntax: "CHANGES.RANGE",
      examples: [
        { run: "MSET a 1 b 2", reply: "OK" },
        { run: "CHANGES.RANGE", reply: "1) (integer) 1\n2) (integer) 2" },
      ],
      run: ({ meta }) => array([integer(meta.firstRevision), integer(meta.revision)]),
    },
    // The reply never skips changes silently: COMPACTED and GAP are errors.
    {
      name: "CHANGES.READ",
      arity: -2,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Returns changes from a revision on. The reply starts with the revision for the next call. Each change has a revision, event, key, commit index and log time. The key of database 1 to 15 follows a zero byte and that number; a key of database 0 that begins with `\\x00` and `\\x01` to `\\x10` follows `\\x00\\x10`. WITHEFFECTS adds `created`, `changed` or `removed`. The error is COMPACTED if the revision is no longer in the log, and GAP if it is in the future. Changes of other tenants, and of keys that the user may not access, count for COUNT, but are left out.",
      syntax: "CHANGES.READ revision [COUNT count] [WITHEFFECTS]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        {
          run: "CHANGES.READ 1",
          reply:
            '1) (integer) 2\n2) 1) 1) (integer) 1\n      2) "set"\n      3) "a"\n      4) (integer) 1\n      5) (integer) 1000000',
        },
        { run: "CHANGES.READ 9", reply: "(error) GAP the last revision is 1" },
      ],
      run(context, [from, ...rest]) {
        const revision = rangedInteger(from!, 1, 2 ** 48 - 1, errors.revisionNotPositive);
        const withEffects = word(rest.at(-1)) === "witheffects";
        if (withEffects) rest.pop();
        let limit = 100;
        if (rest.length > 0) {
          if (rest.length !== 2 || word(rest[0]) !== "count") throw syntaxError();
          limit = rangedInteger(rest[1]!, 1, COUNT_MAX, () => errors.changeCountRange(COUNT_MAX));
        }
        const page = context.log.read(revision, limit);
        if (page.kind === "compacted") throw errors.compacted(page.first);
        if (page.kind === "gap") throw errors.revisionGap(page.last);
        const changes = visibleChanges(context, page.changes).map((change) =>
          array([
            integer(change.revision),
            bulk(change.event),
            bulk(change.key),
            integer(change.index),
            integer(change.time),
            ...(withEffects ? [bulk(change.effect)] : []),
          ]),
        );
        return array([integer(page.next), array(changes)]);
      },
    },
    {
      name: "CHANGES.SIZES",
      arity: -2,
      flags: ["readonly", "fast", "no-touch"],
      keys: ALL_KEYS,
      summary:
        "Returns the type of each key, and the number of its elements if it is a list or a sorted set; otherwise 0. The number is null if the user may not read the key. Replicas use it to wake commands that wait for a key.",
      isInternal: true,
      syntax: "CHANGES.SIZES key [key ...]",
      examples: [
        { run: "RPUSH jobs a b", reply: "(integer) 2" },
        {
          run: "CHANGES.SIZES jobs missing",
          reply: '1) 1) "list"\n   2) (integer) 2\n2) 1) "none"\n   2) (integer) 0',
        },
      ],
      run(context, args) {
        const { commands, keys, user } = context;
        // Replicas run it without a user after each change of a waited key.
        const readers = user === SYSTEM ? undefined : commands.readers;
        return array(
          args.map((key) => {
            // A blocking pop sleeps if this command finds no key. The keyspace refuses a key of this length, so the pop would never wake.
            if (key.length > context.config.keyBytesMax) throw errors.keyTooLong(context.config.keyBytesMax);
            const entry = keys.read(key);
            const type = bulk(entry?.type ?? "none");
            if (entry?.type !== "list" && entry?.type !== "zset") return array([type, integer(0)]);
            const reader = readers?.get(entry.type);
            const isHidden = reader !== undefined && !context.access.permits(reader);
            return array([type, isHidden ? NULL : integer(keys.open(entry).index.size)]);
          }),
        );
      },
    },
    {
      name: "CHANGES.VALUES",
      arity: -2,
      flags: ["readonly", "no-touch"],
      keys: ALL_KEYS,
      summary:
        "Returns the revision of the last change, the type and the value of each key. For a missing key: the revision of its removal, `none` and null. The value is also null for streams and locks, if the user may not read it, and if it is larger than 1 MiB or has more than 10,000 elements.",
      syntax: "CHANGES.VALUES key [key ...]",
      examples: [
        { run: "SET a 1", reply: "OK" },
        { run: "CHANGES.VALUES a", reply: '1) 1) (integer) 1\n   2) "string"\n   3) "1"' },
        { run: "DEL a", reply: "(integer) 1" },
        { run: "CHANGES.VALUES a", reply: '1) 1) (integer) 2\n   2) "none"\n   3) (nil)' },
      ],
      run(context, args) {
        const readers = context.commands.readers;
        return array(
          args.map((key) => {
            const entry = context.keys.read(key);
            if (entry === undefined) return array([integer(context.keys.removedAt(key)), bulk("none"), NULL]);
            return array([
              integer(entry.revision),
              bulk(entry.type),
              wholeValue(context, key, entry, readers.get(entry.type)),
            ]);
          }),
        );
      },
    },
    {
      name: "REVISION",
      arity: 2,
      flags: ["readonly", "fast", "no-touch"],
      keys: FIRST_KEY,
      summary: "Returns the revision of the last change of a key; 0 if the key is missing.",
      syntax: "REVISION key",
      examples: [
        { run: "MSET a 1 b 2", reply: "OK" },
        { run: "REVISION b", reply: "(integer) 2" },
        { run: "TXN IF REVISION b = 2 THEN 2 INCR b", reply: "1) (integer) 1\n2) 1) (integer) 3" },
        { run: "TXN IF REVISION b = 2 THEN 2 INCR b", reply: "1) (integer) 0\n2) (empty array)" },
        { run: "REVISION missing", reply: "(integer) 0" },
      ],
      run: ({ keys }, [key]) => integer(keys.read(key!)?.revision ?? 0),
    },
  ],
};

/**
 * Filters key changes to those that the running user may see: the changes in its tenant, on keys that it may access. The tenant's
 * prefix is removed from the key names. If the principal is `SYSTEM`, as for the reads that a replica makes for itself, all
 * changes are returned as they are.
 */
function visibleChanges<Change extends { readonly key: ByteString }>(
  { access: { keyFilter }, meta, user }: KernelContext,
  changes: readonly Change[],
): readonly Change[] {
  if (user === SYSTEM) return changes;
  const tenant = isTenant(meta.database) ? meta.database : 0;
  return changes.flatMap((change) => {
    const key = keyOfName(change.key);
    const isVisible = tenantOfName(change.key) === tenant && (key === "" || keyFilter?.(key) !== false);
    return isVisible ? [{ ...change, key: withoutTenant(change.key) }] : [];
  });
}

const COUNT_MAX = 10_000;
const VALUE_BYTES_MAX = 1024 * 1024;
const ELEMENTS_MAX = 10_000;

function wholeValue(context: KernelContext, key: ByteString, entry: KeyEntry, reader: TableEntry | undefined): Reply {
  if (reader === undefined || entry.body.length > VALUE_BYTES_MAX) return NULL;
  if (entry.trees !== undefined && context.keys.open(entry).index.size > ELEMENTS_MAX) return NULL;
  const value = context.call([reader.name, key, ...reader.readsWhole!.args], reader);
  return value.kind === "error" || replyBytes(value, VALUE_BYTES_MAX) > VALUE_BYTES_MAX ? NULL : value;
}
