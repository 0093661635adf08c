// ETH.QUERY: the reading methods of JSON-RPC.
import { toHex } from "@quorate/evm";
import { type Arguments, array, bulk, type Reply, shown } from "@quorate/machine";
import { BlockList, readCursor } from "./block-list.ts";
import { hexOf, packWord, quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { blockAfter } from "./header.ts";
import { blockJson, headerJson, pendingJson, receiptJson, transactionJson } from "./json.ts";
import { type Ledger, locationKey } from "./ledger.ts";
import { findLogs } from "./logs.ts";
import {
  addressParameter,
  fieldsParameter,
  flagParameter,
  hashParameter,
  isAbsent,
  jsonParameter,
  listParameter,
  quantityParameter,
} from "./parameters.ts";
import { pendingNonce, readParked } from "./parking.ts";
import { isNewest, type Method, type Methods, Reader } from "./reader.ts";
import { Simulation } from "./simulate.ts";
import { dutyOf } from "./stake/duties.ts";
import { findRawHeader, handoversFrom, receiptPath, stakeReport, termReport, withStake } from "./stake/queries.ts";
import { rulesOf } from "./stake/rules.ts";
import { statePage } from "./state-pages.ts";

const PARAMETERS_BYTES_MAX = 1024 * 1024;
const PARAMETERS_MAX = 8;
const FEE_BLOCKS_MAX = 1024;

/** The result of `quorate_getHistory`. */
export interface HistoryReport {
  readonly firstBlock: number;
  readonly lastBlock: number;
  readonly bytes: number;
}

/** A call on the newest state runs in the next block, at the current time. Otherwise no timelock would open on an idle ledger. */
function simulation(reader: Reader, call: unknown, block: unknown): Simulation {
  const { head, ledger } = reader;
  const accounts = reader.accounts(block);
  const next = blockAfter(head, ledger.context.now, ledger.definition.settings);
  if (isNewest(block)) return new Simulation(ledger, { accounts, block: next }, call);
  const stored = reader.block(block);
  const prevRandao = BigInt(headerJson(stored)["mixHash"]!);
  const past = { ...next, number: stored.number, timestamp: BigInt(stored.timestamp), prevRandao };
  return new Simulation(ledger, { accounts, block: past }, call);
}

const json = JSON.stringify;
const gasPrice: Method = ({ ledger }) => quantity(rulesOf(ledger).minGasPrice);
const getBlock: Method = (reader, block, full) => {
  const isFull = flagParameter(full, "the second parameter");
  return reader.withBlock(
    block,
    (found) =>
      new BlockList(
        found,
        (each) => [json(isFull ? transactionJson(reader.ledger, each) : hexOf(each.stored.hash))],
        blockJson(found),
      ),
  );
};
const countTransactions: Method = (reader, block) => reader.withBlock(block, ({ count }) => quantity(count));
const transactionAt: Method = (reader, block, index) =>
  reader.withBlock(block, (found) => {
    const included = reader.at(found, Number(quantityParameter(index, "the index")));
    return included && transactionJson(reader.ledger, included);
  });
const accountAt = (reader: Reader, address: unknown, block: unknown) =>
  reader.accounts(block).account(addressParameter(address, "the address"));

const METHODS: Methods = {
  eth_chainId: ({ ledger }) => quantity(ledger.definition.settings.chainId),
  net_version: ({ ledger }) => String(ledger.definition.settings.chainId),
  eth_blockNumber: ({ head }) => quantity(head.number),
  eth_gasPrice: gasPrice,
  eth_maxPriorityFeePerGas: gasPrice,
  eth_feeHistory: feeHistory,
  eth_getBalance: (reader, address, block) => quantity(accountAt(reader, address, block)?.balance ?? 0),
  eth_getTransactionCount: (reader, address, block) =>
    quantity(
      block === "pending"
        ? pendingNonce(reader.ledger, addressParameter(address, "the address"))
        : (accountAt(reader, address, block)?.nonce ?? 0),
    ),
  eth_getCode(reader, address, block) {
    const accounts = reader.accounts(block);
    const hash = accounts.account(addressParameter(address, "the address"))?.codeHash;
    return hash === undefined ? "0x" : toHex(accounts.code(hash).bytes);
  },
  eth_getStorageAt: (reader, address, slot, block) =>
    hexOf(
      packWord(
        reader.accounts(block).slot(addressParameter(address, "the address"), quantityParameter(slot, "the slot")),
      ),
    ),
  eth_call: (reader, call, block) => simulation(reader, call, block).call(),
  eth_estimateGas: (reader, call, block) => quantity(simulation(reader, call, block).estimateGas()),
  eth_getBlockByNumber: getBlock,
  eth_getBlockByHash: getBlock,
  eth_getHeaderByNumber: (reader, block) => reader.withBlock(block, headerJson),
  eth_getBlockTransactionCountByNumber: countTransactions,
  eth_getBlockTransactionCountByHash: countTransactions,
  eth_getBlockReceipts: (reader, block) =>
    reader.withBlock(block, (found) => new BlockList(found, (each) => [json(receiptJson(reader.ledger, each))])),
  eth_getTransactionByBlockNumberAndIndex: transactionAt,
  eth_getTransactionByBlockHashAndIndex: transactionAt,
  eth_getTransactionByHash(reader, hash) {
    const { ledger } = reader;
    const included = reader.find(hash);
    if (included !== undefined) return transactionJson(ledger, included);
    const key = ledger.get(locationKey(hashParameter(hash, "the hash")));
    return key.startsWith("p") ? pendingJson(ledger, { ...readParked(ledger, key)!, from: key.slice(1, 21) }) : null;
  },
  eth_getTransactionReceipt(reader, hash) {
    const included = reader.find(hash);
    return included && receiptJson(reader.ledger, included);
  },
  eth_getLogs(reader, given) {
    const { head, ledger } = reader;
    const filter = fieldsParameter(given, "the filter", ["address", "topics", "blockHash", "fromBlock", "toBlock"]);
    const { blockHash, fromBlock, toBlock } = filter;
    if (blockHash !== undefined && (fromBlock ?? toBlock) !== undefined)
      throw errors.invalidArgument("give either blockHash, or fromBlock and toBlock");
    const [from, to] = [reader.number(blockHash ?? fromBlock), reader.number(blockHash ?? toBlock)];
    if (blockHash !== undefined && from > head.number) throw errors.unknownBlock();
    if (from > to && !isNewest(toBlock)) throw errors.invalidArgument("fromBlock is after toBlock");
    if (from < head.firstBlock) throw errors.historyPruned(head.firstBlock);
    return findLogs(ledger, filter, from, Math.min(to, head.number));
  },
  quorate_getHistory: ({ head }): HistoryReport => {
    return { firstBlock: head.firstBlock, lastBlock: head.number, bytes: head.historyBytes };
  },
  quorate_getState: (reader, block, cursor) => statePage(reader.ledger, reader.accounts(block), cursor),
};

const STAKE_METHODS: Methods = {
  quorate_getTerm: ({ ledger }) => termReport(ledger),
  quorate_getStake: (reader) => stakeReport(reader.ledger, reader.accounts("latest")),
  quorate_getHandovers: ({ ledger }, term) => handoversFrom(ledger, Number(quantityParameter(term, "the term"))),
  quorate_getDuty: ({ ledger }, replica) => dutyOf(ledger, Number(quantityParameter(replica, "the replica"))),
  quorate_getRawHeader: (reader, block) => findRawHeader(reader.ledger, reader.number(block)),
  quorate_getReceiptPath(reader, hash) {
    const included = reader.find(hash);
    return included && receiptPath(reader.ledger, included);
  },
};

/** The base fee is 0, and a higher tip than the minimum has no effect. */
function feeHistory(reader: Reader, count: unknown, newest: unknown, percentiles: unknown): object {
  const { head, ledger } = reader;
  const last = Math.max(head.firstBlock, Math.min(reader.number(newest), head.number));
  const length = Math.min(Number(quantityParameter(count, "the count")), FEE_BLOCKS_MAX, last - head.firstBlock + 1);
  const price = gasPrice(reader);
  const rewards = listParameter(percentiles ?? [], "the percentiles", 100).map(() => price);
  ledger.charge(length * (1 + rewards.length));
  return {
    oldestBlock: quantity(last - length + 1),
    baseFeePerGas: new Array(length + 1).fill("0x0"),
    gasUsedRatio: new Array(length).fill(0),
    reward: new Array(length).fill(rewards),
  };
}

export function query(ledger: Ledger, [name = "", text = "[]", cursor, ...rest]: Arguments): Reply {
  const isOfStake = Object.hasOwn(STAKE_METHODS, name);
  if (!isOfStake && !Object.hasOwn(METHODS, name)) throw errors.unknownMethod(shown(name));
  if (rest.length > 0 || text.length > PARAMETERS_BYTES_MAX)
    throw errors.invalidArgument(`the parameters must be one word of at most ${PARAMETERS_BYTES_MAX} bytes`);
  ledger.charge(10, 4 * text.length);
  const method = (isOfStake ? STAKE_METHODS : METHODS)[name]!;
  const parameters = listParameter(jsonParameter(text), "the parameters", PARAMETERS_MAX);
  if (!parameters.slice(method.length - 1).every(isAbsent)) throw errors.tooManyArguments(method.length - 1);
  const resume = cursor === undefined ? undefined : readCursor(cursor);
  const result = method(new Reader(isOfStake ? withStake(ledger) : ledger, resume?.block), ...parameters);
  if (result instanceof BlockList) {
    const part = result.part(ledger, resume);
    return part.cursor === undefined ? bulk(part.text) : array([bulk(part.text), bulk(part.cursor)]);
  }
  if (resume !== undefined) throw errors.unknownBlock();
  const whole = isOfStake ? asciiJson(result) : json(result ?? null);
  ledger.charge(0, whole.length);
  return bulk(whole);
}

/** The title of a proposal can have any character, and a reply has bytes. */
function asciiJson(value: unknown): string {
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(value ?? null).replace(/[^ -~]/g, escaped);
}
