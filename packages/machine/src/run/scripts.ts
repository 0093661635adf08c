// The scripts that EVALSHA can run, and the function libraries. A script that one replica loads is known to all.
// Each tenant has its own.
//
// SCRIPT LOAD keeps a script until SCRIPT FLUSH. Of those that were only run with EVAL, the newest are kept: clients that
// build the text of each script would fill the state.

import type { MemberNumber } from "@quorate/core";
import { userNameOf } from "../access/principals.ts";
import type { Budget } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";
import type { Records, RecordsName } from "../accounts/records.ts";
import { scriptSize } from "../accounts/script-size.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, ScriptObserver, ScriptRun } from "../base/command.ts";
import { endOf } from "../base/layout.ts";
import { Unpacker, u48, varint } from "../base/packing.ts";
import type { Reply } from "../base/reply.ts";
import type { RateLimits } from "../cluster/rate-limits.ts";
import type { Databases } from "../keys/databases.ts";

/** Scripts that are kept because EVAL ran them. */
const RECENT_MAX = 500;
const LIBRARIES_MAX = 1000;
/** The caches find a script by its text, so each use compares the whole text several times. */
const FOUND_BYTES_PER_STEP = 512;

const SCRIPTS: RecordsName = { name: "scripts", isForTenants: true };
const COUNTERS_KEY = "c";

/** SCRIPT FLUSH begins a new generation. `first` and `next` are the ends of the queue of the scripts that EVAL has run. */
interface Counters {
  generation: number;
  count: number;
  first: number;
  next: number;
}

const scriptsPrefix = ({ generation }: Counters): ByteString => `e${u48(generation)}`;
const scriptKey = (counters: Counters, name: string): ByteString => `${scriptsPrefix(counters)}s${name}`;
const loadedKey = (counters: Counters, name: string): ByteString => `${scriptsPrefix(counters)}l${name}`;
const queuedKey = (counters: Counters, place: number): ByteString => `${scriptsPrefix(counters)}q${u48(place)}`;
const [LIBRARIES, FUNCTIONS] = ["l", "f"];

interface ScriptsContext {
  readonly rateLimits: RateLimits;
  readonly author: MemberNumber;
  readonly budget: Budget;
  readonly databases: Databases;
  readonly isByzantine: boolean;
  readonly isQuery: boolean;
  readonly meta: Meta;
  readonly user: string;
  mayExceedMemory: boolean;
  call(words: Arguments): Reply;
  records(kind: RecordsName): Records;
}

/** Stores and runs the scripts of a command with `runsScript`. The module has the interpreter. */
export class Scripts {
  readonly #context: ScriptsContext;
  readonly #meta: Meta;
  readonly #records: Records;
  readonly #observe: ScriptObserver;
  #running: ScriptRun | undefined;

  constructor(context: ScriptsContext, observe: ScriptObserver) {
    this.#context = context;
    this.#meta = context.meta;
    this.#records = context.records(SCRIPTS);
    this.#observe = observe;
  }

  /** Counts the work to find a script and to compile it, even if this replica has compiled it. `idOf` gives a hash in hexadecimal. */
  use(source: ByteString, idOf: (source: ByteString) => ByteString): void {
    const { rateLimits, author, budget, isByzantine, isQuery } = this.#context;
    budget.step(Math.floor(source.length / FOUND_BYTES_PER_STEP));
    budget.useScript(source);
    if (isByzantine && !isQuery) rateLimits.spendOnScript(author, idOf(source), scriptSize(source));
  }

  /** Runs a script, which may select another database for itself. With `mayExceedMemory`, it may add data at `maxmemory`. */
  run(call: Pick<ScriptRun, "args" | "keys"> & { readonly mayExceedMemory: boolean }, script: () => Reply): Reply {
    const context = this.#context;
    const { selected } = context.databases;
    context.mayExceedMemory = call.mayExceedMemory;
    this.#running = { author: context.author, user: userNameOf(context.user), keys: call.keys, args: call.args };
    try {
      return script();
    } finally {
      this.#running = undefined;
      context.mayExceedMemory = false;
      context.databases.select(selected);
    }
  }

  /** As `CommandContext.call`, for a command of the running script. The servers learn of it, for example for `MONITOR`. */
  call(words: Arguments): Reply {
    if (this.#running !== undefined) this.#observe(words, this.#running);
    return this.#context.call(words);
  }

  /** The number of stored scripts. */
  get count(): number {
    return this.#counters.count;
  }

  /** The source of a script. It is a record of its own, so that the cache of compiled scripts finds the same string again. */
  read(name: string): ByteString | undefined {
    return this.#records.get(scriptKey(this.#counters, name));
  }

  /** Keeps a script until `flush`. */
  load(name: string, source: ByteString): void {
    const counters = this.#counters;
    if (this.read(name) === undefined) counters.count++;
    this.#records.put(scriptKey(counters, name), source);
    this.#records.put(loadedKey(counters, name), "");
    this.#save(counters);
  }

  /** Keeps a script until 500 others have been run. */
  remember(name: string, source: ByteString): void {
    const counters = this.#counters;
    const key = scriptKey(counters, name);
    if (this.#records.get(key) !== undefined) return;
    this.#records.put(key, source);
    counters.count++;
    this.#records.put(queuedKey(counters, counters.next++), name);
    if (counters.next - counters.first > RECENT_MAX) this.#forgetOldest(counters);
    this.#save(counters);
  }

  #forgetOldest(counters: Counters): void {
    const queued = queuedKey(counters, counters.first++);
    const oldest = this.#records.get(queued)!;
    this.#records.delete(queued);
    if (this.#records.get(loadedKey(counters, oldest)) !== undefined) return;
    this.#records.delete(scriptKey(counters, oldest));
    counters.count--;
  }

  /** Removes all scripts, but no library. */
  flush(): void {
    const counters = this.#counters;
    if (counters.count === 0) return;
    this.#records.drop(scriptsPrefix(counters));
    this.#records.delete(COUNTERS_KEY);
  }

  /** Without scripts, the generation is one that no record has yet. */
  get #counters(): Counters {
    const record = this.#records.peek(COUNTERS_KEY);
    if (record === undefined) return { generation: this.#meta.generation + 1, count: 0, first: 0, next: 0 };
    const from = new Unpacker(record);
    return { generation: from.varint(), count: from.varint(), first: from.varint(), next: from.varint() };
  }

  #save({ generation, count, first, next }: Counters): void {
    this.#meta.generation = Math.max(this.#meta.generation, generation);
    this.#records.put(COUNTERS_KEY, [generation, count, first, next].map(varint).join(""));
  }

  /** The source of a function library. */
  library(name: ByteString): ByteString | undefined {
    return this.#records.get(LIBRARIES + name);
  }

  /** All function libraries, by name. */
  libraries(): readonly (readonly [name: ByteString, source: ByteString])[] {
    const records = this.#records.range({ from: LIBRARIES, to: endOf(LIBRARIES), limit: LIBRARIES_MAX });
    return records.map(([key, source]) => [key.slice(LIBRARIES.length), source]);
  }

  /** The library of a function. */
  libraryOf(name: ByteString): ByteString | undefined {
    return this.#records.get(FUNCTIONS + name);
  }

  addLibrary(name: ByteString, source: ByteString, functions: readonly ByteString[]): void {
    this.#records.put(LIBRARIES + name, source);
    for (const each of functions) this.#records.put(FUNCTIONS + each, name);
  }

  removeLibraries(): void {
    const records = this.#records;
    for (const prefix of [LIBRARIES, FUNCTIONS]) {
      const range = { from: prefix, to: endOf(prefix), limit: LIBRARIES_MAX };
      for (let page = records.range(range); page.length > 0; page = records.range(range))
        for (const [key] of page) records.delete(key);
    }
  }

  removeLibrary(name: ByteString, functions: readonly ByteString[]): void {
    this.#records.delete(LIBRARIES + name);
    for (const each of functions) this.#records.delete(FUNCTIONS + each);
  }
}
