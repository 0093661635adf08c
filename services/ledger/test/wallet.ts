// Signs transactions, and has small contracts in bytecode.
import { createRequire } from "node:module";
import { RLP } from "@ethereumjs/rlp";
import { type Address, fromBigInt, type Hex, keccak, toBigInt, toHex, typed } from "@quorate/evm";

/** The native secp256k1 library. Signing in JavaScript would take most of the time of the tests. */
const secp256k1: {
  publicKeyCreate(key: Uint8Array, isCompressed: boolean): Uint8Array;
  ecdsaSign(hash: Uint8Array, key: Uint8Array): { signature: Uint8Array; recid: number };
} = createRequire(import.meta.url)("secp256k1");

export const CHAIN_ID = 1337;

export interface Fields {
  /** The nonce of the transaction. Default: the wallet's next nonce. */
  readonly nonce?: number;
  readonly to?: string;
  readonly value?: bigint | number;
  readonly data?: string;
  readonly gas?: number;
  readonly price?: number;
  readonly chainId?: number;
}

export interface Signed {
  readonly raw: Hex;
  readonly hash: Hex;
}

export class Wallet {
  readonly address: Address;
  nonce = 0;
  readonly #key: Uint8Array;

  constructor(secret: number) {
    this.#key = fromBigInt(BigInt(secret));
    this.address = toHex(keccak(secp256k1.publicKeyCreate(this.#key, false).subarray(1)).subarray(12));
  }

  sign({
    nonce = this.nonce++,
    to = "0x",
    value = 0,
    data = "0x",
    gas = 200_000,
    price = 0,
    chainId = CHAIN_ID,
  }: Fields): Signed {
    const fields = [chainId, nonce, price, price, gas, to, value, data, []];
    const { signature, recid } = secp256k1.ecdsaSign(keccak(typed(2, RLP.encode(fields))), this.#key);
    const raw = typed(
      2,
      RLP.encode([...fields, recid, toBigInt(signature.subarray(0, 32)), toBigInt(signature.subarray(32))]),
    );
    return { raw: toHex(raw), hash: toHex(keccak(raw)) };
  }
}

export const word = (value: bigint | number | string): Hex => toHex(fromBigInt(BigInt(value)));
const addressOf = (byte: string): Address => `0x${byte.repeat(20)}`;

/**
 * The address of a test contract that adds 1 to slot 0, logs the sum with the first word of the input as its topic, and returns
 * the sum.
 */
export const COUNTER = addressOf("c1");
/** The address of a test contract that reverts with its input. */
export const REVERTER = addressOf("c2");
/** The address of a test contract that multiplies points of an elliptic curve until the transaction reaches its step limit. */
export const SLOWEST = addressOf("c3");
/** The address of a test contract that returns the time and the number of the block. */
export const CLOCK = addressOf("c4");

/** The address of a test contract that emits empty logs. The first word of the input gives their number. */
export const LOGGER = addressOf("c5");
/**
 * The address of a test contract that reads the hash of the previous block 16 × n times, where n is the first word of the input,
 * and returns that hash.
 */
export const HISTORIAN = addressOf("c6");
/** The address of a test contract that stores the second word of the input in the slot that the first word names. */
export const STORE = addressOf("c7");
/**
 * The address of a test contract that forwards a call. It calls the address in the first word of the input, with the rest of the
 * input and the value, and reverts with the output if that call fails.
 */
export const RELAY = addressOf("c8");

const CONTRACTS = {
  [STORE]: { code: "0x6020355f355500" },
  [RELAY]: { code: "0x602036038060205f375f5f825f345f355af13d5f5f3e601c573d5ffd5b00" },
  [COUNTER]: { code: "0x5f54600101805f555f525f3560205fa160205ff3" },
  [REVERTER]: { code: "0x365f5f37365ffd" },
  [SLOWEST]: { code: "0x60015f5260026020525f196040525b5f5f60605f60075afa50600e56" },
  [CLOCK]: { code: "0x425f524360205260405ff3" },
  [LOGGER]: { code: "0x5f355b5f5fa0600190038060025700" },
  [HISTORIAN]: { code: `0x600143035f355b${"814050".repeat(16)}600190038060065781405f5260205ff3` },
};

export const FUNDS = 10n ** 18n;

/**
 * Returns the genesis data of a ledger that has the test contracts of this file, and in which each wallet has the balance
 * `funds`.
 */
export function ledgerOf(wallets: readonly Wallet[], settings: object = {}, funds = FUNDS): object {
  const funded = Object.fromEntries(wallets.map(({ address }) => [address, { balance: `${funds}` }]));
  return { chainId: CHAIN_ID, allocations: { ...funded, ...CONTRACTS }, ...settings };
}
