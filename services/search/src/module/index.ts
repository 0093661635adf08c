// The module of documents and search. A document is a key, and a search index is a derived index, so tenants have their own.
import type { Module } from "@quorate/machine";
import { nextWork } from "./indexes/build.ts";
import { MODULE } from "./indexes/catalog.ts";
import { indexCommands } from "./indexes/commands.ts";
import { SearchIndex } from "./indexes/search-index.ts";
import { typedCommands } from "./json/typed-commands.ts";
import { wholeCommands } from "./json/whole-commands.ts";
import { queryCommands } from "./query/commands.ts";

export const searchModule: Module = {
  name: MODULE.name,
  families: [
    { name: "json", title: "JSON documents", isForTenants: true, commands: [...wholeCommands, ...typedCommands] },
    { name: "search", title: "Search", isForTenants: true, commands: [...indexCommands, ...queryCommands] },
  ],
  onKeyChange: (state, change) => new SearchIndex(state, change.derivedIndex).follow(change),
  nextWork,
};
