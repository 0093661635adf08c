// Applies commits to a machine. Commands and replies can be written as in redis-cli.
import {
  type Command,
  concatBytes,
  defaultCrash,
  encodeCommand,
  equalBytes,
  firstEpoch,
  PUBLIC_KEY_BYTES,
} from "@quorate/core";
import {
  array,
  Batch,
  byteString,
  bytesOf,
  type Cluster,
  type CommandFamily,
  createMachine,
  type Entry,
  LAST_REVISION_QUERY,
  lastRevisionIn,
  type Machine,
  type MachineOptions,
  MemoryStore,
  type Module,
  NULL,
  OK,
  POSTPONED,
  printReply,
  RESUME,
  type Reply,
  replyBytes,
  type Store,
  Unpacker,
  utf8,
  type Write,
} from "@quorate/machine";
import { countRecord, UsageTable } from "@quorate/machine/internals";
import { redisModule } from "@quorate/redis/module";
import { Transaction } from "@quorate/redis/transaction";

/**
 * An in-memory store that throws if a key or value has a character above 0xff. Keys and values are strings with one byte per
 * character, and a store on disk would keep only the low eight bits of such a character.
 */
class ByteStore extends MemoryStore {
  override commit(index: number, writes: readonly Write[]): void {
    for (const [key, value] of writes) {
      if (!/^[\0-\xff]*$/.test(key + (value ?? ""))) throw new Error(`a record is no bytes: ${key} ${value}`);
    }
    super.commit(index, writes);
  }
}

/** Encodes a command in the form that it has in the log. */
export function encoded(words: readonly string[], fields: Partial<Command> = {}): Uint8Array {
  const plain = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
  return encodeCommand({ ...plain, ...fields, words: words.map(bytesOf) });
}

/**
 * Returns the description of a test cluster with the members `r1`, `r2`, … and a stake of 1 each. Its signatures are fake: a
 * signature is valid for any message if it consists of two copies of the signer's public key.
 */
export function clusterOf(size: number, byzantine = 0): Cluster {
  const members = Array.from({ length: size }, (_, at) => ({
    name: `r${at + 1}`,
    stake: 1,
    publicKey: new Uint8Array(PUBLIC_KEY_BYTES).fill(at + 1),
  }));
  return {
    id: "c1",
    first: firstEpoch({ members, fault: { byzantine, crash: defaultCrash(size, byzantine) } }),
    verify: (key, _, signature) => equalBytes(signature, concatBytes([key, key])),
  };
}

/** Returns a module that has only the given family of commands, and the same name as that family. */
export const moduleOf = (family: CommandFamily): Module => ({ name: family.name, families: [family] });

/**
 * A machine configuration with low step limits, for tests that reach the step limit often. With the default limit, reaching it
 * takes seconds each time.
 */
export const FEW_STEPS = { stepsPerCommand: 200_000, stepsPerQuery: 200_000 } as const;

/**
 * The number of bytes that each reply may always have in the check of the total size of a commit's replies. The state machine
 * never rejects a reply of up to 1,024 bytes for its size, and 64 bytes are added for the reply's entry in the list of replies.
 */
const SHORT_REPLY_BYTES = 1024 + 64;

export interface DriveOptions extends Partial<MachineOptions> {
  /** Log time of the first commit. */
  readonly time?: number;
}

export class Driver {
  readonly machine: Machine;
  readonly #store: Store;
  /** Log time of the next commit. */
  time: number;
  /** The offset by which log time is ahead of Unix time. */
  aheadMs = 0;
  author = 0;
  /**
   * If set, this function is called each time that the state machine yields while it applies a commit. A real replica does other
   * work at these points.
   */
  paused: (() => void) | undefined;
  /** The name of the user as whom the driver runs commands and queries. The empty name stands for the system itself. */
  user = "";
  nextDeadline: number | undefined;
  readonly #transaction: Transaction;
  /**
   * Whether the last commit postponed a command because it did not fit into the commit budget. The state machine then postpones
   * all commands of the same author until that author sends `RESUME`, so the next commit must begin with it.
   */
  #mustResume = false;

  constructor({ time = 1_000_000, modules = [], ...options }: DriveOptions = {}) {
    this.#store = options.store ?? new ByteStore();
    this.machine = createMachine({
      digestsCounts: true,
      ...options,
      modules: [redisModule, ...modules],
      store: this.#store,
    });
    this.time = time;
    this.#transaction = new Transaction({ get: (name) => this.machine.commands.get(name) }, this.machine.config);
  }

  /** The store with the state after the last commit. */
  get store(): Store {
    this.machine.flush();
    return this.#store;
  }

  /** Advances log time by `ms`, and applies an empty commit at each deadline on the way. */
  passDeadlines(ms: number): void {
    const until = this.time + ms;
    while ((this.nextDeadline ?? Infinity) <= until) {
      this.time = this.nextDeadline!;
      this.commit([]);
    }
    this.time = until;
  }

  /** Applies a commit with one block that contains these commands. */
  commit(commands: readonly (readonly string[])[], timestamp = this.time): readonly Reply[] {
    return this.apply(
      commands.map((words) => encoded(words, { user: this.user })),
      timestamp,
    );
  }

  /**
   * Applies a commit with one block that contains these encoded commands, and returns their replies. If the previous commit
   * postponed a command for lack of commit budget, `RESUME` is added before the commands, because the state machine would
   * otherwise postpone them too.
   */
  apply(payload: readonly Uint8Array[], timestamp = this.time): readonly Reply[] {
    const index = this.machine.index + 1;
    const resumption = this.#mustResume ? [encoded([RESUME])] : [];
    const steps = this.machine.applyInSteps({ index, time: this.time, chainDigest: `chain ${index}` }, [
      { author: this.author, timestamp, aheadMs: this.aheadMs, payload: [...resumption, ...payload] },
    ]);
    for (;;) {
      const { done, value: applied } = steps.next();
      if (done !== true) this.paused?.();
      else {
        this.#checkSize(applied.replies[0]!);
        this.nextDeadline = applied.nextDeadline;
        this.#mustResume = applied.replies[0]!.includes(POSTPONED);
        return applied.replies[0]!.slice(resumption.length);
      }
    }
  }

  /**
   * Throws if the replies of one commit are larger in total than the state machine's limits should allow. Those limits matter
   * because all replies of a commit, including errors, are in memory at the same time. The bound that is checked is twice
   * `replyBytesPerCommit`, which leaves room for one command with a large reply, plus a short reply for every command.
   */
  #checkSize(replies: readonly Reply[]): void {
    const bytesMax = 2 * this.machine.config.replyBytesPerCommit + SHORT_REPLY_BYTES * (replies.length + 1);
    if (replyBytes(array(replies), bytesMax) > bytesMax) throw new Error(`the replies exceed ${bytesMax} bytes`);
  }

  /** Applies a commit with one command. */
  run(...words: string[]): Reply {
    return this.commit([words])[0]!;
  }

  /** Runs a command that is written as a line for redis-cli, and returns the reply as redis-cli would print it. */
  cli(line: string): string {
    return printReply(this.connection(splitLine(line)));
  }

  /**
   * Runs a command as a Redis client connection would, and returns its reply. Unlike `run`, it supports `WATCH`, `MULTI` and
   * `EXEC`, whose state it keeps between calls.
   */
  connection(words: readonly string[]): Reply {
    const step = this.#transaction.take(words);
    if (step.kind === "reply") return step.reply;
    if (step.kind === "submit") return this.run(...step.words);
    if (step.kind === "run") return this.run(...words);
    const query = (read: readonly string[]): Reply => {
      const reply = this.query(read);
      return "kind" in reply ? reply : NULL;
    };
    const last = lastRevisionIn({ kind: "reply", reply: query(LAST_REVISION_QUERY.map(byteString)) });
    this.#transaction.watch(step.keys, last.kind === "revision" ? last.revision : 0, query);
    return OK;
  }

  /**
   * Runs a read-only command as a query, without a commit, and returns its reply. `wall` is the current time. If a deadline is
   * due by then but no commit has processed it yet, the result is the time of that deadline instead: repeat the query after a
   * commit has reached that time.
   */
  query(words: readonly string[], wall: number = this.time): Reply | { readonly deadline: number } {
    const answer = this.machine.query(words.map(bytesOf), wall, this.user, this.aheadMs);
    return "reply" in answer ? answer.reply : answer;
  }

  /** Returns all entries of the store. */
  entries(): readonly Entry[] {
    return this.store.range({ from: "", limit: 1e9 });
  }

  /** Returns the kinds of the module records in the state, over all tenants. */
  kindsOfRecords(): readonly string[] {
    return [...new Set(this.#records().map(({ kind }) => kind))].sort();
  }

  /** The keys of the records of these kinds, in all tenants. */
  recordsOf(...kinds: readonly string[]): readonly string[] {
    return this.#records().flatMap(({ key, kind }) => (kinds.includes(kind) ? key : []));
  }

  #records(): readonly { readonly kind: string; readonly key: string }[] {
    return this.entries().flatMap(([key]) => {
      if (!"uo".includes(key[0]!)) return [];
      const from = new Unpacker(key, 1);
      from.varint();
      return { kind: from.sized(), key: from.rest() };
    });
  }

  /**
   * Checks the usage table, in which the state machine keeps the number and size of the records by owner and kind. Counts all
   * records again, and returns the rows of the table that differ from this count.
   */
  miscounted(): readonly Entry[] {
    this.machine.flush();
    const batch = new Batch(new MemoryStore());
    const table = new UsageTable(batch);
    for (const [key, record] of this.entries()) countRecord(table, key, record, 1);
    const [counted, stored] = [batch, this.store].map((each) => each.range({ from: "q", to: "r", limit: 1e9 }));
    return [...counted!, ...stored!].filter(([key]) => batch.get(key) !== this.store.get(key));
  }

  snapshot(): { pieces: Uint8Array[]; index: number; digest: string } {
    const snapshot = this.machine.snapshot();
    const taken = { pieces: [...snapshot.pieces], index: snapshot.index, digest: snapshot.digest };
    snapshot.close();
    return taken;
  }
}

/** Splits a command line at spaces. Double quotes allow spaces and escapes. */
export function splitLine(line: string): string[] {
  return [...line.matchAll(/"((?:[^"\\]|\\.)*)"|(\S+)/g)].map(([, quoted, bare]) =>
    quoted === undefined ? utf8(bare!) : unescapeText(utf8(quoted)),
  );
}

function unescapeText(text: string): string {
  return text.replace(/\\(x[0-9a-f]{2}|.)/g, (_, code: string) => {
    if (code.startsWith("x")) return String.fromCharCode(Number.parseInt(code.slice(1), 16));
    return { n: "\n", r: "\r", t: "\t", a: "\x07", b: "\b" }[code] ?? code;
  });
}
