// The reading methods of JSON-RPC. They see only finished blocks, also while a commit is applied.
import { toHex } from "@quorate/evm";
import { type Arguments, bulk, type Reply, readU48, shown } from "@quorate/machine";
import { Accounts } from "./accounts.ts";
import { type Head, readBlock, readHead, readOpenBlock, readTransaction, type StoredBlock } from "./blocks.ts";
import { hexOf, packWord, quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { blockAfter } from "./header.ts";
import { blockJson, headerJson, type Included, includedIn, pendingJson, receiptJson, transactionJson } from "./json.ts";
import { blockNumberKey, type Ledger, locationKey } from "./ledger.ts";
import { findLogs } from "./logs.ts";
import {
  addressParameter,
  hashParameter,
  isAbsent,
  listParameter,
  objectParameter,
  quantityParameter,
} from "./parameters.ts";
import { pendingNonce, readParked } from "./parking.ts";
import { type Scene, Simulation } from "./simulate.ts";
import { dutyOf } from "./stake/duties.ts";
import { findRawHeader, handoversFrom, receiptPath, stakeReport, termReport, withStake } from "./stake/queries.ts";
import { rulesOf } from "./stake/rules.ts";

const PARAMETERS_BYTES_MAX = 1024 * 1024;
const FEE_BLOCKS_MAX = 1024;
const NUMBER_MAX = 2n ** 47n;
/** Every block is final. */
const NEWEST = new Set<unknown>([undefined, null, "latest", "pending", "safe", "finalized"]);

class Reader {
  readonly ledger: Ledger;
  readonly head: Head;

  constructor(ledger: Ledger) {
    this.ledger = ledger;
    this.head = readHead(ledger);
  }

  /** For a tag, a number, a hash, or an object with one of them (EIP-1898). An unknown hash gives a block that does not exist. */
  number(block: unknown): number {
    if (NEWEST.has(block)) return this.head.number;
    if (block === "earliest") return this.head.firstBlock;
    const { blockHash, blockNumber = block } = typeof block === "object" ? objectParameter(block, "the block") : {};
    const hash = blockHash ?? (typeof block === "string" && block.length === 66 ? block : undefined);
    if (hash !== undefined) {
      const record = this.ledger.get(blockNumberKey(hashParameter(hash, "the block hash")));
      return record === "" ? Number(NUMBER_MAX) : readU48(record, 0);
    }
    if (NEWEST.has(blockNumber)) return this.head.number;
    const number = quantityParameter(blockNumber, "the block");
    return Number(number < NUMBER_MAX ? number : NUMBER_MAX);
  }

  /** Null if there is no such block. */
  withBlock(block: unknown, show: (block: StoredBlock) => unknown): unknown {
    const found = readBlock(this.ledger, this.number(block));
    return found === undefined ? null : show(found);
  }

  accounts(block: unknown): Accounts {
    const { head, ledger } = this;
    const number = this.number(block);
    if (number > head.number) throw errors.unknownBlock();
    if (number < head.firstState) throw errors.statePruned(head.firstState);
    const isCurrent = number === head.number && readOpenBlock(ledger) === undefined;
    return isCurrent ? new Accounts(ledger) : Accounts.after(ledger, number);
  }

  /** A call on the newest state runs in the next block, at the current time. Otherwise no timelock would open on an idle ledger. */
  simulation(call: unknown, block: unknown, overrides: unknown): Simulation {
    const { head, ledger } = this;
    if (!isAbsent(overrides)) throw errors.invalidArgument("state overrides are not supported");
    const accounts = this.accounts(block);
    const next = blockAfter(head, ledger.context.now, ledger.definition.settings);
    if (NEWEST.has(block)) return new Simulation(ledger, { accounts, block: next }, call);
    const stored = readBlock(ledger, this.number(block))!;
    const prevRandao = BigInt(headerJson(stored)["mixHash"]!);
    const past: Scene["block"] = { ...next, number: stored.number, timestamp: BigInt(stored.timestamp), prevRandao };
    return new Simulation(ledger, { accounts, block: past }, call);
  }

  at(block: StoredBlock | undefined, index: number): Included | undefined {
    if (block === undefined || index >= block.count) return undefined;
    return { block, index, stored: readTransaction(this.ledger, block.number, index) };
  }

  find(hash: unknown): Included | undefined {
    const key = this.ledger.get(locationKey(hashParameter(hash, "the hash")));
    return key.startsWith("t") ? this.at(readBlock(this.ledger, readU48(key, 1)), readU48(key, 7)) : undefined;
  }
}

type Method = (reader: Reader, parameters: readonly unknown[]) => unknown;

const gasPrice: Method = ({ ledger }) => quantity(rulesOf(ledger).minGasPrice);
const getBlock: Method = (reader, [block, isFull]) =>
  reader.withBlock(block, (found) => blockJson(reader.ledger, found, isFull === true));
const countTransactions: Method = (reader, [block]) => reader.withBlock(block, ({ count }) => quantity(count));
const transactionAt: Method = (reader, [block, index]) =>
  reader.withBlock(block, (found) => {
    const included = reader.at(found, Number(quantityParameter(index, "the index")));
    return included && transactionJson(reader.ledger, included);
  });
const accountAt = (reader: Reader, [address, block]: readonly unknown[]) =>
  reader.accounts(block).account(addressParameter(address, "the address"));

const METHODS: Readonly<Record<string, Method>> = {
  eth_chainId: ({ ledger }) => quantity(ledger.definition.settings.chainId),
  net_version: ({ ledger }) => String(ledger.definition.settings.chainId),
  eth_blockNumber: ({ head }) => quantity(head.number),
  eth_gasPrice: gasPrice,
  eth_maxPriorityFeePerGas: gasPrice,
  eth_feeHistory: feeHistory,
  eth_getBalance: (reader, parameters) => quantity(accountAt(reader, parameters)?.balance ?? 0),
  eth_getTransactionCount: (reader, [address, block]) =>
    quantity(
      block === "pending"
        ? pendingNonce(reader.ledger, addressParameter(address, "the address"))
        : (accountAt(reader, [address, block])?.nonce ?? 0),
    ),
  eth_getCode(reader, parameters) {
    const hash = accountAt(reader, parameters)?.codeHash;
    return hash === undefined ? "0x" : toHex(new Accounts(reader.ledger).code(hash).bytes);
  },
  eth_getStorageAt: (reader, [address, slot, block]) =>
    hexOf(
      packWord(
        reader.accounts(block).slot(addressParameter(address, "the address"), quantityParameter(slot, "the slot")),
      ),
    ),
  eth_call: (reader, [call, block, overrides]) => reader.simulation(call, block, overrides).call(),
  eth_estimateGas: (reader, [call, block, overrides]) =>
    quantity(reader.simulation(call, block, overrides).estimateGas()),
  eth_getBlockByNumber: getBlock,
  eth_getBlockByHash: getBlock,
  eth_getHeaderByNumber: (reader, [block]) => reader.withBlock(block, headerJson),
  eth_getBlockTransactionCountByNumber: countTransactions,
  eth_getBlockTransactionCountByHash: countTransactions,
  eth_getBlockReceipts: (reader, [block]) =>
    reader.withBlock(block, (found) =>
      includedIn(reader.ledger, found).map((each) => receiptJson(reader.ledger, each)),
    ),
  eth_getTransactionByBlockNumberAndIndex: transactionAt,
  eth_getTransactionByBlockHashAndIndex: transactionAt,
  eth_getTransactionByHash(reader, [hash]) {
    const { ledger } = reader;
    const included = reader.find(hash);
    if (included !== undefined) return transactionJson(ledger, included);
    const key = ledger.get(locationKey(hashParameter(hash, "the hash")));
    return key.startsWith("p") ? pendingJson(ledger, { ...readParked(ledger, key)!, from: key.slice(1, 21) }) : null;
  },
  eth_getTransactionReceipt(reader, [hash]) {
    const included = reader.find(hash);
    return included && receiptJson(reader.ledger, included);
  },
  eth_getLogs(reader, [given]) {
    const { head, ledger } = reader;
    const filter = objectParameter(given, "the filter");
    const { blockHash, fromBlock, toBlock } = filter;
    const [from, to] = [reader.number(blockHash ?? fromBlock), reader.number(blockHash ?? toBlock)];
    if (!isAbsent(blockHash) && from > head.number) throw errors.unknownBlock();
    if (from > to && !NEWEST.has(toBlock)) throw errors.invalidArgument("fromBlock is after toBlock");
    if (from < head.firstBlock) throw errors.historyPruned(head.firstBlock);
    return findLogs(ledger, filter, from, Math.min(to, head.number));
  },
};

const STAKE_METHODS: Readonly<Record<string, Method>> = {
  quorate_getTerm: ({ ledger }) => termReport(ledger),
  quorate_getStake: (reader) => stakeReport(reader.ledger, reader.accounts("latest")),
  quorate_getHandovers: ({ ledger }, [term]) => handoversFrom(ledger, Number(quantityParameter(term, "the term"))),
  quorate_getDuty: ({ ledger }, [replica]) => dutyOf(ledger, Number(quantityParameter(replica, "the replica"))),
  quorate_getRawHeader: (reader, [block]) => findRawHeader(reader.ledger, reader.number(block)),
  quorate_getReceiptPath(reader, [hash]) {
    const included = reader.find(hash);
    return included && receiptPath(reader.ledger, included);
  },
};

/** The base fee is 0, and a higher tip than the minimum has no effect. */
function feeHistory(reader: Reader, [count, newest, percentiles]: readonly unknown[]): object {
  const { head, ledger } = reader;
  const last = Math.max(head.firstBlock, Math.min(reader.number(newest), head.number));
  const length = Math.min(Number(quantityParameter(count, "the count")), FEE_BLOCKS_MAX, last - head.firstBlock + 1);
  const price = gasPrice(reader, []);
  const rewards = listParameter(percentiles ?? [], "the percentiles", 100).map(() => price);
  ledger.charge(length * (1 + rewards.length));
  return {
    oldestBlock: quantity(last - length + 1),
    baseFeePerGas: new Array(length + 1).fill("0x0"),
    gasUsedRatio: new Array(length).fill(0),
    reward: new Array(length).fill(rewards),
  };
}

export function query(ledger: Ledger, [method = "", text = "[]", ...rest]: Arguments): Reply {
  const isOfStake = Object.hasOwn(STAKE_METHODS, method);
  if (!isOfStake && !Object.hasOwn(METHODS, method)) throw errors.unknownMethod(shown(method));
  if (rest.length > 0 || text.length > PARAMETERS_BYTES_MAX)
    throw errors.invalidArgument(`the parameters must be one word of at most ${PARAMETERS_BYTES_MAX} bytes`);
  ledger.charge(10, 4 * text.length);
  const parameters = listParameter(parseJson(text), "the parameters", 4);
  const result = isOfStake
    ? asciiJson(STAKE_METHODS[method]!(new Reader(withStake(ledger)), parameters))
    : JSON.stringify(METHODS[method]!(new Reader(ledger), parameters) ?? null);
  ledger.charge(0, result.length);
  return bulk(result);
}

/** The title of a proposal can have any character, and a reply has bytes. */
function asciiJson(value: unknown): string {
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(value ?? null).replace(/[^ -~]/g, escaped);
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
