// Finds the values of a document that a path selects, in the order of Redis.
import { unreachable } from "@quorate/core";
import type { ByteString } from "@quorate/machine";
import { type Steps, stepBytes, stepName, stepParsing } from "../steps.ts";
import type { Comparison, Condition, Operand, Segment, Selector } from "./path.ts";
import { parseRegex } from "./regex.ts";
import { entriesOf, isContainer, isEqual, isNumber, isObject, type Json } from "./value.ts";

export interface Match {
  readonly value: Json;
  /** The match of the array or object that contains the value. Undefined for the root. */
  readonly parent: Match | undefined;
  readonly key: ByteString | number;
}

/**
 * The steps charged for each value that a JSON path selects. Through the step limit, this charge also bounds the memory that the
 * selected values take.
 */
const MATCH_STEPS = 2;

export function select(root: Json, segments: readonly Segment[], steps: Steps): Match[] {
  steps.step(MATCH_STEPS);
  return new Selection(root, steps).from(root, segments);
}

class Selection {
  readonly #root: Json;
  readonly #steps: Steps;

  constructor(root: Json, steps: Steps) {
    this.#root = root;
    this.#steps = steps;
  }

  from(start: Json, segments: readonly Segment[]): Match[] {
    let matches: Match[] = [{ value: start, parent: undefined, key: 0 }];
    for (const { isRecursive, selectors } of segments) {
      this.#steps.step();
      const found: Match[] = [];
      for (const match of isRecursive ? this.#withDescendants(matches) : matches)
        for (const selector of selectors) this.#apply(selector, match, found);
      matches = found;
    }
    return matches;
  }

  #children(parent: Match): Match[] {
    const { value } = parent;
    if (!isContainer(value)) return [];
    this.#steps.step(MATCH_STEPS * (Array.isArray(value) ? value.length : value.size));
    return Array.from(entriesOf(value), ([key, child]) => {
      // Charge for the name, because a command that changes the match looks the name up again.
      if (typeof key === "string") stepName(this.#steps, key);
      return { value: child, parent, key };
    });
  }

  /**
   * Returns the matched values together with all arrays and objects that are nested in them, for the `..` operator of JSONPath.
   * Nested scalars are left out, because the next part of the path can select nothing inside a scalar.
   */
  #withDescendants(matches: readonly Match[]): Match[] {
    const found: Match[] = [];
    const waiting = matches.toReversed();
    for (let match = waiting.pop(); match !== undefined; match = waiting.pop()) {
      found.push(match);
      for (const child of this.#children(match).reverse()) if (isContainer(child.value)) waiting.push(child);
    }
    return found;
  }

  #apply(selector: Selector, parent: Match, found: Match[]): void {
    this.#steps.step();
    const { value } = parent;
    const add = (key: ByteString | number, child: Json | undefined): void => {
      if (child === undefined) return;
      this.#steps.step(MATCH_STEPS);
      found.push({ value: child, parent, key });
    };
    if (selector.kind === "all" || selector.kind === "filter") {
      for (const child of this.#children(parent))
        if (selector.kind === "all" || this.#holds(selector.condition, child.value)) found.push(child);
    } else if (selector.kind === "name") {
      if (isObject(value)) add(selector.name, value.get(selector.name));
    } else if (Array.isArray(value)) {
      const offset = (index: number): number => (index < 0 ? index + value.length : index);
      if (selector.kind === "index") {
        add(offset(selector.index), value[offset(selector.index)]);
        return;
      }
      const end = Math.min(value.length, offset(selector.end ?? value.length));
      for (let at = Math.max(0, offset(selector.start ?? 0)); at < end; at += selector.stride) add(at, value[at]);
    }
  }

  #holds(condition: Condition, current: Json): boolean {
    this.#steps.step();
    switch (condition.kind) {
      case "or":
      case "and": {
        const decisive = condition.kind === "or";
        for (const part of condition.parts) if (this.#holds(part, current) === decisive) return decisive;
        return !decisive;
      }
      case "not":
        return !this.#holds(condition.part, current);
      case "exists": {
        const { operand } = condition;
        return operand.kind === "literal" ? operand.value === true : this.#valuesOf(operand, current).length > 0;
      }
      case "matches":
      case "compares": {
        const lefts = this.#valuesOf(condition.left, current);
        const rights = this.#valuesOf(condition.right, current);
        return lefts.some((left) => rights.some((right) => this.#relates(condition, left, right)));
      }
      default:
        return unreachable(condition);
    }
  }

  #valuesOf(operand: Operand, current: Json): readonly Json[] {
    if (operand.kind === "literal") return [operand.value];
    return this.from(operand.kind === "$" ? this.#root : current, operand.segments).map(({ value }) => value);
  }

  #relates(condition: Condition & { kind: "matches" | "compares" }, left: Json, right: Json): boolean {
    const steps = this.#steps;
    steps.step();
    const areStrings = typeof left === "string" && typeof right === "string";
    if (condition.kind === "matches") {
      if (areStrings && condition.regex === undefined) stepParsing(steps, right.length);
      return areStrings && (condition.regex ?? parseRegex(right))(left, steps);
    }
    const { operator } = condition;
    if (areStrings) stepBytes(steps, Math.min(left.length, right.length));
    if (areStrings || (isNumber(left) && isNumber(right)))
      return holdsFor(operator, left < right ? -1 : left > right ? 1 : 0);
    return isEqual(left, right, steps) ? holdsFor(operator, 0) : operator === "!=";
  }
}

/**
 * Whether a comparison is true for two values, given their `order`. `order` is negative if the left value is smaller, and 0 if
 * the values are equal.
 */
export function holdsFor(operator: Comparison, order: number): boolean {
  if (operator === "!=") return order !== 0;
  return order === 0 ? operator.endsWith("=") : operator.startsWith(order < 0 ? "<" : ">");
}
