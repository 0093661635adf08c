// Finds the optional calls `value.method?.(…)`, so that they get the same price as `value.method(…)`.
//
// The compiler has already expanded such a call into `(_a = value.method) == null ? void 0 : _a.call(value, …)`.
import type { CallExpression, MemberExpression } from "acorn";
import { childrenOf, declaredBy, isFunction, isTemporary, type Node, propertyOf, walk } from "./syntax.ts";

/**
 * Maps each call `_a.call(value, …)` that stands for an optional call to the expression `value.method`. Calls `broken` with each
 * call that the compiler has expanded wrongly.
 */
export function optionalCallsIn(root: Node, broken: (node: Node) => void): ReadonlyMap<Node, MemberExpression> {
  const calls = new Map<Node, MemberExpression>();
  walk(root, (node) => {
    if (node.type !== "ConditionalExpression" || node.test.type !== "BinaryExpression") return;
    const { left: saved, operator } = node.test;
    if (operator !== "==" || saved.type !== "AssignmentExpression") return;
    const variable = spellingOf(saved) ?? "";
    const call = isTemporary(variable) ? firstCallOf(node.alternate, variable) : undefined;
    const receiver = spellingOf(call?.arguments[0]);
    if (call === undefined || receiver === undefined) return;
    const callee = endOf(saved.right);
    // `value.method?.call(other)` expands in the same way, but calls the method on another value.
    if (callee.type === "MemberExpression" && spellingOf(callee.object) === receiver) calls.set(call, callee);
    // In the default value of a parameter, esbuild declares the receiver of `a.b?.c?.()` in a function that ends before the call.
    else if (
      callee.type === "CallExpression" &&
      isFunction(callee.callee) &&
      declaredBy(callee.callee).includes(receiver)
    )
      broken(call);
  });
  return calls;
}

/** Like `rootOf`, for a chain that the compiler has expanded into `(_a = value.part).method`. */
export function rootOfExpanded(chain: Node): string | undefined {
  if (chain.type === "MemberExpression") return rootOfExpanded(chain.object);
  if (chain.type === "AssignmentExpression") return rootOfExpanded(chain.right);
  return chain.type === "Identifier" ? chain.name : undefined;
}

/** Returns the last link of a chain. In `a?.b?.()`, the chain `a?.b` is itself expanded. */
const endOf = (chain: Node): Node => (chain.type === "ConditionalExpression" ? endOf(chain.alternate) : chain);

/** Returns the text with which the compiler repeats the value of a variable, a literal, `this` or `(_a = value)`. */
function spellingOf(node: Node | undefined): string | undefined {
  if (node?.type === "AssignmentExpression") return spellingOf(node.left);
  if (node?.type === "ThisExpression") return "this";
  if (node?.type === "Literal") return node.raw;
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
