// Strings that contain JSON.
import { type Command, read, type Sender, type Word, write } from "../base/command.ts";
import { done, orNull, text } from "../base/reply.ts";
import { type SetOptions, setWords } from "./string-commands.ts";

/** The commands that store JSON as the text of a string key. For documents with paths, use `@quorate/client/search`. */
export interface JsonCommands {
  /** Reads a value and parses it as JSON. Returns null if the key is missing. The result is not checked against the type `T`. */
  get<T>(key: Word): Command<T | null>;
  /** Stores any value that `JSON.stringify` accepts. Returns false if a condition of `options` prevented it. */
  set(key: Word, value: unknown, options?: SetOptions): Command<boolean>;
}

/** The methods of `client.json`. They mirror `JsonCommands`, but each one sends its command and returns a promise of the reply. */
export interface SentJson {
  /** Reads a value and parses it as JSON. Returns null if the key is missing. The result is not checked against the type `T`. */
  get<T>(key: Word): Promise<T | null>;
  /** Stores any value that `JSON.stringify` accepts. Returns false if a condition of `options` prevented it. */
  set(key: Word, value: unknown, options?: SetOptions): Promise<boolean>;
}

export const jsonCommands: JsonCommands = {
  get: <T>(key: Word) =>
    read(
      orNull((reply) => JSON.parse(text(reply)) as T),
      "GET",
      key,
    ),
  // `write` refuses undefined, which has no JSON.
  set: (key, value, options = {}) => write(done, "SET", key, JSON.stringify(value), ...setWords(options)),
};

export function sentJson(sender: Sender): SentJson {
  return {
    get: async (key) => await sender.run(jsonCommands.get(key)),
    set: async (...args) => await sender.run(jsonCommands.set(...args)),
  };
}
