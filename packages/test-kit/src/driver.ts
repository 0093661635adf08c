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

/** Rejects characters above 0xff. A disk would store only their low eight bits. */
class ByteStore extends MemoryStore {
  override commit(index: number, writes: readonly Write[]): void {
    for (const [key, value] of writes) {
      if (!/^[\0-\xff]*$/.test(key + (value ?? ""))) throw new Error(`a record is no bytes: ${key} ${value}`);
    }
    super.commit(index, writes);
  }
}

/** A command as it stands in the log. */
export function encoded(words: readonly string[], fields: Partial<Command> = {}): Uint8Array {
  const plain = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
  return encodeCommand({ ...plain, ...fields, words: words.map(bytesOf) });
}

/** A cluster of members `r1`, `r2`, … with stake 1. A signature is valid if its bytes are those of its key, twice. */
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

/** A module that consists of one family. */
export const moduleOf = (family: CommandFamily): Module => ({ name: family.name, families: [family] });

/** For tests that reach the limit of steps often. At the default, each time takes seconds. */
export const FEW_STEPS = { stepsPerCommand: 200_000, stepsPerQuery: 200_000 } as const;

/** The size of a reply that no limit refuses, and of its place in a list. */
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
  /** Log time minus Unix time. */
  aheadMs = 0;
  author = 0;
  /** Called between the steps of each commit. */
  paused: (() => void) | undefined;
  /** The authenticated user. */
  user = "";
  nextDeadline: number | undefined;
  readonly #transaction: Transaction;
  /** The last commit has postponed a command. */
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

  /** Lets time pass, with an empty commit at each deadline. */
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

  /** Applies a commit with one block that contains these bytes. After a postponed command, it begins with `RESUME`. */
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

  /** All replies of a commit are in memory together, also errors. One command may be large, and each one may have a short reply. */
  #checkSize(replies: readonly Reply[]): void {
    const bytesMax = 2 * this.machine.config.replyBytesPerCommit + SHORT_REPLY_BYTES * (replies.length + 1);
    if (replyBytes(array(replies), bytesMax) > bytesMax) throw new Error(`the replies exceed ${bytesMax} bytes`);
  }

  /** Applies a commit with one command. */
  run(...words: string[]): Reply {
    return this.commit([words])[0]!;
  }

  /** Runs a command line and returns the output of redis-cli. */
  cli(line: string): string {
    return printReply(this.connection(splitLine(line)));
  }

  /** Runs a command of a client connection, which can be inside a transaction. */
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

  /** Reads without a commit. */
  query(words: readonly string[], wall: number = this.time): Reply | { readonly deadline: number } {
    const answer = this.machine.query(words.map(bytesOf), wall, this.user, this.aheadMs);
    return "reply" in answer ? answer.reply : answer;
  }

  /** All records of the state. */
  entries(): readonly Entry[] {
    return this.store.range({ from: "", limit: 1e9 });
  }

  /** The kinds of the records of modules that the state has, in all tenants. */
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

  /** The rows of the usage table that differ from a recount of all records. */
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
