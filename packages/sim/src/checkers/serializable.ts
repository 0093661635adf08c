// Checks that transactions are strictly serializable: one order explains every answer, and keeps the order of transactions that did
// not overlap. A graph of dependencies gives short explanations, and decides histories of lists. If registers leave the order
// open, a search follows.
import type { Operation } from "../history/operation.ts";
import { sortDependencies } from "./cycle.ts";
import { type Dependencies, type DependencyKind, findDependencies } from "./dependencies.ts";
import { reduceTransactions, shortestFailingPrefix } from "./reduction.ts";
import { type Interval, search } from "./search.ts";
import { drawTimeline } from "./timeline.ts";
import { readTransaction, stepsOf, type Transaction } from "./transaction.ts";
import { TransactionModel } from "./transaction-model.ts";
import { type ObjectModel, UnsuitableHistoryError, type Verdict } from "./types.ts";

export interface SerializableOptions {
  /** The maximum number of steps of the search for a serial order. If the search needs more, the verdict is `unknown`. */
  readonly budget?: number;
}

export interface SerializableEvidence {
  /**
   * The kind of violation. It is `cycle` for a cycle of dependencies between transactions, and `no-order` if the search has tried
   * every order without success. The other values name what is wrong with a single read: `internal`, `duplicate`,
   * `unwritten-read`, `aborted-read`, `intermediate-read`, `future-read`, `incompatible-order`, `interleaved-writes`.
   */
  readonly anomaly: string;
  /** The transactions that show the anomaly. For a cycle, they are in the order of the cycle. */
  readonly transactions: readonly Operation[];
  /**
   * The edges of a cycle, each with the reason why one transaction comes before the next. `from` and `to` are positions in
   * `transactions`. Empty for other anomalies.
   */
  readonly dependencies: readonly {
    readonly from: number;
    readonly to: number;
    readonly kind: DependencyKind;
    readonly reason: string;
  }[];
  /** The explanations of an anomaly that is not a cycle of dependencies, such as a read of a value that was never written. */
  readonly reasons: readonly string[];
}

const SERIALIZABLE_BUDGET_DEFAULT = 1_000_000;

/**
 * Checks that a history of transactions is strictly serializable. A plain operation on a single key counts as a transaction of
 * its own.
 */
export function checkSerializable(
  operations: readonly Operation[],
  { budget = SERIALIZABLE_BUDGET_DEFAULT }: SerializableOptions = {},
): Verdict<SerializableEvidence> {
  const result = decide(operations, budget);
  if (result.kind === "holds") return { kind: "holds", checked: operations.length };
  if (result.kind === "unknown") {
    const report = `${operations.length} transactions, gave up after ${result.steps} steps`;
    return { kind: "unknown", report };
  }
  const evidence = result.evidence ?? explain(operations, budget);
  return { kind: "violated", evidence, report: printEvidence(evidence) };
}

type Decision =
  | { readonly kind: "holds"; readonly steps: number }
  | { readonly kind: "unknown"; readonly steps: number }
  /**
   * The history is not serializable. `evidence` describes the violation. It is undefined if the violation was found only because
   * the search has tried every order without success.
   */
  | { readonly kind: "violated"; readonly evidence: SerializableEvidence | undefined; readonly steps: number };

function decide(operations: readonly Operation[], budget: number): Decision {
  const objects = objectsOf(operations);
  const read = operations.map((operation) => readTransaction(operation, (key) => objects.get(key)!));
  const fault = read.flatMap(({ faults }) => faults)[0];
  if (fault !== undefined) {
    const evidence = {
      anomaly: "internal",
      transactions: [fault.operation],
      dependencies: [],
      reasons: [fault.reason],
    };
    return { kind: "violated", evidence, steps: 0 };
  }
  const transactions = read.map(({ transaction }) => transaction);
  const dependencies = findDependencies(transactions);
  const evidence = faultEvidence(operations, dependencies) ?? cycleEvidence(operations, dependencies);
  if (evidence !== undefined) return { kind: "violated", evidence, steps: 0 };
  if (dependencies.complete) return { kind: "holds", steps: 0 };
  const placed = placeTransactions(transactions);
  const intervals = placed.map(({ interval }) => interval);
  const nodes = placed.map(({ at }) => at);
  const model = new TransactionModel(
    nodes.map((at) => transactions[at]!),
    intervals,
    nodes,
    { edges: dependencies.edges, transactionCount: transactions.length },
  );
  const { kind, steps } = search(intervals, model, budget);
  if (kind === "possible") return { kind: "holds", steps };
  return kind === "exhausted" ? { kind: "unknown", steps } : { kind: "violated", evidence: undefined, steps };
}

function objectsOf(operations: readonly Operation[]): ReadonlyMap<string, ObjectModel> {
  const objects = new Map<string, ObjectModel | undefined>();
  for (const operation of operations) {
    for (const [f, key] of stepsOf(operation)) {
      const known = objects.get(key);
      const asked = f === "r" ? known : f === "w" ? "register" : "list";
      if (known !== undefined && asked !== known) {
        throw new UnsuitableHistoryError(operation.start, `key ${JSON.stringify(key)} is both written and appended to`);
      }
      objects.set(key, asked);
    }
  }
  // A key without writes is a list if a read returned one.
  for (const operation of operations) {
    for (const [, key, value] of stepsOf(operation)) {
      if (objects.get(key) === undefined && Array.isArray(value)) objects.set(key, "list");
    }
  }
  return new Map([...objects].map(([key, object]) => [key, object ?? "register"]));
}

/**
 * Returns the transactions that the search for a serial order must include, each with the interval in which it can take effect. A
 * transaction with an unknown outcome is included only if another one read a value that it wrote. If no other transaction can
 * have written that value, its interval ends when the first such reader completes.
 */
function placeTransactions(
  transactions: readonly Transaction[],
): readonly { readonly at: number; readonly interval: Interval }[] {
  const writers = new Map<string, number>();
  const foundBefore = new Map<string, number>();
  const name = (key: string, value: string): string => JSON.stringify([key, value]);
  for (const { operation, views } of transactions) {
    if (operation.outcome === "fail") continue;
    for (const [key, { object, found, wrote }] of views) {
      for (const value of wrote) writers.set(name(key, value), (writers.get(name(key, value)) ?? 0) + 1);
      for (const value of found ?? []) {
        const earlier = foundBefore.get(name(key, value)) ?? Number.POSITIVE_INFINITY;
        foundBefore.set(name(key, value), Math.min(earlier, operation.end));
        if (object === "register" && value === "null") writers.set(name(key, value), 2);
      }
    }
  }
  return transactions.flatMap(({ operation, views }, at) => {
    const { start, end, outcome } = operation;
    if (outcome === "fail") return [];
    if (outcome === "ok") return [{ at, interval: { start, end } }];
    const written = [...views].flatMap(([key, { wrote }]) => wrote.map((value) => name(key, value)));
    const found = written.filter((value) => foundBefore.has(value));
    if (found.length === 0) return [];
    let latest = Number.POSITIVE_INFINITY;
    for (const value of found) if (writers.get(value) === 1) latest = Math.min(latest, foundBefore.get(value)!);
    return [{ at, interval: { start, end: latest > start ? latest : Number.POSITIVE_INFINITY } }];
  });
}

function faultEvidence(operations: readonly Operation[], { faults }: Dependencies): SerializableEvidence | undefined {
  const [fault] = faults;
  if (fault === undefined) return undefined;
  const { anomaly, reason } = fault;
  const transactions = fault.transactions.map((at) => operations[at]!);
  return { anomaly, transactions, dependencies: [], reasons: [reason] };
}

function cycleEvidence(operations: readonly Operation[], { edges }: Dependencies): SerializableEvidence | undefined {
  const sorted = sortDependencies(edges, operations.length);
  if (sorted.kind === "order") return undefined;
  const { cycle } = sorted;
  const dependencies = cycle.map(({ from, to, kind, reason }, at) => {
    const { end } = operations[from]!;
    const byTime = `was invoked (event ${operations[to]!.start}) after the other had completed (event ${end})`;
    return { from: at, to: (at + 1) % cycle.length, kind, reason: kind === "realtime" ? byTime : reason };
  });
  return { anomaly: "cycle", transactions: cycle.map(({ from }) => operations[from]!), dependencies, reasons: [] };
}

/**
 * Returns the evidence for a history that the search has found not serializable. It shrinks the history as long as the violation
 * remains, and then checks it again. The dependency graph of the smaller history may show a cycle that the graph of the whole
 * history did not.
 */
function explain(operations: readonly Operation[], budget: number): SerializableEvidence {
  let left = 4 * budget;
  const fails = (candidate: readonly Operation[]): boolean => {
    if (left <= 0) return false;
    const { kind, steps } = decide(candidate, Math.min(budget, left));
    left -= steps + candidate.length;
    return kind === "violated";
  };
  const happened = operations.filter(({ outcome }) => outcome !== "fail");
  const reduced = reduceTransactions(shortestFailingPrefix(happened, fails), fails);
  const decision = decide(reduced, budget);
  if (decision.kind === "violated" && decision.evidence !== undefined) return decision.evidence;
  return { anomaly: "no-order", transactions: reduced, dependencies: [], reasons: ["every order was tried"] };
}

function printEvidence({ anomaly, transactions, dependencies, reasons }: SerializableEvidence): string {
  const count = transactions.length === 1 ? "this transaction" : `these ${transactions.length} transactions`;
  const names = transactions.map((_transaction, at) => `T${at + 1}`);
  const lines = [
    `not strictly serializable (${anomaly}): ${count} cannot stand in any order that explains every answer`,
    drawTimeline(transactions, names),
    ...reasons.map((reason) => `  ${anomaly === "no-order" ? "" : "T1 "}${reason.replaceAll("the other", "T2")}`),
    ...dependencies.map(
      ({ from, to, kind, reason }) =>
        `  ${names[from]} < ${names[to]} (${kind}): ${names[to]} ${reason.replaceAll("the other", names[from]!)}`,
    ),
  ];
  return lines.join("\n");
}
