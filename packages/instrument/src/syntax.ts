// Helper functions that inspect the syntax tree of a file.
import type { AnyNode, Expression, Function as FunctionNode, Program } from "acorn";

export type Node = AnyNode;

export function childrenOf(node: Node): Node[] {
  const children: Node[] = [];
  for (const value of Object.values(node)) {
    if (Array.isArray(value)) for (const each of value) if (each !== null) children.push(each);
    if (typeof value?.type === "string") children.push(value);
  }
  return children;
}

export function walk(node: Node, visit: (node: Node) => void): void {
  visit(node);
  for (const child of childrenOf(node)) walk(child, visit);
}

export const isFunction = (node: Node): node is Node & FunctionNode =>
  node.type === "ArrowFunctionExpression" || node.type === "FunctionExpression" || node.type === "FunctionDeclaration";

/** Whether a name has the form that the compiler gives its temporary variables. */
export const isTemporary = (name: string): boolean => /^_[a-z]+\d*$/.test(name);

/** Returns the names of the variables that an identifier or a destructuring pattern declares or assigns. */
export function namesIn(pattern: Node | null | undefined): string[] {
  switch (pattern?.type) {
    case "Identifier":
      return [pattern.name];
    case "ArrayPattern":
      return pattern.elements.flatMap(namesIn);
    case "ObjectPattern":
      return pattern.properties.flatMap((each) => namesIn(each.type === "Property" ? each.value : each));
    case "AssignmentPattern":
      return namesIn(pattern.left);
    case "RestElement":
      return namesIn(pattern.argument);
    default:
      return [];
  }
}

/**
 * Returns the variable names that a syntax node declares directly, such as a function's name and parameters. Declarations in the
 * node's body are not included.
 */
export function declaredBy(node: Node): string[] {
  if (isFunction(node)) return [...namesIn(node.id), ...node.params.flatMap(namesIn)];
  if (node.type === "VariableDeclarator" || node.type === "ClassDeclaration") return namesIn(node.id);
  if (node.type === "ClassExpression") return namesIn(node.id);
  if (node.type === "CatchClause") return namesIn(node.param);
  return node.type === "ImportDeclaration" ? node.specifiers.map(({ local }) => local.name) : [];
}

/** All names that are declared anywhere inside a node. */
export function declaredIn(root: Node): Set<string> {
  const names = new Set<string>();
  walk(root, (node) => {
    for (const name of declaredBy(node)) names.add(name);
  });
  return names;
}

/** Whether an identifier names a variable, and not a property or a label. */
export function isReference(node: Node, parent: Node): boolean {
  switch (parent.type) {
    case "MemberExpression":
      return parent.computed || parent.object === node;
    case "Property":
    case "MethodDefinition":
    case "PropertyDefinition":
      return parent.computed || parent.value === node;
    default:
      return !/^(Labeled|Break|Continue)Statement$|Specifier$|^MetaProperty$|^ExportAllDeclaration$/.test(parent.type);
  }
}

/** Returns the name of the variable at the start of a chain of property accesses: `a` for `a.b[c].d`. */
export function rootOf(node: Node): string | undefined {
  if (node.type === "MemberExpression") return rootOf(node.object);
  return node.type === "Identifier" ? node.name : undefined;
}

/**
 * Whether an expression is a variable or a chain of properties such as `this.a.b`. The inserted counting code may safely evaluate
 * such an expression a second time.
 */
export function isPure(node: Node): boolean {
  if (node.type === "MemberExpression") return !node.computed && isPure(node.object);
  return node.type === "Identifier" || node.type === "ThisExpression";
}

/** The name of a property that is written with a dot, or as a string in brackets. */
export function propertyOf(node: Node): string | undefined {
  if (node.type !== "MemberExpression") return undefined;
  const { computed, property } = node;
  if (computed) return property.type === "Literal" && typeof property.value === "string" ? property.value : undefined;
  return property.type === "Identifier" ? property.name : undefined;
}

/** Whether the value of an expression is certainly not a string. `variables` are known to hold no string. */
export function isNoString(node: Node, variables: ReadonlySet<string>): boolean {
  const both = (one: Node, other: Node): boolean => isNoString(one, variables) && isNoString(other, variables);
  switch (node.type) {
    case "Literal":
      return typeof node.value !== "string";
    case "Identifier":
      return variables.has(node.name);
    case "BinaryExpression":
      return node.operator !== "+" || both(node.left, node.right);
    case "ConditionalExpression":
      return both(node.consequent, node.alternate);
    case "UnaryExpression":
      return node.operator !== "typeof";
    case "UpdateExpression":
      return true;
    case "MemberExpression":
      return propertyOf(node) === "length";
    case "CallExpression":
      return rootOf(node.callee) === "Math" || propertyOf(node.callee) === "charCodeAt";
    default:
      return false;
  }
}

/**
 * Returns the variables inside a statement that never hold a string, such as loop counters. Operators on them need no charge for
 * the length of a string.
 */
export function variablesWithoutStrings(statement: Program["body"][number]): ReadonlySet<string> {
  const values = new Map<string, (Expression | undefined)[]>();
  const note = (names: readonly string[], value?: Expression | null): void => {
    for (const name of names) values.set(name, [...(values.get(name) ?? []), value ?? undefined]);
  };
  const variables = new Set<string>();
  walk(statement, (node) => {
    if (node.type === "VariableDeclarator" && node.id.type === "Identifier") {
      variables.add(node.id.name);
      note([node.id.name], node.init);
    } else if (node.type === "AssignmentExpression") {
      if (/^(=|\+=|\|\|=|&&=|\?\?=)$/.test(node.operator))
        note(namesIn(node.left), node.left.type === "Identifier" ? node.right : undefined);
    } else if (node.type === "ForOfStatement" || node.type === "ForInStatement") note(namesIn(node.left));
    else note(declaredBy(node));
  });
  // Each removal can disqualify other variables.
  for (let size = -1; size !== variables.size;) {
    size = variables.size;
    for (const name of variables)
      if (!values.get(name)!.every((value) => value !== undefined && isNoString(value, variables)))
        variables.delete(name);
  }
  return variables;
}
