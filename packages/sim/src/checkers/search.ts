// Searches for an order of operations that explains every answer: the algorithm of Wing and Gong with the cache of Lowe. Operations
// are placed one by one. The next one can be any whose invocation is before the first completion of the remaining ones. A
// configuration (the set of placed operations and the state) that failed is never tried again. The model speeds up the search: it
// knows which operations can always be placed next.
//
// `impossible` means that every order was excluded. If the budget ends first, the result is `exhausted`.

/** The interval in which an operation takes effect. With an infinite `end`, the operation may also never take effect. */
export interface Interval {
  readonly start: number;
  readonly end: number;
}

/**
 * The sequential specification of a data type, such as a register, for the linearizability search. The search builds an order by
 * placing one operation after another. It calls `enter` when it places an operation, and `leave` when it takes that back.
 *
 * The states of the data type are encoded as integers. The results of all methods must depend only on the state and on the set of
 * placed operations, not on their order.
 */
export interface Model {
  readonly initial: number;
  /**
   * Returns the state of the modelled object after `operation` runs in `state`. Returns -1 if the search must not place the
   * operation here: either the operation would not give the answer that the history records, or an operation that is not placed
   * yet could no longer give its recorded answer.
   */
  step(state: number, operation: number): number;
  /**
   * Whether the search can put this operation next in its order without trying alternatives. This holds if, whenever the
   * remaining operations have a valid order, they also have one that begins with this operation.
   */
  harmless(state: number, operation: number): boolean;
  /**
   * Returns a name that is equal for operations with the same effect. Among the never-completed operations with one name, the
   * search tries only the one that was invoked first.
   */
  classOf(operation: number): string;
  /**
   * Returns the number that represents a state of the modelled object in the search's cache. States that the operations still to
   * be ordered cannot tell apart get the same number.
   */
  canonical(state: number): number;
  enter(operation: number): void;
  leave(operation: number): void;
}

export type SearchResult =
  | { readonly kind: "possible"; readonly order: readonly number[]; readonly steps: number }
  | { readonly kind: "impossible"; readonly steps: number }
  | { readonly kind: "exhausted"; readonly steps: number };

/**
 * Searches for a linearization: an order of the operations that respects their `intervals`, and in which `model` accepts every
 * recorded answer. It gives up after `budget` steps. An operation is identified by its index in `intervals`.
 */
export function search(intervals: readonly Interval[], model: Model, budget: number): SearchResult {
  const events = new EventList(intervals);
  const open = new OpenOperations(intervals, model);
  const failed = new Set<string>();
  const path: Move[] = [];
  let state = model.initial;
  let steps = 0;
  let from: Cursor = START;

  for (;;) {
    if (events.callsLeft === 0) {
      return { kind: "possible", order: path.map((move) => move.operation), steps };
    }
    const move = nextMove(from);
    if (steps > budget) return { kind: "exhausted", steps };
    if (move !== undefined) {
      enter(move);
      const key = `${model.canonical(state)} ${events.key(move.highest)} ${open.key()}`;
      if (!failed.has(key)) {
        failed.add(key);
        from = START;
        continue;
      }
    }
    // Return to the last choice.
    let undone = path.pop();
    while (undone !== undefined) {
      leave(undone);
      if (!undone.harmless) break;
      undone = path.pop();
    }
    if (undone === undefined) return { kind: "impossible", steps };
    from = undone.place;
  }

  function nextMove(cursor: Cursor): Move | undefined {
    if (cursor === START) {
      for (let node = events.first; node.call; node = node.next) {
        if (!model.harmless(state, node.operation)) continue;
        const found = tryMove(node.operation, { kind: "call", node }, true);
        if (found !== undefined) return found;
      }
    }
    if (cursor.kind !== "class") {
      for (let node = cursor.kind === "call" ? cursor.node.next : events.first; node.call; node = node.next) {
        const found = tryMove(node.operation, { kind: "call", node }, false);
        if (found !== undefined) return found;
      }
    }
    const before = events.firstEnd();
    for (let at = cursor.kind === "class" ? cursor.at + 1 : 0; at < open.classCount; at++) {
      const operation = open.earliest(at);
      if (operation === undefined || intervals[operation]!.start > before) continue;
      const found = tryMove(operation, { kind: "class", at }, false);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  function tryMove(operation: number, place: Cursor, harmless: boolean): Move | undefined {
    steps++;
    const next = model.step(state, operation);
    if (next < 0) return undefined;
    const highest = path.at(-1)?.highest ?? -1;
    return { operation, place, harmless, before: state, after: next, highest: events.highest(highest, place) };
  }

  function enter(move: Move): void {
    path.push(move);
    model.enter(move.operation);
    state = move.after;
    if (move.place.kind === "call") events.lift(move.place.node);
    else if (move.place.kind === "class") open.use(move.place.at);
  }

  function leave(move: Move): void {
    model.leave(move.operation);
    state = move.before;
    if (move.place.kind === "call") events.unlift(move.place.node);
    else if (move.place.kind === "class") open.release(move.place.at);
  }
}

/**
 * A position in the list of operations that the linearizability search could put next in its order. If one choice fails, the
 * search goes back, and tries the operation after this position.
 */
type Cursor =
  | { readonly kind: "start" }
  | { readonly kind: "call"; readonly node: EventNode }
  | { readonly kind: "class"; readonly at: number };

const START: Cursor = { kind: "start" };

interface Move {
  readonly operation: number;
  readonly place: Cursor;
  readonly harmless: boolean;
  readonly before: number;
  readonly after: number;
  /**
   * How far into the history the linearizability search has got after this move. Among the completed operations that the search
   * has put in order so far, including this move's, take the one that was invoked last. The value is the position of its
   * invocation among all invocations.
   */
  readonly highest: number;
}

/**
 * An invocation or a completion of an operation that the search has not yet placed in its order. These events form a doubly
 * linked list.
 */
interface EventNode {
  readonly call: boolean;
  readonly operation: number;
  /** For an invocation, its position among all invocations in the order of time. For a completion, -1. */
  readonly rank: number;
  readonly at: number;
  /** The node of the completion that belongs to this invocation. Undefined for a completion. */
  match: EventNode | undefined;
  previous: EventNode;
  next: EventNode;
}

/**
 * A linked list of the invocations and completions of the completed operations, in the order of time. The search removes the two
 * events of an operation when it places that operation in its order.
 */
class EventList {
  readonly #head: EventNode;
  callsLeft = 0;

  constructor(intervals: readonly Interval[]) {
    const nodes: EventNode[] = [];
    const head = makeNode(false, -1, Number.NEGATIVE_INFINITY);
    this.#head = head;
    intervals.forEach(({ start, end }, operation) => {
      if (end === Number.POSITIVE_INFINITY) return;
      const call = makeNode(true, operation, start);
      call.match = makeNode(false, operation, end);
      nodes.push(call, call.match);
      this.callsLeft++;
    });
    // Only completions can have equal positions: an inferred end equals the end of another operation.
    nodes.sort(
      (left, right) => left.at - right.at || Number(right.call) - Number(left.call) || left.operation - right.operation,
    );
    let rank = 0;
    let last = head;
    for (const node of nodes) {
      if (node.call) (node as { rank: number }).rank = rank++;
      last.next = node;
      node.previous = last;
      last = node;
    }
    last.next = head;
    head.previous = last;
  }

  /** The earliest event of the operations that the search has not yet placed, or the list's sentinel node if none is left. */
  get first(): EventNode {
    return this.#head.next;
  }

  /**
   * Returns the position in the history of the earliest completion among the remaining operations, or infinity if there is none.
   * The remaining operations are those that the search for a linearization has not yet put into its order.
   */
  firstEnd(): number {
    let node = this.#head.next;
    while (node.call) node = node.next;
    return node === this.#head ? Number.POSITIVE_INFINITY : node.at;
  }

  highest(before: number, place: Cursor): number {
    return place.kind === "call" ? Math.max(before, place.node.rank) : before;
  }

  lift(call: EventNode): void {
    unlink(call);
    unlink(call.match!);
    this.callsLeft--;
  }

  unlift(call: EventNode): void {
    relink(call.match!);
    relink(call);
    this.callsLeft++;
  }

  /**
   * Returns a string that identifies which completed operations the search has already placed in its order, for use as a cache
   * key. With the operations numbered in order of invocation, `highest` is the highest placed number. The string consists of
   * `highest` and the lower numbers that are not placed yet.
   */
  key(highest: number): string {
    let key = String(highest);
    for (let node = this.#head.next; node.call && node.rank < highest; node = node.next) key += `,${node.rank}`;
    return key;
  }
}

function makeNode(call: boolean, operation: number, at: number): EventNode {
  const node = { call, operation, rank: -1, at, match: undefined } as Partial<EventNode> as EventNode;
  node.previous = node;
  node.next = node;
  return node;
}

function unlink(node: EventNode): void {
  node.previous.next = node.next;
  node.next.previous = node.previous;
}

function relink(node: EventNode): void {
  node.previous.next = node;
  node.next.previous = node;
}

/**
 * The operations of a history that never completed, grouped so that the operations of one group have the same effect. Each group
 * is in the order of invocation.
 */
class OpenOperations {
  readonly #classes: { readonly operations: number[]; used: number }[] = [];
  #key = "";
  #stale = false;

  constructor(intervals: readonly Interval[], model: Model) {
    const places = new Map<string, number>();
    const open = intervals.flatMap(({ end }, operation) => (end === Number.POSITIVE_INFINITY ? [operation] : []));
    open.sort((left, right) => intervals[left]!.start - intervals[right]!.start);
    for (const operation of open) {
      const name = model.classOf(operation);
      const place = places.get(name) ?? this.#classes.push({ operations: [], used: 0 }) - 1;
      places.set(name, place);
      this.#classes[place]!.operations.push(operation);
    }
  }

  get classCount(): number {
    return this.#classes.length;
  }

  earliest(place: number): number | undefined {
    const { operations, used } = this.#classes[place]!;
    return operations[used];
  }

  use(place: number): void {
    this.#classes[place]!.used++;
    this.#stale = true;
  }

  release(place: number): void {
    this.#classes[place]!.used--;
    this.#stale = true;
  }

  /**
   * Returns a string that lists, for each group of operations that never completed, how many of them the linearizability search
   * has placed in its order. The search uses it in the keys of its cache.
   */
  key(): string {
    if (this.#stale) {
      this.#key = this.#classes
        .map(({ used }, place) => (used === 0 ? "" : `${place}:${used}`))
        .filter(Boolean)
        .join(",");
      this.#stale = false;
    }
    return this.#key;
  }
}
