// Collects the typed commands of all families. `cmd` returns them as values for pipelines, transactions and timers; the
// methods of the client send them.
import { byName, type Command, type Sender, type Word } from "../base/command.ts";
import { anything, anythingInBytes, bytes, type Decode, text, type Value } from "../base/reply.ts";
import { CoordinationCommands } from "./coordination-commands.ts";
import { HashCommands } from "./hash-commands.ts";
import { type JsonCommands, jsonCommands } from "./json-commands.ts";
import { KeyCommands } from "./key-commands.ts";
import { LevelCommands } from "./level-commands.ts";
import { ListCommands } from "./list-commands.ts";
import { SetCommands } from "./set-commands.ts";
import { SortedSetCommands } from "./sorted-set-commands.ts";
import { StringCommands } from "./string-commands.ts";

/** The functions that build commands without sending them, as `cmd` has them. `V` is the type of stored values in replies. */
export interface Commands<V>
  extends KeyCommands<V>,
    StringCommands<V>,
    HashCommands<V>,
    ListCommands<V>,
    SetCommands<V>,
    SortedSetCommands<V>,
    CoordinationCommands<V>,
    LevelCommands<V> {
  /** Runs any command, given as its name and arguments. A command that is not built in counts as a write. */
  command(...words: Word[]): Command<Value>;
  /** Runs any command that only reads, for example a read of your own module. */
  query(...words: Word[]): Command<Value>;
}

/** Turns a function that builds a command into one that sends the command and resolves with its result. */
export type Sending<F> = F extends (...args: infer A) => Command<infer R> ? (...args: A) => Promise<R> : never;

/**
 * The command methods of a client. They mirror the methods of `Commands`, but each one sends its command and returns a promise of
 * the reply.
 */
export type Sent<V> = { [Name in keyof Commands<V>]: Sending<Commands<V>[Name]> };

type AnyFamily = new <V>(value: Decode<V>) => object;

const FAMILIES: readonly AnyFamily[] = [
  KeyCommands,
  StringCommands,
  HashCommands,
  ListCommands,
  SetCommands,
  SortedSetCommands,
  CoordinationCommands,
  LevelCommands,
];

type Make = (...args: unknown[]) => Command;

function commandsWith<V>(value: Decode<V>, any: Decode<Value>): Commands<V> {
  const all: Record<string, Make> = {
    command: (...words) => byName(any, words as Word[]),
    query: (...words) => ({ kind: "read", words: words as Word[], decode: any }),
  };
  for (const Each of FAMILIES) {
    const family = new Each(value);
    for (const name of Object.getOwnPropertyNames(Each.prototype)) {
      if (name === "constructor") continue;
      all[name] = (family as Record<string, Make>)[name]!.bind(family);
    }
  }
  return all as unknown as Commands<V>;
}

export const textCommands: Commands<string> = commandsWith(text, anything);

/**
 * Builds commands without sending them, for pipelines, transactions and timers. Their replies have values as text.
 *
 * @example
 * const [visits, name] = await client.pipeline([cmd.incr("visits"), cmd.get("name")]);
 */
export const cmd: Commands<string> & { readonly json: JsonCommands } = {
  ...textCommands,
  json: jsonCommands,
} as Commands<string> & { readonly json: JsonCommands };

/** Builds commands without sending them, like `cmd`, but their replies have values as bytes. */
export const bytesCmd: Commands<Uint8Array> = commandsWith(bytes, anythingInBytes);

/**
 * Adds one method to `prototype` for each command builder in `commands`. The method builds the command from its arguments, and
 * sends it with `this.run`.
 */
export function addMethods<V>(prototype: Sender, commands: Commands<V>): void {
  for (const [name, make] of Object.entries(commands as unknown as Record<string, Make>)) {
    const value = async function (this: Sender, ...args: unknown[]): Promise<unknown> {
      return await this.run(make(...args));
    };
    Object.defineProperty(prototype, name, { value });
  }
}
