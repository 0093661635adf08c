// Model of registers and lists with transactions, for the search. It keeps the order of the dependency graph.
import type { Dependency } from "./dependencies.ts";
import type { Interval, Model } from "./search.ts";
import type { Transaction } from "./transaction.ts";

/** What one transaction reads from one key and writes to it. The key and the values are encoded as numbers. */
interface Part {
  readonly key: number;
  readonly list: boolean;
  /** The value that the transaction must read from this key, or -1 if any value will do. */
  readonly finds: number;
  /** What the transaction writes to the key: for a list, the elements that it appends, and otherwise the value that it writes. */
  readonly writes: readonly number[];
}

const ANY = -1;
const INITIAL = 0;

export class TransactionModel implements Model {
  readonly initial: number = 0;
  readonly #parts: readonly (readonly Part[])[];
  readonly #open: readonly boolean[];
  readonly #nodes: readonly number[];
  readonly #edges: readonly (readonly Dependency[])[];
  readonly #transactionCount: number;
  /**
   * For each node of the graph of dependencies between transactions, the number of its predecessors that the search has not yet
   * placed in the serial order.
   */
  readonly #waiting: number[];
  /** The current value of each key, indexed by the key's number. */
  readonly #values: number[] = [];
  /** A stack of the values that the keys had before each transaction was applied. The search restores them when it backtracks. */
  readonly #saved: number[] = [];
  /** For each key, the number of transactions that read it, and that the search has not yet placed in the serial order. */
  readonly #readersLeft: number[] = [];
  readonly #isList: boolean[] = [];
  /**
   * For each key that is a list, the number of completed transactions that read it, and that the search has not yet placed in the
   * serial order. `#mustReadBelow` has, for each possible content of a list, the number of completed transactions that read this
   * content, or a longer list that begins with it.
   */
  readonly #mustRead: number[] = [];
  readonly #mustReadBelow: number[] = [];
  /**
   * For each value of a key, the number of completed transactions that read it. `#mayFind` counts the transactions with an
   * unknown outcome that read it, and `#writersLeft` those whose last write to the key is that value. All three count only
   * transactions that the search has not yet placed in the serial order.
   */
  readonly #mustFind: number[] = [];
  readonly #mayFind: number[] = [];
  readonly #writersLeft: number[] = [];
  readonly #numbers = new Map<string, number>();
  readonly #states = new Map<string, number>();

  /**
   * Creates the model of the keys' values with which the search for a serial order of these transactions checks each order that
   * it tries. `edges` is the graph of the dependencies that say which transaction must come before which, and `nodes[i]` is the
   * node of transaction i in that graph.
   */
  constructor(
    transactions: readonly Transaction[],
    intervals: readonly Interval[],
    nodes: readonly number[],
    { edges, transactionCount }: { edges: readonly (readonly Dependency[])[]; transactionCount: number },
  ) {
    this.#nodes = nodes;
    this.#edges = edges;
    this.#transactionCount = transactionCount;
    this.#waiting = edges.map(() => 0);
    for (const list of edges) for (const { to } of list) this.#waiting[to] = this.#waiting[to]! + 1;
    this.#open = intervals.map(({ end }) => end === Number.POSITIVE_INFINITY);
    const keys = new Map<string, number>();
    this.#parts = transactions.map(({ views }, at) =>
      [...views].map(([name, { object, found, wrote }]): Part => {
        const key = keys.get(name) ?? keys.size;
        keys.set(name, key);
        const list = object === "list";
        this.#isList[key] = list;
        this.#values[key] = INITIAL;
        this.#readersLeft[key] = 0;
        this.#mustRead[key] = 0;
        const finds = found === undefined ? ANY : this.#valueOf(key, list, found);
        if (list && found !== undefined && !this.#open[at]) this.#plant(key, found);
        const writes = list
          ? wrote.map((element) => this.#number(`e${element}`))
          : wrote.slice(-1).map((value) => this.#valueOf(key, list, [value]));
        return { key, list, finds, writes };
      }),
    );
    for (let at = 0; at < this.#parts.length; at++) this.#count(at, 1);
    // Moments without a predecessor have passed.
    for (let moment = transactionCount; moment < edges.length; moment++) {
      if (this.#waiting[moment] === 0) this.#release(moment, -1);
    }
  }

  step(_state: number, operation: number): number {
    if (this.#waiting[this.#nodes[operation]!]! > 0) return -1;
    const must = this.#open[operation] ? 0 : 1;
    for (const { key, list, finds, writes } of this.#parts[operation]!) {
      const value = this.#values[key]!;
      if (finds !== ANY && finds !== value) return -1;
      if (writes.length === 0) continue;
      if (list) {
        // Remaining readers of shorter lists would be impossible.
        const left = this.#mustRead[key]! - (finds === ANY ? 0 : must);
        const longer = writes.reduce((node, element) => this.#child(key, node, element), value);
        if (left > (this.#mustReadBelow[longer] ?? 0)) return -1;
      } else if (writes[0] !== value && this.#writers(key, value) === 0) {
        const left = this.#must(key, value) - (finds === value ? must : 0);
        if (left > 0) return -1;
      }
    }
    return 0;
  }

  harmless(_state: number, operation: number): boolean {
    return this.#parts[operation]!.every(({ writes }) => writes.length === 0);
  }

  classOf(operation: number): string {
    const node = this.#nodes[operation]!;
    return this.#waiting[node] === 0 && this.#edges[node]!.length === 0
      ? JSON.stringify(this.#parts[operation])
      : `node ${node}`;
  }

  canonical(): number {
    let text = "";
    for (let key = 0; key < this.#values.length; key++) {
      const value = this.#values[key]!;
      const seen = this.#isList[key] ? this.#readersLeft[key]! > 0 : this.#must(key, value) + this.#may(key, value) > 0;
      text += seen ? `${value},` : ",";
    }
    const known = this.#states.get(text) ?? this.#states.size;
    this.#states.set(text, known);
    return known;
  }

  enter(operation: number): void {
    this.#count(operation, -1);
    for (const { key, list, writes } of this.#parts[operation]!) {
      this.#saved.push(this.#values[key]!);
      for (const write of writes) this.#values[key] = list ? this.#child(key, this.#values[key]!, write) : write;
    }
    this.#release(this.#nodes[operation]!, -1);
  }

  leave(operation: number): void {
    this.#release(this.#nodes[operation]!, 1);
    for (const { key } of [...this.#parts[operation]!].reverse()) this.#values[key] = this.#saved.pop()!;
    this.#count(operation, 1);
  }

  /**
   * Updates the `#waiting` counts of a node's successors in the dependency graph. `by` is -1 when the search has placed the
   * node's transaction in its order, and 1 when it takes that back. A successor that is only a helper node, and not a
   * transaction, passes the update on when its own count reaches or leaves zero.
   */
  #release(node: number, by: number): void {
    for (const { to } of this.#edges[node]!) {
      const before = this.#waiting[to]!;
      this.#waiting[to] = before + by;
      if (to >= this.#transactionCount && before + Math.min(by, 0) === 0) this.#release(to, by);
    }
  }

  #count(operation: number, by: number): void {
    const finders = this.#open[operation] ? this.#mayFind : this.#mustFind;
    for (const { key, list, finds, writes } of this.#parts[operation]!) {
      if (finds !== ANY) {
        const at = this.#slot(key, finds);
        finders[at] = (finders[at] ?? 0) + by;
        this.#readersLeft[key] = this.#readersLeft[key]! + by;
        if (!this.#open[operation]) this.#mustRead[key] = this.#mustRead[key]! + by;
      }
      if (!list && writes.length > 0) {
        const at = this.#slot(key, writes[0]!);
        this.#writersLeft[at] = (this.#writersLeft[at] ?? 0) + by;
      }
    }
  }

  #must(key: number, value: number): number {
    return this.#mustFind[this.#slot(key, value)] ?? 0;
  }

  #may(key: number, value: number): number {
    return this.#mayFind[this.#slot(key, value)] ?? 0;
  }

  #writers(key: number, value: number): number {
    return this.#writersLeft[this.#slot(key, value)] ?? 0;
  }

  /**
   * Returns the index of a key's value in the arrays that count readers and writers. This is normally the number that encodes the
   * value, which differs from key to key. The initial value is 0 for all keys, so it gets a separate index for each key here.
   */
  #slot(key: number, value: number): number {
    return value === INITIAL ? this.#number(`${key}=null`) : value;
  }

  #valueOf(key: number, list: boolean, found: readonly string[]): number {
    if (!list) return found[0] === "null" ? INITIAL : this.#number(`${key}=${found[0]}`);
    let node = INITIAL;
    for (const element of found) node = this.#child(key, node, this.#number(`e${element}`));
    return node;
  }

  #plant(key: number, found: readonly string[]): void {
    let node = INITIAL;
    for (const element of found) {
      node = this.#child(key, node, this.#number(`e${element}`));
      this.#mustReadBelow[node] = (this.#mustReadBelow[node] ?? 0) + 1;
    }
  }

  #child(key: number, node: number, element: number): number {
    return this.#number(`${key}:${node}+${element}`);
  }

  /**
   * Returns the unique number that encodes a text, such as a key with its value, and assigns a new number if necessary. Numbers
   * start at 1, because 0 stands for the initial value of every key.
   */
  #number(name: string): number {
    const known = this.#numbers.get(name) ?? this.#numbers.size + 1;
    this.#numbers.set(name, known);
    return known;
  }
}
