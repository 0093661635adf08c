// The scripts that EVALSHA can run, and the function libraries. A script that one replica loads is known to all.
// Each tenant has its own.
//
// SCRIPT LOAD keeps a script until SCRIPT FLUSH. Of those that were only run with EVAL, the newest are kept: clients that
// build the text of each script would fill the state.
import type { ByteString } from "../bytes/byte-string.ts";
import { Unpacker, varint } from "../bytes/packing.ts";
import { sha1 } from "../bytes/sha1.ts";
import type { ScopedRecords } from "../tenants/scoped.ts";
import type { Tenants } from "../tenants/tenants.ts";
import { isTenant } from "./databases.ts";
import {
  endOf,
  functionKey,
  libraryKey,
  loadedScriptKey,
  queuedScriptKey,
  scriptKey,
  scriptsPrefix,
} from "./layout.ts";
import type { Meta } from "./meta.ts";

/** Scripts that are kept because EVAL ran them. */
const RECENT_MAX = 500;
const LIBRARIES_MAX = 1000;

/** Of a tenant. Outside of tenants, they are part of `Meta`. */
const COUNTERS_KEY = "e";

type Counters = Pick<Meta, "scripts" | "scriptCount" | "scriptFirst" | "scriptNext"> & { scriptBytes?: number };

interface ScriptsParts {
  readonly meta: Meta;
  readonly scoped: ScopedRecords;
  readonly tenants: Tenants;
}

export class Scripts {
  readonly #state: ScriptsParts;

  constructor(state: ScriptsParts) {
    this.#state = state;
  }

  /** The source of a script. It is a record of its own, so that the cache of compiled scripts finds the same string again. */
  read(name: string): ByteString | undefined {
    return this.#state.scoped.get(scriptKey(this.#counters.scripts, name));
  }

  /** Keeps a script until `flush`, and returns its name. */
  load(source: ByteString): string {
    const name = sha1(source);
    const [{ scoped }, counters] = [this.#state, this.#counters];
    const isNew = this.read(name) === undefined;
    if (isNew) counters.scriptCount++;
    scoped.put(scriptKey(counters.scripts, name), source);
    scoped.put(loadedScriptKey(counters.scripts, name), "");
    this.#save(counters, isNew ? bytesOfScript(source) : 0);
    return name;
  }

  /** Keeps a script until `RECENT_MAX` others have been run. */
  remember(name: string, source: ByteString): void {
    const [{ scoped }, counters] = [this.#state, this.#counters];
    const key = scriptKey(counters.scripts, name);
    if (scoped.get(key) !== undefined) return;
    scoped.put(key, source);
    counters.scriptCount++;
    scoped.put(queuedScriptKey(counters.scripts, counters.scriptNext++), name);
    const isFull = counters.scriptNext - counters.scriptFirst > RECENT_MAX;
    this.#save(counters, bytesOfScript(source) - (isFull ? this.#forgetOldest(counters) : 0));
  }

  /** Returns the bytes that are free. */
  #forgetOldest(counters: Counters): number {
    const { scoped } = this.#state;
    const queued = queuedScriptKey(counters.scripts, counters.scriptFirst++);
    const oldest = scoped.get(queued)!;
    scoped.delete(queued);
    if (scoped.get(loadedScriptKey(counters.scripts, oldest)) !== undefined) return 0;
    const key = scriptKey(counters.scripts, oldest);
    const bytes = bytesOfScript(scoped.peek(key) ?? "");
    scoped.delete(key);
    counters.scriptCount--;
    return bytes;
  }

  flush(): void {
    const [{ meta, scoped }, counters] = [this.#state, this.#counters];
    scoped.drop(scriptsPrefix(counters.scripts));
    counters.scripts = ++meta.generation;
    counters.scriptCount = counters.scriptFirst = counters.scriptNext = 0;
    this.#save(counters, -(counters.scriptBytes ?? 0));
  }

  get #counters(): Counters {
    const { meta, scoped } = this.#state;
    if (!isTenant(meta.database)) return meta;
    const from = new Unpacker(scoped.peek(COUNTERS_KEY) ?? "");
    const next = (): number => (from.done ? 0 : from.varint());
    return { scripts: next(), scriptCount: next(), scriptFirst: next(), scriptNext: next(), scriptBytes: next() };
  }

  #save({ scriptBytes, scriptCount, scriptFirst, scriptNext, scripts }: Counters, addedBytes: number): void {
    if (scriptBytes === undefined) return;
    const numbers = [scripts, scriptCount, scriptFirst, scriptNext, scriptBytes + addedBytes];
    this.#state.scoped.put(COUNTERS_KEY, numbers.map(varint).join(""));
    this.#state.tenants.countStored(addedBytes);
  }

  /** The source of a function library. */
  library(name: ByteString): ByteString | undefined {
    return this.#state.scoped.get(libraryKey(name));
  }

  /** All function libraries, by name. */
  libraries(): readonly (readonly [name: ByteString, source: ByteString])[] {
    const prefix = libraryKey("");
    const records = this.#state.scoped.range({ from: prefix, to: endOf(prefix), limit: LIBRARIES_MAX });
    return records.map(([key, source]) => [key.slice(prefix.length), source]);
  }

  /** The library of a function. */
  libraryOf(name: ByteString): ByteString | undefined {
    return this.#state.scoped.get(functionKey(name));
  }

  addLibrary(name: ByteString, source: ByteString, functions: readonly ByteString[]): void {
    this.#setLibraryRecord(libraryKey(name), source);
    for (const each of functions) this.#setLibraryRecord(functionKey(each), name);
  }

  removeLibraries(): void {
    const { scoped } = this.#state;
    for (const prefix of [libraryKey(""), functionKey("")]) {
      const range = { from: prefix, to: endOf(prefix), limit: LIBRARIES_MAX };
      for (let page = scoped.range(range); page.length > 0; page = scoped.range(range))
        for (const [key] of page) this.#setLibraryRecord(key, undefined);
    }
  }

  removeLibrary(name: ByteString, functions: readonly ByteString[]): void {
    this.#setLibraryRecord(libraryKey(name), undefined);
    for (const each of functions) this.#setLibraryRecord(functionKey(each), undefined);
  }

  #setLibraryRecord(key: ByteString, record: ByteString | undefined): void {
    const { meta, scoped, tenants } = this.#state;
    const bytesOf = (value: ByteString | undefined): number => (value === undefined ? 0 : key.length + value.length);
    if (isTenant(meta.database)) tenants.countStored(bytesOf(record) - bytesOf(scoped.peek(key)));
    if (record === undefined) scoped.delete(key);
    else scoped.put(key, record);
  }
}

/** With the keys of its records, roughly. */
const bytesOfScript = (source: ByteString): number => 128 + source.length;
