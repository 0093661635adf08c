// The requests of etcd's KV service, and the checks that do not depend on the state. The checks have etcd's order, because the first
// one that fails determines the error.
import { type ByteString, int64, type Meter, syntaxError } from "@quorate/machine";
import { errors } from "./errors.ts";
import { contains, type KeyRange } from "./key-range.ts";
import { NO_LEASE } from "./store.ts";
import type { Words } from "./words.ts";

/**
 * The sort targets of a range request. The index of a name is its number in etcd's protobuf enumeration. The same holds for
 * `SORT_ORDERS`, `COMPARE_TARGETS` and `COMPARE_RESULTS`.
 */
export const SORT_TARGETS = ["KEY", "VERSION", "CREATE", "MOD", "VALUE"] as const;
export const SORT_ORDERS = ["NONE", "ASCEND", "DESCEND"] as const;
export const COMPARE_TARGETS = ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"] as const;
export const COMPARE_RESULTS = ["=", ">", "<", "!="] as const;

/**
 * The default limit on the number of comparisons, and of operations in each branch, of an etcd transaction. It is etcd's default.
 * The limit for a nested transaction is what remains after subtracting the longest of these lists in the enclosing transaction.
 */
export const DEFAULT_OPERATIONS = 128;
export const OPERATIONS_MAX = 10_000;
/** The maximum nesting depth of transactions. */
const DEPTH_MAX = 128;

export interface RangeRequest {
  readonly kind: "RANGE";
  readonly range: KeyRange;
  /** The maximum number of keys to return; 0 or less means no limit. */
  limit: number;
  /** The revision at which to read; 0 or less means the newest. */
  revision: number;
  target: (typeof SORT_TARGETS)[number];
  order: (typeof SORT_ORDERS)[number];
  isKeysOnly: boolean;
  isCountOnly: boolean;
  isSlice: boolean;
  /** The filters on the keys' modification and creation revisions; 0 means no bound. */
  readonly bounds: Record<"MINMOD" | "MAXMOD" | "MINCREATE" | "MAXCREATE", number>;
}

export interface PutRequest {
  readonly kind: "PUT";
  readonly key: ByteString;
  readonly value: ByteString;
  lease: ByteString;
  wantsPrevious: boolean;
  keepsValue: boolean;
  keepsLease: boolean;
}

export interface DeleteRequest {
  readonly kind: "DELETE";
  readonly range: KeyRange;
  readonly wantsPrevious: boolean;
  readonly isLazy: boolean;
}

export interface Comparison {
  readonly range: KeyRange;
  readonly target: (typeof COMPARE_TARGETS)[number];
  readonly result: (typeof COMPARE_RESULTS)[number];
  readonly operand: ByteString | bigint;
}

export interface TxnRequest {
  readonly kind: "TXN";
  readonly comparisons: readonly Comparison[];
  readonly success: readonly Request[];
  readonly failure: readonly Request[];
}

export type Request = RangeRequest | PutRequest | DeleteRequest | TxnRequest;

export function parseRange(words: Words): RangeRequest {
  const request: RangeRequest = {
    kind: "RANGE",
    range: words.range(),
    limit: 0,
    revision: 0,
    target: "KEY",
    order: "NONE",
    isKeysOnly: false,
    isCountOnly: false,
    isSlice: false,
    bounds: { MINMOD: 0, MAXMOD: 0, MINCREATE: 0, MAXCREATE: 0 },
  };
  while (!words.isDone) {
    const option = words.option();
    if (option === "LIMIT") request.limit = words.integer();
    else if (option === "REVISION") request.revision = words.integer();
    else if (option === "KEYSONLY") request.isKeysOnly = true;
    else if (option === "COUNTONLY") request.isCountOnly = true;
    else if (option === "SLICE") request.isSlice = true;
    else if (option === "SORT") {
      request.target = words.oneOf(SORT_TARGETS, errors.invalidSort);
      request.order = words.oneOf(SORT_ORDERS, errors.invalidSort);
    } else if (Object.hasOwn(request.bounds, option))
      request.bounds[option as keyof RangeRequest["bounds"]] = words.integer();
    else throw syntaxError();
  }
  return request;
}

/**
 * Whether a range request must read all keys of its range before its limit applies, because it sorts or filters them. A request
 * with a sort target but no sort order does not: as in etcd, it takes the first keys by name, and sorts only those.
 */
export const needsAllKeys = ({ bounds, order, target }: RangeRequest): boolean =>
  (order !== "NONE" && (target !== "KEY" || order !== "ASCEND")) ||
  bounds.MINMOD !== 0 ||
  bounds.MAXMOD !== 0 ||
  bounds.MINCREATE !== 0 ||
  bounds.MAXCREATE !== 0;

export function parsePut(words: Words): PutRequest {
  const request: PutRequest = {
    kind: "PUT",
    key: words.key(),
    value: words.value(),
    lease: NO_LEASE,
    wantsPrevious: false,
    keepsValue: false,
    keepsLease: false,
  };
  while (!words.isDone) {
    const option = words.oneOf(["LEASE", "PREVIOUS", "KEEPVALUE", "KEEPLEASE"]);
    if (option === "LEASE") request.lease = words.lease();
    else if (option === "PREVIOUS") request.wantsPrevious = true;
    else if (option === "KEEPVALUE") request.keepsValue = true;
    else request.keepsLease = true;
  }
  if (request.keepsValue && request.value !== "") throw errors.valueProvided();
  if (request.keepsLease && request.lease !== NO_LEASE) throw errors.leaseProvided();
  return request;
}

/**
 * Parses a delete request. With the option LAZY, later commits write the request's delete events. That option is accepted only if
 * `mayBeLazy` is true, which it is not inside a transaction. The reason is that the events of a transaction are numbered in
 * order, so the operations after a deletion must know how many events it has.
 */
export function parseDelete(words: Words, mayBeLazy = false): DeleteRequest {
  const range = words.range();
  const wantsPrevious = words.takes("PREVIOUS");
  const isLazy = mayBeLazy && !wantsPrevious && words.takes("LAZY");
  words.end();
  return { kind: "DELETE", range, wantsPrevious, isLazy };
}

export function parseTxn(words: Words): TxnRequest {
  const operationsMax = words.takes("OPERATIONS") ? words.integer() : DEFAULT_OPERATIONS;
  if (operationsMax < 1 || operationsMax > OPERATIONS_MAX) throw syntaxError();
  return parseClauses(words, operationsMax, 0);
}

function parseClauses(words: Words, operationsMax: number, depth: number): TxnRequest {
  if (depth > DEPTH_MAX) throw errors.tooManyOperations();
  const clauses = { IF: [] as Words[], THEN: [] as Words[], ELSE: [] as Words[] };
  let most = 0;
  while (!words.isDone) {
    most = Math.max(most, clauses[words.oneOf(["IF", "THEN", "ELSE"])].push(words.counted()));
    if (most > operationsMax) throw errors.tooManyOperations();
  }
  const parse = (clause: Words): Request => parseOperation(clause, operationsMax - most, depth + 1);
  const comparisons = clauses.IF.map(parseComparison);
  return { kind: "TXN", comparisons, success: clauses.THEN.map(parse), failure: clauses.ELSE.map(parse) };
}

function parseComparison(words: Words): Comparison {
  const range = words.range();
  const target = words.oneOf(COMPARE_TARGETS);
  const result = words.oneOf(COMPARE_RESULTS);
  const operand = target === "VALUE" ? words.value() : int64(words.text());
  words.end();
  return { range, target, result, operand };
}

function parseOperation(words: Words, operationsMax: number, depth: number): Request {
  const kind = words.oneOf(["RANGE", "PUT", "DELETE", "TXN"]);
  if (kind === "TXN") return parseClauses(words, operationsMax, depth);
  return kind === "RANGE" ? parseRange(words) : kind === "PUT" ? parsePut(words) : parseDelete(words);
}

interface Writes {
  readonly puts: Set<ByteString>;
  readonly deletions: KeyRange[];
}

/**
 * Checks that the operations of a transaction write distinct keys, and returns their writes. Throws if they can put a key twice,
 * or put and delete it. As in etcd, the deletion of a range without an end does not count.
 */
export function checkDistinctWrites(operations: readonly Request[], meter: Meter): Writes {
  const puts = new Set<ByteString>();
  const deletions = operations.flatMap((each) =>
    each.kind === "DELETE" && each.range.to !== undefined ? each.range : [],
  );
  const addPut = (key: ByteString): void => {
    meter.chargeScan((1 + deletions.length) * (16 + key.length));
    if (puts.has(key) || deletions.some((range) => contains(range, key))) throw errors.duplicateKey();
    puts.add(key);
  };
  for (const operation of operations) {
    if (operation.kind !== "TXN") continue;
    const branches = [operation.success, operation.failure].map((branch) => checkDistinctWrites(branch, meter));
    for (const key of new Set(branches.flatMap((branch) => [...branch.puts]))) addPut(key);
    for (const range of branches.flatMap((branch) => branch.deletions)) {
      meter.step();
      deletions.push(range);
    }
  }
  for (const operation of operations) if (operation.kind === "PUT") addPut(operation.key);
  return { puts, deletions };
}

/**
 * Yields the request and, if it is a transaction, all requests that are nested in its `success` and `failure` branches, at any
 * depth.
 */
export function* allOf(request: Request): Generator<Request> {
  const waiting = [request];
  for (const each of waiting) {
    yield each;
    if (each.kind === "TXN") waiting.push(...each.success, ...each.failure);
  }
}
