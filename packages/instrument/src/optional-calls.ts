// Finds the optional calls `value.method?.(…)`, so that a built-in method has the same price there as in `value.method(…)`.
//
// The compiler has already expanded such a call into `(_a = value.method) == null ? void 0 : _a.call(value, …)`.
import type { CallExpression } from "acorn";
import { childrenOf, isTemporary, type Node, propertyOf, walk } from "./syntax.ts";

/** Maps each call `_a.call(value, …)` that stands for an optional call to the name of its method. */
export function optionalCallsIn(root: Node): ReadonlyMap<Node, string> {
  const calls = new Map<Node, string>();
  walk(root, (node) => {
    if (node.type !== "ConditionalExpression" || node.test.type !== "BinaryExpression") return;
    const { left: saved, operator } = node.test;
    if (operator !== "==" || saved.type !== "AssignmentExpression") return;
    const variable = variableOf(saved) ?? "";
    const member = endOf(saved.right);
    const method = propertyOf(member);
    if (!isTemporary(variable) || member.type !== "MemberExpression" || method === undefined) return;
    const call = firstCallOf(node.alternate, variable);
    // `value.method?.call(other)` expands in the same way, but calls the method on another value.
    const receiver = variableOf(member.object);
    if (call !== undefined && receiver !== undefined && receiver === variableOf(call.arguments[0]))
      calls.set(call, method);
  });
  return calls;
}

/** Returns the last link of a chain. In `a?.b?.()`, the chain `a?.b` is itself expanded. */
const endOf = (chain: Node): Node => (chain.type === "ConditionalExpression" ? endOf(chain.alternate) : chain);

/** Returns the name of the variable that holds the value of `value`, `this` or `(_a = value)`. */
function variableOf(node: Node | undefined): string | undefined {
  if (node?.type === "AssignmentExpression") return variableOf(node.left);
  if (node?.type === "ThisExpression") return "this";
  return node?.type === "Identifier" ? node.name : undefined;
}

/** Returns the first call `variable.call(…)` in an expression. */
function firstCallOf(node: Node, variable: string): CallExpression | undefined {
  if (node.type === "CallExpression" && node.callee.type === "MemberExpression") {
    const { object } = node.callee;
    if (object.type === "Identifier" && object.name === variable)
      return propertyOf(node.callee) === "call" ? node : undefined;
  }
  for (const child of childrenOf(node)) {
    const call = firstCallOf(child, variable);
    if (call !== undefined) return call;
  }
  return undefined;
}
