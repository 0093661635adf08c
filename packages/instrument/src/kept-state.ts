// Finds functions that change a variable or a container of the top level. Such state outlives a command and differs between replicas,
// for example after a restart. The counts would then differ too, and a command near a limit would split the cluster.
//
// The search cannot see state inside an object that changes itself, or inside a closure. The tests that compare counts find that.
import type { Program } from "acorn";
import { childrenOf, declaredBy, declaredIn, isFunction, type Node, namesIn, propertyOf, rootOf } from "./syntax.ts";
import { CHANGING_METHODS } from "./table.ts";

/**
 * Finds each place where a function changes a top-level variable of the file, or a collection in such a variable. Calls `found`
 * with the place and the variable's name.
 */
export function findKeptState(program: Program, found: (node: Node, name: string) => void): void {
  const kept = new Set<string>();
  const containers = new Set<string>();
  for (const statement of program.body) {
    const node = (statement.type === "ExportNamedDeclaration" && statement.declaration) || statement;
    if (node.type === "ClassDeclaration" || node.type === "FunctionDeclaration") kept.add(node.id.name);
    if (node.type === "ImportDeclaration") for (const name of declaredBy(node)) kept.add(name);
    if (node.type !== "VariableDeclaration") continue;
    for (const { id, init } of node.declarations) {
      // The compiler declares its temporary variables like this.
      const isTemporary = node.kind === "var" && !init && /^_[a-z]+\d*$/.test(namesIn(id)[0]!);
      if (isTemporary || (node.kind === "const" && isScratch(init))) continue;
      for (const name of namesIn(id)) {
        kept.add(name);
        if (id.type === "Identifier" && isIterator(init)) found(id, name);
        if (!isOwnObject(init)) containers.add(name);
      }
    }
  }
  const visit = (node: Node, locals: ReadonlySet<string> | undefined): void => {
    const names = node.type === "CallExpression" ? containers : kept;
    if (locals !== undefined)
      for (const name of changedBy(node)) if (names.has(name) && !locals.has(name)) found(node, name);
    const inner = locals ?? (isFunction(node) ? localsOf(node) : undefined);
    for (const child of childrenOf(node)) visit(child, inner);
  };
  visit(program, undefined);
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

/** Whether the initializer of a variable makes a built-in iterator, which each use changes. */
function isIterator(init: Node | null | undefined): boolean {
  if (init?.type !== "CallExpression") return false;
  const method = propertyOf(init.callee) ?? "";
  return method === "matchAll" || (/^(entries|keys|values)$/.test(method) && init.arguments.length === 0);
}

function changedBy(node: Node): readonly string[] {
  const target = targetOf(node);
  // A sticky regular expression gets its position before each use.
  if (target === undefined || propertyOf(target) === "lastIndex") return [];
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
