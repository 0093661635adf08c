// Finds which transactions must come before others, and why. If list elements are unique, reads of a list show the order of all its
// versions (Kingsbury and Alvaro, Elle). Registers show a part of it.
//
// Every dependency holds in every valid order, so a cycle proves a violation. If all keys are lists, an order that keeps all
// dependencies is valid, so the absence of a cycle proves that the history is correct.
import { name, type Transaction } from "./transaction.ts";

export type DependencyKind = "ww" | "wr" | "rw" | "realtime";

/** An edge of the dependency graph: the transaction `from` must come before `to`. */
export interface Dependency {
  readonly from: number;
  readonly to: number;
  readonly kind: DependencyKind;
  readonly reason: string;
}

/** A violation of serializability that shows without a cycle of dependencies, such as a read of a value that was never written. */
export interface Fault {
  readonly anomaly: string;
  readonly transactions: readonly number[];
  readonly reason: string;
}

export interface Dependencies {
  /**
   * The outgoing edges of each node of the dependency graph. The first nodes are the transactions, in their order. The rest are
   * helper nodes ("moments"), which order one group of transactions before another with few edges.
   */
  readonly edges: readonly (readonly Dependency[])[];
  readonly faults: readonly Fault[];
  /** Transactions that took effect for certain. */
  readonly happened: ReadonlySet<number>;
  /**
   * Whether the graph has all constraints, so that every order of the transactions that respects its edges is a valid serial
   * order. Only then does the absence of a cycle prove the history correct.
   */
  readonly complete: boolean;
}

/**
 * Builds the graph of dependencies between the transactions of a client history. `transactions` must include the failed ones, so
 * that a read of a value that a failed transaction wrote can be reported.
 */
export function findDependencies(transactions: readonly Transaction[]): Dependencies {
  const graph = new Graph(transactions);
  const keys = new Map<string, number[]>();
  transactions.forEach(({ views }, at) => {
    for (const key of views.keys()) {
      const users = keys.get(key);
      if (users === undefined) keys.set(key, [at]);
      else users.push(at);
    }
  });
  const objects = [...keys].map(([key, users]) => new KeyUse(key, users, transactions));
  for (const object of objects) for (const at of object.observed()) graph.happened.add(at);
  let complete = true;
  for (const object of objects) {
    if (!object.isTraceable) complete = false;
    else if (object.isList) orderList(graph, object);
    else {
      complete = false;
      orderRegister(graph, object);
    }
  }
  orderByTime(graph);
  return { edges: graph.edges, faults: graph.faults, happened: graph.happened, complete };
}

class Graph {
  readonly transactions: readonly Transaction[];
  readonly edges: Dependency[][];
  readonly faults: Fault[] = [];
  readonly happened: Set<number>;

  constructor(transactions: readonly Transaction[]) {
    this.transactions = transactions;
    this.edges = transactions.map(() => []);
    this.happened = new Set(transactions.flatMap(({ committed }, at) => (committed ? [at] : [])));
  }

  add(from: number, to: number, kind: DependencyKind, reason: string): void {
    if (from !== to) this.edges[from]!.push({ from, to, kind, reason });
  }

  /**
   * Adds a helper node (a "moment"), and returns its index. Edges from one group of transactions to this node, and from it to
   * another group, replace the edges between all pairs of the two groups.
   */
  moment(): number {
    return this.edges.push([]) - 1;
  }

  fault(anomaly: string, transactions: readonly number[], reason: string): void {
    this.faults.push({ anomaly, transactions, reason });
  }
}

/** The reads and writes of one key. */
class KeyUse {
  readonly key: string;
  readonly isList: boolean;
  /**
   * Whether each value of the key is written at most once, ignoring failed transactions. Only then can a read be traced to its
   * writer.
   */
  readonly isTraceable: boolean;
  /** The committed transactions that read the key, each with its index (`at`) and the values that it found. */
  readonly readers: readonly { readonly at: number; readonly found: readonly string[] }[];
  /** The transactions that wrote the key and have not failed, each with its index (`at`) and the values that it wrote. */
  readonly writers: readonly { readonly at: number; readonly wrote: readonly string[] }[];
  readonly writerOf: ReadonlyMap<string, number>;
  readonly failedWriterOf: ReadonlyMap<string, number>;

  constructor(key: string, users: readonly number[], transactions: readonly Transaction[]) {
    this.key = key;
    const views = users.map((at) => ({
      at,
      ...transactions[at]!.views.get(key)!,
      failed: isFailed(transactions[at]!),
    }));
    this.isList = views.some(({ object }) => object === "list");
    this.readers = views.flatMap(({ at, found }) =>
      found === undefined || !transactions[at]!.committed ? [] : [{ at, found }],
    );
    this.writers = views.filter(({ wrote, failed }) => wrote.length > 0 && !failed);
    const writerOf = new Map<string, number>();
    let unique = true;
    for (const { at, wrote } of this.writers) {
      for (const value of wrote) {
        unique &&= !writerOf.has(value) && (this.isList || value !== NOTHING);
        writerOf.set(value, at);
      }
    }
    this.writerOf = writerOf;
    this.isTraceable = unique;
    this.failedWriterOf = new Map(
      views.filter(({ failed }) => failed).flatMap(({ at, wrote }) => wrote.map((value) => [value, at] as const)),
    );
  }

  /**
   * Returns the indexes of the transactions whose writes to this key were read. It is empty if a value was written more than
   * once, because a read then does not identify its writer.
   */
  observed(): readonly number[] {
    if (!this.isTraceable) return [];
    return this.readers.flatMap(({ found }) => found.flatMap((value) => this.writerOf.get(value) ?? []));
  }
}

/** The initial value of a register, as text. */
const NOTHING = "null";

function isFailed({ operation }: Transaction): boolean {
  return operation.outcome === "fail";
}

function orderList(graph: Graph, use: KeyUse): void {
  const { key, readers, writerOf } = use;
  let longest = readers[0];
  for (const reader of readers) if (reader.found.length > longest!.found.length) longest = reader;
  const versions = longest?.found ?? [];
  const places = new Map(versions.map((element, at) => [element, at]));
  const faultsBefore = graph.faults.length;
  for (const reader of readers) checkListRead(graph, use, reader, longest!);
  checkGroups(graph, use, longest);
  // Contradicting reads give no valid dependencies.
  if (graph.faults.length > faultsBefore) return;

  const writers = versions.map((element) => writerOf.get(element)!);
  const end = longest === undefined ? 0 : graph.transactions[longest.at]!.operation.end;
  for (let at = 1; at < versions.length; at++) {
    graph.add(
      writers[at - 1]!,
      writers[at]!,
      "ww",
      `appended ${versions[at]} to ${name(key)} after the other's ${versions[at - 1]}, as read at event ${end}`,
    );
  }
  for (const { at, found } of readers) {
    const last = found.at(-1);
    if (last !== undefined) graph.add(writerOf.get(last)!, at, "wr", `read the other's ${last} in ${name(key)}`);
    const next = versions[found.length];
    if (next !== undefined) {
      graph.add(at, writers[found.length]!, "rw", `appended ${next} to ${name(key)}, which the other did not see yet`);
    }
  }
  orderUnread(graph, use, {
    unread: use.writers.filter(({ at, wrote }) => graph.happened.has(at) && !places.has(wrote[0]!)),
    before: readers.filter(({ found }) => found.length === versions.length).map(({ at }) => at),
    why: "which the other did not see yet",
  });
}

/**
 * Adds the edges for writes to a key that no transaction has read. The transactions in `unread` made these writes. They must come
 * after all transactions in `before`, which read the last known version of the key.
 */
function orderUnread(
  graph: Graph,
  { key }: KeyUse,
  {
    unread,
    before,
    why,
  }: {
    readonly unread: readonly { readonly at: number; readonly wrote: readonly string[] }[];
    readonly before: readonly number[];
    readonly why: string;
  },
): void {
  if (unread.length === 0) return;
  const moment = graph.moment();
  const writing = new Set(unread.map(({ at }) => at));
  for (const { at, wrote } of unread) {
    graph.add(moment, at, "rw", `wrote ${wrote[0]} to ${name(key)}`);
  }
  for (const at of before) if (!writing.has(at)) graph.add(at, moment, "rw", `, ${why}`);
  // A transaction that reads and writes is on both sides of the moment. Two of these already contradict each other.
  for (const at of before.filter((reader) => writing.has(reader)).slice(0, 2)) {
    for (const { at: other, wrote } of unread) {
      graph.add(at, other, "rw", `wrote ${wrote[0]} to ${name(key)}, ${why}`);
    }
  }
}

function checkListRead(
  graph: Graph,
  use: KeyUse,
  { at, found }: { readonly at: number; readonly found: readonly string[] },
  longest: { readonly at: number; readonly found: readonly string[] },
): void {
  const where = `in ${name(use.key)}`;
  const seen = new Set<string>();
  for (const element of found) {
    if (use.writerOf.get(element) === at)
      graph.fault("future-read", [at], `read ${element} ${where} before it appended that itself`);
    if (seen.has(element)) graph.fault("duplicate", [at], `read ${element} twice ${where}`);
    seen.add(element);
    checkOrigin(graph, use, at, element);
  }
  const differing = found.findIndex((element, place) => element !== longest.found[place]);
  if (differing >= 0) {
    graph.fault(
      "incompatible-order",
      [at, longest.at],
      `read ${found[differing]} at position ${differing} ${where}, where the other read ${longest.found[differing]}`,
    );
    return;
  }
  // The appends of a transaction are atomic: a read between them saw an intermediate state.
  const last = found.at(-1);
  const writer = last === undefined ? undefined : use.writerOf.get(last);
  if (writer === undefined || writer === at) return;
  const { wrote } = use.writers.find((one) => one.at === writer)!;
  if (wrote.at(-1) !== last) {
    graph.fault(
      "intermediate-read",
      [at, writer],
      `read ${last} ${where}, after which the other appended ${wrote.at(-1)}`,
    );
  }
}

function checkOrigin(graph: Graph, { key, writerOf, failedWriterOf }: KeyUse, at: number, value: string): void {
  if (writerOf.has(value)) return;
  const failed = failedWriterOf.get(value);
  if (failed === undefined)
    graph.fault("unwritten-read", [at], `read ${value} in ${name(key)}, which was never written`);
  else
    graph.fault("aborted-read", [at, failed], `read ${value} in ${name(key)}, which the other wrote but which failed`);
}

/**
 * Checks that the appends of different transactions to one key are not interleaved. `longest` is the longest list that any
 * transaction has read from the key. Records a violation unless the elements that each transaction appended are adjacent in that
 * list, and in the order of their appends.
 */
function checkGroups(
  graph: Graph,
  { key, writers, writerOf }: KeyUse,
  longest: { readonly at: number; readonly found: readonly string[] } | undefined,
): void {
  const elementsOf = new Map(writers.map(({ at, wrote }) => [at, wrote]));
  const versions = longest?.found ?? [];
  for (let at = 0; at < versions.length;) {
    const writer = writerOf.get(versions[at]!);
    const wrote = writer === undefined ? undefined : elementsOf.get(writer);
    // Elements without a writer and incomplete transactions at the end are other faults.
    if (wrote === undefined) return;
    const wrong = wrote.findIndex((element, place) => at + place < versions.length && versions[at + place] !== element);
    if (wrong >= 0) {
      const stranger = writerOf.get(versions[at + wrong]!);
      graph.fault(
        "interleaved-writes",
        [...new Set([longest!.at, writer!, ...(stranger === undefined ? [] : [stranger])])],
        `read ${versions[at + wrong]} in ${name(key)} where ${wrote[wrong]} of the same transaction had to stand`,
      );
      return;
    }
    at += wrote.length;
  }
}

function orderRegister(graph: Graph, use: KeyUse): void {
  const { key, readers, writers, writerOf } = use;
  const finalOf = new Map(writers.map(({ at, wrote }) => [at, wrote.at(-1)!]));
  const readersOf = new Map<string, number[]>();
  for (const { at, found } of readers) {
    const value = found[0]!;
    const others = readersOf.get(value);
    if (others === undefined) readersOf.set(value, [at]);
    else others.push(at);
    const writer = writerOf.get(value);
    if (writer === undefined) {
      if (value !== NOTHING) checkOrigin(graph, use, at, value);
      continue;
    }
    if (writer === at) graph.fault("future-read", [at], `read ${value} in ${name(key)} before it wrote that itself`);
    else if (finalOf.get(writer) !== value) {
      graph.fault(
        "intermediate-read",
        [at, writer],
        `read ${value} in ${name(key)}, which the other replaced by ${finalOf.get(writer)} itself`,
      );
    }
    graph.add(writer, at, "wr", `read the other's ${value} in ${name(key)}`);
  }
  // A transaction that replaces the value that it read comes after all others that read the same value.
  for (const { at, found } of readers) {
    const next = finalOf.get(at);
    if (next === undefined) continue;
    const writer = writerOf.get(found[0]!);
    if (writer !== undefined) graph.add(writer, at, "ww", `replaced the other's ${found[0]} in ${name(key)}`);
    const others = readersOf.get(found[0]!)!;
    // Two transactions that replaced the same value already contradict each other.
    const rivals = others.filter((other) => finalOf.has(other)).slice(0, 2);
    for (const other of [...others.filter((reader) => !finalOf.has(reader)), ...rivals]) {
      graph.add(other, at, "rw", `wrote ${next} to ${name(key)}, where the other still found ${found[0]}`);
    }
  }
  orderUnread(graph, use, {
    unread: writers.filter(({ at }) => graph.happened.has(at)),
    before: readersOf.get(NOTHING) ?? [],
    why: "where the other still found nothing",
  });
}

/**
 * Adds the real-time edges to the dependency graph: a transaction that completed before another was invoked comes before it. To
 * need few edges, each completion gets a helper node, and these nodes form a chain. A transaction comes before the node of its
 * own completion, and after the node of the last completion before its invocation.
 */
function orderByTime(graph: Graph): void {
  const events: { readonly at: number; readonly transaction: number; readonly completes: boolean }[] = [];
  for (const transaction of graph.happened) {
    const { start, end } = graph.transactions[transaction]!.operation;
    events.push({ at: start, transaction, completes: false });
    if (Number.isFinite(end)) events.push({ at: end, transaction, completes: true });
  }
  events.sort((left, right) => left.at - right.at);
  let last: number | undefined;
  for (const { transaction, completes } of events) {
    if (completes) {
      const moment = graph.moment();
      graph.add(transaction, moment, "realtime", "");
      if (last !== undefined) graph.add(last, moment, "realtime", "");
      last = moment;
    } else if (last !== undefined) graph.add(last, transaction, "realtime", "");
  }
}
