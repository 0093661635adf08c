// Finishes the block of a commit, and removes old history. The transactions have paid the steps for both, and the step limit of
// the hook grows by what they have paid. The hook must still declare its work, because otherwise a counter raises its cost.
import { ByteSet, type ByteString, u48 } from "@quorate/machine";
import { removeOldValues } from "./accounts.ts";
import {
  emptyBlock,
  type Head,
  packBlock,
  packHead,
  packOpenBlock,
  readBlock,
  readHead,
  readOpenBlock,
  readTransactions,
  type StoredBlock,
  type StoredTransaction,
} from "./blocks.ts";
import { copyEvents } from "./follows.ts";
import { BLOOM_STEPS, blockAfter, makeBlock } from "./header.ts";
import {
  blockKey,
  blockNumberKey,
  HEAD,
  type Ledger,
  locationKey,
  logIndexKey,
  OPEN_BLOCK,
  placeOf,
  recentHashKey,
  removedHashKey,
  transactionKey,
} from "./ledger.ts";
import { NAMED } from "./stake/records.ts";

/**
 * The name of the kind of deadline that makes a ledger block without transactions, when no block was made for
 * `emptyBlockSeconds`.
 */
export const EMPTY_BLOCK = "ledger.block";
/** The estimated size of the keys and fixed fields in the records of one block, transaction or log. */
const OVERHEAD_BYTES = 200;
/**
 * The number of old transactions that a commit may prune from the ledger, in addition to twice the number of transactions that it
 * adds. Only whole blocks are pruned.
 */
const REMOVED_MIN = 16;
/**
 * The number of stored bytes of a ledger block that count as one transaction when old blocks are pruned. One commit may prune
 * only a limited number of transactions. A block counts toward that limit with its number of transactions, or with its size
 * divided by this value if that is more.
 */
const TRANSACTION_BYTES = 4096;
/** The steps for the nodes of one transaction in the two tries of its block, apart from its bytes and its logs. */
const TRIE_STEPS = 32;

export function openEmptyBlock(ledger: Ledger): void {
  if (readOpenBlock(ledger) === undefined) ledger.set(OPEN_BLOCK, packOpenBlock(emptyBlock(readHead(ledger))));
}

export function seal(ledger: Ledger): void {
  const open = readOpenBlock(ledger);
  if (open === undefined) return;
  const { settings } = ledger.definition;
  const parent = readHead(ledger);
  const transactions = readTransactions(ledger, { number: parent.number + 1, count: open.count });
  for (const { raw, logs } of transactions) {
    ledger.charge(TRIE_STEPS, raw.length);
    for (const { topics, data } of logs) ledger.charge(BLOOM_STEPS * (1 + topics.length), data.length);
  }
  const next = blockAfter(parent, ledger.context.time, settings);
  const block = makeBlock(next, parent.hash, open.stateRoot, transactions, settings.stake && NAMED.get(ledger));
  const { number, timestamp, hash } = block;
  const storedBytes = transactions.reduce(
    (bytes, each) => bytes + receiptBytes(each),
    block.size + open.oldBytes + OVERHEAD_BYTES,
  );
  ledger.set(OPEN_BLOCK, "");
  ledger.set(blockKey(number), packBlock({ ...block, storedBytes }));
  ledger.set(blockNumberKey(hash), u48(number));
  ledger.set(recentHashKey(number), hash);
  for (const address of loggingAddresses(transactions)) ledger.set(logIndexKey(address, number), "1");
  const historyBytes = parent.historyBytes + storedBytes;
  const head = { ...parent, number, timestamp, hash, stateRoot: open.stateRoot, historyBytes };
  ledger.set(
    HEAD,
    packHead(removeBlocks(ledger, head, REMOVED_MIN + 2 * weightOf({ count: open.count, storedBytes }))),
  );
  if (settings.emptyBlockSeconds !== undefined) {
    ledger.records.clearDeadline(EMPTY_BLOCK, "", 1000 * (parent.timestamp + settings.emptyBlockSeconds));
    ledger.records.setDeadline(EMPTY_BLOCK, "", 1000 * (timestamp + settings.emptyBlockSeconds));
  }
  ledger.context.runUnpaid((unpaid) => copyEvents(ledger, number, transactions, unpaid));
}

function receiptBytes({ logs, revertData }: StoredTransaction): number {
  return logs.reduce((bytes, { data }) => bytes + OVERHEAD_BYTES + data.length, OVERHEAD_BYTES + revertData.length);
}

function loggingAddresses(transactions: readonly StoredTransaction[]): Iterable<ByteString> {
  return new ByteSet(transactions.flatMap(({ logs }) => logs.map(({ address }) => address)));
}

const weightOf = ({ count, storedBytes }: Pick<StoredBlock, "count" | "storedBytes">): number =>
  Math.max(count, storedBytes / TRANSACTION_BYTES);

function removeBlocks(ledger: Ledger, head: Head, limit: number): Head {
  let { firstBlock, historyBytes } = head;
  const bytesMax = ledger.definition.settings.historyBytes ?? Number.POSITIVE_INFINITY;
  for (let left = limit; left > 0 && historyBytes > bytesMax && firstBlock < head.number; firstBlock++) {
    const block = readBlock(ledger, firstBlock)!;
    const transactions = readTransactions(ledger, block);
    for (const [index, { hash }] of transactions.entries()) {
      ledger.set(transactionKey(firstBlock, index), "");
      ledger.set(locationKey(hash), "");
      removeOldValues(ledger, placeOf(firstBlock, index));
    }
    for (const address of loggingAddresses(transactions)) ledger.set(logIndexKey(address, firstBlock), "");
    ledger.set(blockKey(firstBlock), "");
    ledger.set(blockNumberKey(block.hash), "");
    if (ledger.definition.settings.stake !== undefined) ledger.set(removedHashKey(firstBlock), block.hash);
    historyBytes -= block.storedBytes;
    left -= 1 + weightOf(block);
  }
  return { ...head, firstBlock, historyBytes };
}
