// Lists the stable declarations of the packages: the exports of their stable entry points, and all types that these exports reach.
// The lists are in the repository, so that each change of a promise shows in a diff. `pack.all.test.ts` compares them with the
// installed packages, and `npm run api` rewrites them.
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempDisposableSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isIdentifier, isSourceFile, isVariableDeclaration, type Node } from "typescript/ast";
import { API, type Checker, ModuleKind, SymbolFlags, type Symbol as TypeSymbol } from "typescript/sync";
import { workspacesOf } from "./workspaces.ts";

const ROOT = join(import.meta.dirname, "../..");

export interface StablePackage {
  readonly name: string;
  /** The file with the list, relative to the root of the repository. */
  readonly list: string;
  /** The entry points that are previews or internal. Each other entry point of the manifest is stable. */
  readonly unstable: readonly string[];
}

export const STABLE_PACKAGES: readonly StablePackage[] = [
  { name: "quorate", list: "packages/node/stable-api.txt", unstable: ["./service", "./internals", "./plan"] },
  { name: "@quorate/client", list: "packages/client/stable-api.txt", unstable: ["./light"] },
];

export interface StableApi {
  /** The content of the list. */
  readonly text: string;
  /** The names of all stable declarations. */
  readonly names: readonly string[];
  /** The names of the stable declarations that have no doc comment. */
  readonly undocumented: readonly string[];
}

/** Reads the stable declarations of a package from the `.d.ts` files in the folder `node_modules` of a project. */
export function stableApiOf(project: string, { name, unstable }: Omit<StablePackage, "list">): StableApi {
  const folder = realpathSync(join(project, "node_modules", name));
  const { exports } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  const entries = Object.entries<{ readonly types: string }>(exports)
    .filter(([path]) => !unstable.includes(path))
    .map(([path, { types }]) => ({ specifier: name + path.slice(1), file: join(folder, types) }));
  const api = new API({ cwd: project });
  try {
    const program = api.createProgram(
      entries.map(({ file }) => file),
      { module: ModuleKind.NodeNext, types: [] },
    );
    const { checker } = program.getProject();
    const reached: Reached = new Map();
    const exported = entries.map(({ specifier, file }) => {
      const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
      const values = checker.getPropertiesOfType(checker.getTypeOfSymbol(module)).map(({ name }) => name);
      const origins = checker.getExportsOfModule(module).map((symbol) => reach(checker, symbol, reached));
      return { specifier, values, origins };
    });
    const all = [...reached.values()];
    /** Says which declaration a name stands for, if the name alone does not: it is an alias, or several files declare it. */
    const noteOn = ({ written, name, file }: Origin): string => {
      if (file === undefined) return "";
      if (all.some((other) => other.name === name && other.file !== file)) return `// ${written} is ${name} of ${file}`;
      return written === name ? "" : `// ${written} is ${name}`;
    };
    const exportLists = exported.map(({ specifier, values, origins }) => {
      const lines = origins.map((origin) => {
        const kind = values.includes(origin.written) ? "" : "type ";
        return `    ${`${kind}${origin.written} ${noteOn(origin)}`.trimEnd()}\n`;
      });
      return `exports of "${specifier}":\n${lines.toSorted().join("")}`;
    });
    const declarations = [...reached]
      .map(([node, { name, uses }]) => ({
        name,
        code: [...new Set(uses.map(noteOn).filter((note) => note !== "")), codeOf(node)].join("\n"),
        hasComment: (node.jsDoc?.length ?? 0) > 0,
      }))
      .toSorted((left, right) => (`${left.name} ${left.code}` < `${right.name} ${right.code}` ? -1 : 1));
    const head = `// The ${declarations.length} stable declarations of ${name}. \`npm run api\` writes this file. See docs/stability.md.\n`;
    return {
      text: [head, ...exportLists, ...declarations.map(({ code }) => `${code}\n`)].join("\n"),
      names: declarations.map((each) => each.name),
      undocumented: declarations.filter(({ hasComment }) => !hasComment).map((each) => each.name),
    };
  } finally {
    api.close();
  }
}

/** Matches the files of the workspace's packages. The types of JavaScript and of other packages are no promise of Quorate. */
const OWN_FILE = /\/node_modules\/(?:quorate|@quorate\/[^/]+)\/dist\/([^.]*)/;

/** A name as an export or a reference writes it, and its declaration. Only a declaration in the list has a `file`. */
interface Origin {
  readonly written: string;
  readonly name: string;
  readonly file: string | undefined;
}

/** The stable statements, each with the names that it uses. */
type Reached = Map<Node, { readonly name: string; readonly file: string; readonly uses: Origin[] }>;

/** Adds the statements that declare a symbol to `reached`, and then the statements that they refer to. */
function reach(checker: Checker, symbol: TypeSymbol, reached: Reached): Origin {
  const { declarations, name } = symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  let file: string | undefined;
  for (const handle of declarations.filter(({ path }) => OWN_FILE.test(path))) {
    const node = handle.resolve()!;
    const statement = isVariableDeclaration(node) ? node.parent.parent : node;
    // Members and parameters are listed as parts of their statement.
    if (isSourceFile(statement) || !isSourceFile(statement.parent)) continue;
    file = OWN_FILE.exec(handle.path)![1]!;
    if (reached.has(statement)) continue;
    const uses: Origin[] = [];
    reached.set(statement, { name, file, uses });
    for (const used of checker.getSymbolAtLocation(identifiersIn(statement)))
      if (used) uses.push(reach(checker, used, reached));
  }
  return { written: symbol.name, name, file };
}

const identifiersIn = (node: Node): Node[] =>
  isIdentifier(node) ? [node] : [...node.childrenIter()].flatMap(identifiersIn);

/** Returns the text of a statement without the parts that may change freely: comments, and private fields and methods. */
const codeOf = (statement: Node): string =>
  statement
    .getText()
    .replace(/\/\*\*[\s\S]*?\*\/\s*|^ *(#private;|private (?!constructor).*)\n/gm, "")
    .replace(/^(export )?(declare )?/, "");

/** Writes the `.d.ts` files and the manifests of the packages into a project. That is much faster than a build and an installation. */
function writeDeclarations(project: string): void {
  const tsc = join(ROOT, "scripts/node_modules/typescript/bin/tsc");
  for (const { folder, manifest } of workspacesOf(ROOT).filter(({ manifest }) => manifest.files !== undefined)) {
    const installed = join(project, "node_modules", manifest.name);
    const flags = ["--noCheck", "--emitDeclarationOnly", "--outDir", join(installed, "dist")];
    execFileSync(process.execPath, [tsc, "-p", join(ROOT, folder), ...flags], { stdio: "inherit" });
    copyFileSync(join(ROOT, folder, "package.json"), join(installed, "package.json"));
  }
}

if (import.meta.main) {
  using project = mkdtempDisposableSync(join(tmpdir(), "quorate-api-"));
  writeDeclarations(project.path);
  for (const each of STABLE_PACKAGES) {
    const { names, text, undocumented } = stableApiOf(project.path, each);
    writeFileSync(join(ROOT, each.list), text);
    console.log(`${each.list}: ${names.length} declarations`);
    if (undocumented.length === 0) continue;
    console.error(`These stable declarations of ${each.name} need a doc comment: ${undocumented.join(", ")}`);
    process.exitCode = 1;
  }
}
