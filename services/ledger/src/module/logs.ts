// eth_getLogs. With addresses it reads the index of their blocks, otherwise every block of the range.
import { ByteSet, type ByteString, readU48 } from "@quorate/machine";
import { BlockList, watchWork } from "./block-list.ts";
import { readBlock, readTransaction, type StoredLog } from "./blocks.ts";
import { packHex } from "./encoding.ts";
import { errors } from "./errors.ts";
import { type Included, logJson } from "./json.ts";
import { type Ledger, logIndexKey } from "./ledger.ts";
import { paidJson } from "./output.ts";
import { addressParameter, hashParameter, isAbsent, listParameter } from "./parameters.ts";

const LOGS_MAX = 10_000;
const BLOCKS_MAX = 20_000;
const STEPS_MAX = 800_000;
const CHOICES_MAX = 1000;

/** Parses one condition of a log filter into the set of accepted values. An empty set matches everything. */
function choices(value: unknown, name: string, read: (value: unknown, name: string) => ByteString): ByteSet {
  const list = isAbsent(value) ? [] : Array.isArray(value) ? listParameter(value, name, CHOICES_MAX) : [value];
  return new ByteSet(list.some(isAbsent) ? [] : list.map((item) => read(item, name)));
}

export function findLogs(
  ledger: Ledger,
  filter: Readonly<Record<string, unknown>>,
  from: number,
  to: number,
): readonly object[] | BlockList {
  const addresses = choices(filter["address"], "address", (value, name) => packHex(addressParameter(value, name)));
  const topics = listParameter(filter["topics"] ?? [], "topics", 4).map((topic) =>
    choices(topic, "topics", hashParameter),
  );
  const matches = (log: StoredLog): boolean =>
    (addresses.size === 0 || addresses.has(log.address)) &&
    topics.length <= log.topics.length &&
    topics.every((wanted, at) => wanted.size === 0 || wanted.has(log.topics[at]!));
  const logsOf = (included: Included): object[] =>
    included.stored.logs.flatMap((log, at) => (matches(log) ? logJson(ledger, included, at) : []));
  const numbers = blocksToRead(ledger, addresses, from, to);
  // One block is always returned, because no smaller range would help.
  if (from === to && numbers.length > 0)
    return new BlockList(readBlock(ledger, from)!, (included) => logsOf(included).map((log) => paidJson(ledger, log)));
  const hasReadMuch = watchWork(ledger, STEPS_MAX);
  const found: object[] = [];
  for (const number of numbers) {
    const block = readBlock(ledger, number)!;
    for (let index = 0; index < block.count; index++) {
      if (found.length > LOGS_MAX || hasReadMuch()) throw errors.tooManyLogs(LOGS_MAX);
      for (const log of logsOf({ block, index, stored: readTransaction(ledger, number, index) })) found.push(log);
    }
  }
  return found;
}

function blocksToRead(ledger: Ledger, addresses: ByteSet, from: number, to: number): readonly number[] {
  if (from > to) return [];
  if (addresses.size === 0 && to - from >= BLOCKS_MAX) throw errors.tooManyLogs(LOGS_MAX);
  if (addresses.size === 0) return Array.from({ length: to - from + 1 }, (_, at) => from + at);
  const numbers: number[] = [];
  for (const address of addresses) {
    const limit = BLOCKS_MAX + 1 - numbers.length;
    for (const [key] of ledger.records.range({
      from: logIndexKey(address, from),
      to: logIndexKey(address, to + 1),
      limit,
    }))
      numbers.push(readU48(key, key.length - 6));
    if (numbers.length > BLOCKS_MAX) throw errors.tooManyLogs(LOGS_MAX);
  }
  return [...new Set(numbers)].sort((left, right) => left - right);
}
