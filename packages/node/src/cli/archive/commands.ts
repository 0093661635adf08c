// Describes the commands of archived commits by their names and keys.
//
// No other argument is ever copied into a description. So it has no password and no value, whichever command contains one.
import { decodeCommandWith, isRejection } from "@quorate/core";
import { commandsOf } from "@quorate/engine";
import {
  type Arguments,
  type ByteString,
  byteString,
  bytesOf,
  type CommandTable,
  commandsWithin,
  databaseOf,
  keysOf,
  PART,
  type TableEntry,
} from "@quorate/machine";
import type { ArchivedCommit } from "@quorate/replica";

export interface DescribedCommand {
  readonly commit: number;
  readonly time: number;
  /** The user that has sent the command. It is empty in a cluster without users, and for commands of the replicas. */
  readonly user: string;
  readonly database: number;
  /** The name of the command, followed by the distinct names of the commands inside it. */
  readonly names: readonly string[];
  readonly keys: readonly ByteString[];
  /** Whether the reply was an error. */
  readonly hasFailed: boolean;
}

/** The total size of the parts of unfinished large commands that are kept. Beyond it, such commands appear as `PART`. */
const PARTS_BYTES_MAX = 256 * 1024 * 1024;
const ETCD_DEPTH_MAX = 16;

const decode = (bytes: Uint8Array) =>
  decodeCommandWith(bytes, (all, start, end) => byteString(all.subarray(start, end)));

export class CommandDescriber {
  readonly #table: CommandTable;
  /** The parts of the large commands that are not complete yet, by their id. */
  readonly #parts = new Map<ByteString, ByteString[]>();
  #partsBytes = 0;

  constructor(table: CommandTable) {
    this.#table = table;
  }

  /** Describes the commands of a commit. Call it for the commits in their order, because a large command has parts in several. */
  *describe({ blocks, failed, index, unixTime }: ArchivedCommit): Generator<DescribedCommand, void> {
    const failures = new Set(failed);
    for (const [position, bytes] of blocks.flatMap(({ payload }) => commandsOf(payload)).entries()) {
      const hasFailed = failures.has(position);
      let command = decode(bytes);
      if (!isRejection(command) && command.words[0] === PART && !hasFailed) {
        const whole = this.#assemble(command.words);
        if (whole === "waiting") continue;
        if (whole !== "incomplete") command = decode(whole);
      }
      const { user, words: located } = isRejection(command) ? { user: "", words: [] } : command;
      const database = databaseOf(located[0]);
      const words = database === 0 ? located : located.slice(1);
      yield { commit: index, time: unixTime, user, database, ...this.#namesAndKeys(words), hasFailed };
    }
  }

  #assemble([, id = "", number, count, part = ""]: Arguments): Uint8Array | "waiting" | "incomplete" {
    const parts = this.#parts.get(id) ?? [];
    const isNext = Number(number) === parts.length && this.#partsBytes + part.length <= PARTS_BYTES_MAX;
    if (isNext) {
      this.#parts.set(id, [...parts, part]);
      this.#partsBytes += part.length;
    }
    if (Number(number) + 1 < Number(count)) return "waiting";
    const whole = (this.#parts.get(id) ?? []).join("");
    this.#parts.delete(id);
    this.#partsBytes -= whole.length;
    return isNext ? bytesOf(whole) : "incomplete";
  }

  #namesAndKeys(words: Arguments): Pick<DescribedCommand, "keys" | "names"> {
    const command = this.#table.get((words[0] ?? "").toLowerCase());
    const inner = command === undefined ? [] : commandsWithin(this.#table, command, words.slice(1));
    const all = [{ command, words }, ...inner];
    return {
      // The first word of an unknown command can be anything, such as a password.
      names: [...new Set(all.map((each) => each.command?.name ?? "(unknown)"))],
      keys: [...new Set(all.flatMap((each) => (each.command === undefined ? [] : keysIn(each.command, each.words))))],
    };
  }
}

function keysIn({ keys, name }: TableEntry, words: Arguments): readonly ByteString[] {
  // The keys of etcd are records of its module, so the definitions of its commands name no keys.
  if (name.startsWith("ETCD.")) return etcdKeys([name.slice("ETCD.".length), ...words.slice(1)], 0);
  return keysOf(keys, words).filter((key) => key !== undefined);
}

/** Returns the keys that an operation of etcd can write. For a range, that is its first key. */
function etcdKeys([operation = "", ...args]: Arguments, depth: number): readonly ByteString[] {
  if (/^(PUT|DELETE)$/i.test(operation)) return args.slice(0, 1);
  if (!/^TXN$/i.test(operation) || depth > ETCD_DEPTH_MAX) return [];
  const clauses: Arguments[] = [];
  // Each clause is a word, the number of its further words, and these words.
  for (let at = /^OPERATIONS$/i.test(args[0] ?? "") ? 2 : 0; /^\d+$/.test(args[at + 1] ?? "");) {
    const end = at + 2 + Number(args[at + 1]);
    if (!/^IF$/i.test(args[at]!)) clauses.push(args.slice(at + 2, end));
    at = end;
  }
  return clauses.flatMap((clause) => etcdKeys(clause, depth + 1));
}
