// Finds functions that change a variable or a container of the top level. Such state outlives a command and differs between replicas,
// for example after a restart. The counts would then differ too, and a command near a limit would split the cluster.
//
// The search cannot see state inside an object that changes itself, or inside a closure. The tests that compare counts find that.
// For iterators and regular expressions, `guards.ts` of `@quorate/counters` checks the values themselves.
import type { Program } from "acorn";
import {
  childrenOf,
  declaredBy,
  declaredIn,
  isFunction,
  isTemporary,
  type Node,
  namesIn,
  propertyOf,
  rootOf,
} from "./syntax.ts";
import { CHANGING_METHODS } from "./table.ts";

/**
 * Finds each place where a function changes a top-level variable of the file, or a collection in such a variable. Calls `found`
 * with the place and the variable's name. Unless the file has guards, it may set `lastIndex` of a regular expression, as a scanner
 * does before each use.
 */
export function findKeptState(program: Program, hasGuards: boolean, found: (node: Node, name: string) => void): void {
  const kept = new Set<string>();
  const containers = new Set<string>();
  for (const statement of program.body) {
    const node = declarationOf(statement);
    if (node.type === "ClassDeclaration" || node.type === "FunctionDeclaration")
      for (const name of namesIn(node.id)) kept.add(name);
    if (node.type === "ImportDeclaration") for (const name of declaredBy(node)) kept.add(name);
    if (node.type !== "VariableDeclaration") continue;
    for (const { id, init } of node.declarations) {
      if (node.kind === "var" && !init && isTemporary(namesIn(id)[0]!)) continue;
      if (node.kind === "const" && isScratch(init)) continue;
      for (const name of namesIn(id)) {
        kept.add(name);
        if (!isOwnObject(init)) containers.add(name);
      }
    }
  }
  const visit = (node: Node, locals: ReadonlySet<string> | undefined): void => {
    const names = node.type === "CallExpression" ? containers : kept;
    if (locals !== undefined)
      for (const name of changedBy(node, hasGuards)) if (names.has(name) && !locals.has(name)) found(node, name);
    const inner = locals ?? (isFunction(node) ? localsOf(node) : undefined);
    for (const child of childrenOf(node)) visit(child, inner);
  };
  visit(program, undefined);
}

/** Returns a top-level statement without its `export`. */
function declarationOf(statement: Node): Node {
  const isExport = statement.type === "ExportNamedDeclaration" || statement.type === "ExportDefaultDeclaration";
  return (isExport && statement.declaration) || statement;
}

/** Returns the names of the variables, functions and classes that the top level of a file declares. */
export function topLevelNamesOf(program: Program): readonly string[] {
  return program.body.map(declarationOf).flatMap((node) => {
    if (node.type === "ClassDeclaration" || node.type === "FunctionDeclaration") return namesIn(node.id);
    if (node.type !== "VariableDeclaration") return [];
    const names = node.declarations.flatMap(({ id }) => namesIn(id));
    return node.kind === "var" ? names.filter((name) => !isTemporary(name)) : names;
  });
}

function localsOf(node: Node): ReadonlySet<string> {
  const names = declaredIn(node);
  if (node.type === "FunctionDeclaration" && node.id !== null) names.delete(node.id.name);
  return names;
}

/**
 * Whether a top-level variable is initialized with a new typed array. Such an array is allowed, because it counts as a scratch
 * buffer and not as state that outlives a command: it has a fixed size, and code overwrites it before each use.
 */
const isScratch = (init: Node | null | undefined): boolean =>
  init?.type === "NewExpression" && /^\w+\dArray$/.test(rootOf(init.callee) ?? "");

/**
 * Whether the initializer of a variable is a `new` expression for a class other than an array, map or set. The check for state
 * that is kept between commands does not treat a call of `set` or `add` on such an object as a change of the variable. That
 * method may change something else, such as a record in the store.
 */
const isOwnObject = (init: Node | null | undefined): boolean =>
  init?.type === "NewExpression" && !/(Array|Map|Set)$/.test(rootOf(init.callee) ?? "");

function changedBy(node: Node, hasGuards: boolean): readonly string[] {
  const target = targetOf(node);
  if (target === undefined || (!hasGuards && propertyOf(target) === "lastIndex")) return [];
  return target.type === "MemberExpression" ? [rootOf(target) ?? ""] : namesIn(target);
}

function targetOf(node: Node): Node | undefined {
  if (node.type === "AssignmentExpression") return node.left;
  if (node.type === "UpdateExpression" || (node.type === "UnaryExpression" && node.operator === "delete"))
    return node.argument;
  if (node.type !== "CallExpression") return undefined;
  const method = propertyOf(node.callee) ?? "";
  if (method === "assign" && rootOf(node.callee) === "Object") return node.arguments[0];
  return CHANGING_METHODS.has(method) ? node.callee : undefined;
}
