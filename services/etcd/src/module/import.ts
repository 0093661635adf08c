// Writes the keys of another etcd with their revisions. Clients cannot write from the beginning of an import to its end.
//
// A new beginning discards an unfinished import. The steps name their import, so a late step of the old one fails.
import { type CommandDefinition, integer, NO_KEYS, OK, type Reply, syntaxError } from "@quorate/machine";
import { errors } from "./errors.ts";
import { ALL_KEYS } from "./key-range.ts";
import { Leases, TTL_MAX, TTL_MIN } from "./leases.ts";
import { Permits } from "./roles.ts";
import { NO_LEASE, REVISION_MAX, Store } from "./store.ts";
import { Words } from "./words.ts";

function begin(store: Store, revision: number): Reply {
  const { state } = store;
  if (revision < 1 || revision > REVISION_MAX) throw errors.importOrder();
  const isAhead = !store.isNew && state.revision > revision;
  const isUsed = state.keyCount > 0 || isAhead || new Leases(store).ids().next().done !== true;
  if (state.phase === "serving" && isUsed) throw errors.notEmpty();
  store.clear(revision);
  state.phase = "copying";
  return integer(state.generation);
}

/**
 * Reads one key of an `ETCD.IMPORT` command: its name, value, creation revision, modification revision, version and lease. Throws
 * if the numbers are inconsistent.
 */
function readKey(words: Words) {
  const key = words.key();
  const value = words.value();
  const createRevision = words.integer();
  const modRevision = words.integer();
  const version = words.integer();
  const lease = words.lease();
  const isValid = createRevision >= 0 && createRevision <= modRevision && version >= 0 && version <= modRevision;
  if (!isValid || modRevision > REVISION_MAX) throw errors.importOrder();
  return { key, value, createRevision, modRevision, version, lease };
}

/**
 * Creates the lease of an imported key, with a provisional time to live, if the lease does not exist yet. The import sets the
 * real times of all leases at its end.
 */
function ensureLease(leases: Leases, id: string): void {
  if (id !== NO_LEASE && leases.find(id) === undefined) leases.grant(id, TTL_MIN);
}

const STEPS = {
  KEYS(store, words, leases) {
    while (!words.isDone) {
      const { value, ...fields } = readKey(words);
      const { key, lease, modRevision, version } = fields;
      const fits = store.state.phase === "copying" && version > 0 && modRevision <= store.state.revision;
      if (!fits || store.find(key) !== undefined) throw errors.importOrder();
      store.copy(fields, value);
      ensureLease(leases, lease);
    }
  },
  EVENTS(store, words, leases) {
    const { state } = store;
    state.phase = "following";
    for (let isFirst = true; !words.isDone; isFirst = false) {
      const { key, lease, modRevision, value, ...numbers } = readKey(words);
      if (modRevision < state.revision + Number(isFirst)) throw errors.importOrder();
      if (modRevision > state.revision) {
        store.endRevision();
        state.revision = modRevision - 1;
      }
      if (numbers.version > 0) store.put(key, value, lease, numbers);
      else if (store.find(key) !== undefined) store.delete(key);
      else throw errors.importOrder();
      if (numbers.version > 0) ensureLease(leases, lease);
    }
  },
  LEASES(_, words, leases) {
    while (!words.isDone) {
      const id = words.lease();
      const ttl = words.integer();
      const left = words.integer();
      if (id === NO_LEASE || ttl < 1 || left < 0 || Math.max(ttl, left) > TTL_MAX) throw syntaxError();
      leases.grant(id, ttl, left);
    }
  },
  END({ state }, words) {
    words.end();
    state.phase = "serving";
  },
} satisfies Record<string, (store: Store, words: Words, leases: Leases) => void>;

export const importCommand: CommandDefinition = {
  name: "ETCD.IMPORT",
  arity: -3,
  flags: ["write", "grows", "dangerous", "changes-no-keys"],
  keys: NO_KEYS,
  summary:
    "The steps of `quorate import etcd://`. BEGIN needs an empty store, or discards an unfinished import, and returns the number of the new one. KEYS writes keys of that revision, EVENTS whole later revisions, and LEASES the times of leases. The user must be allowed to read and write all keys.",
  syntax:
    "ETCD.IMPORT BEGIN revision | KEYS|EVENTS import [key value create-revision mod-revision version lease] ... | LEASES import [lease seconds seconds-left] ... | END import",
  examples: [
    { run: "ETCD.IMPORT BEGIN 900", reply: "(integer) 1" },
    { run: "ETCD.IMPORT KEYS 1 color red 850 870 3 0", reply: "OK" },
    { run: "ETCD.IMPORT EVENTS 1 color blue 850 901 4 7", reply: "OK" },
    { run: "ETCD.IMPORT LEASES 1 7 30 12", reply: "OK" },
    { run: "ETCD.IMPORT END 1", reply: "OK" },
    { run: "ETCD.PUT color green", reply: "1) (integer) 902\n2) (nil)" },
  ],
  onlyRemoves: ([step]) => step?.length === 5 && step.toUpperCase() === "BEGIN",
  run(context, args) {
    const words = new Words(args);
    const store = new Store(context);
    const permits = new Permits(context, "ETCD.IMPORT");
    const step = words.oneOf(["BEGIN", "KEYS", "EVENTS", "LEASES", "END"]);
    const number = words.integer();
    for (const access of ["read", "write"] as const) permits.check(ALL_KEYS, access);
    let reply = OK;
    if (step === "BEGIN") reply = begin(store, number);
    else if (store.state.phase === "serving" || number !== store.state.generation) throw errors.otherImport();
    else STEPS[step](store, words, new Leases(store));
    words.end();
    store.save();
    return reply;
  },
};
