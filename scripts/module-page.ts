// Generates the reference page for the interface between the kernel and a service, from the declarations and their doc comments.
import { readFileSync } from "node:fs";

const SOURCES = new URL("../packages/machine/src/", import.meta.url);

/**
 * The types that the generated reference page for authors of modules describes. For each chapter title, it maps the name of each
 * type to the source file that declares it.
 */
const CHAPTERS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "What a module gets": {
    CommandContext: "run/host.ts",
    Meter: "accounts/budget.ts",
    HostKeys: "run/host.ts",
    HostRecords: "run/host.ts",
    HostDatabases: "run/host.ts",
    HostDerivedIndexes: "run/host.ts",
    Access: "run/host.ts",
    Scripts: "run/scripts.ts",
    Membership: "run/host.ts",
  },
  "What these functions return": {
    Collection: "keys/collection.ts",
    CountedIndex: "keys/counted-index.ts",
    FieldExpiries: "keys/field-expiries.ts",
    DerivedIndexRecords: "keys/derived-indexes.ts",
    Random: "base/random.ts",
    UnpaidWork: "run/host.ts",
  },
  "What a module gives": {
    Module: "run/module.ts",
    CommandFamily: "run/module.ts",
    CommandDefinition: "run/module.ts",
    RecordKind: "run/module.ts",
    DeadlineKind: "run/module.ts",
    CaptureHooks: "run/module.ts",
    ScheduledWork: "run/module.ts",
    WorkSlice: "run/module.ts",
  },
};

/** The source file of each type from which a type on the generated reference page takes members, through `extends` or `Pick`. */
const BASES: Readonly<Record<string, string>> = {
  CommandFacts: "base/command.ts",
  Databases: "keys/databases.ts",
  Keyspace: "keys/keyspace.ts",
  DerivedIndexes: "keys/derived-indexes.ts",
  Records: "accounts/records.ts",
  RecordsName: "accounts/records.ts",
};

interface Member {
  readonly name: string;
  readonly signature: string;
  readonly comment: string;
}

export interface Declaration {
  readonly comment: string;
  readonly members: readonly Member[];
}

const COMMENT = String.raw`(?:/\*\*((?:(?!\*/)[\s\S])*)\*/\n *)?`;
/**
 * Matches one member of an interface or class, with its doc comment. It relies on the formatter, which indents members by two
 * spaces. The captured signature ends before the body or the initial value.
 */
const MEMBER = new RegExp(
  String.raw`^  ${COMMENT}(?!constructor|static|set )(readonly |get |\*)?(\w+)([?(:<][\s\S]*?)(?: \{|;| = [^\n)]*;)$`,
  "gm",
);

const textOf = (comment = ""): string => comment.replace(/ *(\n *\*? *)+/g, " ").trim();

/** Reads the doc comment and the public members of an interface, a class or a `Pick` type from its source file. */
export function declarationOf(name: string, file: string): Declaration {
  const source = readFileSync(new URL(file, SOURCES), "utf8");
  const [, pickComment, base = "", picked] =
    new RegExp(String.raw`^${COMMENT}export type ${name} = Pick<\s*(\w+),([^>]*)>`, "m").exec(source) ?? [];
  if (picked !== undefined) {
    const { members } = declarationOf(base, BASES[base]!);
    const names = [...picked.matchAll(/"(\w+)"/g)].map(([, each]) => each);
    return { comment: textOf(pickComment), members: names.map((each) => members.find(({ name }) => name === each)!) };
  }
  const pattern = String.raw`^${COMMENT}export (?:interface|class) ${name}\b(.*)\{\n([\s\S]*?)^\}`;
  const [, comment, head = "", body] = new RegExp(pattern, "m").exec(source) ?? [];
  if (body === undefined) throw new Error(`${file} does not declare ${name}`);
  const parent = /extends (\w+)/.exec(head)?.[1];
  const own = [...body.matchAll(MEMBER)].map(([, text, prefix, member = "", rest = ""]) => ({
    name: member,
    signature: member + oneLine(prefix === "get " ? rest.slice("()".length) : rest),
    comment: textOf(text),
  }));
  const inherited = parent === undefined ? [] : declarationOf(parent, BASES[parent]!).members;
  return { comment: textOf(comment), members: [...inherited, ...own] };
}

const oneLine = (code: string): string =>
  code
    .replace(/\(\s+/g, "(")
    .replace(/,\s+\)/g, ")")
    .replace(/\s+/g, " ")
    .replaceAll("<Context>", "")
    .replace(/\bContext\b/g, "CommandContext");

export const moduleChapters = (): readonly string[] =>
  Object.entries(CHAPTERS).flatMap(([title, declarations]) => [
    `## ${title}`,
    ...Object.entries(declarations).flatMap(([name, file]) => {
      const { comment, members } = declarationOf(name, file);
      const items = members.map((each) => `- \`${each.signature}\`${each.comment && ` — ${each.comment}`}`);
      return [`### ${name}`, ...(comment === "" ? [] : [comment]), items.join("\n")];
    }),
  ]);
