// Reads headers and receipts. The functions throw for malformed input.
import { RLP } from "@ethereumjs/rlp";
import { type Address, fromHex, type Hex, keccak, listItem, type ReceiptProof, toBigInt, toHex } from "@quorate/evm";

export interface ProvenLog {
  readonly address: Address;
  readonly topics: readonly Hex[];
  readonly data: Hex;
}

export interface ProvenReceipt {
  readonly transactionHash: Hex;
  /** The raw signed transaction, as it was sent. */
  readonly transaction: Hex;
  readonly blockNumber: number;
  readonly blockHash: Hex;
  /** The timestamp of the transaction's block, in Unix seconds. */
  readonly timestamp: number;
  readonly index: number;
  readonly status: "success" | "failed";
  readonly logs: readonly ProvenLog[];
}

export interface Header {
  readonly hash: Hex;
  readonly number: number;
  readonly timestamp: number;
  readonly transactionsRoot: Uint8Array;
  readonly receiptsRoot: Uint8Array;
  /** The hash of the committee that this header names as the one that signs the following blocks. */
  readonly committee: Hex;
}

export function decodeHeader(header: Hex): Header {
  const bytes = fromHex(header);
  const fields = RLP.decode(bytes) as Uint8Array[];
  return {
    hash: toHex(keccak(bytes)),
    transactionsRoot: fields[4]!,
    receiptsRoot: fields[5]!,
    number: Number(toBigInt(fields[8]!)),
    timestamp: Number(toBigInt(fields[11]!)),
    committee: toHex(fields[12]!),
  };
}

type EncodedLog = [address: Uint8Array, topics: Uint8Array[], data: Uint8Array];

/**
 * Verifies the Merkle paths of a transaction and of its receipt against the roots in a block header, and decodes the receipt.
 * Returns undefined if a path does not prove an item at the transaction's `index` in that block.
 */
export function decodeReceipt(
  header: Header,
  { index, receiptPath, transactionPath }: ReceiptProof,
): ProvenReceipt | undefined {
  if (!Number.isSafeInteger(index)) return undefined;
  const transaction = listItem(header.transactionsRoot, index, transactionPath.map(fromHex));
  const receipt = listItem(header.receiptsRoot, index, receiptPath.map(fromHex));
  if (transaction === undefined || receipt === undefined) return undefined;
  const untyped = receipt[0]! < 0x80 ? receipt.subarray(1) : receipt;
  const [status, , , logs] = RLP.decode(untyped) as [Uint8Array, Uint8Array, Uint8Array, EncodedLog[]];
  return {
    ...{ transactionHash: toHex(keccak(transaction)), transaction: toHex(transaction), index },
    ...{ blockNumber: header.number, blockHash: header.hash, timestamp: header.timestamp },
    status: status.length > 0 ? "success" : "failed",
    logs: logs.map(([address, topics, data]) => ({
      address: toHex(address),
      topics: topics.map(toHex),
      data: toHex(data),
    })),
  };
}
