// Generates the reference page for the interface between the kernel and a service, from the declarations and their doc comments.
import { readFileSync } from "node:fs";

const SOURCES = new URL("../../packages/machine/src/", import.meta.url);

type Published = readonly [file: string, members: string];

/**
 * The part of the interface that applications may use, by chapter and type. All other members are internal. To add a member is a
 * promise (docs/stability.md).
 */
const CHAPTERS: Readonly<Record<string, Readonly<Record<string, Published>>>> = {
  "What a module gets": {
    CommandContext: ["run/host.ts", "time start user random meter access records call"],
    HostRecords: ["run/host.ts", "get range put delete ownerOf setDeadline clearDeadline"],
    Access: ["run/host.ts", "owner"],
    Meter: ["accounts/budget.ts", "step"],
    Random: ["base/random.ts", "below"],
  },
  "What a module gives": {
    Module: ["run/module.ts", "name families records deadlines"],
    CommandFamily: ["run/module.ts", "name title isForTenants commands"],
    CommandDefinition: ["run/module.ts", "name arity flags keys summary syntax examples run"],
    RecordKind: ["run/module.ts", "name hasOwners isForTenants"],
    DeadlineKind: ["run/module.ts", "name runsCommands run discard"],
    Deadline: ["accounts/deadlines.ts", "at id"],
  },
};

/** The source file of each type from which a type on the generated reference page takes members, through `extends` or `Pick`. */
const BASES: Readonly<Record<string, string>> = {
  CommandFacts: "base/command.ts",
  Records: "accounts/records.ts",
  RecordsName: "accounts/records.ts",
  TimerQueueName: "accounts/deadlines.ts",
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
    ...Object.entries(declarations).flatMap(([name, [file, published]]) => {
      const { comment, members } = declarationOf(name, file);
      const items = published.split(" ").map((wanted) => {
        const member = members.find((each) => each.name === wanted);
        if (member === undefined) throw new Error(`${name} in ${file} lacks the published member ${wanted}`);
        return `- \`${member.signature}\`${member.comment && ` — ${member.comment}`}`;
      });
      return [`### ${name}`, ...(comment === "" ? [] : [comment]), items.join("\n")];
    }),
  ]);
