// Model of a list, for the search. It is empty at first. A state is a node in the tree of all lists, so that the cost of a step does
// not depend on the length of the list. Each node counts the reads that it or a longer list can answer: a list that makes a read
// impossible is never built.
import { type Value, valueText } from "../history/event.ts";
import type { Operation } from "../history/operation.ts";
import type { Interval, Model } from "./search.ts";

/** Returns the elements of the list that a read returned, as texts, or undefined if the value is not a list. */
export function listRead(value: Value): readonly string[] | undefined {
  if (value === null) return [];
  return Array.isArray(value) ? (value as readonly Value[]).map(valueText) : undefined;
}

/**
 * Returns the operations on a list that the linearizability search must order, each with the interval in which it can take
 * effect. An append with an unknown outcome is left out if no read contains its element. If a read contains the element and no
 * other append wrote it, the append's interval ends when the first such read completes.
 */
export function listIntervals(
  operations: readonly Operation[],
): readonly { readonly operation: Operation; readonly interval: Interval }[] {
  const appends = new Map<string, number>();
  const observed = new Map<string, number>();
  for (const { f, value, outcome, end } of operations) {
    if (f === "append" && outcome !== "fail") {
      const element = valueText(value);
      appends.set(element, (appends.get(element) ?? 0) + 1);
    } else if (f === "read" && outcome === "ok") {
      for (const element of listRead(value) ?? []) {
        const earlier = observed.get(element);
        if (earlier === undefined || earlier > end) observed.set(element, end);
      }
    }
  }
  return operations.flatMap((operation) => {
    const { f, value, outcome, start, end } = operation;
    if (outcome === "fail") return [];
    if (outcome === "ok") return [{ operation, interval: { start, end } }];
    if (f === "read") return [];
    const element = valueText(value);
    const latest = observed.get(element);
    if (latest === undefined) return [];
    const alone = appends.get(element) === 1 && latest > start;
    return [{ operation, interval: { start, end: alone ? latest : Number.POSITIVE_INFINITY } }];
  });
}

/**
 * The marker for an operation that returned no list: an append, or a read that returned another kind of value. For every other
 * operation, the model stores the number of the node that stands for the returned list in a prefix tree of all lists that were
 * read.
 */
const NO_NODE = -1;
/**
 * The special state that the model of a list has once the linearizability search has placed all reads in its order. No remaining
 * operation can see the content of the list then, so this one state stands for every content.
 */
const UNREAD = -2;

export class ListModel implements Model {
  readonly initial: number = 0;
  readonly #children: Map<string, number>[] = [new Map()];
  /**
   * For each node in the tree of possible lists, the number of reads that returned the node's list, or a longer list that begins
   * with it.
   */
  readonly #readsBelow: number[] = [0];
  /**
   * For each operation, the node in the tree of possible lists that stands for the list that it read. It is `NO_NODE` if the
   * operation did not read a list.
   */
  readonly #answers: readonly number[];
  /** For each operation, the element that it appends, or undefined for a read. */
  readonly #elements: readonly (string | undefined)[];
  #readsLeft = 0;

  constructor(operations: readonly Operation[], _intervals: readonly Interval[]) {
    this.#elements = operations.map(({ f, value }) => (f === "append" ? valueText(value) : undefined));
    this.#answers = operations.map(({ f, value }) => (f === "append" ? NO_NODE : this.#plant(value)));
  }

  step(state: number, operation: number): number {
    const element = this.#elements[operation];
    if (element === undefined) return this.#answers[operation] === state ? state : -1;
    const child = this.#child(state, element);
    return this.#readsLeft > this.#readsBelow[child]! ? -1 : child;
  }

  harmless(_state: number, operation: number): boolean {
    return this.#elements[operation] === undefined || this.#readsLeft === 0;
  }

  classOf(operation: number): string {
    return this.#elements[operation] ?? "";
  }

  canonical(state: number): number {
    return this.#readsLeft === 0 ? UNREAD : state;
  }

  enter(operation: number): void {
    if (this.#elements[operation] === undefined) this.#readsLeft--;
  }

  leave(operation: number): void {
    if (this.#elements[operation] === undefined) this.#readsLeft++;
  }

  #plant(value: Value): number {
    this.#readsLeft++;
    const elements = listRead(value);
    if (elements === undefined) return NO_NODE;
    let node = this.initial;
    this.#readsBelow[node] = this.#readsBelow[node]! + 1;
    for (const element of elements) {
      node = this.#child(node, element);
      this.#readsBelow[node] = this.#readsBelow[node]! + 1;
    }
    return node;
  }

  #child(node: number, element: string): number {
    const known = this.#children[node]!.get(element);
    if (known !== undefined) return known;
    const child = this.#children.push(new Map()) - 1;
    this.#readsBelow.push(0);
    this.#children[node]!.set(element, child);
    return child;
  }
}
