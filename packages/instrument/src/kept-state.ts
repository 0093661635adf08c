// Finds functions that change a variable or a container of the top level. Such state outlives a command and differs between replicas,
// for example after a restart. The counts would then differ too, and a command near a limit would split the cluster.
//
// The search cannot see state inside an object that changes itself, or inside a closure. The tests that compare counts find that.
// At run time, `guards.ts` of `@quorate/counters` refuses top-level iterators, and registers regular expressions to be reset.
// A module of `defineModule` needs none of that, because `realm.ts` prevents state. There, this search only explains a mistake.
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
 * with the place and the variable's name.
 */
export function findKeptState(program: Program, found: (node: Node, name: string) => void): void {
  const kept = new Set<string>();
  const containers = new Set<string>();
  const records = new Set<string>();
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
        if (id.type === "Identifier" && init?.type === "ObjectExpression") records.add(name);
      }
    }
  }
  const visit = (node: Node, locals: ReadonlySet<string> | undefined): void => {
    const names = node.type === "CallExpression" ? containers : kept;
    if (locals !== undefined)
      for (const name of changedBy(node, records)) if (names.has(name) && !locals.has(name)) found(node, name);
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

/** Returns the names of the variables, functions and classes in the scope of a file's top level. */
export function topLevelNamesOf(program: Program): ReadonlySet<string> {
  const names = program.body.map(declarationOf).flatMap((node) => {
    if (node.type === "ClassDeclaration" || node.type === "FunctionDeclaration") return namesIn(node.id);
    return node.type === "VariableDeclaration" && node.kind !== "var" ? node.declarations.flatMap(declaredBy) : [];
  });
  return new Set([...names, ...hoistedIn(program)]);
}

/** Returns the names that `var` declares outside of functions, also in blocks. The compiler's own variables are left out. */
function hoistedIn(node: Node): readonly string[] {
  if (isFunction(node) || node.type === "StaticBlock") return [];
  if (node.type !== "VariableDeclaration" || node.kind !== "var") return childrenOf(node).flatMap(hoistedIn);
  return node.declarations.flatMap(({ id, init }) => namesIn(id).filter((name) => init || !isTemporary(name)));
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

function changedBy(node: Node, records: ReadonlySet<string>): readonly string[] {
  const target = targetOf(node);
  if (target?.type !== "MemberExpression") return namesIn(target);
  // Code may set `lastIndex` of a regular expression. Quorate's own modules set it before each use, and for other modules each
  // unit of work resets it.
  const isOfRecord = target.object.type === "Identifier" && records.has(target.object.name);
  return propertyOf(target) === "lastIndex" && !isOfRecord ? [] : [rootOf(target) ?? ""];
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
