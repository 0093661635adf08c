// The commands that read the history of the keys, and those that shorten it.
import {
  array,
  bulk,
  type CommandContext,
  type CommandDefinition,
  type DeadlineKind,
  integer,
  NO_KEYS,
  NULL,
  OK,
  type Reply,
  readU48,
  syntaxError,
  U48_MAX,
  u48,
} from "@quorate/machine";
import { ALL_KEYS, contains, isOneKey, type KeyRange, rangeOf, UNBOUNDED } from "./key-range.ts";
import { keyValue } from "./kv.ts";
import { PUT_EXAMPLE, printedColor } from "./kv-commands.ts";
import { Permits } from "./roles.ts";
import {
  CHANGES_MAX,
  type Change,
  COMPACTION,
  DELETION,
  deletedAt,
  itemsUpTo,
  KEYS_PER_STEP,
  openForReads,
  openForWrites,
  RETENTION,
  REVISION_MAX,
  Store,
} from "./store.ts";
import { Words } from "./words.ts";

/**
 * The soft limit on the changes that one page of `ETCD.EVENTS` scans. After this many, the page ends as soon as the current
 * revision is complete. After twice as many, it ends even in the middle of a revision. `PAGE_BYTES` limits the page's size in the
 * same way.
 */
const PAGE_CHANGES = 256;
const PAGE_BYTES = 384 * 1024;
const VERSIONS_MAX = 100;
const MS_BY_UNIT = { SECONDS: 1000, MINUTES: 60_000, HOURS: 3_600_000 };
const RETAINED_MS_MAX = 100_000 * MS_BY_UNIT.HOURS;

export const compactions: DeadlineKind = {
  name: COMPACTION,
  run(context, { id }, turn) {
    const store = new Store(context);
    const { state } = store;
    state.floor = Math.max(state.floor, store.withoutPending(Math.min(readU48(id, 0), state.compacted)));
    store.removeGarbage(turn.takeItem);
    // All compactions share the deadline for the rest.
    if (store.hasGarbage) store.records.setDeadline(COMPACTION, u48(0), context.time);
    store.save();
  },
};

export const deletions: DeadlineKind = {
  name: DELETION,
  run(context, _, turn) {
    const store = new Store(context);
    const takeKey = itemsUpTo(KEYS_PER_STEP);
    store.continueDeletion((weight) => takeKey(weight) && turn.takeItem());
    store.save();
    // The same commit continues while it has steps, so that deletions keep up with the puts.
    return { hasMore: store.state.deletions.length > 0 };
  },
};

/**
 * The kind of deadline that compacts the etcd history automatically by time (`ETCD.RETAIN`). Each such deadline is set for the
 * then newest revision. When it is due, one retention period later, it discards the history before that revision.
 */
export const retentions: DeadlineKind = {
  name: RETENTION,
  run(context, { id }) {
    const store = new Store(context);
    const revision = readU48(id, 0);
    if (id !== u48(revision) + store.retention || revision <= store.state.compacted) return;
    store.compact(revision);
    store.save();
  },
};

interface EventsRequest {
  readonly range: KeyRange;
  readonly first: number;
  readonly skipped: number;
  readonly last: number;
  readonly form: "KEYSONLY" | "PREVIOUS" | "SEEK" | undefined;
}

/**
 * Reads one page of the events that `ETCD.EVENTS` returns. The result has three items: the revision at which the next page
 * starts, how many changes of that revision the next page must skip, and the events.
 */
function pageOf(store: Store, request: EventsRequest): [number, number, Reply[]] {
  const { first, form, range, skipped } = request;
  const { meter } = store.context;
  const events: Reply[] = [];
  let scanned = 0;
  let bytes = 0;
  if (form === "SEEK") return [store.seek(range, first), 0, events];
  const pending = store.pendingIn(range, first);
  if (pending?.revision === first && form === "KEYSONLY" && first <= request.last) {
    // The bounds of a lease's deletion are names of keys, so the reply must not reach beyond the range that the user may read.
    const from = pending.range.from > range.from ? pending.range.from : range.from;
    const { to: pendingTo } = pending.range;
    const to = range.to === undefined || (pendingTo !== undefined && pendingTo < range.to) ? pendingTo : range.to;
    return [first + 1, 0, [array([bulk(from), integer(first), bulk(to ?? UNBOUNDED)])]];
  }
  const last = Math.min(request.last, (pending?.revision ?? Infinity) - 1);
  if (last < first) return [first, skipped, events];
  // Each of many watches would otherwise read all changes of a large revision.
  const own = skipped === 0 && isOneKey(range) ? store.loneChange(range.from, first, last) : undefined;
  for (const change of own ?? store.changes(first, skipped, last)) {
    const fill = Math.max(scanned++ / PAGE_CHANGES, bytes / PAGE_BYTES);
    if (fill >= 2 || (change.number === 0 && (fill >= 1 || skipped > 0)))
      return [change.revision, change.number, events];
    if (!contains(range, change.key)) continue;
    const event = form === "KEYSONLY" ? [bulk(change.key), integer(change.revision)] : eventOf(store, change, form);
    events.push(array(event));
    bytes += event.reduce((sum, item) => sum + sizeOf(item), 0);
    meter.step(event.length);
  }
  return [last + 1, 0, events];
}

const sizeOf = (reply: Reply): number =>
  reply.kind === "array"
    ? sizeOf(reply.items[0]!) + sizeOf(reply.items[1]!)
    : reply.kind === "bulk"
      ? reply.value.length
      : 0;

function eventOf(store: Store, change: Change, form: EventsRequest["form"]): readonly Reply[] {
  const { isDeletion, key, position, replaced, revision } = change;
  const at = (place: string): Reply => {
    const { value, version } = store.read(key, place);
    return keyValue(version, value);
  };
  const after = isDeletion ? keyValue(deletedAt(key, position), "") : at(position);
  if (form !== "PREVIOUS" || replaced === "") return [after, NULL];
  // A transaction can change a key twice. Both events then show the key as it was before the transaction.
  const previous = readU48(replaced, 0) < revision ? replaced : store.find(key, revision - 1)?.position;
  return [after, previous === undefined ? NULL : at(previous)];
}

function openForCompaction(context: CommandContext, command: string): Store {
  new Permits(context, command).check(ALL_KEYS, "write");
  return openForWrites(context);
}

const UPDATE = { run: "ETCD.PUT color blue", reply: "1) (integer) 3\n2) (nil)" };

export const historyCommands: readonly CommandDefinition[] = [
  {
    name: "ETCD.DELETED",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: NO_KEYS,
    summary:
      "Returns the number of keys of an `ETCD.DELETE` with LAZY that has not returned that number; null while the deletion is pending. The store knows the last 256 such deletions. A user gets only the numbers of its own deletions.",
    isInternal: true,
    syntax: "ETCD.DELETED revision",
    examples: [
      {
        run: "ETCD.DELETED 2",
        reply:
          "(error) UNAVAILABLE the number of keys of this deletion is not known; only recent large deletions have one",
      },
    ],
    run(context, args) {
      const count = openForReads(context).deletedCount(new Words(args).integer());
      return count === undefined ? NULL : integer(count);
    },
  },
  {
    name: "ETCD.BUMP",
    arity: 2,
    flags: ["write", "dangerous", "changes-no-keys"],
    keys: NO_KEYS,
    summary:
      "Adds a number to the revision and discards the history, so that each watch ends. A restore does that by itself; use the command if the clock of the restore was behind. The user must be allowed to write all keys. Returns the revision.",
    syntax: "ETCD.BUMP revisions",
    examples: [PUT_EXAMPLE, { run: "ETCD.BUMP 1000", reply: "(integer) 1002" }],
    run(context, args) {
      const store = openForCompaction(context, "ETCD.BUMP");
      const revisions = new Words(args).integer();
      if (revisions < 2 || store.state.revision + revisions > REVISION_MAX) throw syntaxError();
      store.bump(revisions);
      store.save();
      return integer(store.state.revision);
    },
  },
  {
    name: "ETCD.COMPACT",
    arity: 2,
    flags: ["write", "dangerous", "changes-no-keys"],
    keys: NO_KEYS,
    summary:
      "Discards the history before a revision. Reads of it fail at once, and later commits free its space. The user must be allowed to write all keys. Returns the revision.",
    syntax: "ETCD.COMPACT revision",
    examples: [
      PUT_EXAMPLE,
      UPDATE,
      { run: "ETCD.COMPACT 3", reply: "(integer) 3" },
      {
        run: "ETCD.RANGE color REVISION 2",
        reply: "(error) OUTOFRANGE etcdserver: mvcc: required revision has been compacted",
      },
    ],
    run(context, args) {
      const store = openForCompaction(context, "ETCD.COMPACT");
      store.compact(new Words(args).integer());
      store.save();
      return integer(store.state.revision);
    },
  },
  {
    name: "ETCD.EVENTS",
    arity: -2,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Reads a page of the changes of a key or a range. Returns the revision, the revision of the last compaction, the values of FROM and SKIP for the next page, and the events; null if they are gone. An event has the key after the change, with the version 0 if it was deleted, and with PREVIOUS the key before. With KEYSONLY, it has only the name and the revision. A page ends before a large deletion that is pending; with KEYSONLY, that deletion is one event with the end of its range as a third item. SEEK returns no events, and passes over revisions in which a few keys have not changed.",
    syntax: "ETCD.EVENTS key [END end] [FROM revision [SKIP changes]] [TO revision] [PREVIOUS | KEYSONLY | SEEK]",
    examples: [
      PUT_EXAMPLE,
      {
        run: "ETCD.EVENTS a END z FROM 1 KEYSONLY",
        reply:
          '1) (integer) 2\n2) (integer) -1\n3) (integer) 3\n4) (integer) 0\n5) 1) 1) "color"\n      2) (integer) 2',
      },
    ],
    run(context, args) {
      const words = new Words(args);
      const store = openForReads(context);
      const { compacted, floor, revision } = store.state;
      const range = words.range();
      const first = words.takes("FROM") ? words.integer() : revision + 1;
      const skipped = words.takes("SKIP") ? words.integer() : 0;
      const last = Math.min(revision, words.takes("TO") ? words.integer() : revision);
      const form = words.isDone ? undefined : words.oneOf(["PREVIOUS", "KEYSONLY", "SEEK"]);
      words.end();
      if (first < 0 || skipped < 0 || skipped >= CHANGES_MAX) throw syntaxError();
      new Permits(context, "ETCD.EVENTS").check(range, "read");
      const [next, number, events] =
        first < floor ? [first, skipped, undefined] : pageOf(store, { range, first, skipped, last, form });
      return array([...[revision, compacted, next, number].map(integer), events === undefined ? NULL : array(events)]);
    },
  },
  {
    name: "ETCD.HISTORY",
    arity: -2,
    flags: ["readonly"],
    keys: NO_KEYS,
    summary:
      "Returns up to 100 versions of a key, the newest first, back to the last compaction. A deletion has the version 0. Large values make the list shorter; continue with BEFORE.",
    syntax: "ETCD.HISTORY key [BEFORE revision]",
    examples: [
      PUT_EXAMPLE,
      UPDATE,
      { run: "ETCD.HISTORY color", reply: `${printedColor("1) ", "blue", 3)}\n${printedColor("2) ", "red", 2)}` },
    ],
    run(context, args) {
      const words = new Words(args);
      const store = openForReads(context);
      const key = words.key();
      let revision = Math.min(U48_MAX, words.takes("BEFORE") ? words.integer() : U48_MAX);
      words.end();
      new Permits(context, "ETCD.HISTORY").check(rangeOf(key), "read");
      const versions: Reply[] = [];
      for (let bytes = 0; revision > Math.max(0, store.state.compacted) && bytes < PAGE_BYTES;) {
        const found = store.before(key, revision);
        if (found === undefined || versions.length === VERSIONS_MAX) break;
        versions.push(keyValue(found, found.version === 0 ? "" : store.valueOf(found)));
        [revision, bytes] = [found.modRevision, bytes + found.valueBytes];
      }
      return array(versions);
    },
  },
  {
    name: "ETCD.RETAIN",
    arity: -2,
    flags: ["write", "dangerous", "changes-no-keys"],
    keys: NO_KEYS,
    summary:
      "Makes the store compact itself, and keep at least this many revisions, or with a unit those of this much time. Each call replaces the earlier setting. With 0, the default, it keeps all until `ETCD.COMPACT`. The user must be allowed to write all keys.",
    syntax: "ETCD.RETAIN count [SECONDS|MINUTES|HOURS]",
    examples: [
      { run: "ETCD.RETAIN 10000", reply: "OK" },
      { run: "ETCD.RETAIN 30 SECONDS", reply: "OK" },
    ],
    run(context, args) {
      const store = openForCompaction(context, "ETCD.RETAIN");
      const words = new Words(args);
      const count = words.integer();
      const unitMs = words.isDone ? 0 : MS_BY_UNIT[words.oneOf(["SECONDS", "MINUTES", "HOURS"])];
      words.end();
      if (count < 0 || count > U48_MAX || count * unitMs > RETAINED_MS_MAX) throw syntaxError();
      Object.assign(store.state, { retained: unitMs === 0 ? count : 0, retainedMs: count * unitMs, notedAt: 0 });
      store.save();
      return OK;
    },
  },
  {
    name: "ETCD.STATUS",
    arity: 1,
    flags: ["readonly", "fast"],
    keys: NO_KEYS,
    summary:
      "Describes the store: its revision, that of the last compaction, whether the space of that compaction is free, the revisions and the seconds of `ETCD.RETAIN`, the number of keys including those that pending deletions have not reached, the bytes of keys and leases, the bytes of all values and events, and the phase of an import.",
    syntax: "ETCD.STATUS",
    examples: [
      {
        run: "ETCD.STATUS",
        reply: [
          ' 1) "revision"\n 2) (integer) 1\n 3) "compacted"\n 4) (integer) -1\n 5) "compacting"\n 6) (integer) 0',
          ' 7) "retained"\n 8) (integer) 0\n 9) "retained-seconds"\n10) (integer) 0\n11) "keys"\n12) (integer) 0',
          '13) "key-bytes"\n14) (integer) 0\n15) "history-bytes"\n16) (integer) 0\n17) "phase"\n18) "serving"',
        ].join("\n"),
      },
    ],
    run(context) {
      const { bytes, state } = new Store(context);
      const { compacted, keyCount: keys, oldest, retained, retainedMs, revision } = state;
      const compacting = Number(oldest < compacted);
      const sizes = { "key-bytes": bytes.current, "history-bytes": bytes.history };
      const retention = { retained, "retained-seconds": retainedMs / 1000 };
      const numbers = Object.entries({ revision, compacted, compacting, ...retention, keys, ...sizes });
      const entries = numbers.map(([name, value]) => [bulk(name), integer(value)] as const);
      return { kind: "map", entries: [...entries, [bulk("phase"), bulk(state.phase)]] };
    },
  },
];
