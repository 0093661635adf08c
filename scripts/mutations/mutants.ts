// Generates mutants of a source file. A mutant has one small mistake: it lacks a statement or one side of `&&` or `||`, it has a
// constant in place of a condition, or its comparison is off by one.
import { parseAst } from "vitest/node";

interface Span {
  readonly start: number;
  readonly end: number;
}

/** Replaces the expression between `start` and `end` by `to`. */
export interface Mutant extends Span {
  /** `LINE.N` for the Nth mutant that begins in this line. It does not depend on the sample. */
  readonly name: string;
  readonly to: string;
}

/** The fields of an ESTree node that the generator reads. The type of a node tells which of them it has. */
interface Node extends Span {
  readonly type: string;
  readonly operator: string;
  readonly left: Node;
  readonly right: Node;
  readonly test: Node;
  readonly expression: Node;
}

const NEIGHBOURS: Readonly<Record<string, string>> = { "<": "<=", "<=": "<", ">": ">=", ">=": ">" };
/** Statements that stay: correct code does not need its assertions, and a constructor cannot run without `super`. */
const KEPT = /^(invariant|unreachable|super)\(/;

function* nodesIn(value: unknown): Generator<Node> {
  if (typeof value !== "object" || value === null) return;
  if ("type" in value) yield value as Node;
  for (const child of Object.values(value)) yield* nodesIn(child);
}

/** Returns the mistakes for one node: each is an expression and its replacement. */
function mistakesAt(node: Node, source: string): readonly (readonly [Span, string])[] {
  const textOf = ({ start, end }: Span): string => source.slice(start, end);
  const { type, operator, left, right } = node;
  if (type === "LogicalExpression" && operator !== "??") return [left, right].map((side) => [node, textOf(side)]);
  if (type === "BinaryExpression" && operator in NEIGHBOURS)
    return [[node, `(${textOf(left)}) ${NEIGHBOURS[operator]} (${textOf(right)})`]];
  if (type === "IfStatement" || type === "ConditionalExpression") return ["true", "false"].map((to) => [node.test, to]);
  if (type === "ExpressionStatement" && !KEPT.test(textOf(node))) return [[node.expression, "undefined"]];
  return [];
}

/** Returns all mutants of a TypeScript source, in the order of their positions. */
export function mutantsOf(source: string): Mutant[] {
  const counts = new Map<number, number>();
  return [...nodesIn(parseAst(source, { lang: "ts" }))]
    .flatMap((node) => mistakesAt(node, source))
    .sort(([left], [right]) => left.start - right.start)
    .map(([{ start, end }, to]) => {
      const line = source.slice(0, start).split("\n").length;
      counts.set(line, (counts.get(line) ?? 0) + 1);
      return { name: `${line}.${counts.get(line)}`, start, end, to };
    });
}

/** Returns at most `size` of the mutants, evenly spaced. */
export function sampleOf(mutants: readonly Mutant[], size: number): Mutant[] {
  const length = Math.min(size, mutants.length);
  return Array.from({ length }, (_, at) => mutants[Math.floor((at * mutants.length) / length)]!);
}

export function withMutant(source: string, { start, end, to }: Mutant): string {
  return `${source.slice(0, start)}(${to})${source.slice(end)}`;
}

/**
 * Returns a source that behaves like the original, and appends the name of a mutant as a line to the file `log` when it first
 * evaluates the mutant's expression. A test that never evaluates the expression cannot notice the mutant.
 */
export function withProbes(source: string, mutants: readonly Mutant[], log: string): string {
  const insertions = mutants
    .flatMap(({ name, start, end }) => [
      { at: start, text: `(probeMutant("${name}"), ` },
      { at: end, text: ")" },
    ])
    .sort((left, right) => right.at - left.at);
  const probed = insertions.reduce((rest, { at, text }) => rest.slice(0, at) + text + rest.slice(at), source);
  return `${probed}
function probeMutant(name) {
  if (probeMutant[name]) return;
  probeMutant[name] = true;
  process.getBuiltinModule("node:fs").appendFileSync(${JSON.stringify(log)}, name + "\\n");
}
`;
}
