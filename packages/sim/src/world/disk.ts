// The disk of one member: the log, and the last state that was written. What is not synced when the process crashes is lost
// from some point on.
import { concatBytes, type Millis, Reader, type Round } from "@quorate/core";
import type { BlockLog, LogRecord, StateSnapshot } from "@quorate/engine";
import { byteString, type Machine, MemoryStore, piecesFrom } from "@quorate/machine";
import type { Rng } from "../rng.ts";
import type { Events } from "./events.ts";

export interface DiskModel {
  /** Duration of a sync. 0 without a tail makes syncs finish at once. */
  readonly syncMs: Millis;
  /** Mean of an additional, random duration. */
  readonly syncTailMs: Millis;
  /** Time from a commit until the state is written. */
  readonly flushEveryMs: Millis;
  /** If this many commits are not on the disk, later ones wait for a flush. Default: no limit. */
  readonly unflushedMax?: number;
  /** The log removes only whole segments of so many records. Default: 1. */
  readonly segmentRecords?: number;
}

export const FAST_DISK: DiskModel = { syncMs: 0.3, syncTailMs: 0.05, flushEveryMs: 50 };

const READ_MS = 0.1;
/** Most records that `truncate` removes. */
const TRUNCATED_MAX = 4;

export class DiskFullError extends Error {
  override readonly name: string = "DiskFullError";
}

export class Disk implements BlockLog {
  readonly #events: Events;
  readonly #rng: Rng;
  model: DiskModel;
  records: LogRecord[] = [];
  state: ReturnType<Machine["snapshot"]> | undefined;
  /** The bytes that an unfinished restore has written. */
  restoring: Uint8Array[] = [];
  /** The epoch certificates. */
  certificates: Uint8Array[] = [];
  /** The id of the log. */
  directory = "";
  #directories = 0;
  /** Records before this position are durable. */
  #durable = 1;
  #next = 1;
  #forgotten: Round = 0;
  /** The highest round of a removed record. Like the real log, the disk knows nothing of records that it never had. */
  #removed: Round = 0;
  /** Records before this position were there when the last state was written. */
  #stateAt = 1;
  /** Changes with each crash: callbacks for the process before are dropped. */
  #generation = 0;
  #isReplaced = false;
  /** How often the log has lost durable records. */
  truncations = 0;
  isFull = false;
  /** If false, the last sync before a crash had no effect. For canaries. */
  isHonest = true;
  /** If true, a crash keeps only the synced records. */
  losesUnsynced = false;
  /** If true, a crash keeps all records, as when only the process is killed. */
  keepsUnsynced = false;
  #reported = 1;
  #reads = 0;
  /** The most reads that were under way at the same time. */
  readsMax = 0;

  constructor(events: Events, rng: Rng, model: DiskModel) {
    this.#events = events;
    this.#rng = rng;
    this.model = model;
  }

  /** The disk was replaced by an empty one, and nothing has been made durable on it yet. */
  get isLost(): boolean {
    return this.#isReplaced && this.#durable === 1;
  }

  get isSynced(): boolean {
    return this.#reported === this.#next;
  }

  /** The number of records from before the last state. The runtime needs only the newest ones. */
  get recordsBeforeState(): number {
    return Math.min(this.records.length, this.#indexOf(this.#stateAt));
  }

  isDurable(position: number): boolean {
    return position < this.#durable;
  }

  append(round: Round, bytes: Uint8Array): number {
    if (this.isFull) throw new DiskFullError("the disk is full");
    const position = this.#next++;
    this.records.push({ position, round, bytes });
    return position;
  }

  sync(done: () => void): void {
    const upTo = this.#next;
    const finish = () => {
      this.#durable = Math.max(this.#durable, this.isHonest ? upTo : this.#reported);
      this.#reported = upTo;
      done();
    };
    const { syncMs, syncTailMs } = this.model;
    if (syncMs + syncTailMs === 0) finish();
    else this.#later(syncMs + this.#rng.exponential(syncTailMs), finish);
  }

  find(above: Round): number | undefined {
    if (above < this.#removed) return undefined;
    return this.records.find(({ round }) => round > above)?.position ?? this.#next;
  }

  read(position: number, bytesMax: number, done: (records: readonly LogRecord[]) => void): void {
    this.#reads += 1;
    this.readsMax = Math.max(this.readsMax, this.#reads);
    this.#later(READ_MS, () => {
      this.#reads -= 1;
      const found: LogRecord[] = [];
      let bytes = 0;
      for (let at = this.#indexOf(position); at < this.records.length && bytes < bytesMax; at++) {
        const record = this.records[at]!;
        bytes += record.bytes.length;
        found.push(record);
      }
      done(found);
    });
  }

  forget(round: Round): void {
    this.#forgotten = Math.max(this.#forgotten, round);
    const first = this.records.findIndex((record) => record.round > this.#forgotten);
    const count = first - (first % (this.model.segmentRecords ?? 1));
    for (const removed of this.records.splice(0, count)) this.#removed = Math.max(this.#removed, removed.round);
  }

  /** Replaces the state. */
  write(state: NonNullable<Disk["state"]>): void {
    if (this.isFull) throw new DiskFullError("the disk is full");
    this.state?.close();
    this.state = state;
    this.#stateAt = this.#next;
  }

  /** The whole entries that the last process has restored. */
  leftover(): StateSnapshot | undefined {
    const { restoring } = this;
    if (restoring.length === 0) return undefined;
    const reader = new Reader(concatBytes(restoring));
    const next = (): string => byteString(reader.sized(reader.remaining));
    const entries = new Map<string, string>();
    for (
      let [key, value] = [next(), next()];
      reader.failure === undefined && key !== "";
      [key, value] = [next(), next()]
    )
      entries.set(key, value);
    const store = new MemoryStore();
    store.commit(1, [...entries]);
    return { piecesFrom: (key) => piecesFrom(store, key), close: () => void restoring.splice(0) };
  }

  /** The process died: the disk keeps all that is durable, and maybe some of the rest. */
  crash(): void {
    this.#generation += 1;
    this.#reads = 0;
    const extra = this.losesUnsynced || this.#rng.chance(0.5) ? 0 : this.#rng.integer(this.#next - this.#durable + 1);
    this.#cut(this.keepsUnsynced ? this.#next : this.#durable + extra);
  }

  /** The end of the log is lost although it was durable. Returns whether anything was lost. */
  truncate(): boolean {
    const before = this.records.length;
    this.#cut(Math.max(1, this.#durable - 1 - this.#rng.integer(TRUNCATED_MAX)));
    if (this.records.length < before) this.truncations += 1;
    return this.records.length < before;
  }

  /** The state is corrupt, and the replica discards it. */
  loseState(): void {
    this.state?.close();
    this.state = undefined;
    this.restoring = [];
  }

  /** An empty disk takes its place. */
  replace(): void {
    this.#generation += 1;
    this.#reads = 0;
    this.records = [];
    this.certificates = [];
    this.renewDirectory();
    this.loseState();
    this.#forgotten = 0;
    this.#removed = 0;
    this.#cut(1);
    this.#isReplaced = true;
  }

  renewDirectory(): void {
    this.directory = (++this.#directories).toString(16).padStart(32, "0");
  }

  /** Positions are consecutive. */
  #indexOf(position: number): number {
    return Math.max(0, position - (this.records[0]?.position ?? 0));
  }

  #cut(position: number): void {
    this.records = this.records.filter((record) => record.position < position);
    this.#next = position;
    this.#durable = Math.min(this.#durable, position);
    this.#reported = Math.min(this.#reported, position);
    this.#stateAt = Math.min(this.#stateAt, position);
  }

  #later(delay: Millis, run: () => void): void {
    const generation = this.#generation;
    this.#events.after(delay, () => {
      if (generation === this.#generation) run();
    });
  }
}
