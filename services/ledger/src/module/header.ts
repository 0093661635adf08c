// Ethereum's encodings of headers, receipts and blooms. `stateRoot` is not the root of a trie: it hashes all writes in order.
import { RLP } from "@ethereumjs/rlp";
import { type Block, fromHex, type Hex, keccak, listRoot, typed } from "@quorate/evm";
import { ByteMap, type ByteString, byteString, bytesOf } from "@quorate/machine";
import type { Head, StoredBlock, StoredLog, StoredTransaction } from "./blocks.ts";
import { hashOf, numberOf } from "./encoding.ts";
import type { LedgerSettings } from "./settings.ts";

/** It limits nothing: steps limit a block. */
const BLOCK_GAS_LIMIT = 2n ** 30n;
const BLOOM_BYTES = 256;
const NO_OMMERS = keccak(RLP.encode([]));
/** The SHA-256 hash of no bytes (EIP-7685). */
const NO_REQUESTS = fromHex("0xe3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
const EMPTY_ROOT = listRoot([]);

/** The fields of a header in the order of their encoding, with their names in JSON-RPC. */
// biome-ignore format: a table
export const HEADER_FIELDS = [
  "parentHash", "sha3Uncles", "miner", "stateRoot", "transactionsRoot", "receiptsRoot", "logsBloom", "difficulty", "number",
  "gasLimit", "gasUsed", "timestamp", "extraData", "mixHash", "nonce", "baseFeePerGas", "withdrawalsRoot", "blobGasUsed",
  "excessBlobGas", "parentBeaconBlockRoot", "requestsHash",
] as const;

type Parent = Pick<Head, "number" | "timestamp" | "hash">;

/** What contracts see of the block after `parent`. `time` is in milliseconds. */
export function blockAfter(parent: Parent, time: number, { chainId, feeRecipient }: LedgerSettings): Block {
  return {
    chainId: BigInt(chainId),
    number: parent.number + 1,
    timestamp: BigInt(Math.max(parent.timestamp, Math.floor(time / 1000))),
    coinbase: feeRecipient,
    gasLimit: BLOCK_GAS_LIMIT,
    baseFee: 0n,
    prevRandao: numberOf(parent.hash),
  };
}

export const typeOf = (raw: ByteString): number => (raw.charCodeAt(0) < 0x80 ? raw.charCodeAt(0) : 0);

/** Remembers the hashes, because addresses and topics repeat. */
export class Blooms {
  readonly #hashes = new ByteMap<Uint8Array>();

  of(logs: readonly StoredLog[]): Uint8Array {
    const bloom = new Uint8Array(BLOOM_BYTES);
    for (const { address, topics } of logs)
      for (const item of [address, ...topics]) {
        let hash = this.#hashes.get(item);
        if (hash === undefined) this.#hashes.set(item, (hash = keccak(bytesOf(item))));
        for (let at = 0; at < 6; at += 2) {
          const bit = ((hash[at]! << 8) | hash[at + 1]!) & 0x7ff;
          bloom[BLOOM_BYTES - 1 - (bit >> 3)]! |= 1 << (bit & 7);
        }
      }
    return bloom;
  }
}

export function encodeReceipts(
  transactions: readonly StoredTransaction[],
  blooms: Blooms = new Blooms(),
): Uint8Array[] {
  return transactions.map(({ raw, status, cumulativeGas, logs }) => {
    const items = logs.map(({ address, topics, data }) => [bytesOf(address), topics.map(bytesOf), bytesOf(data)]);
    return typed(typeOf(raw), RLP.encode([status, cumulativeGas, blooms.of(logs), items]));
  });
}

export function makeBlock(
  block: Block,
  parentHash: ByteString,
  stateRoot: ByteString,
  transactions: readonly StoredTransaction[],
  extraData: Hex = "0x",
): Omit<StoredBlock, "storedBytes"> {
  const blooms = new Blooms();
  const fields = {
    parentHash: bytesOf(parentHash),
    sha3Uncles: NO_OMMERS,
    miner: block.coinbase,
    stateRoot: bytesOf(stateRoot),
    transactionsRoot: listRoot(transactions.map(({ raw }) => bytesOf(raw))),
    receiptsRoot: listRoot(encodeReceipts(transactions, blooms)),
    logsBloom: blooms.of(transactions.flatMap(({ logs }) => logs)),
    difficulty: 0,
    number: block.number,
    gasLimit: block.gasLimit,
    gasUsed: transactions.at(-1)?.cumulativeGas ?? 0,
    timestamp: block.timestamp,
    extraData,
    mixHash: bytesOf(parentHash),
    nonce: new Uint8Array(8),
    baseFeePerGas: block.baseFee,
    withdrawalsRoot: EMPTY_ROOT,
    blobGasUsed: 0,
    excessBlobGas: 0,
    parentBeaconBlockRoot: new Uint8Array(32),
    requestsHash: NO_REQUESTS,
  };
  const header = byteString(RLP.encode(HEADER_FIELDS.map((name) => fields[name])));
  const size = transactions.reduce((bytes, { raw }) => bytes + raw.length, header.length);
  const { number, timestamp } = block;
  return { number, timestamp: Number(timestamp), count: transactions.length, size, hash: hashOf(header), header };
}
