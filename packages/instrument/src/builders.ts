// Finds the appends `text += part` that need to pay only for the part.
//
// V8 copies the whole text at the first read after an append. A loop that appends and reads therefore takes quadratic time, and a read
// has no price. So an append pays for the whole text, unless it appends to a builder: a local variable whose characters no loop or inner
// function reads. A builder pays once for its first value.
import { childrenOf, declaredBy, isFunction, type Node, namesIn, propertyOf, walk } from "./syntax.ts";

export interface Builders {
  readonly appends: ReadonlySet<Node>;
  /**
   * The expressions that give a string builder its first value, and for which the build must insert a charge by length. A string
   * builder is a local variable that grows with `+=`, and whose characters no loop or inner function reads. Literals and template
   * literals are not listed, because they need no such charge.
   */
  readonly starts: ReadonlySet<Node>;
}

const isRepeated = (node: Node): boolean =>
  isFunction(node) || /^(For|ForIn|ForOf|While|DoWhile)Statement$/.test(node.type);
const isCounted = (value: Node): boolean => value.type === "TemplateLiteral" || value.type === "Literal";

export function buildersIn(root: Node): Builders {
  const appends = new Set<Node>();
  const starts = new Set<Node>();
  walk(root, (block) => {
    if (block.type !== "BlockStatement") return;
    for (const statement of block.body) {
      if (statement.type !== "VariableDeclaration" || statement.kind !== "let") continue;
      for (const declarator of statement.declarations)
        for (const [name, start] of valuesOf(declarator.id, declarator.init))
          for (const append of appendsTo(name, declarator, block)) {
            appends.add(append);
            if (!isCounted(start)) starts.add(start);
          }
    }
  });
  return { appends, starts };
}

/**
 * Returns the variables that a declaration such as `a = 1` or `[a, b] = [1, 2]` initializes, each with the expression of its
 * value.
 */
function valuesOf(target?: Node | null, value?: Node | null): (readonly [string, Node])[] {
  if (target?.type === "Identifier" && value) return [[target.name, value]];
  if (target?.type !== "ArrayPattern" || value?.type !== "ArrayExpression") return [];
  if (value.elements.some((each) => each?.type === "SpreadElement")) return [];
  return target.elements.flatMap((each, at) => valuesOf(each, value.elements[at]));
}

/**
 * Returns the `+=` assignments to the local variable `name` if it is a string builder, and otherwise an empty list. A string
 * builder is a variable that grows with `+=`, and whose characters no loop or inner function reads.
 */
function appendsTo(name: string, declarator: Node, block: Node): readonly Node[] {
  const isUse = (node: Node): boolean => node.type === "Identifier" && node.name === name;
  const appends: Node[] = [];
  const isBuilder = (node: Node, isInLoop: boolean, isInFunction: boolean): boolean => {
    if (declaredBy(node).includes(name)) return node === declarator;
    if (isUse(node)) return !isInLoop;
    if (node.type === "MemberExpression" && isUse(node.object) && propertyOf(node) === "length") return true;
    if (node.type === "MemberExpression" && !node.computed) return isBuilder(node.object, isInLoop, isInFunction);
    if (node.type === "AssignmentExpression" && namesIn(node.left).includes(name)) {
      if (node.operator === "+=") appends.push(node);
      else if (!isUse(node.left) || !isCounted(node.right)) return false;
      return isBuilder(node.right, isInLoop, isInFunction);
    }
    const isLast = !isInFunction && node.type === "ReturnStatement";
    return childrenOf(node).every((child) =>
      isBuilder(child, (isInLoop && !isLast) || isRepeated(node), isInFunction || isFunction(node)),
    );
  };
  return isBuilder(block, false, false) ? appends : [];
}
