// Lists the stable declarations of the packages: the exports of their stable entry points, and all types that these exports reach.
// The lists are in the repository, so that each change of a promise shows in a diff. `pack.all.test.ts` compares them with the
// installed packages, and `npm run api` rewrites them.
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { isIdentifier, isSourceFile, isVariableDeclaration, type Node } from "typescript/ast";
import { API, type Checker, ModuleKind, SymbolFlags, type Symbol as TypeSymbol } from "typescript/sync";
import { workspacesOf } from "./workspaces.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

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
    const reached = new Map<Node, string>();
    const exportLists = entries.map(({ specifier, file }) => {
      const symbols = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!);
      for (const symbol of symbols) reach(checker, symbol, reached);
      const lines = symbols.map((symbol) => `    ${symbol.name}\n`).toSorted();
      return `exports of "${specifier}":\n${lines.join("")}`;
    });
    const declarations = [...reached]
      .map(([node, name]) => ({ name, code: codeOf(node), hasComment: (node.jsDoc?.length ?? 0) > 0 }))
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
const OWN_FILE = /\/node_modules\/(quorate|@quorate\/[^/]+)\/dist\//;

/** Adds the statements that declare a symbol to `reached`, with the symbol's name, and then the statements that they refer to. */
function reach(checker: Checker, symbol: TypeSymbol, reached: Map<Node, string>): void {
  const target = symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  for (const handle of target.declarations.filter(({ path }) => OWN_FILE.test(path))) {
    const node = handle.resolve()!;
    const statement = isVariableDeclaration(node) ? node.parent.parent : node;
    // Members and parameters are listed as parts of their statement.
    if (isSourceFile(statement) || !isSourceFile(statement.parent) || reached.has(statement)) continue;
    reached.set(statement, target.name);
    for (const used of checker.getSymbolAtLocation(identifiersIn(statement))) if (used) reach(checker, used, reached);
  }
}

const identifiersIn = (node: Node): Node[] =>
  isIdentifier(node) ? [node] : [...node.childrenIter()].flatMap(identifiersIn);

/** Returns the text of a statement without its comments and private members, which may change freely. */
const codeOf = (statement: Node): string =>
  statement
    .getText()
    .replace(/\/\*\*[\s\S]*?\*\/\s*|^ *(#private;|private .*)\n/gm, "")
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

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const project = mkdtempSync(join(tmpdir(), "quorate-api-"));
  try {
    writeDeclarations(project);
    for (const each of STABLE_PACKAGES) {
      const { names, text, undocumented } = stableApiOf(project, each);
      writeFileSync(join(ROOT, each.list), text);
      console.log(`${each.list}: ${names.length} declarations`);
      if (undocumented.length === 0) continue;
      console.error(`These stable declarations of ${each.name} need a doc comment: ${undocumented.join(", ")}`);
      process.exitCode = 1;
    }
  } finally {
    rmSync(project, { recursive: true, force: true });
  }
}
