// A derived index is a set of records that a module derives from some keys, such as a search index. The module learns of each change of
// these keys inside the command that makes it, so undo covers both.
//
// A derived index belongs to a keyspace: a flush removes it, SWAPDB moves it, and each tenant has its own. Its records count as data of
// the database. The definitions are also in `meta`, so a change of a key without a derived index reads no record.
//
// Work that does not fit into a command is scheduled, and runs after the commands of a commit (run/scheduled-work.ts).
//
// A change capture is a derived index of the keys of all types, such as a feed. It stores nothing itself. It emits change records,
// which the module gets back at the end of the commit, unless their command was undone. A change capture stays with the number of
// its database after a flush or SWAPDB.
//
// A change capture with an `output` is passive: it cannot make a command fail. It has a meter of its own, and the entries of
// its output count neither for `maxmemory` nor for the quota of a tenant.
//
//   d d keyspace id         module, name, type, prefixes, the time of scheduled work, and the output and state of a change capture
//   d r keyspace id         size of the records
//   d r keyspace id key     record

import type { Millis } from "@quorate/core";
import type { StepLimits } from "../access/step-limits.ts";
import type { Budget, Cost } from "../accounts/budget.ts";
import type { DerivedIndex, Meta } from "../accounts/meta.ts";
import { SUBJECTS, type Suspensions } from "../accounts/suspensions.ts";
import type { Tenants } from "../accounts/tenants.ts";
import { type ByteString, copyOf } from "../base/byte-string.ts";
import type { Range } from "../base/byte-tree.ts";
import type { MachineConfig } from "../base/config.ts";
import { endOf } from "../base/layout.ts";
import { packList, readU48, sized, Unpacker, u48, varint } from "../base/packing.ts";
import { NO_MEMBER } from "../cluster/rate-limits.ts";
import type { Batch } from "../store/batch.ts";
import { type Entry, pagesOf, type StoreReader } from "../store/store.ts";
import type { Collection } from "./collection.ts";
import type { TreeEdit } from "./counted-index.ts";
import type { Garbage } from "./garbage.ts";
import type { KeyEntry } from "./headers.ts";

export const isCapture = ({ type }: DerivedIndex): boolean => type === "all";

/** What the keyspace knows about a change. */
interface Report extends Pick<IndexedChange, "key" | "entry" | "kind"> {
  readonly before: KeyEntry | undefined;
  readonly event: string;
  /** The collection that a command has saved. */
  readonly edited: Collection | undefined;
}

/** A change as a capture sees it. `edits` lead from `before` to `entry`; they are undefined if the key has got another value as a whole. */
export interface CaptureChange extends Omit<Report, "edited"> {
  /** Of the tree with the elements: in a sorted set and a stream, the second one. */
  readonly edits: readonly TreeEdit[] | undefined;
  /** A command has made the change, so the change capture may refuse it. Expiry and eviction cannot be refused. */
  readonly isOfCommand: boolean;
}

export interface ChangeRecord {
  readonly words: readonly ByteString[];
  /** Equal for the change records of one transaction. */
  readonly transaction: number;
  /** The total size of the capture's change records in this commit, up to this one. */
  readonly total: number;
}

/** `entry` is undefined if the key is gone, or has another type now. */
export interface IndexedChange {
  readonly derivedIndex: DerivedIndex;
  readonly key: ByteString;
  readonly entry: KeyEntry | undefined;
  /** `expiry`: only the expiry of the key has changed. `fields`: expired fields of a hash were removed. */
  readonly kind: "content" | "expiry" | "fields";
  /** For a key that is gone. The module schedules larger work, so that a command can remove any key. */
  readonly stepsMax: number;
}

export interface DerivedIndexStats {
  readonly count: number;
  readonly bytes: number;
}

interface DerivedIndexParts {
  readonly batch: Batch;
  readonly budget: Budget;
  readonly config: MachineConfig;
  readonly garbage: Garbage;
  readonly meta: Meta;
  readonly stepLimits: StepLimits;
  readonly suspensions: Suspensions;
  readonly tenants: Tenants;
}

const DEFINITIONS = "dd";
/** To pack and unpack the state of a change capture. The table of all derived indexes is copied too. */
const KEEP_STEPS = 40;
/** For each change capture at a flush. The command pays them: a flush takes so few steps that a script could repeat it for a minute. */
const DETACH_STEPS = 4;
const CHANGE_RECORD_STEPS = 12;
const CHANGE_RECORD_WORD_BYTES = 2;
const NONE: readonly DerivedIndex[] = [];
const PREFIXES_PER_STEP = 16;
/** Bytes that each record adds to the size of the data, besides its key and value. */
const RECORD_BYTES = 24;
/** For the removal of one key from all derived indexes: this share of the steps that a command has left, and at most those of a commit. */
const REMOVAL_SHARE = 1 / 4;
/**
 * The nth change capture of a database has 1/n of these shares of a command's limits, so a later one takes nothing from an earlier one.
 * One change may use half of what is left.
 */
const PASSIVE_STEPS_SHARE = 1 / 2;
const PASSIVE_BYTES_SHARE = 1 / 4;
/**
 * The first passive capture also gets at most this share of the memory of a command. The shares of 16 captures add up to 3.4 times
 * as much, and their output is a second copy. Both must fit beside the records of the command.
 */
const PASSIVE_MEMORY_SHARE = 1 / 20;
/** If the change captures of a tenant have used up their steps, each has these, and 1/n of the steps that the command has used. */
const PASSIVE_STEPS_MIN = 64;
const OVERFLOW_STEPS = 100;

const definitionKey = (keyspace: number, id: number): ByteString => DEFINITIONS + u48(keyspace) + u48(id);
const recordsPrefix = (keyspace: number, id: number): ByteString => `dr${u48(keyspace)}${u48(id)}`;

export const isDue = ({ dueAt }: DerivedIndex, time: Millis): boolean => dueAt !== 0 && dueAt <= time;

export class DerivedIndexes {
  /** Returns its work in steps. */
  onChange: (change: IndexedChange) => number = () => 0;
  onCaptureChange: (capture: DerivedIndex, change: CaptureChange | undefined) => number = () => 0;
  onCaptureOverflow: DerivedIndexes["onCaptureChange"] = () => 0;
  /** Grows between transactions. Its value differs between replicas. */
  transaction = 0;
  /** The sum of these results in this process, without work that was undone. Only a difference is the same on all replicas. */
  steps = 0;
  /** The size of all change records so far, also of undone ones. Only a difference is the same on all replicas. */
  changeRecordBytes = 0;
  #changeRecords = new Map<number, ChangeRecord[]>();
  /** For each change record, the list that contains it. */
  readonly #changeRecordOrder: ChangeRecord[][] = [];
  readonly #parts: DerivedIndexParts;
  /** At the end of the last commit. */
  #sealed: Meta["derivedIndexes"];

  constructor(parts: DerivedIndexParts) {
    this.#parts = parts;
    const byKeyspace = new Map<number, DerivedIndex[]>();
    for (const page of pagesOf(parts.batch, DEFINITIONS, endOf(DEFINITIONS)))
      for (const [key, record] of page) {
        const keyspace = readU48(key, DEFINITIONS.length);
        byKeyspace.set(keyspace, [...(byKeyspace.get(keyspace) ?? []), unpack(record)]);
      }
    parts.meta.derivedIndexes = this.#sealed = byKeyspace;
  }

  /** The derived indexes of the selected database, oldest first. */
  get all(): readonly DerivedIndex[] {
    const { keyspace, derivedIndexes } = this.#parts.meta;
    return derivedIndexes.get(keyspace) ?? NONE;
  }

  /**
   * Expiry, scheduled work and eviction each stop after this many steps for derived indexes, and continue in the
   * next commit. They also get the steps that the commit has used for derived indexes, so that they keep up with any load.
   */
  get stepsPerCommit(): number {
    return Math.ceil(this.#parts.config.stepsPerCommit / 10);
  }

  /** The log time of the earliest scheduled work; `Infinity` if there is none. */
  get dueAt(): Millis {
    let earliest = Number.POSITIVE_INFINITY;
    for (const all of this.#parts.meta.derivedIndexes.values())
      for (const { dueAt } of all) if (dueAt !== 0 && dueAt < earliest) earliest = dueAt;
    return earliest;
  }

  get stats(): DerivedIndexStats {
    const { batch, meta } = this.#parts;
    const sizes = [...meta.derivedIndexes].flatMap(([keyspace, all]) =>
      all.filter((each) => !isCapture(each)).map(({ id }) => sizeIn(batch.peek(recordsPrefix(keyspace, id)))),
    );
    return { count: sizes.length, bytes: sizes.reduce((sum, bytes) => sum + bytes, 0) };
  }

  /**
   * Creates a derived index. The module limits their number and the size of their definitions. It also adds the keys that exist
   * already.
   */
  create(definition: Omit<DerivedIndex, "id" | "dueAt">): DerivedIndex {
    // The definition stays in memory, so it must not share the memory of the command's words.
    const derivedIndex = unpack(copyOf(pack({ ...definition, id: ++this.#parts.meta.generation, dueAt: 0 })));
    this.#write(derivedIndex);
    this.#replace([...this.all, derivedIndex]);
    return derivedIndex;
  }

  /** Tells the kernel that the hook `nextWork` has work for this derived index. */
  wake(derivedIndex: DerivedIndex): void {
    this.schedule(derivedIndex, this.#parts.meta.time);
  }

  /** The hook `nextWork` runs when log time has reached `at`, or an earlier time that is scheduled already. */
  schedule({ id }: DerivedIndex, at: Millis): void {
    const derivedIndex = this.all.find((each) => each.id === id)!;
    if (derivedIndex.dueAt === 0 || derivedIndex.dueAt > at) this.#update({ ...derivedIndex, dueAt: Math.max(1, at) });
  }

  /** Ends the schedule of a derived index and returns that index, if it is due. */
  takeDue(id: number): DerivedIndex | undefined {
    const derivedIndex = this.all.find((each) => each.id === id);
    if (derivedIndex === undefined || !isDue(derivedIndex, this.#parts.meta.time)) return undefined;
    this.#update({ ...derivedIndex, dueAt: 0 });
    return derivedIndex;
  }

  /** Emits a change record, and returns the work in steps. The command pays for it as for a stored record. */
  addChangeRecord({ id, output }: DerivedIndex, words: readonly ByteString[]): number {
    const { budget } = this.#parts;
    let bytes = 0;
    for (const word of words) bytes += word.length + CHANGE_RECORD_WORD_BYTES;
    budget.write(bytes);
    // The end of the commit copies the record. The share of a passive capture already leaves room for that.
    if (output === undefined && budget.isInCommand) budget.tally.hold(bytes);
    budget.step(words.length >>> 1);
    this.changeRecordBytes += bytes;
    if (budget.countsGrowth) budget.grownBytes += bytes;
    let changeRecords = this.#changeRecords.get(id);
    if (changeRecords === undefined) this.#changeRecords.set(id, (changeRecords = []));
    changeRecords.push({ words, transaction: this.transaction, total: (changeRecords.at(-1)?.total ?? 0) + bytes });
    this.#changeRecordOrder.push(changeRecords);
    return CHANGE_RECORD_STEPS + words.length + (bytes >>> 7);
  }

  /** Returns the change records that a capture has emitted in this commit. */
  changeRecordsOf({ id }: DerivedIndex): readonly ChangeRecord[] {
    return this.#changeRecords.get(id) ?? [];
  }

  /** The position for `undoChangeRecords`. */
  get changeRecordCount(): number {
    return this.#changeRecordOrder.length;
  }

  undoChangeRecords(count: number): void {
    while (this.#changeRecordOrder.length > count) this.#changeRecordOrder.pop()!.pop();
  }

  /** The change records of this commit by the id of their capture. */
  takeChangeRecords(): ReadonlyMap<number, readonly ChangeRecord[]> {
    const changeRecords = this.#changeRecords;
    this.#changeRecords = new Map();
    this.#changeRecordOrder.length = 0;
    return changeRecords;
  }

  /** Replaces the state of a change capture. */
  keep({ id }: DerivedIndex, state: ByteString): void {
    const { budget, meta } = this.#parts;
    budget.step(KEEP_STEPS + (meta.derivedIndexes.size >>> 3) + (state.length >>> 6));
    this.#update({ ...this.all.find((each) => each.id === id)!, state: copyOf(state) });
  }

  /** This many bytes of the output of a passive capture do not count as data. The number follows if the stream shrinks. */
  exempt({ id }: DerivedIndex, bytes: number): void {
    const capture = this.all.find((each) => each.id === id)!;
    const { output } = capture;
    if (output === undefined || output.bytes === bytes) return;
    this.#parts.meta.dataBytes -= bytes - output.bytes;
    this.#update({ ...capture, output: { ...output, bytes } });
  }

  /**
   * The size that the output of a change capture may have. The outputs share a limit of their own, as large as `maxmemory` and as
   * the quota of a tenant. An output also gets an equal share that others have filled; they shrink with their next change
   * records. Until then, the limit is doubled.
   */
  outputBytesMax({ id, output }: DerivedIndex): number {
    if (output === undefined) return Infinity;
    const { meta, tenants } = this.#parts;
    const shareOf = (limit: number, lists: Iterable<readonly DerivedIndex[]>): number => {
      if (limit === 0) return Infinity;
      let [left, count] = [limit, 1];
      for (const all of lists)
        for (const other of all) {
          if (other.output === undefined || other.id === id) continue;
          left -= other.output.bytes;
          count++;
        }
      return Math.max(0, left, Math.min(Math.floor(limit / count), left + limit));
    };
    const quota = tenants.at(meta.database)?.bytes ?? 0;
    return Math.min(shareOf(quota, [this.all]), shareOf(meta.dataBytesMax, meta.derivedIndexes.values()));
  }

  /** Call it before the current database gets another keyspace, and `attachCaptures` afterwards. The outputs must be gone by then. */
  detachCaptures(): readonly DerivedIndex[] {
    const captures = this.all.filter(isCapture);
    if (captures.length === 0) return captures;
    const { budget, meta } = this.#parts;
    budget.step(DETACH_STEPS * captures.length + (meta.derivedIndexes.size >>> 1));
    this.#replace(this.all.filter((each) => !isCapture(each)));
    return captures.map((each) => (each.output?.bytes ? { ...each, output: { ...each.output, bytes: 0 } } : each));
  }

  attachCaptures(captures: readonly DerivedIndex[]): void {
    if (captures.length > 0) this.#replace([...this.all, ...captures].sort((one, other) => one.id - other.id));
    for (const [at, capture] of captures.entries()) this.steps += this.#tell(capture, at + 1, undefined);
  }

  #update(derivedIndex: DerivedIndex): void {
    this.#write(derivedIndex);
    this.#replace(this.all.map((each) => (each.id === derivedIndex.id ? derivedIndex : each)));
  }

  /** Removes a derived index. Later commits delete its records. */
  drop(derivedIndex: DerivedIndex): void {
    const { batch, garbage, meta, suspensions } = this.#parts;
    suspensions.remove(SUBJECTS.derivedIndex(derivedIndex.id));
    meta.dataBytes += (derivedIndex.output?.bytes ?? 0) - this.open(derivedIndex).bytes;
    if (!isCapture(derivedIndex)) batch.delete(definitionKey(meta.keyspace, derivedIndex.id));
    garbage.add({ kind: "prefix", prefix: recordsPrefix(meta.keyspace, derivedIndex.id) });
    this.#replace(this.all.filter(({ id }) => id !== derivedIndex.id));
  }

  /** Returns the records of a derived index. */
  open({ id }: DerivedIndex): DerivedIndexRecords {
    return new DerivedIndexRecords(this.#parts, recordsPrefix(this.#parts.meta.keyspace, id));
  }

  /** The keyspace calls it after each change. */
  report(report: Report): void {
    const { key, before, entry, kind } = report;
    let change: CaptureChange | undefined;
    const { budget, config } = this.#parts;
    const removalEnd = this.steps + Math.min(config.stepsPerCommit, Math.floor(REMOVAL_SHARE * budget.stepsLeft));
    let compared = 0;
    let captures = 0;
    for (const derivedIndex of this.all) {
      const { output, prefixes, type } = derivedIndex;
      if (type !== "all" && type !== before?.type && type !== entry?.type) continue;
      if (type === "all") captures++;
      else compared += prefixes.length;
      if (output?.key === key) this.exempt(derivedIndex, Math.min(output.bytes, entry?.trees?.scores?.bytes ?? 0));
      if (output?.key === key || !prefixes.some((prefix) => key.startsWith(prefix))) continue;
      if (type === "all") {
        this.steps += this.#tell(derivedIndex, captures, (change ??= captureChange(report, budget.isInCommand)));
        continue;
      }
      const covered = entry?.type === type ? entry : undefined;
      this.steps += this.onChange({ derivedIndex, key, entry: covered, kind, stepsMax: removalEnd - this.steps });
    }
    this.steps += Math.floor(compared / PREFIXES_PER_STEP);
    budget.step(Math.floor(compared / PREFIXES_PER_STEP));
  }

  /** `rank` counts the change captures of the database from 1. */
  #tell(capture: DerivedIndex, rank: number, change: CaptureChange | undefined): number {
    const { budget, meta } = this.#parts;
    if (capture.output === undefined) return this.onCaptureChange(capture, change);
    const { changeRecordCount } = this;
    const { derivedIndexes } = meta;
    const steps = budget.runPassive(rank, this.#workLeft(rank), () => this.onCaptureChange(capture, change));
    if (steps !== undefined) return steps;
    this.undoChangeRecords(changeRecordCount);
    meta.derivedIndexes = derivedIndexes;
    return budget.runPassive(0, undefined, () => {
      budget.step(OVERFLOW_STEPS);
      return OVERFLOW_STEPS + this.onCaptureOverflow(capture, change);
    })!;
  }

  #workLeft(rank: number): Cost {
    const { budget, config, meta, stepLimits, tenants } = this.#parts;
    const used = budget.usedByCapture(rank);
    let steps = ((PASSIVE_STEPS_SHARE * stepLimits.ofCluster(NO_MEMBER)) / rank - used.steps) / 2;
    if (budget.isInCommand && tenants.capturesReadyAt > meta.time)
      steps = Math.min(steps, PASSIVE_STEPS_MIN + budget.ownSteps / rank - used.steps);
    const share = Math.min(
      PASSIVE_BYTES_SHARE * config.recordBytesPerCommand,
      PASSIVE_MEMORY_SHARE * config.allocatedBytesPerCommand,
    );
    const bytes = (share / rank - used.bytes) / 2;
    return { steps: Math.max(0, Math.floor(steps)), bytes: Math.floor(bytes) };
  }

  /** Ends a commit. The definitions of change captures are written only now, so that no command pays for them. */
  seal(): void {
    const { batch, meta } = this.#parts;
    const [before, after] = [this.#sealed, meta.derivedIndexes];
    if (before === after) return;
    this.#sealed = after;
    for (const keyspace of new Set([...before.keys(), ...after.keys()])) {
      const [old = NONE, all = NONE] = [before.get(keyspace), after.get(keyspace)];
      if (old === all) continue;
      for (const { id } of old.filter(isCapture))
        if (!all.some((each) => each.id === id)) batch.delete(definitionKey(keyspace, id));
      for (const capture of all.filter(isCapture))
        if (!old.includes(capture)) batch.put(definitionKey(keyspace, capture.id), pack(capture));
    }
  }

  #write(derivedIndex: DerivedIndex): void {
    const { batch, meta } = this.#parts;
    if (!isCapture(derivedIndex)) batch.put(definitionKey(meta.keyspace, derivedIndex.id), pack(derivedIndex));
  }

  /** Savepoints keep the previous map. */
  #replace(all: readonly DerivedIndex[]): void {
    const { meta } = this.#parts;
    const byKeyspace = new Map(meta.derivedIndexes);
    if (all.length > 0) byKeyspace.set(meta.keyspace, all);
    else byKeyspace.delete(meta.keyspace);
    meta.derivedIndexes = byKeyspace;
  }
}

/** Takes the edits, because a command can save a collection again. */
function captureChange({ key, before, entry, kind, event, edited }: Report, isOfCommand: boolean): CaptureChange {
  let edits = kind === "expiry" ? [] : (edited?.scores ?? edited?.index)?.edits?.splice(0);
  for (const field of edited?.expiries?.takeEdited() ?? []) edits?.push({ kind: "key", key: field });
  if (before?.trees === undefined || before.trees.generation !== entry?.trees?.generation) edits = undefined;
  return { key, before, entry, kind, event, edits, isOfCommand };
}

/** The records of one derived index. A key is not empty, and has room for 1,486 bytes. Call `save` after the last write. */
export class DerivedIndexRecords implements StoreReader {
  readonly #parts: DerivedIndexParts;
  readonly #prefix: ByteString;
  #growth = 0;

  constructor(parts: DerivedIndexParts, prefix: ByteString) {
    this.#parts = parts;
    this.#prefix = prefix;
  }

  get bytes(): number {
    return sizeIn(this.#parts.batch.get(this.#prefix));
  }

  get(key: ByteString): ByteString | undefined {
    return this.#parts.batch.get(this.#prefix + key);
  }

  range({ from, to, ...rest }: Range): Entry[] {
    const prefix = this.#prefix;
    return this.#parts.batch
      .range({ ...rest, from: prefix + from, to: to === undefined ? endOf(prefix) : prefix + to })
      .map(([key, value]) => [key.slice(prefix.length), value]);
  }

  /** `undefined` deletes the record. */
  set(key: ByteString, value: ByteString | undefined): void {
    const { batch } = this.#parts;
    const storeKey = this.#prefix + key;
    const before = batch.peek(storeKey);
    if (before === value) return;
    const bytesOf = (record: ByteString | undefined): number =>
      record === undefined ? 0 : RECORD_BYTES + key.length + record.length;
    this.#growth += bytesOf(value) - bytesOf(before);
    if (value === undefined) batch.delete(storeKey);
    else batch.put(storeKey, value);
  }

  save(): void {
    if (this.#growth === 0) return;
    this.#parts.batch.put(this.#prefix, varint(this.bytes + this.#growth));
    this.#parts.meta.dataBytes += this.#growth;
    this.#growth = 0;
  }
}

const sizeIn = (record: ByteString | undefined): number => (record === undefined ? 0 : new Unpacker(record).varint());

function pack({ id, module, name, type, prefixes, dueAt, output, state = "" }: DerivedIndex): ByteString {
  const common = varint(id) + sized(module) + sized(name) + sized(type) + packList(prefixes) + varint(dueAt);
  return type === "all" ? common + sized(output?.key ?? "") + varint(output?.bytes ?? 0) + state : common;
}

function unpack(record: ByteString): DerivedIndex {
  const from = new Unpacker(record);
  const [id, module, name, type] = [from.varint(), from.sized(), from.sized(), from.sized() as DerivedIndex["type"]];
  const common = { id, module, name, type, prefixes: from.list(), dueAt: from.varint() };
  if (type !== "all") return common;
  const output = { key: from.sized(), bytes: from.varint() };
  return { ...common, output: output.key === "" ? undefined : output, state: from.rest() };
}
