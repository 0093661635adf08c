// The scripts that EVALSHA can run, and the function libraries. A script that one replica loads is known to all.
//
// SCRIPT LOAD keeps a script until SCRIPT FLUSH. Of those that were only run with EVAL, the newest are kept: clients that
// build the text of each script would fill the state.
import type { ByteString } from "../bytes/byte-string.ts";
import { sha1 } from "../bytes/sha1.ts";
import type { Batch } from "../store/batch.ts";
import type { Garbage } from "./garbage.ts";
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

interface ScriptsParts {
  readonly batch: Batch;
  readonly meta: Meta;
  readonly garbage: Garbage;
}

export class Scripts {
  readonly #state: ScriptsParts;

  constructor(state: ScriptsParts) {
    this.#state = state;
  }

  /** The source of a script. It is a record of its own, so that the cache of compiled scripts finds the same string again. */
  read(name: string): ByteString | undefined {
    return this.#state.batch.get(scriptKey(this.#state.meta.scripts, name));
  }

  /** Keeps a script until `flush`, and returns its name. */
  load(source: ByteString): string {
    const name = sha1(source);
    const { batch, meta } = this.#state;
    if (this.read(name) === undefined) meta.scriptCount++;
    batch.put(scriptKey(meta.scripts, name), source);
    batch.put(loadedScriptKey(meta.scripts, name), "");
    return name;
  }

  /** Keeps a script until `RECENT_MAX` others have been run. */
  remember(name: string, source: ByteString): void {
    const { batch, meta } = this.#state;
    const key = scriptKey(meta.scripts, name);
    if (batch.get(key) !== undefined) return;
    batch.put(key, source);
    meta.scriptCount++;
    batch.put(queuedScriptKey(meta.scripts, meta.scriptNext++), name);
    if (meta.scriptNext - meta.scriptFirst <= RECENT_MAX) return;
    const queued = queuedScriptKey(meta.scripts, meta.scriptFirst++);
    const oldest = batch.get(queued)!;
    batch.delete(queued);
    if (batch.get(loadedScriptKey(meta.scripts, oldest)) !== undefined) return;
    batch.delete(scriptKey(meta.scripts, oldest));
    meta.scriptCount--;
  }

  flush(): void {
    const { garbage, meta } = this.#state;
    garbage.add({ kind: "prefix", prefix: scriptsPrefix(meta.scripts) });
    meta.scripts = ++meta.generation;
    meta.scriptCount = meta.scriptFirst = meta.scriptNext = 0;
  }

  /** The source of a function library. */
  library(name: ByteString): ByteString | undefined {
    return this.#state.batch.get(libraryKey(name));
  }

  /** All function libraries, by name. */
  libraries(): readonly (readonly [name: ByteString, source: ByteString])[] {
    const prefix = libraryKey("");
    const records = this.#state.batch.range({ from: prefix, to: endOf(prefix), limit: LIBRARIES_MAX });
    return records.map(([key, source]) => [key.slice(prefix.length), source]);
  }

  /** The library of a function. */
  libraryOf(name: ByteString): ByteString | undefined {
    return this.#state.batch.get(functionKey(name));
  }

  addLibrary(name: ByteString, source: ByteString, functions: readonly ByteString[]): void {
    this.#state.batch.put(libraryKey(name), source);
    for (const each of functions) this.#state.batch.put(functionKey(each), name);
  }

  removeLibraries(): void {
    const { batch } = this.#state;
    for (const prefix of [libraryKey(""), functionKey("")]) {
      const range = { from: prefix, to: endOf(prefix), limit: LIBRARIES_MAX };
      for (let page = batch.range(range); page.length > 0; page = batch.range(range))
        for (const [key] of page) batch.delete(key);
    }
  }

  removeLibrary(name: ByteString, functions: readonly ByteString[]): void {
    this.#state.batch.delete(libraryKey(name));
    for (const each of functions) this.#state.batch.delete(functionKey(each));
  }
}
