// Moves the code of each chunk of a bundle into a function, so that V8 can treat its top-level names as constants.
//
// esbuild declares those names with `var` or `function`. At the top level of a module, V8 assumes that such a name may change, as it
// does for each import. Optimized code then loads and checks each constant, class and callee at each use. Inside a function, V8 sees
// that a name is never assigned again.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type AnyNode, type ExportSpecifier, type Identifier, type ImportDeclaration, type Node, parse } from "acorn";

export function scopeChunks(folder: string): void {
  for (const name of readdirSync(folder).filter((each) => each.endsWith(".mjs")))
    writeFileSync(join(folder, name), scoped(readFileSync(join(folder, name), "utf8")));
}

/**
 * Returns a chunk whose code is in a function. The imports become its parameters, and the exports its result. That copies their
 * values once, which is correct because esbuild's chunks form no cycles, and because this function refuses an export that changes.
 *
 * All code keeps its line, and after the first line also its column. So the source map stays valid.
 */
export function scoped(code: string): string {
  const { body } = parse(code, { ecmaVersion: "latest", sourceType: "module" });
  const exports = body.find((node) => node.type === "ExportNamedDeclaration");
  // Only the entry has code and no exports. It runs once, and uses `await` at its top level.
  if (exports === undefined) return code;
  const imports = body.filter((node) => node.type === "ImportDeclaration");
  const parameters = imports.flatMap(({ specifiers }) => specifiers.map(localNameOf));
  const results = exports.specifiers.map(localNameOf);
  const assigned = assignedInFunctions(body);
  const changing = results.find((name) => assigned.has(name));
  if (changing !== undefined)
    throw new Error(`the exported variable ${changing} changes; export an object or a function instead`);

  const textOf = ({ start, end }: Node): string => code.slice(start, end);
  let inner = "";
  let at = 0;
  for (const statement of [...imports, exports]) {
    inner += code.slice(at, statement.start) + blank(textOf(statement));
    at = statement.end;
  }
  const aliases = results.map((_, place) => `$export${place}`);
  return [
    `const [${aliases}] = (function (${parameters}) { ${inner}`,
    `return [${results}]; })(${parameters});`,
    ...imports.map(textOf),
    `export { ${exports.specifiers.map(({ exported }, place) => `${aliases[place]} as ${textOf(exported)}`)} };`,
    code.slice(at),
  ].join("\n");
}

const localNameOf = ({ local }: ImportDeclaration["specifiers"][number] | ExportSpecifier): string =>
  (local as Identifier).name;

const blank = (text: string): string => Array.from(text.split("\n"), (line) => " ".repeat(line.length)).join("\n");

/** The kinds of nodes whose code can run after the chunk has loaded. */
const DEFERRED = new Set(["FunctionDeclaration", "FunctionExpression", "ArrowFunctionExpression", "ClassBody"]);

/** Returns the names that functions assign. It ignores scopes, because esbuild gives no inner variable a top-level name. */
function assignedInFunctions(statements: readonly AnyNode[]): ReadonlySet<string> {
  const names = new Set<string>();
  const visit = (node: AnyNode, isDeferred: boolean): void => {
    if (isDeferred) for (const name of namesIn(targetOf(node))) names.add(name);
    const areChildrenDeferred = isDeferred || DEFERRED.has(node.type);
    for (const child of Object.values(node).flat())
      if (typeof child === "object" && child !== null) visit(child, areChildrenDeferred);
  };
  for (const statement of statements) visit(statement, false);
  return names;
}

/** Returns the target of a node that assigns variables. */
function targetOf(node: AnyNode): AnyNode | undefined {
  switch (node.type) {
    case "AssignmentExpression":
    case "ForInStatement":
    case "ForOfStatement":
      return node.left;
    case "UpdateExpression":
      return node.argument;
    default:
      return undefined;
  }
}

function namesIn(target: AnyNode | null | undefined): string[] {
  switch (target?.type) {
    case "Identifier":
      return [target.name];
    case "ArrayPattern":
      return target.elements.flatMap(namesIn);
    case "ObjectPattern":
      return target.properties.flatMap((property) => namesIn(property.type === "Property" ? property.value : property));
    case "AssignmentPattern":
      return namesIn(target.left);
    case "RestElement":
      return namesIn(target.argument);
    default:
      return [];
  }
}
