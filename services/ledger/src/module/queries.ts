// ETH.QUERY: the reading methods of JSON-RPC.
import { toHex } from "@quorate/evm";
import { type Arguments, array, bulk, type Reply, shown } from "@quorate/machine";
import { BlockList, readCursor } from "./block-list.ts";
import { configOf } from "./config.ts";
import { hashOf, hexOf, packHex, packWord, quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { feeHistory } from "./fee-history.ts";
import { importReport } from "./import.ts";
import { blockJson, headerJson, receiptJson, transactionJson } from "./json.ts";
import { type Ledger, locationKey } from "./ledger.ts";
import { findLogs } from "./logs.ts";
import { asciiJson, Json, paidJson } from "./output.ts";
import {
  addressParameter,
  dataParameter,
  fieldsParameter,
  flagParameter,
  hashParameter,
  isAbsent,
  jsonParameter,
  listParameter,
  quantityParameter,
} from "./parameters.ts";
import { pendingNonce } from "./parking.ts";
import { POOL_METHODS, parkedJson } from "./pool.ts";
import { isNewest, type Method, type Methods, Reader } from "./reader.ts";
import { Simulation, sceneAt } from "./simulate.ts";
import { simulateBlocks } from "./simulate-blocks.ts";
import { dutyOf } from "./stake/duties.ts";
import { findRawHeader, handoversFrom, receiptPath, stakeReport, termReport, withStake } from "./stake/queries.ts";
import { rulesOf } from "./stake/rules.ts";
import { statePage } from "./state-pages.ts";
import { TRACE_METHODS } from "./traces/methods.ts";

const PARAMETERS_BYTES_MAX = 1024 * 1024;
const PARAMETERS_MAX = 8;

/** The result of `quorate_getHistory`: the range of blocks that the ledger keeps, and their total size. */
export interface HistoryReport {
  readonly firstBlock: number;
  readonly lastBlock: number;
  readonly bytes: number;
}

const simulation = (reader: Reader, call: unknown, block: unknown, state: unknown, next?: unknown): Simulation =>
  new Simulation(reader.ledger, sceneAt(reader, block, state, next), call);
const countUncles: Method = (reader, block) => reader.withBlock(block, () => "0x0");
const gasPrice: Method = ({ ledger }) => quantity(rulesOf(ledger).minGasPrice);
const getBlock: Method = (reader, block, full) => {
  const isFull = flagParameter(full, "the second parameter");
  return reader.withBlock(
    block,
    (found) =>
      new BlockList(
        found,
        (each) => [paidJson(reader.ledger, isFull ? transactionJson(reader.ledger, each) : hexOf(each.stored.hash))],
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
  ...POOL_METHODS,
  ...TRACE_METHODS,
  web3_sha3: (_, data) => hexOf(hashOf(packHex(dataParameter(data, "the data")))),
  eth_config: ({ ledger }) => configOf(ledger.definition),
  eth_coinbase: ({ ledger }) => ledger.definition.settings.feeRecipient,
  // The value that the opcode BLOBBASEFEE returns.
  eth_blobBaseFee: (_) => "0x1",
  debug_getRawTransaction(reader, hash) {
    const included = reader.find(hash);
    return included && hexOf(included.stored.raw);
  },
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
  eth_call: (reader, call, block, state, next) => simulation(reader, call, block, state, next).call(),
  eth_estimateGas: (reader, call, block, state, next) =>
    quantity(simulation(reader, call, block, state, next).estimateGas()),
  eth_createAccessList: (reader, call, block, state) => simulation(reader, call, block, state).accessList(),
  eth_simulateV1: simulateBlocks,
  eth_getUncleCountByBlockNumber: countUncles,
  eth_getUncleCountByBlockHash: countUncles,
  eth_getBlockByNumber: getBlock,
  eth_getBlockByHash: getBlock,
  eth_getHeaderByNumber: (reader, block) => reader.withBlock(block, headerJson),
  eth_getBlockTransactionCountByNumber: countTransactions,
  eth_getBlockTransactionCountByHash: countTransactions,
  eth_getBlockReceipts: (reader, block) =>
    reader.withBlock(
      block,
      (found) => new BlockList(found, (each) => [paidJson(reader.ledger, receiptJson(reader.ledger, each))]),
    ),
  eth_getTransactionByBlockNumberAndIndex: transactionAt,
  eth_getTransactionByBlockHashAndIndex: transactionAt,
  eth_getTransactionByHash(reader, hash) {
    const { ledger } = reader;
    const included = reader.find(hash);
    if (included !== undefined) return transactionJson(ledger, included);
    const key = ledger.get(locationKey(hashParameter(hash, "the hash")));
    return key.startsWith("p") ? parkedJson(ledger, key) : null;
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
    const from = reader.number(blockHash ?? fromBlock);
    const to = reader.number(blockHash ?? toBlock);
    if (blockHash !== undefined && from > head.number) throw errors.unknownBlock();
    if (from > to && !isNewest(toBlock)) throw errors.invalidArgument("fromBlock is after toBlock");
    if (from < head.firstBlock) throw errors.historyPruned(head.firstBlock);
    return findLogs(ledger, filter, from, Math.min(to, head.number));
  },
  quorate_getHistory: ({ head }): HistoryReport => {
    return { firstBlock: head.firstBlock, lastBlock: head.number, bytes: head.historyBytes };
  },
  quorate_getImport: ({ ledger }) => importReport(ledger),
  quorate_getPermissions({ ledger }, address) {
    const account = addressParameter(address, "the address");
    const { maySend, mayDeploy } = rulesOf(ledger);
    return { maySend: maySend(account), mayDeploy: maySend(account) && mayDeploy(account) };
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
  if (result instanceof Json) return bulk(result.text);
  const whole = isOfStake ? asciiJson(result) : JSON.stringify(result ?? null);
  ledger.charge(0, whole.length);
  return bulk(whole);
}
