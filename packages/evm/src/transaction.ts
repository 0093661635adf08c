// Signed transactions of the types 0, 1, 2 and 4. Each transaction has exactly one accepted encoding.

import { type NestedUint8Array, RLP } from "@ethereumjs/rlp";
import { concatBytes } from "@noble/hashes/utils.js";
import { allocate, spend } from "@quorate/counters";
import { type Address, fromHex, NO_BYTES, toBigInt, toHex } from "./bytes.ts";
import { hashRlp } from "./rlp.ts";
import { type RecoverKey, recoverSigner, type Signature, unlessRefused } from "./signature.ts";

export interface Access {
  readonly address: Address;
  readonly slots: readonly bigint[];
}

/** A signed authorization that lets an account run the code at `address` (EIP-7702). */
export interface Authorization extends Signature {
  readonly chainId: bigint;
  readonly address: Address;
  readonly nonce: bigint;
}

export interface Transaction {
  /** The chain on which the transaction is valid, or undefined if it is valid on every chain. */
  readonly chainId: bigint | undefined;
  readonly nonce: bigint;
  /** The maximum tip per unit of gas. In transactions of type 0 and 1, this field and `maxFeePerGas` both hold the gas price. */
  readonly maxPriorityFeePerGas: bigint;
  readonly maxFeePerGas: bigint;
  readonly gas: number;
  /** The recipient, or undefined if the transaction creates a contract from `data`. */
  readonly to: Address | undefined;
  readonly value: bigint;
  readonly data: Uint8Array;
  readonly accessList: readonly Access[];
  readonly authorizations: readonly Authorization[];
}

export interface SignedTransaction extends Transaction {
  readonly type: number;
  readonly signature: Signature;
  /** The RLP items of the transaction that its signature covers. */
  readonly signed: NestedUint8Array;
}

export type DecodeFailure = "malformed" | "unsupported-type";

type Item = Uint8Array | NestedUint8Array | undefined;

/** The number of RLP items before the signature, by transaction type. */
const FIELD_COUNTS: Readonly<Record<number, number>> = { 0: 6, 1: 8, 2: 9, 4: 10 };
/** The maximum nesting depth of RLP lists: the transaction, its access list, an entry of that list, and the entry's slots. */
const DEPTH_MAX = 4;
const ITEM_OPS = 128;
const ITEM_BYTES = 256;
const AUTHORIZATION_PREFIX = 5;

export function decodeTransaction(raw: Uint8Array): SignedTransaction | DecodeFailure {
  const first = raw[0] ?? 0x80;
  const isTyped = first < 0x80;
  if (isTyped && (first === 0 || FIELD_COUNTS[first] === undefined)) return "unsupported-type";
  const body = isTyped ? raw.subarray(1) : raw;
  if (!isShallow(body)) return "malformed";
  return unlessRefused(() => fromItems(isTyped ? first : 0, list(RLP.decode(body)))) ?? "malformed";
}

export function senderOf(transaction: SignedTransaction, recover: RecoverKey): Address | undefined {
  const { type, chainId, signed, signature } = transaction;
  const replayGuard = type === 0 && chainId !== undefined ? [chainId, 0, 0] : [];
  return recoverSigner(hashRlp([...signed, ...replayGuard], type), signature, recover);
}

export function authorityOf(authorization: Authorization, recover: RecoverKey): Address | undefined {
  const { chainId, address, nonce } = authorization;
  const hash = hashRlp([chainId, fromHex(address), nonce], AUTHORIZATION_PREFIX);
  return recoverSigner(hash, authorization, recover);
}

/** Wraps an encoded transaction or receipt in its typed envelope (EIP-2718). Type 0 has no envelope. */
export function typed(type: number, body: Uint8Array): Uint8Array {
  return concatBytes(type === 0 ? NO_BYTES : Uint8Array.of(type), body);
}

/**
 * Whether the RLP lists in `bytes` are nested at most `DEPTH_MAX` deep. The check runs before decoding, because the library's
 * decoder is recursive and copies the input at each level. This function also charges the meter for the typed array that the
 * decoder will allocate for each item.
 */
function isShallow(bytes: Uint8Array): boolean {
  const ends: number[] = [];
  for (let at = 0; at < bytes.length;) {
    while (at >= (ends.at(-1) ?? Number.POSITIVE_INFINITY)) ends.pop();
    const first = bytes[at++]!;
    spend(ITEM_OPS);
    allocate(ITEM_BYTES);
    if (first < 0x80) continue;
    let length = first & 0x3f;
    if (length > 55) {
      const digits = bytes.subarray(at, (at += length - 55));
      length = digits.reduce((sum, digit) => sum * 256 + digit, 0);
    }
    if (first < 0xc0) at += length;
    else if (ends.push(at + length) > DEPTH_MAX) return false;
  }
  return true;
}

function fromItems(type: number, items: NestedUint8Array): SignedTransaction {
  const count = FIELD_COUNTS[type]!;
  list(items, count + 3);
  let at = 0;
  const next = (): Item => items[at++];
  const v = quantity(items[count]);
  check(type !== 0 || v === 27n || v === 28n || v >= 35n);
  const chainId = type !== 0 ? quantity(next()) : v >= 35n ? (v - 35n) / 2n : undefined;
  const nonce = quantity(next(), 8);
  const maxPriorityFeePerGas = quantity(next());
  const maxFeePerGas = type >= 2 ? quantity(next()) : maxPriorityFeePerGas;
  const gas = Number(quantity(next(), 8));
  const recipient = bytes(next());
  const to = recipient.length === 0 ? undefined : toHex(bytes(recipient, 20));
  const value = quantity(next());
  const data = bytes(next());
  const accessList = type >= 1 ? list(next()).map(access) : [];
  const authorizations = type === 4 ? list(next()).map(authorization) : [];
  check(type !== 4 || (authorizations.length > 0 && to !== undefined));
  const parity = Number(type === 0 ? (v + 1n) % 2n : v);
  const signature = { parity, r: quantity(items[count + 1]), s: quantity(items[count + 2]) };
  const signed = items.slice(0, count);
  // biome-ignore format: one line for each field would hide the function
  return { type, chainId, nonce, maxPriorityFeePerGas, maxFeePerGas, gas, to, value, data, accessList, authorizations, signature, signed };
}

function access(item: Item): Access {
  const [address, slots] = list(item, 2);
  return { address: toHex(bytes(address, 20)), slots: list(slots).map((slot) => toBigInt(bytes(slot, 32))) };
}

function authorization(item: Item): Authorization {
  const [chainId, address, nonce, parity, r, s] = list(item, 6);
  return {
    chainId: quantity(chainId),
    address: toHex(bytes(address, 20)),
    nonce: quantity(nonce, 8),
    parity: Number(quantity(parity, 1)),
    r: quantity(r),
    s: quantity(s),
  };
}

function check(isValid: boolean): asserts isValid {
  if (!isValid) throw new Error("malformed transaction");
}

function list(item: Item, length?: number): NestedUint8Array {
  check(Array.isArray(item) && (length === undefined || item.length === length));
  return item as NestedUint8Array;
}

function bytes(item: Item, length?: number): Uint8Array {
  check(item instanceof Uint8Array && (length === undefined || item.length === length));
  return item as Uint8Array;
}

function quantity(item: Item, bytesMax = 32): bigint {
  const digits = bytes(item);
  check(digits.length <= bytesMax && digits[0] !== 0);
  return toBigInt(digits);
}
