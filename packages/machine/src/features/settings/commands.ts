// The settings that are part of the replicated state, because all replicas must apply the same limits. `CONFIG SET maxmemory` of the
// Redis server uses these commands too.

import { OPERATORS_PANEL, STEP_RATE_MAX, STEP_RATE_MIN } from "@quorate/core";
import { STEP_LIMIT_MIN } from "../../access/step-limits.ts";
import { STEP_LIMIT_MAX } from "../../accounts/budget.ts";
import { rangedInteger, word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { isTenant } from "../../base/database-names.ts";
import { errors, syntaxError, wrongArity } from "../../base/errors.ts";
import { array, bulk, integer, NULL, OK, type Reply } from "../../base/reply.ts";
import { dataBytes } from "../../keys/databases.ts";
import { exceedsLimit } from "../../keys/eviction.ts";
import { EVICTION_POLICIES } from "../../keys/key-uses.ts";
import { authorizeTarget } from "../../run/authorize.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { backupDue, backupDueAt, expectBackups } from "./backups.ts";

interface Setting {
  readonly name: string;
  /** The number of values that `SETTING.SET` needs for this setting, and passes to `set`. */
  readonly valueCount: number;
  /** Whether the users of tenants may read the setting. The other settings describe the whole cluster. */
  readonly isForTenants?: boolean;
  get(context: KernelContext): Reply;
  set(context: KernelContext, values: Arguments): void;
}

/**
 * The lowest value to which the cluster's rate limit for bytes can be set. The members share this rate, so with a lower value,
 * each of a hundred members could write only a few commands a second.
 */
const BYTES_PER_SECOND_MIN = 64 * 1024;
const BYTES_PER_SECOND_MAX = 2 ** 40;

/** Parses a step limit. 0 selects the default. */
export function stepLimitArgument(arg: ByteString): number {
  if (arg === "0") return 0;
  return rangedInteger(arg, STEP_LIMIT_MIN, STEP_LIMIT_MAX, () => errors.stepLimit(STEP_LIMIT_MIN, STEP_LIMIT_MAX));
}

/** The record in which an import stores its position in the source. The end of import mode deletes it. */
export const IMPORT_POSITION = { kind: { name: "settings" }, key: "import" } as const;

/** The record with the flags of keyspace notifications. It is missing by default. Only servers use the setting. */
const KEY_EVENTS = { kind: IMPORT_POSITION.kind, key: "key-events" } as const;

export const readKeyEventFlags = (context: KernelContext): ByteString | undefined =>
  context.records(KEY_EVENTS.kind).peek(KEY_EVENTS.key);

const SETTINGS: readonly Setting[] = [
  {
    name: "memory-limit",
    valueCount: 2,
    get: ({ meta }) =>
      array([
        integer(meta.dataBytesMax),
        bulk(EVICTION_POLICIES[meta.evictionPolicy]!),
        integer(dataBytes(meta)),
        integer(meta.evictedCount),
      ]),
    set({ meta }, [bytes, policy]) {
      const limit =
        word(bytes) === "keep" ? meta.dataBytesMax : rangedInteger(bytes!, 0, 2 ** 48 - 1, errors.evictionLimit);
      const code =
        word(policy) === "keep" ? meta.evictionPolicy : (EVICTION_POLICIES as readonly string[]).indexOf(word(policy));
      if (code < 0) throw errors.evictionPolicy(EVICTION_POLICIES.join(", "));
      Object.assign(meta, { dataBytesMax: limit, evictionPolicy: code });
      meta.evictionFailures = 0;
      if (limit === 0 || !exceedsLimit(meta)) meta.isFull = 0;
    },
  },
  {
    name: "step-limit",
    isForTenants: true,
    valueCount: 1,
    get: ({ author, meta, stepLimits, user }) =>
      array([integer(stepLimits.ofCommand(user, author).steps), integer(meta.stepsMax)]),
    set({ meta }, [steps]) {
      meta.stepsMax = stepLimitArgument(steps!);
    },
  },
  {
    name: "rate-limit",
    valueCount: 1,
    get: ({ rateLimits }) => integer(rateLimits.total.bytes),
    set({ rateLimits }, [bytes]) {
      rateLimits.setTotal({ bytes: rangedInteger(bytes!, BYTES_PER_SECOND_MIN, BYTES_PER_SECOND_MAX) });
    },
  },
  {
    name: "step-rate",
    valueCount: 1,
    get: ({ rateLimits }) => integer(rateLimits.total.steps),
    set({ access, isByzantine, members, rateLimits }, [steps]) {
      // The rate bounds the harm of a Byzantine member, and such a member can log a command of an administrator.
      if (members.areSelected) throw errors.stepRateOfOwner();
      if (isByzantine && !access.isApprovedBy(OPERATORS_PANEL)) throw errors.stepRateNeedsVote(OPERATORS_PANEL);
      const outOfRange = () => errors.stepRate(STEP_RATE_MIN, STEP_RATE_MAX);
      rateLimits.setTotal({
        steps: steps === "0" ? 0 : rangedInteger(steps!, STEP_RATE_MIN, STEP_RATE_MAX, outOfRange),
      });
    },
  },
  {
    name: "import-mode",
    valueCount: 1,
    get: ({ meta }) => bulk(meta.isImporting === 0 ? "no" : "yes"),
    set(context, [value]) {
      const { meta } = context;
      if (word(value) !== "yes" && word(value) !== "no") throw syntaxError();
      // Keys may expire from now on, so no import may continue, even if the mode is turned on again.
      if (word(value) === "no" && meta.isImporting !== 0)
        context.records(IMPORT_POSITION.kind).delete(IMPORT_POSITION.key);
      meta.isImporting = word(value) === "yes" ? 1 : 0;
      // The end of the commit evicts keys again, or finds that it cannot.
      if (meta.isImporting === 0) meta.isFull = 0;
    },
  },
  {
    name: "notify-keyspace-events",
    valueCount: 1,
    get(context) {
      const flags = readKeyEventFlags(context);
      return flags === undefined ? NULL : bulk(flags);
    },
    set(context, [flags]) {
      const records = context.records(KEY_EVENTS.kind);
      if (word(flags) === "default") records.delete(KEY_EVENTS.key);
      else if (/^[KEAg$lshzxetdn]{0,16}$/.test(flags!)) records.put(KEY_EVENTS.key, flags!);
      else throw syntaxError();
    },
  },
  {
    name: "expect-backups",
    valueCount: 1,
    get: (context) => bulk(backupDueAt(context) === undefined ? "no" : "yes"),
    set(context, [value]) {
      if (word(value) !== "yes" && word(value) !== "no") throw syntaxError();
      expectBackups(context, word(value) === "yes");
    },
  },
];
const NAMES = SETTINGS.map(({ name }) => name);

function settingOf(arg: ByteString): Setting {
  const setting = SETTINGS[NAMES.indexOf(word(arg))];
  if (setting === undefined) throw errors.unknownSetting(NAMES.join(", "));
  return setting;
}

export const settingCommands: BuiltInFamily = {
  name: "settings",
  title: "Settings of the cluster",
  isForTenants: true,
  commands: [
    {
      name: "SETTING.GET",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Returns a setting of the cluster. `memory-limit` returns the limit in bytes, the eviction policy, the current size of the keys and values, and the number of evicted keys; a key counts with its name, its value and 64 bytes. `step-limit` returns the limit of the calling user, and the setting of the cluster. In Byzantine mode, the default step limit depends on the member's stake, and a read shows the limit of an average member. `rate-limit` returns the bytes per second, `step-rate` the steps per second, and `import-mode` and `expect-backups` yes or no. `notify-keyspace-events` returns its flags, or null by default.",
      syntax: `SETTING.GET <${NAMES.join(" | ")}>`,
      examples: [
        { run: "SET a 1", reply: "OK" },
        {
          run: "SETTING.GET memory-limit",
          reply: '1) (integer) 0\n2) "noeviction"\n3) (integer) 66\n4) (integer) 0',
        },
        { run: "SETTING.GET rate-limit", reply: "(integer) 8388608" },
      ],
      run(context, [name]) {
        const setting = settingOf(name!);
        if (setting.isForTenants !== true && isTenant(context.meta.database)) throw errors.noPermission("setting.get");
        return setting.get(context);
      },
    },
    {
      name: "SETTING.SET",
      arity: -3,
      flags: ["write", "admin"],
      rules: { alias: "config|set" },
      keys: NO_KEYS,
      summary:
        "Changes a setting on all replicas. Further settings may follow, each with its values. `memory-limit` limits the size of the keys and values; 0 means no limit. Above the limit, the policy `noeviction` refuses commands that add data. The other policies remove keys from random samples: the least recently used (`lru`), the least frequently used (`lfu`), those that expire first (`ttl`), or any. `volatile` policies remove only keys with an expiry, and no policy removes a lock. `KEEP` leaves the limit or the policy as it is. `step-limit` limits the work of one command, script or transaction; 0 selects the default, and `USER.SET` sets a lower limit for one user. A step takes about half a microsecond. In Byzantine mode, `rate-limit` limits the bytes that all members together may write in a second, from the next commit on. `step-rate` limits their steps in the same way; 0 selects the rate of the genesis, and in Byzantine mode a change needs a vote of the operators. The share of each member is proportional to its stake. `import-mode yes` suspends eviction, and the expiry of keys that belong to no tenant, while another server is the source of the data. `notify-keyspace-events` selects keyspace notifications with the flags of Redis; by default, clients get those to whose channels they subscribe by name. `expect-backups no` ends the warning that scheduled backups are missing; a replica that makes them turns the setting on. The permission rule `+config|set` covers this command too.",
      syntax: `SETTING.SET {memory-limit {bytes | KEEP} <${EVICTION_POLICIES.join(" | ")} | KEEP> | step-limit steps | rate-limit bytes | step-rate steps | import-mode <yes | no> | notify-keyspace-events {flags | DEFAULT} | expect-backups <yes | no>}`,
      examples: [
        { run: "SETTING.SET memory-limit 1000000 allkeys-lru", reply: "OK" },
        { run: "SETTING.SET memory-limit 2000000 KEEP", reply: "OK" },
        { run: "SETTING.SET memory-limit 0 noeviction", reply: "OK" },
        { run: "SETTING.SET rate-limit 1000000", reply: "OK" },
        { run: "SETTING.SET step-rate 4000000", reply: "OK" },
        { run: "SETTING.SET step-limit 1000000", reply: "OK" },
        { run: "SETTING.GET step-limit", reply: "1) (integer) 1000000\n2) (integer) 1000000" },
        { run: "SETTING.SET step-limit 0", reply: "OK" },
        { run: "SETTING.SET import-mode no", reply: "OK" },
        { run: "SETTING.SET notify-keyspace-events Ex", reply: "OK" },
        { run: "SETTING.SET notify-keyspace-events DEFAULT", reply: "OK" },
      ],
      run(context, args) {
        for (let at = 0; at < args.length;) {
          // Repeats could push a later setting out of the audit entry.
          if (args.slice(0, at).map(word).includes(word(args[at]))) throw syntaxError();
          if (at > 0) authorizeTarget(context, "SETTING.SET", args[at]!);
          const setting = settingOf(args[at++]!);
          const values = args.slice(at, at + setting.valueCount);
          at += setting.valueCount;
          const isComplete = at === args.length || (at < args.length && NAMES.includes(word(args[at])));
          if (!isComplete) throw wrongArity("SETTING.SET");
          setting.set(context, values);
        }
        return OK;
      },
    },
    backupDue,
  ],
};
