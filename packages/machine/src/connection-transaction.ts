// MULTI, EXEC, DISCARD, WATCH and UNWATCH of one connection. Commands are queued here; EXEC sends them as one `TXN.EXEC` or
// `TXN.EXEC_RO` command. All servers that support transactions use this class. It does no I/O.
import { ByteMap } from "./bytes/byte-map.ts";
import type { ByteString } from "./bytes/byte-string.ts";
import { arityFits } from "./commands/command.ts";
import { CommandError, unknownCommand, wrongArity } from "./commands/command-error.ts";
import type { CommandTable } from "./commands/table.ts";
import { errorReply, OK, type Reply, simple } from "./reply/reply.ts";

/** Further keys of one WATCH count as existing, without a read. The only effect is that FLUSHALL counts as their change. */
const LOOKUPS_MAX = 4096;

/** What the server must do with a command. */
export type ConnectionStep =
  /** Return this reply. */
  | { readonly kind: "reply"; readonly reply: Reply }
  /** Run the command; it is not part of a transaction. */
  | { readonly kind: "run" }
  /**
   * Read the last revision of the machine, after all earlier commands of the connection. Then call `watched` and reply
   * OK.
   */
  | { readonly kind: "watch"; readonly keys: readonly ByteString[] }
  /** Run this command. Its reply is the reply of EXEC. */
  | { readonly kind: "submit"; readonly words: readonly ByteString[] };

const QUEUED: ConnectionStep = { kind: "reply", reply: simple("QUEUED") };

export class ConnectionTransaction {
  readonly #commands: CommandTable;
  readonly #watched = new ByteMap<number>();
  /** Commands since MULTI; undefined outside a transaction. */
  #queue: (readonly ByteString[])[] | undefined;
  /** A command could not be queued, so EXEC will fail. */
  #failed = false;

  constructor(commands: CommandTable) {
    this.#commands = commands;
  }

  get isOpen(): boolean {
    return this.#queue !== undefined;
  }

  take(words: readonly ByteString[]): ConnectionStep {
    const command = this.#commands.get((words[0] ?? "").toLowerCase());
    if (command === undefined) return this.#queue === undefined ? { kind: "run" } : this.#fail(unknownCommand(words));
    if (!arityFits(command, words.length)) return this.#wrongArity(command.name);
    switch (command.name) {
      case "MULTI":
        return this.#multi();
      case "EXEC":
        return this.#exec();
      case "DISCARD":
        if (this.#queue === undefined) return { kind: "reply", reply: errorReply("ERR DISCARD without MULTI") };
        this.reset();
        return { kind: "reply", reply: OK };
      case "WATCH":
        if (this.#queue !== undefined)
          return { kind: "reply", reply: errorReply("ERR WATCH inside MULTI is not allowed") };
        return { kind: "watch", keys: words.slice(1) };
      case "UNWATCH":
        if (this.#queue === undefined) this.#watched.clear();
        break;
    }
    if (this.#queue === undefined) return { kind: "run" };
    if (command.flags.includes("no-multi") || command.flags.includes("connection"))
      return this.#fail({ reply: "ERR Command not allowed inside a transaction" });
    try {
      command.validate?.(words.slice(1));
    } catch (error) {
      if (error instanceof CommandError) return this.#fail(error);
      throw error;
    }
    this.#queue.push(words);
    return QUEUED;
  }

  /** Stores the revision at which keys are watched. Keys that are already watched keep their revision. */
  watched(keys: readonly ByteString[], revision: number, isMissing: (key: ByteString) => boolean): void {
    for (const [at, key] of keys.entries())
      if (!this.#watched.has(key)) this.#watched.set(key, at < LOOKUPS_MAX && isMissing(key) ? -revision : revision);
  }

  /** Ends the transaction, for example when the connection closes. */
  reset(): void {
    this.#queue = undefined;
    this.#failed = false;
    this.#watched.clear();
  }

  #multi(): ConnectionStep {
    if (this.#queue !== undefined) return { kind: "reply", reply: errorReply("ERR MULTI calls can not be nested") };
    this.#queue = [];
    return { kind: "reply", reply: OK };
  }

  #exec(): ConnectionStep {
    const queue = this.#queue;
    if (queue === undefined) return { kind: "reply", reply: errorReply("ERR EXEC without MULTI") };
    const failed = this.#failed;
    const watched = [...this.#watched].flatMap(([key, revision]) => [key, String(revision)]);
    this.reset();
    if (failed)
      return {
        kind: "reply",
        reply: errorReply("EXECABORT Transaction discarded because of previous errors."),
      };
    const commands = queue.flatMap((words) => [String(words.length), ...words]);
    const isReading = queue.every(([name = ""]) => this.#commands.get(name.toLowerCase())!.flags.includes("readonly"));
    const name = isReading ? "TXN.EXEC_RO" : "TXN.EXEC";
    return { kind: "submit", words: [name, String(watched.length / 2), ...watched, ...commands] };
  }

  /** The error for a wrong number of arguments. EXEC with arguments also ends the transaction. */
  #wrongArity(name: string): ConnectionStep {
    const error = wrongArity(name);
    if (name !== "EXEC") return this.#queue === undefined ? answer(error) : this.#fail(error);
    this.reset();
    return answer({ reply: error.reply.replace("ERR ", "EXECABORT Transaction discarded because of: ") });
  }

  #fail(error: { readonly reply: ByteString }): ConnectionStep {
    this.#failed = true;
    return answer(error);
  }
}

const answer = ({ reply }: { readonly reply: ByteString }): ConnectionStep => ({
  kind: "reply",
  reply: errorReply(reply),
});
