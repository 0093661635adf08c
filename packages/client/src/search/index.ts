// The exports of `@quorate/client/search`. They have their own entry point, so that web pages without search do not load them.
import type { Command, Sender } from "../base/command.ts";
import { type DocumentCommands, documentCmd } from "./document-commands.ts";
import { type SearchCommands, searchCmd } from "./search-commands.ts";

export { documentCmd } from "./document-commands.ts";
export { escapeQuery, searchCmd, vectorBytes } from "./search-commands.ts";
export type {
  AggregateStep,
  FieldOptions,
  Hit,
  IndexInfo,
  IndexOptions,
  Row,
  SearchOptions,
  SearchResult,
} from "./types.ts";

/** Turns functions that build commands into functions that send the commands and resolve with their results. */
type Sent<Commands> = {
  readonly [Name in keyof Commands]: Commands[Name] extends (...args: infer Args) => Command<infer Result>
    ? (...args: Args) => Promise<Result>
    : never;
};

/** The functions that read and write JSON documents. `documentsOf` returns them. */
export interface Documents extends Sent<Omit<DocumentCommands, "get" | "select">> {
  /** Returns the whole JSON document at a key, or null if the key is missing. The result is not checked against the type `T`. */
  get<T>(key: string): Promise<T | null>;
  /** The values that a path selects; null if the key is missing. */
  select<T>(key: string, path: string): Promise<T[] | null>;
}

/** The functions that manage and query search indexes. `searchOf` returns them. */
export type Search = Sent<SearchCommands>;

function sent(client: Sender, commands: object): unknown {
  const makers = Object.entries(commands) as [string, (...args: unknown[]) => Command][];
  return Object.fromEntries(
    makers.map(([name, make]) => [name, async (...args: unknown[]) => await client.run(make(...args))]),
  );
}

/**
 * Returns the functions that read and write JSON documents through a client.
 *
 * @example await documentsOf(client).set("book:1", { title: "The Time Machine", year: 1895 });
 */
export const documentsOf = (client: Sender): Documents => sent(client, documentCmd) as Documents;

/**
 * Returns the functions that manage and query search indexes through a client.
 *
 * @example const { total, hits } = await searchOf(client).search("books", "machine @year:[1800 1900]");
 */
export const searchOf = (client: Sender): Search => sent(client, searchCmd) as Search;
