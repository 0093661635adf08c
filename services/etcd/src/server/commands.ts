// Turns the requests of the KV service into commands, and the replies into responses.
import type { Reply } from "@quorate/machine";
import { errors } from "../module/errors.ts";
import { COMPARE_RESULTS, COMPARE_TARGETS, SORT_ORDERS, SORT_TARGETS } from "../module/requests.ts";
import { itemsIn, keyValueIn, numberIn } from "../replies.ts";
import type {
  CompareMessage,
  DeleteMessage,
  Int64,
  Keys,
  OperationMessage,
  PutMessage,
  RangeMessage,
  TxnMessage,
} from "../wire/messages.ts";
import { Status, statusOf } from "../wire/status.ts";
import type { Word } from "./callers.ts";
import { messageOf } from "./handler.ts";

export const keyWords = ({ key, rangeEnd }: Keys): Word[] => [key, "END", rangeEnd];

function addNumber(words: Word[], option: string, value: Int64): void {
  const text = value.toString();
  if (text !== "0") words.push(option, text);
}

/** Returns the options of `ETCD.RANGE` for a request that filters keys by revision, or sorts them other than by ascending name. */
export function orderWords(request: RangeMessage): Word[] {
  const { sortOrder, sortTarget } = request;
  const isByKey = sortTarget === 0 && (sortOrder === 0 || sortOrder === 1);
  const words: Word[] = isByKey ? [] : ["SORT", SORT_TARGETS[sortTarget] ?? "", SORT_ORDERS[sortOrder] ?? ""];
  addNumber(words, "MINMOD", request.minModRevision);
  addNumber(words, "MAXMOD", request.maxModRevision);
  addNumber(words, "MINCREATE", request.minCreateRevision);
  addNumber(words, "MAXCREATE", request.maxCreateRevision);
  return words;
}

export function rangeWords(request: RangeMessage): Word[] {
  const words = [...keyWords(request), ...orderWords(request)];
  addNumber(words, "LIMIT", request.limit);
  addNumber(words, "REVISION", request.revision);
  if (request.keysOnly) words.push("KEYSONLY");
  if (request.countOnly) words.push("COUNTONLY");
  return words;
}

export function putWords({ ignoreLease, ignoreValue, key, lease, prevKv, value }: PutMessage): Word[] {
  const words: Word[] = [key, value];
  addNumber(words, "LEASE", lease);
  if (prevKv) words.push("PREVIOUS");
  if (ignoreValue) words.push("KEEPVALUE");
  if (ignoreLease) words.push("KEEPLEASE");
  return words;
}

export const deleteWords = (request: DeleteMessage): Word[] => [
  ...keyWords(request),
  ...(request.prevKv ? ["PREVIOUS"] : []),
];

/** Appends the IF, THEN and ELSE clauses of a transaction to `words`, and returns `words`. */
export function addTxnWords(words: Word[], { compare, failure, success }: TxnMessage, operationsMax: number): Word[] {
  if (Math.max(compare.length, success.length, failure.length) > operationsMax)
    throw statusOf(errors.tooManyOperations().reply);
  const addClause = (keyword: string, add: () => void): void => {
    const at = words.push(keyword, 0);
    add();
    words[at - 1] = words.length - at;
  };
  for (const comparison of compare) addClause("IF", () => words.push(...compareWords(comparison)));
  for (const operation of success) addClause("THEN", () => addOperation(words, operation, operationsMax));
  for (const operation of failure) addClause("ELSE", () => addOperation(words, operation, operationsMax));
  return words;
}

function compareWords(comparison: CompareMessage): Word[] {
  const { createRevision, lease, modRevision, value, version } = comparison;
  const target = COMPARE_TARGETS[comparison.target];
  const result = COMPARE_RESULTS[comparison.result];
  if (target === undefined || result === undefined)
    throw new Status("INVALID", "a comparison has an unknown target or result; use those of etcd 3.7");
  const operands = { VERSION: version, CREATE: createRevision, MOD: modRevision, LEASE: lease };
  return [...keyWords(comparison), target, result, target === "VALUE" ? value : operands[target].toString()];
}

function addOperation(
  words: Word[],
  { requestDeleteRange, requestPut, requestRange, requestTxn }: OperationMessage,
  operationsMax: number,
): void {
  if (requestRange !== null) words.push("RANGE", ...rangeWords(requestRange));
  else if (requestPut !== null) words.push("PUT", ...putWords(requestPut));
  else if (requestDeleteRange !== null) words.push("DELETE", ...deleteWords(requestDeleteRange));
  else if (requestTxn !== null && words.push("TXN")) addTxnWords(words, requestTxn, operationsMax);
  else throw statusOf(errors.keyNotFound().reply);
}

/** A function that builds the header of a response. Only the outermost response has the cluster and member IDs in its header. */
type Header = (revision: number) => object;

const inner: Header = (revision) => ({ revision });

export const keyValuesIn = (reply: Reply | undefined): object[] =>
  itemsIn(reply).map((item) => messageOf(keyValueIn(item)!));

export function rangeResponse(reply: Reply, header: Header): object {
  const [revision, count, more, keyValues] = itemsIn(reply);
  return {
    header: header(numberIn(revision)),
    kvs: keyValuesIn(keyValues),
    more: numberIn(more) === 1,
    count: numberIn(count),
  };
}

export function putResponse(reply: Reply, header: Header): object {
  const [revision, before] = itemsIn(reply);
  const previous = keyValueIn(before);
  return { header: header(numberIn(revision)), prevKv: previous && messageOf(previous) };
}

export function deleteResponse(reply: Reply, header: Header): object {
  const [revision, deleted, previous] = itemsIn(reply);
  return { header: header(numberIn(revision)), deleted: numberIn(deleted), prevKvs: keyValuesIn(previous) };
}

export function txnResponse({ failure, success }: TxnMessage, reply: Reply, header: Header): object {
  const [revision, holds, replies] = itemsIn(reply);
  const succeeded = numberIn(holds) === 1;
  const responses = itemsIn(replies).map((each, at) => {
    const { requestDeleteRange, requestPut, requestRange, requestTxn } = (succeeded ? success : failure)[at]!;
    if (requestRange !== null) return { responseRange: rangeResponse(each, inner) };
    if (requestPut !== null) return { responsePut: putResponse(each, inner) };
    if (requestDeleteRange !== null) return { responseDeleteRange: deleteResponse(each, inner) };
    return { responseTxn: txnResponse(requestTxn!, each, () => ({})) };
  });
  return { header: header(numberIn(revision)), succeeded, responses };
}
