// The commands that read an index.
import { type Arguments, bulk, type CommandContext, type CommandDefinition, type Reply } from "@quorate/machine";
import { define, QUERY } from "../definition.ts";
import { CREATE_BOOKS } from "../indexes/commands.ts";
import { LIST } from "../indexes/entries.ts";
import { aggregate } from "./aggregate.ts";
import { Request } from "./request.ts";
import { explainSearch, search } from "./search.ts";
import { IndexView } from "./view.ts";

const BOOKS = [
  CREATE_BOOKS,
  ['HSET book:1 title "The Time Machine" genre novel year 1895', "(integer) 3"],
  ['HSET book:2 title "Thinking Machines" genre essay year 1962', "(integer) 3"],
] as const;

function tagValues(context: CommandContext, [name, fieldName]: Arguments): Reply {
  const view = new IndexView(context, "FT.TAGVALS", name!);
  const request = new Request(view);
  const field = request.field(fieldName!, "TAG");
  const items: Reply[] = [];
  for (const list of view.lists.names(LIST.tag(field, "")))
    if (!view.hidesKeys || request.run({ kind: "tags", field, tags: [list.slice(2)] }).ids.length > 0)
      items.push(bulk(list.slice(2)));
  return { kind: "set", items };
}

export const queryCommands: readonly CommandDefinition[] = [
  define({
    ...QUERY,
    syntax:
      "FT.SEARCH index query [NOCONTENT] [WITHSCORES] [VERBATIM] [RETURN count field [AS name] ...] [SORTBY field [ASC | DESC]] [LIMIT offset count] [HIGHLIGHT [FIELDS count field ...] [TAGS open close]] [SUMMARIZE [FIELDS count field ...] [FRAGS count] [LEN words] [SEPARATOR text]] [INKEYS count key ...] [INFIELDS count field ...] [SLOP words] [INORDER] [LANGUAGE language] [SCORER scorer] [PARAMS count name value ...] [DIALECT dialect]",
    arity: -3,
    summary:
      "Returns the number of keys that match a query, and by default the ten with the highest scores. Keys that the user may not read do not count.",
    examples: [
      ...BOOKS,
      ["FT.SEARCH books machine NOCONTENT SORTBY year DESC", '1) (integer) 2\n2) "book:2"\n3) "book:1"'],
      [
        'FT.SEARCH books "mach* @genre:{novel} @year:[1800 1900]" RETURN 1 title',
        '1) (integer) 1\n2) "book:1"\n3) 1) "title"\n   2) "The Time Machine"',
      ],
    ],
    run: search,
  }),
  define({
    ...QUERY,
    syntax:
      "FT.AGGREGATE index query [VERBATIM] [ADDSCORES] [LOAD <* | count field [AS name] ...>] [GROUPBY count property ... [REDUCE function count argument ... [AS name]] ...] [SORTBY count property [ASC | DESC] ... [MAX count]] [APPLY expression AS name] [FILTER expression] [LIMIT offset count] [PARAMS count name value ...] [DIALECT dialect]",
    arity: -3,
    summary:
      "Makes a row of each key that matches a query, and passes the rows through the steps in their order. Each step can occur several times.",
    examples: [
      ...BOOKS,
      [
        'FT.AGGREGATE books * FILTER "@year > 1900" GROUPBY 1 @genre REDUCE COUNT 0 AS books',
        '1) (integer) 1\n2) 1) "genre"\n   2) "essay"\n   3) "books"\n   4) "1"',
      ],
    ],
    run: aggregate,
  }),
  define({
    ...QUERY,
    syntax: "FT.EXPLAIN index query [option ...]",
    arity: -3,
    summary: "Returns the tree of a query as text. It has the options of FT.SEARCH.",
    examples: [CREATE_BOOKS, ["FT.EXPLAIN books machines", '"WORD @title machines stem machin\\n"']],
    run: explainSearch,
  }),
  define({
    ...QUERY,
    syntax: "FT.TAGVALS index field",
    arity: 3,
    summary: "Returns the different tags of a field.",
    examples: [...BOOKS, ["FT.TAGVALS books genre", '1) "essay"\n2) "novel"']],
    run: tagValues,
  }),
];
